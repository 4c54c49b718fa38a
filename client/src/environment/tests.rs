//! Variables that cannot be used. The tests of the broker connect with good ones.

use super::*;

fn refusal(set: &[(&str, &str)]) -> String {
    let variable = |name: &str| set.iter().find(|(one, _)| *one == name).map(|(_, value)| value.to_string());
    apply(ClientBuilder::default(), &variable).unwrap_err().to_string()
}

#[test]
fn a_time_has_units() {
    let millis = |text| duration(text).map(|time| time.as_millis());
    assert_eq!(["0", "500ms", "1.5s", "1m30s"].map(millis), [0, 500, 1500, 90_000].map(Some));
    assert_eq!(["10", "s", "-1s", "1y", "1s2"].map(millis), [None; 5]);
    assert!(refusal(&[("RINGLOG_CONNECT_TIMEOUT", "10")]).starts_with("RINGLOG_CONNECT_TIMEOUT: "));
}

#[test]
fn a_variable_for_tls_or_a_login_is_never_ignored() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for name in ["TLS_CA", "TLS_CERT", "TLS_KEY", "USER", "PASSWORD_FILE", "TOKEN_FILE"] {
        let name = format!("RINGLOG_{name}");
        assert!(refusal(&[(&name, file.path().to_str().unwrap())]).starts_with(&name));
    }
}

#[cfg(feature = "tls")]
#[test]
fn a_large_file_is_refused() {
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(1 << 30).unwrap();
    assert!(refusal(&[("RINGLOG_TLS_CA", file.path().to_str().unwrap())]).contains("more than"));
}
