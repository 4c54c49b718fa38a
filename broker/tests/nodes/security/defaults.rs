//! Which brokers may start where other machines reach them. No port is opened here.

use ringlog_broker::config::{Begin, BrokerConfig, ClusterConfig, KafkaConfig, SecurityConfig};
use ringlog_broker::doctor::refuse_if_open;
use ringlog_broker_base::metadata::node_file::NODE_FILE;

use super::required;
use crate::config;

#[test]
fn only_a_new_folder_without_a_lock_on_another_address_is_refused() {
    let (folder, public) = (tempfile::tempdir().unwrap(), "10.0.0.1:7171".parse().unwrap());
    let local = BrokerConfig { data_dir: folder.path().into(), ..config() };
    assert!(refuse_if_open(&local).unwrap().is_empty());
    let cluster = ClusterConfig { node: 1, listen: From::from(public), begin: Begin::Join(Vec::new()) };
    let open = [
        (BrokerConfig { listen: public, ..local.clone() }, "--admin-password-file"),
        (BrokerConfig { kafka: Some(KafkaConfig::on(public)), ..local.clone() }, "--admin-password-file"),
        (BrokerConfig { cluster: Some(cluster), ..local }, "--peer-cert"),
    ];
    for (config, cure) in &open {
        let words = refuse_if_open(config).unwrap_err().to_string();
        assert!(words.contains(cure) && words.contains("--insecure"), "{words}");
        let warnings = |security| refuse_if_open(&BrokerConfig { security, ..config.clone() }).unwrap().len();
        assert_eq!(warnings(SecurityConfig { insecure: Some(true), ..SecurityConfig::default() }), 1);
        assert_eq!(warnings(SecurityConfig { peer_cert: Some("/keys/node".into()), ..required() }), 0);
    }
    std::fs::write(&NODE_FILE.paths(folder.path())[0], "").unwrap();
    for (config, _) in &open {
        assert_eq!(refuse_if_open(config).unwrap().len(), 1);
    }
}
