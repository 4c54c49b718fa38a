//! Finds the groups of a user in the claims of a token, in the forms that issuers use.

use serde_json::Value;

/// The values of a claim that has one value, or a list of them.
fn values(claim: &Value) -> &[Value] {
    claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice)
}

/// A claim that is a string, or a list of them.
pub(super) fn strings(claim: &Value) -> Vec<String> {
    values(claim).iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// A dot leads into an object. It may also be a part of a name, as in `kubernetes.io.namespace`.
fn find<'a>(claims: &'a Value, path: &str) -> Option<&'a Value> {
    let inside = |(dot, _)| find(claims.get(&path[..dot])?, &path[dot + 1..]);
    claims.get(path).filter(|claim| !claim.is_null()).or_else(|| path.match_indices('.').find_map(inside))
}

/// The groups in the claim with this name, and whether the user may have more.
pub(super) fn groups_in(claims: &Value, name: &str) -> (Vec<String>, bool) {
    // Above 200 groups, Entra ID sends a pointer to them (OpenID Connect Core, 5.6.2), or only `hasgroups`.
    let is_elsewhere = claims["_claim_names"].get(name).is_some();
    let has_groups = claims["hasgroups"] == true || claims["hasgroups"] == "true";
    match find(claims, name) {
        None => (Vec::new(), is_elsewhere || has_groups && name == "groups"),
        // The names of other groups may have spaces.
        Some(Value::String(scopes)) if ["scope", "scp"].contains(&name) => {
            (scopes.split_whitespace().map(str::to_owned).collect(), is_elsewhere)
        }
        Some(claim) => (strings(claim), is_elsewhere || !values(claim).iter().all(Value::is_string)),
    }
}
