//! One login with SASL, for all protocols.
//!
//! Invariant: a client that logs in again on the same connection stays the same user. Only the groups in its
//! token may change. Tested by `a_renewal_as_another_user_is_found`.

use std::time::Duration;

use ringlog_reactor::marks::mutant;
use ringlog_reactor::{now, sleep, wall_clock_ms};
use ringlog_security::access::Principal;
use ringlog_security::sasl::credential::{Credential, Hash};
use ringlog_security::sasl::jwt::Claims;
use ringlog_security::sasl::single::{read_bearer, read_plain};
use ringlog_security::sasl::{Mechanism, SaslError, scram};

use super::caller::{Caller, Proof};
use super::secrets::WORKERS;
use super::state::Security;
use super::unserved::short;
use crate::config::Mode;

/// All that a client learns of a failed login.
pub const FAILED: &str = "authentication failed: the user, the password or the token is not valid";
const NO_WORKER: SaslError = SaslError("the broker could not check it");

/// A login that has begun.
pub struct Login {
    pub mechanism: Mechanism,
    /// Who the client says it is.
    user: String,
    scram: Option<Box<scram::Server>>,
}

/// The answer to a message of the client.
pub struct Answer {
    /// The broker's message.
    pub token: Vec<u8>,
    /// The client, if the login is complete.
    pub done: Option<Caller>,
}

impl Answer {
    /// For how long the login is valid. 0: forever, or it is not complete.
    pub fn lifetime_ms(&self) -> u64 {
        let expires = self.done.as_ref().and_then(|caller| caller.expires);
        expires.map_or(0, |at| ((at - now()).as_millis() as u64).max(1))
    }
}

/// The mechanisms for a client. Those that send the secret itself need a connection that others cannot read.
pub fn offered(security: &Security, caller: &Caller) -> Vec<Mechanism> {
    let listener = &caller.listener;
    let is_private = caller.has_tls || caller.address.is_loopback() || listener.is_insecure;
    let mut all = listener.mechanisms.clone();
    all.retain(|mechanism| match mechanism {
        _ if listener.authentication == Mode::Off => false,
        Mechanism::Scram(_) => true,
        Mechanism::Plain => is_private,
        Mechanism::OauthBearer => is_private && security.config().has_tokens(),
    });
    all
}

impl Login {
    /// Begins a login. The error says which mechanisms there are, and is in the log too.
    pub fn begin(security: &Security, caller: &Caller, name: &str) -> Result<Login, String> {
        let offered = offered(security, caller);
        if let Some(&mechanism) = offered.iter().find(|one| one.name() == name) {
            return Ok(Login { mechanism, user: String::new(), scram: None });
        }
        let offered = offered.iter().map(|one| one.name()).collect::<Vec<_>>().join(", ");
        let why = match caller.listener.authentication {
            Mode::Off if security.is_enforced() => {
                "this listener has no logins; connect without SASL".to_owned()
            }
            Mode::Off => {
                "the broker has no logins; connect without SASL, or give the broker --admin-password-file"
                    .to_owned()
            }
            _ if caller.has_tls => format!("the broker offers {offered}"),
            _ => format!("without TLS the broker offers {offered}"),
        };
        let why = format!("the client wants to log in with `{}`, but {why}", short(name));
        security.unserved.note("a client", caller.address, &why);
        Err(why)
    }

    /// Answers the next message. `None`, after a pause: the login has failed, and the connection must end.
    pub async fn step(&mut self, security: &Security, caller: &Caller, token: &[u8]) -> Option<Answer> {
        let (token, principal, valid_for) = match self.verify(security, token).await {
            Ok((token, Some((principal, valid_for)))) => (token.into_bytes(), principal, valid_for),
            Ok((token, None)) => return Some(Answer { token: token.into_bytes(), done: None }),
            Err(why) => return self.fail(security, caller, why).await,
        };
        let proof = Proof::Login(self.mechanism);
        let is_renewal = matches!(caller.proof, Proof::Login(_)) && !mutant("renewal-changes-user");
        if is_renewal && (&principal.user, proof) != (&caller.principal.user, caller.proof) {
            let why = SaslError("the user or the mechanism is not that of the first login");
            return self.fail(security, caller, why).await;
        }
        // No connection lasts for a year, and a token may name any time.
        let limits = [security.config().sasl_max_lifetime.filter(|most| !most.is_zero()), valid_for];
        let expires = limits
            .into_iter()
            .flatten()
            .min()
            .map(|lifetime| now() + lifetime.min(Duration::from_hours(24 * 365)));
        let caller = Caller { principal, proof, expires, ..caller.clone() };
        security.audit.tried(&caller, "login", self.mechanism.name(), None);
        self.count(security, &caller, false);
        Some(Answer { token, done: Some(caller) })
    }

    fn count(&self, security: &Security, caller: &Caller, has_failed: bool) {
        let logins = &mut security.counts.borrow_mut().logins;
        logins.entry((caller.listener.protocol, self.mechanism.name())).or_default()
            [usize::from(has_failed)] += 1;
    }

    async fn fail(&self, security: &Security, caller: &Caller, why: SaslError) -> Option<Answer> {
        let reason = format!("its login with {} has failed: {why}", self.mechanism.name());
        let who = if self.user.is_empty() {
            "a client".to_owned()
        } else {
            format!("user `{}`", short(&self.user))
        };
        security.unserved.note(&who, caller.address, &reason);
        let claimed = Caller { principal: Principal::user(&self.user), proof: Proof::None, ..caller.clone() };
        security.audit.tried(&claimed, "login", self.mechanism.name(), Some(why.0));
        self.count(security, caller, true);
        sleep(security.node().addresses.fail(caller.address)).await;
        None
    }

    /// Returns the broker's message. At the end, also who the client is, and for how long its token is valid.
    async fn verify(
        &mut self,
        security: &Security,
        token: &[u8],
    ) -> Result<(String, Option<(Principal, Option<Duration>)>), SaslError> {
        let now_ms = wall_clock_ms();
        let unknown = |hash, user: &str| {
            let secret = security.node().cluster_id.get().expect("clients log in after the start");
            Credential::of_unknown(hash, user, secret.as_bytes())
        };
        match (self.mechanism, self.scram.take()) {
            (Mechanism::Scram(hash), None) => {
                let find =
                    |user: &str| security.credentials(user).remove(&hash).unwrap_or(unknown(hash, user));
                let (server, challenge) = scram::Server::begin(hash, token, find)?;
                (self.user, self.scram) = (server.user.clone(), Some(Box::new(server)));
                Ok((challenge, None))
            }
            (Mechanism::Scram(_), Some(server)) => {
                Ok((server.finish(token, now_ms)?, Some((Principal::user(server.user), None))))
            }
            (Mechanism::Plain, _) => {
                let (user, password) = read_plain(token)?;
                user.clone_into(&mut self.user);
                let (mut known, password) = (security.credentials(user), password.to_vec());
                // Always both, so that the time does not show which ones the user has.
                let both = Hash::ALL.map(|hash| (hash, known.remove(&hash).unwrap_or(unknown(hash, user))));
                let check =
                    move || both.map(|(hash, credential)| credential.has_password(hash, &password, now_ms));
                match WORKERS.run(check).await.map_err(|_| NO_WORKER)?.contains(&true) {
                    true => Ok((String::new(), Some((Principal::user(user), None)))),
                    false => Err(SaslError("the user is unknown, or the password is wrong")),
                }
            }
            (Mechanism::OauthBearer, _) => {
                let (token, named) = read_bearer(token)?;
                let (issuer, token) =
                    (security.node().secrets().tokens.clone().expect("it was offered"), token.to_owned());
                let claims = WORKERS
                    .run(move || issuer.0.verify(&token, &issuer.1, now_ms))
                    .await
                    .map_err(|_| NO_WORKER)??;
                if named.is_some_and(|named| named != claims.user) {
                    return Err(SaslError("a user cannot act for another one"));
                }
                let Claims { user, groups, has_unknown_groups, valid_ms } = claims;
                let principal = Principal { user, groups, has_unknown_groups };
                Ok((String::new(), Some((principal, Some(Duration::from_millis(valid_ms))))))
            }
        }
    }
}
