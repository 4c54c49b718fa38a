//! The fuzz target for the file of `ringlog apply`.

use ringlog_fuzz::Target;

use super::file;

#[test]
fn fuzz_apply_file() {
    let seeds = [
        "[[topic]]\nname = 'a.b'\npartitions = 8\nreplicas = 3\nsettings.retention.ms = '7d'\n",
        "\u{feff}[[topic]]\r\nname = 't'\r\n[topic.settings]\r\n'cleanup.policy' = ['compact']\r\n",
        "acl = [{ who = ['a', '*'], operations = 'read,write', topic = 't', cluster = true, deny = true }]",
        "[[quota]]\nwho = '*'\nclient-id = 'c'\nproduce = '1.5MiB/s'\nrequests = 0x10\npartitions = 0.5",
    ];
    Target::new("apply-file").seeds(seeds).run(|bytes| {
        let text = str::from_utf8(bytes).map_err(|_| "no text".to_owned())?;
        let wanted = file::parse(text).map_err(|mistake| {
            assert!(mistake.at <= bytes.len());
            mistake.why
        })?;
        assert!(!wanted.topics.keys().any(|name| file::is_reserved(name)));
        assert!(wanted.quotas.values().all(|limit| limit.is_finite() && *limit > 0.0));
        Ok(())
    });
}
