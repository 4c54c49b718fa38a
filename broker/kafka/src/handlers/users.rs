//! DescribeUserScramCredentials and AlterUserScramCredentials: the users. They run on the controller's core.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_broker_engine::ops::access_changes::{before_change, check_change, users_and_acls};
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::{Refusal, number_and_message, refused};
use ringlog_kafka::Code;
use ringlog_kafka::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use ringlog_kafka::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use ringlog_kafka::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
};
use ringlog_kafka::reply::text;
use ringlog_security::access::{Change, Key};
use ringlog_security::sasl::credential::{Credential, Hash};

/// Kafka's number of a mechanism.
fn number_of(hash: Hash) -> i8 {
    if hash == Hash::Sha256 { 1 } else { 2 }
}

/// Lists the named users, or all. The reply has neither salts nor keys.
pub async fn describe(
    call: &Call,
    asked: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let response = DescribeUserScramCredentialsResponse::default();
    let allowed = match call.check(()) {
        Ok(allowed) => allowed,
        Err(denied) => return refused!(response, denied),
    };
    let (access, mut named) = (users_and_acls(call.shard(), allowed).await, BTreeMap::<&str, usize>::new());
    asked.users.iter().flatten().for_each(|user| *named.entry(&user.name).or_default() += 1);
    if named.is_empty() {
        named.extend(access.users.keys().map(|name| (name.as_str(), 1)));
    }
    let describe = |(hash, one): (&Hash, &Credential)| {
        CredentialInfo::default().with_mechanism(number_of(*hash)).with_iterations(one.rounds as i32)
    };
    let results = named.into_iter().map(|(name, times)| {
        let result = DescribeUserScramCredentialsResult::default().with_user(text(name));
        match access.users.get(name) {
            _ if times > 1 => refused!(result, Code::DuplicateResource),
            None => refused!(result, Code::ResourceNotFound),
            Some(own) => result.with_credential_infos(own.iter().map(describe).collect()),
        }
    });
    response.with_results(results.collect())
}

/// Sets and removes credentials: for each user all, or none.
pub async fn alter(
    call: &Call,
    asked: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let access = match call.check(()) {
        Ok(allowed) => Ok(before_change(call.shard(), allowed).await),
        Err(denied) => Err(denied),
    };
    let removed = asked.deletions.iter().map(|one| (&*one.name, one.mechanism, None));
    let set = asked.upsertions.iter().map(|one| (&*one.name, one.mechanism, Some(one)));
    let (mut by_user, mut seen) = (BTreeMap::<&str, Result<Vec<Change>, Refusal>>::new(), BTreeSet::new());
    for (name, mechanism, new) in removed.chain(set) {
        let plan = |mut earlier: Vec<Change>| {
            let access = access.clone()?;
            let hash = Hash::ALL.into_iter().find(|hash| number_of(*hash) == mechanism);
            let hash = hash.ok_or(Code::UnsupportedSaslMechanism)?;
            let key = Key::User(name.to_owned(), hash);
            let change = match new {
                _ if name.is_empty() => return Err(Code::UnacceptableCredential.into()),
                _ if !seen.insert((name, hash)) => return Err(Code::DuplicateResource.into()),
                Some(new) => {
                    let rounds = new.iterations as u32;
                    key.put(&Credential::from_salted(hash, &new.salted_password, &new.salt, rounds))
                }
                None if access.users.get(name).is_some_and(|own| own.contains_key(&hash)) => key.remove(),
                None => return Err(Code::ResourceNotFound.into()),
            };
            check_change(call.shard(), &call.caller, &change)
                .map_err(|error| Refusal::new(Code::UnacceptableCredential, error))?;
            earlier.push(change);
            Ok(earlier)
        };
        let planned = by_user.remove(name).unwrap_or(Ok(Vec::new())).and_then(plan);
        by_user.insert(name, planned);
    }
    let done = call.change_access(by_user.values().flatten().flatten().cloned()).await;
    let results = by_user.into_iter().map(|(name, planned)| {
        let result = AlterUserScramCredentialsResult::default().with_user(text(name));
        let (code, message) = number_and_message(planned.and(done.clone()));
        result.with_error_code(code).with_error_message(message)
    });
    AlterUserScramCredentialsResponse::default().with_results(results.collect())
}
