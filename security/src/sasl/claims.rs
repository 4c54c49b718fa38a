//! Checks the claims of a token, and finds its user and its groups in the forms that issuers use.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::Value;

use super::mechanism::SaslError;
use crate::platform::marks::mutant;
use crate::tls::certificate::Thumbprint;

/// The clocks of the issuer and of the broker may differ by this much.
const TOLERANCE_MS: i64 = 30_000;

/// The claims that a token must have. In the name of a claim, dots lead into objects, as in
/// `realm_access.roles`.
#[derive(Clone, Debug, Default)]
pub struct Expected {
    /// The token's `iss`.
    pub issuer: String,
    /// An audience that the token must have.
    pub audience: String,
    /// The claim with the audiences, if it is not `aud`.
    pub audience_claim: Option<String>,
    /// The first of these claims that the token has is the user. Empty: `sub`.
    pub user_claims: Vec<String>,
    /// The claim with the groups of the user.
    pub groups_claim: Option<String>,
    /// An ID token is accepted for authentication too.
    pub takes_id_tokens: bool,
}

/// The claims of a valid token.
#[derive(Debug, PartialEq, Eq)]
pub struct Claims {
    /// The token's user.
    pub user: String,
    /// The groups of the user, sorted.
    pub groups: Vec<String>,
    /// The user may have further groups, which the token does not name.
    pub has_unknown_groups: bool,
    /// For how long the token is valid, at least one second.
    pub valid_ms: u64,
    /// Only a client with this certificate may use the token (RFC 8705).
    pub bound_to: Option<Thumbprint>,
}

impl Expected {
    /// Checks the claims of a token whose signature is right.
    pub(super) fn check(&self, claims: &Value, now_ms: i64) -> Result<Claims, SaslError> {
        let in_ms = |name: &str| claims[name].as_f64().map(|at| ((at * 1e3) as i64).saturating_sub(now_ms));
        must(claims["iss"] == *self.issuer, "the token has another issuer than --oauth-issuer")?;
        let audiences = find(claims, self.audience_claim.as_deref().unwrap_or("aud"))
            .ok_or(SaslError("the token names no audience; see --oauth-audience-claim"))?;
        let has_audience = strings(audiences).contains(&self.audience);
        must(
            has_audience || mutant("audience-unchecked"),
            "the token is for another audience than --oauth-audience",
        )?;
        let valid_ms = in_ms("exp").ok_or(SaslError("the token has no `exp`"))?;
        must(valid_ms > -TOLERANCE_MS, "the token has expired")?;
        must(in_ms("nbf").is_none_or(|begins| begins <= TOLERANCE_MS), "the token is not valid yet")?;
        self.check_kind(claims)?;
        let (mut groups, has_unknown_groups) =
            self.groups_claim.as_ref().map(|name| groups_in(claims, name)).unwrap_or_default();
        // Issuers do not promise an order, and a renewal compares the groups.
        groups.sort();
        let (user, bound_to) = (self.user_in(claims)?, certificate_in(claims)?);
        Ok(Claims { user, groups, has_unknown_groups, valid_ms: valid_ms.max(1_000) as u64, bound_to })
    }

    /// Checks the kind of the token. An issuer signs all kinds of tokens with the same key, and often for the
    /// same audience (RFC 8725, 3.12).
    fn check_kind(&self, claims: &Value) -> Result<(), SaslError> {
        // Keycloak has the kind in `typ`, and Cognito in `token_use`.
        let is = |kind: &str| {
            ["typ", "token_use"]
                .iter()
                .any(|name| claims[name].as_str().is_some_and(|own| own.eq_ignore_ascii_case(kind)))
        };
        let is_event =
            claims["events"].as_object().is_some_and(|all| all.keys().any(|uri| uri.contains(':')));
        must(!is_event, "the token reports an event, such as a logout, and is no login")?;
        must(!is("refresh") && !is("offline"), "the token is a refresh token, and no access token")?;
        let is_id = is("id") || claims.get("at_hash").is_some() || claims.get("c_hash").is_some();
        must(
            !is_id || self.takes_id_tokens,
            "the token is an ID token, and no access token; see --oauth-id-tokens",
        )
    }

    fn user_in(&self, claims: &Value) -> Result<String, SaslError> {
        let user =
            |name: &str| Some(find(claims, name)?.as_str().filter(|user| !user.is_empty())?.to_owned());
        match &self.user_claims[..] {
            [] => {
                user("sub").ok_or(SaslError("the token has no `sub` that is a text; see --oauth-user-claim"))
            }
            names => names
                .iter()
                .find_map(|name| user(name))
                .ok_or(SaslError("the token has no claim of --oauth-user-claim")),
        }
    }
}

fn must(holds: bool, otherwise: &'static str) -> Result<(), SaslError> {
    if holds { Ok(()) } else { Err(SaslError(otherwise)) }
}

/// The certificate that a token is bound to. SASL has no proof for other keys, such as those of DPoP.
fn certificate_in(claims: &Value) -> Result<Option<Thumbprint>, SaslError> {
    let Some(key) = find(claims, "cnf") else { return Ok(None) };
    let thumbprint = key["x5t#S256"].as_str().and_then(|text| decode(text)?.try_into().ok());
    thumbprint
        .map(Some)
        .ok_or(SaslError("the token is bound to a key, and the client cannot show that it has it"))
}

pub(super) fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

/// The values of a claim that has one value, or a list of them.
fn values(claim: &Value) -> &[Value] {
    claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice)
}

/// A claim that is a string, or a list of them.
fn strings(claim: &Value) -> Vec<String> {
    values(claim).iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Finds a claim by its path. A dot leads into an object, but may also be a part of a name, as in
/// `kubernetes.io.namespace`.
fn find<'a>(claims: &'a Value, path: &str) -> Option<&'a Value> {
    let inside = |(dot, _)| find(claims.get(&path[..dot])?, &path[dot + 1..]);
    claims.get(path).filter(|claim| !claim.is_null()).or_else(|| path.match_indices('.').find_map(inside))
}

/// The groups in the claim with this name, and whether the user may have more.
fn groups_in(claims: &Value, name: &str) -> (Vec<String>, bool) {
    // Above 200 groups, Entra ID sends a pointer to them (OpenID Connect Core, 5.6.2), or only `hasgroups`.
    let is_elsewhere = claims["_claim_names"].get(name).is_some();
    let has_groups = claims["hasgroups"] == true || claims["hasgroups"] == "true";
    match find(claims, name) {
        None => (Vec::new(), is_elsewhere || has_groups && name == "groups"),
        // Only scopes are split at spaces, because the names of other groups may contain spaces.
        Some(Value::String(scopes)) if ["scope", "scp"].contains(&name) => {
            (scopes.split_whitespace().map(str::to_owned).collect(), is_elsewhere)
        }
        Some(claim) => (strings(claim), is_elsewhere || !values(claim).iter().all(Value::is_string)),
    }
}
