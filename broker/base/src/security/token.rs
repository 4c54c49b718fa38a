//! Authentication with a token (OAUTHBEARER).

use std::sync::Arc;
use std::time::Duration;

use ringlog_reactor::{boxed, timeout, wall_clock_ms};
use ringlog_security::access::Principal;
use ringlog_security::sasl::SaslError;
use ringlog_security::sasl::jwt::{Claims, UNKNOWN_KEY, WRONG_SIGNATURE};
use ringlog_security::sasl::single::read_bearer;

use super::caller::Caller;
use super::secrets::ADMIN;
use super::state::Security;
use super::turns::NO_WORKER;
use crate::limits::KEYS_AWAITED_FOR;

/// The error if the issuer's keys are missing. The token may still be valid.
pub(super) const NO_KEYS: SaslError =
    SaslError("its key is not known, and the keys of the issuer cannot be fetched now");

/// Who the client is, and for how long its token is valid.
pub(super) async fn verify(
    security: &Security,
    caller: &Caller,
    message: &[u8],
) -> Result<(Principal, Duration), SaslError> {
    let (token, named) = read_bearer(message)?;
    let mut claims = check(security, caller, token).await;
    // A token need not name its key, so a wrong signature may mean a new key too.
    if security.node().issuer.is_some() && matches!(claims, Err(UNKNOWN_KEY | WRONG_SIGNATURE)) {
        claims = match timeout(KEYS_AWAITED_FOR, security.node().fetch_keys()).await {
            Ok(Ok(())) => check(security, caller, token).await,
            _ if claims == Err(UNKNOWN_KEY) => Err(NO_KEYS),
            _ => claims,
        };
    }
    let Claims { user, groups, has_unknown_groups, valid_ms, bound_to } = claims?;
    if named.is_some_and(|named| named != user) {
        return Err(SaslError("a user cannot act for another one"));
    }
    if bound_to.is_some_and(|thumbprint| Some(thumbprint) != caller.thumbprint) {
        return Err(SaslError("the token is bound to a certificate that the client has not shown"));
    }
    if is_reserved(security, &user) {
        return Err(SaslError("its user is `ANONYMOUS`, or `admin` without an entry in --super-users"));
    }
    Ok((Principal { user, groups, has_unknown_groups }, Duration::from_millis(valid_ms)))
}

#[boxed]
async fn check(security: &Security, caller: &Caller, token: &str) -> Result<Claims, SaslError> {
    let (node, token, now_ms) = (Arc::clone(security.node()), token.to_owned(), wall_clock_ms());
    let keys = node.token_keys().ok_or(UNKNOWN_KEY)?;
    let verify = move || keys.verify(&token, &node.expected, now_ms);
    security.turns.run(caller.address, verify).await.map_err(|_| NO_WORKER)?
}

/// Whether a token must not name this user. Users choose claims such as `preferred_username`, and most
/// issuers have an `admin` of their own.
fn is_reserved(security: &Security, user: &str) -> bool {
    let config = security.config();
    let is_listed = config.super_users.iter().flatten().any(|one| Principal::user(user).is(one));
    let is_admin = user == ADMIN && config.admin_password_file.is_some() && !is_listed;
    security.node().config.trust.oauth_user_claim.is_some()
        && (is_admin || user == Principal::anonymous().user)
}
