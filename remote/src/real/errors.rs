//! Turns the errors of `object_store` into short messages that say what to do.

use ringlog_reactor::escape::one_line;

use crate::bucket::Error;

/// Shortens an error of a call about the object `name` to its cause, and adds what to do.
pub fn explain(name: String, error: &object_store::Error) -> Error {
    let text = causes(error).last().map(ToString::to_string).unwrap_or_default();
    let advice = match element(&text, "Code").unwrap_or_default() {
        "NoSuchBucket" => "; create the bucket first",
        "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "ExpiredToken" | "InvalidToken" => {
            "; check the keys in the file of --remote-credentials"
        }
        "AccessDenied" => "; the keys need s3:PutObject, s3:GetObject, s3:ListBucket and s3:DeleteObject",
        "AuthorizationHeaderMalformed" | "PermanentRedirect" => "; check --region",
        "RequestTimeTooSkewed" => "; set the clock of this machine",
        "InvalidRange" => return Error::Damaged(name, "it is shorter than its listing says".to_owned()),
        "InvalidObjectState" => return Error::Damaged(name, archived(&text)),
        _ if matches!(error, object_store::Error::NotFound { .. }) => return Error::Missing(name),
        _ if text.contains("not valid for name") => "; use one of those names in --endpoint",
        _ if text.contains("InvalidContentType") => "; the server has no TLS, so try http:// in --endpoint",
        _ => tls_advice(&text).unwrap_or_default(),
    };
    Error::Unavailable(format!("{}{advice}", shorten(&text)))
}

/// Why an object in an archive class cannot be read. Intelligent-Tiering names its tier too.
fn archived(text: &str) -> String {
    let class = element(text, "AccessTier").or_else(|| element(text, "StorageClass"));
    let class = class.map(|class| format!(" ({})", shorten(class))).unwrap_or_default();
    format!(
        "it is in an archive class{class}; bring it back to a class that can be read at once, and remove the rule of the bucket that has moved it"
    )
}

/// An error, its cause, and so on.
pub fn causes(error: &object_store::Error) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
    std::iter::successors(Some(error as &dyn std::error::Error), |cause| cause.source())
}

/// The text of the first XML element with this tag.
pub fn element<'a>(text: &'a str, tag: &str) -> Option<&'a str> {
    Some(text.split_once(&format!("<{tag}>"))?.1.split_once('<')?.0)
}

/// What to do about a server whose certificate has an unknown CA.
pub fn tls_advice(text: &str) -> Option<&'static str> {
    let advice = "; name the CA as ca_bundle in the file of --remote-credentials";
    text.contains("invalid peer certificate").then_some(advice)
}

/// The code and the message of an answer, or else the beginning of the text.
pub fn shorten(text: &str) -> String {
    let said = match element(text, "Message") {
        Some(message) => format!("{}: {message}", element(text, "Code").unwrap_or_default()),
        None => text.chars().take(200).collect(),
    };
    one_line(said.trim_end().trim_end_matches('.')).to_string()
}
