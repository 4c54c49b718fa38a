//! One authentication with SASL, for all protocols.
//!
//! Invariant: a client that logs in again on the same connection stays the same user. Only the groups in its
//! token may change. Tested by `a_renewal_as_another_user_is_found`.

use std::time::Duration;

use ringlog_reactor::marks::mutant;
use ringlog_reactor::{boxed, now, sleep, wall_clock_ms};
use ringlog_security::access::Principal;
use ringlog_security::sasl::credential::Hash;
use ringlog_security::sasl::single::read_plain;
use ringlog_security::sasl::{Mechanism, SaslError, scram};

use super::caller::{Caller, Proof};
use super::guesses::Guess;
use super::state::{NO_LOGIN, Security};
use super::token::{self, NO_KEYS};
use super::turns::NO_WORKER;
use super::unserved::short;
use crate::config::Mode;

/// The only message that a client gets for a failed authentication.
pub const FAILED: &str = "authentication failed: the user, the password or the token is not valid";
/// The message for an authentication that the broker cannot decide now.
pub const NOT_NOW: &str = "the login cannot be checked now; try it again later";
const TOO_MANY: SaslError = SaslError("this machine has sent too many wrong passwords for the user");
const WRONG_PASSWORD: SaslError = SaslError("the user is unknown, or the password is wrong");
const OTHER_HASH: SaslError = SaslError("the user has a password only for the other mechanism of SCRAM");

/// Why an authentication has ended. The connection must end too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The client gets [`FAILED`].
    Failed,
    /// The credentials may be right, and the client gets [`NOT_NOW`]. Clients give up after a failure, so
    /// this must not look like one.
    Undecided,
}

/// The broker's message. At the end, also who the client is, and for how long its token is valid.
type Verified = Result<(String, Option<(Principal, Option<Duration>)>), SaslError>;

/// An authentication that has begun.
pub struct Login {
    pub mechanism: Mechanism,
    /// The user name that the client claims.
    user: String,
    scram: Option<Box<scram::Server>>,
    /// The shortest delay before a refusal is sent.
    least_pause: Duration,
}

/// The answer to a message of the client.
pub struct Answer {
    /// The broker's message.
    pub token: Vec<u8>,
    /// The client, if the authentication is complete.
    pub done: Option<Caller>,
}

impl Answer {
    /// For how long the authentication is valid. 0: forever, or it is not complete.
    pub fn lifetime_ms(&self) -> u64 {
        let expires = self.done.as_ref().and_then(|caller| caller.expires);
        expires.map_or(0, |at| ((at - now()).as_millis() as u64).max(1))
    }
}

/// The mechanisms for a client. Those that send the secret itself need a connection that others cannot read.
pub fn offered(security: &Security, caller: &Caller) -> Vec<Mechanism> {
    let listener = &caller.listener;
    let is_private = caller.has_tls || caller.is_local || listener.is_insecure;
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
    /// Begins an authentication. The error lists the available mechanisms, and is also logged.
    pub fn begin(security: &Security, caller: &Caller, name: &str) -> Result<Login, String> {
        let offered = offered(security, caller);
        if let Some(&mechanism) = offered.iter().find(|one| one.name() == name) {
            return Ok(Login { mechanism, user: String::new(), scram: None, least_pause: Duration::ZERO });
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
        security.refuse("a client", caller, NO_LOGIN, &why);
        Err(why)
    }

    /// Answers the next message. A refusal comes after a pause.
    #[boxed]
    pub async fn step(
        &mut self,
        security: &Security,
        caller: &Caller,
        token: &[u8],
    ) -> Result<Answer, Refused> {
        let mut verified = self.verify(security, caller, token).await;
        match self.wait_of(security, caller, &verified) {
            None => verified = Err(TOO_MANY),
            Some(wait) if wait.is_zero() => {}
            Some(wait) if verified.is_ok() => sleep(wait).await,
            Some(wait) => self.least_pause = wait,
        }
        let (token, principal, valid_for) = match verified {
            Ok((token, Some((principal, valid_for)))) => (token.into_bytes(), principal, valid_for),
            Ok((token, None)) => return Ok(Answer { token: token.into_bytes(), done: None }),
            Err(why) => return self.fail(security, caller, why).await,
        };
        let proof = Proof::Login(self.mechanism);
        let is_renewal = matches!(caller.proof, Proof::Login(_)) && !mutant("renewal-changes-user");
        if is_renewal && (&principal.user, proof) != (&caller.principal.user, caller.proof) {
            let why = SaslError("the user or the mechanism is not that of the first login");
            return self.fail(security, caller, why).await;
        }
        // Caps the lifetime: a token may name any expiry, and no connection lasts for a year.
        let limits = [security.config().sasl_max_lifetime.filter(|most| !most.is_zero()), valid_for];
        let expires = limits
            .into_iter()
            .flatten()
            .min()
            .map(|lifetime| now() + lifetime.min(Duration::from_hours(24 * 365)));
        let caller = Caller { principal, proof, expires, ..caller.clone() };
        security.admit(&caller, self.mechanism.name());
        Ok(Answer { token, done: Some(caller) })
    }

    /// How long the answer to a password waits, whether it is right or wrong. `None`: it gets none.
    fn wait_of(&self, security: &Security, caller: &Caller, verified: &Verified) -> Option<Duration> {
        // A wrong password ends the connection, so a client that renews its authentication has only one
        // guess.
        let is_renewal = matches!(caller.proof, Proof::Login(_));
        if self.user.is_empty() || matches!(verified, Ok((_, None))) || is_renewal {
            return Some(Duration::ZERO);
        }
        let (address, user, is_right) = (caller.address, &*self.user, verified.is_ok());
        let user_exists = !security.credentials(user).is_empty();
        security.node().guesses.count(Guess { address, user, user_exists, is_right })
    }

    async fn fail(&self, security: &Security, caller: &Caller, why: SaslError) -> Result<Answer, Refused> {
        let reason = format!("its login with {} has failed: {why}", self.mechanism.name());
        let who = if self.user.is_empty() {
            "a client".to_owned()
        } else {
            format!("user `{}`", short(&self.user))
        };
        security.unserved.note(&who, caller.address, &reason);
        let claimed = Caller { principal: Principal::user(&self.user), proof: Proof::None, ..caller.clone() };
        security.record(&claimed, self.mechanism.name(), Some(why.0));
        sleep(security.node().addresses.fail(caller.address).max(self.least_pause)).await;
        Err(if [NO_WORKER, NO_KEYS, TOO_MANY].contains(&why) { Refused::Undecided } else { Refused::Failed })
    }

    async fn verify(&mut self, security: &Security, caller: &Caller, token: &[u8]) -> Verified {
        let now_ms = wall_clock_ms();
        let unknown = |hash, user: &str| security.credential_of_unknown(hash, user);
        match (self.mechanism, self.scram.take()) {
            (Mechanism::Scram(hash), None) => {
                let find =
                    |user: &str| security.credentials(user).remove(&hash).unwrap_or(unknown(hash, user));
                let (server, challenge) = scram::Server::begin(hash, token, find)?;
                (self.user, self.scram) = (server.user.clone(), Some(Box::new(server)));
                Ok((challenge, None))
            }
            (Mechanism::Scram(hash), Some(server)) => {
                let known = security.credentials(&server.user);
                let lacks_hash = !known.is_empty() && !known.contains_key(&hash);
                let last =
                    server.finish(token, now_ms).map_err(|why| if lacks_hash { OTHER_HASH } else { why })?;
                Ok((last, Some((Principal::user(server.user), None))))
            }
            (Mechanism::Plain, _) => {
                let (user, password) = read_plain(token)?;
                user.clone_into(&mut self.user);
                let (mut known, password) = (security.credentials(user), password.to_vec());
                // A wrong password is checked with both hashes, so that the time does not show which ones the
                // user has.
                let both = Hash::ALL.map(|hash| (hash, known.remove(&hash).unwrap_or(unknown(hash, user))));
                let check = move || {
                    both.iter().any(|(hash, credential)| credential.has_password(*hash, &password, now_ms))
                };
                match security.turns.run(caller.address, check).await.map_err(|_| NO_WORKER)? {
                    true => Ok((String::new(), Some((Principal::user(user), None)))),
                    false => Err(WRONG_PASSWORD),
                }
            }
            (Mechanism::OauthBearer, _) => {
                let (principal, valid_for) = token::verify(security, caller, token).await?;
                Ok((String::new(), Some((principal, Some(valid_for)))))
            }
        }
    }
}
