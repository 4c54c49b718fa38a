//! Gets the temporary keys of a role. `object_store` asks for them, and again five minutes before they
//! expire.

use std::sync::Arc;

use object_store::RetryError;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider};
use object_store::{Error, StaticCredentialProvider};

use super::errors::{causes, element, shorten, tls_advice};
use super::http::{Http, authorities};
use super::keys::{Keys, Source, Token, host_of, is_on_machine};

/// The present keys of a node, from whichever source.
pub struct Credentials {
    provider: AwsCredentialProvider,
    /// Who gives the keys, for errors.
    giver: String,
    /// What to check if the source refuses.
    advice: &'static str,
    token: Option<Token>,
}

impl Credentials {
    /// Prepares the requests, and sends none. `builder` has the store's settings. This blocks.
    pub fn new(builder: AmazonS3Builder, keys: &Keys, store_region: &str) -> Result<Credentials, String> {
        let client = |url: &str, token: Option<Token>| {
            let trusted = authorities(url, keys.authorities.as_deref())?;
            let is_direct = host_of(url).is_some_and(|host| is_on_machine(&host));
            Ok::<_, String>(Http::for_keys(trusted.as_ref(), is_direct, token))
        };
        let provider = |builder: AmazonS3Builder, http: Http| match builder.with_http_connector(http).build()
        {
            Ok(store) => Ok(Arc::clone(store.credentials())),
            Err(error) => Err(error.to_string()),
        };
        Ok(match keys.source.clone() {
            Source::Fixed { id, secret, token } => {
                let keys = AwsCredential { key_id: id, secret_key: secret, token };
                let provider = Arc::new(StaticCredentialProvider::new(keys));
                Credentials { provider, giver: String::new(), advice: "", token: None }
            }
            Source::Instance => Credentials {
                provider: provider(builder, Http::for_keys(None, true, None))?,
                giver: "the metadata service of the machine".to_owned(),
                advice: "; check that the machine has a role",
                token: None,
            },
            Source::WebIdentity { token_file, role, session, sts } => {
                let url = sts.unwrap_or_else(|| sts_of(keys.region.as_deref().unwrap_or(store_region)));
                let builder = builder
                    .with_config(Key::WebIdentityTokenFile, &token_file)
                    .with_config(Key::RoleArn, &role)
                    .with_config(Key::RoleSessionName, session)
                    .with_config(Key::StsEndpoint, &url);
                Credentials {
                    provider: provider(builder, client(&url, None)?)?,
                    giver: format!("STS at {}", host_of(&url).unwrap_or_default()),
                    advice: "; check role_arn, and that the role trusts this service account",
                    token: Some(Token::File(token_file)),
                }
            }
            Source::Container { url, token } => {
                // Without a token file, the library would ask the metadata address of the machine. So it gets
                // an empty one, and the client adds the token, if there is any.
                let builder = builder
                    .with_config(Key::ContainerCredentialsFullUri, &url)
                    .with_config(Key::ContainerAuthorizationTokenFile, "/dev/null");
                Credentials {
                    provider: provider(builder, client(&url, token.clone())?)?,
                    giver: format!("the container's agent at {}", host_of(&url).unwrap_or_default()),
                    advice: "; check that the task or the service account has a role",
                    token,
                }
            }
        })
    }

    /// Keys that are valid now.
    pub async fn get(&self) -> Result<Arc<AwsCredential>, String> {
        let keys = self.provider.get_credential().await;
        keys.map_err(|error| format!("no keys for S3 from {}: {}", self.giver, self.explain(&error)))
    }

    /// The cause of an error, without a secret.
    fn explain(&self, error: &Error) -> String {
        let token = match self.token.as_ref().map(Token::read).transpose() {
            Ok(token) => token.filter(|token| !token.is_empty()),
            Err(why) => return why,
        };
        let Some(failed) = causes(error).find_map(|cause| cause.downcast_ref::<RetryError>()) else {
            // The error of the parser may quote the answer.
            return "its answer is not in the format of AWS".to_owned();
        };
        let mut text = causes(error).last().map(ToString::to_string).unwrap_or_default();
        if let Some(token) = token {
            text = text.replace(&token, "TOKEN");
        }
        let is_refused = failed.status().is_some_and(|status| status.is_client_error());
        let advice = match element(&text, "Code") {
            Some("ExpiredTokenException") => "; check that the token file is renewed",
            _ if is_refused => self.advice,
            _ => tls_advice(&text).unwrap_or_default(),
        };
        format!("{}{advice}", shorten(&text))
    }
}

/// The address of STS in a region.
fn sts_of(region: &str) -> String {
    let country = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("https://sts.{region}.amazonaws.com{country}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_region_has_its_own_sts() {
        assert_eq!(sts_of("eu-west-1"), "https://sts.eu-west-1.amazonaws.com");
        assert_eq!(sts_of("cn-north-1"), "https://sts.cn-north-1.amazonaws.com.cn");
    }
}
