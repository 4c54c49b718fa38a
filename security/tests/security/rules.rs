//! ACLs, quotas, and their entries.

use ringlog_fuzz::{Random, Target};
use ringlog_security::access::Operation::*;
use ringlog_security::access::*;
use ringlog_security::sasl::credential::{Credential, Hash};

fn any<T: Copy>(random: &mut Random, of: &[T]) -> T {
    of[random.below(of.len())]
}

#[test]
pub fn rules_decide_as_a_plain_reading_of_them_does() {
    let random = &mut Random::new(1);
    let (names, operations) =
        (["a", "ab", "aä", "b", "*", "*a"], [Read, Describe, AlterConfigs, DescribeConfigs]);
    let alice = Principal { groups: vec!["ops".into()], ..Principal::user("alice") };
    for _ in 0..20_000 {
        let rule = |_| Rule {
            resource: any(random, &[ResourceKind::Topic, ResourceKind::Topic, ResourceKind::Group]),
            name: any(random, &names).into(),
            pattern: any(random, Pattern::ALL),
            principal: any(random, &["User:alice", "User:*", "Group:ops", "User:ops", "Group:*"]).into(),
            host: any(random, &["*", "0:0:0:0:0:0:0:1", "10.0.0.1"]).into(),
            operation: any(random, &[All, Read, Describe, AlterConfigs]),
            permission: any(random, Permission::ALL),
        };
        let (all, mut rules): (Vec<Rule>, _) = ((0..6).map(rule).collect(), Rules::default());
        all.iter().for_each(|rule| rules.add(rule.clone()));
        let (name, wanted) = (any(random, &names), any(random, &operations));
        let about = all.iter().filter(|rule| match (rule.resource, rule.pattern) {
            (ResourceKind::Topic, Pattern::Prefixed) => name.starts_with(&rule.name),
            (ResourceKind::Topic, _) => [name, "*"].contains(&&*rule.name),
            _ => false,
        });
        let own = about
            .clone()
            .filter(|rule| !["User:ops", "Group:*"].contains(&&*rule.principal) && rule.host != "10.0.0.1");
        let says = |permission, with: &[Operation]| {
            own.clone().any(|rule| rule.permission == permission && with.contains(&rule.operation))
        };
        let implying = match wanted {
            Describe => Read,
            DescribeConfigs => AlterConfigs,
            _ => wanted,
        };
        let is_allowed =
            says(Permission::Allow, &[All, wanted, implying]) && !says(Permission::Deny, &[All, wanted]);
        let decision = rules.decide((&alice, "::1".parse().unwrap()), wanted, Resource::topic(name));
        let allows = matches!(decision, Decision::By(rule) if rule.permission == Permission::Allow);
        assert_eq!(
            (allows, decision == Decision::NoRule),
            (is_allowed, about.count() == 0),
            "{wanted} {name}: {all:?}"
        );
    }
}

#[test]
fn the_most_exact_quota_counts() {
    let names = |own: &str| [Name::Is(own.into()), Name::Default, Name::Any];
    let order = [(0, 0), (0, 1), (0, 2), (1, 0), (1, 1), (1, 2), (2, 0), (2, 1)];
    let mut quotas = Quotas::default();
    for (limit, (user, client)) in (1..).map(f64::from).zip(order.into_iter().rev()) {
        let entity = Entity { user: names("u")[user].clone(), client: names("c")[client].clone() };
        quotas.0.insert((entity, Rate::Produce), limit);
        let (sharing, found) = quotas.find("u", "c", Rate::Produce).unwrap();
        assert_eq!(
            (found, sharing.user == Name::Any, sharing.client == Name::Any),
            (limit, user == 2, client == 2)
        );
    }
    assert_eq!(quotas.find("u", "c", Rate::Consume), None);
}

fn entries() -> [Change; 3] {
    [
        Key::User("alice".into(), Hash::Sha256).put(&Credential::from_salted(
            Hash::Sha256,
            b"x",
            b"salt",
            4096,
        )),
        Key::Rule(Rule::allow("alice", Read, Resource::topic("orders"))).put(&()),
        Key::Quota(Entity { user: Name::Is("alice".into()), client: Name::Any }, Rate::Produce).put(&1e6),
    ]
}

#[test]
fn entries_are_written_as_the_page_says() {
    for (key, value) in entries() {
        let row = format!("| `{key}` | `{}` |", value.unwrap());
        assert!(include_str!("../../../docs/on_disk.md").contains(&row), "{row}");
    }
}

#[test]
fn entries_that_cannot_work_are_refused() {
    let credential = Credential::from_salted(Hash::Sha256, b"x", b"salt", 4096);
    let user = |name: &str| Key::User(name.into(), Hash::Sha256).put(&credential);
    let rule = |principal: &str, resource| {
        Key::Rule(Rule { principal: principal.into(), ..Rule::allow("a", Read, resource) }).put(&())
    };
    let quota = Key::Quota(Entity { user: Name::Default, client: Name::Any }, Rate::Produce);
    for ((key, value), words) in [
        (user(""), "needs a name"),
        (user("a\nb"), "control characters"),
        (rule("User:a", Resource::topic("")), "needs a name"),
        (rule("User:a", Resource(ResourceKind::Cluster, "other")), "name of the cluster"),
        (rule("User:", Resource::topic("t")), "principal"),
        (quota.put(&0.0), "above 0"),
    ] {
        let error = Access::read([(&key, &value.unwrap())]).err().unwrap_or_default();
        assert!(error.contains(words), "{key}: {error}");
    }
}

#[test]
fn principals_are_read_as_people_type_them() {
    for (typed, principal) in
        [(" a ", "User:a"), ("user: a", "User:a"), ("GROUP:a", "Group:a"), ("spiffe://a", "User:spiffe://a")]
    {
        assert_eq!(Principal::typed(typed), principal);
    }
}

#[test]
fn the_text_of_an_acl_or_a_quota_shows_what_limits_it() {
    let usual = Rule::allow("a", Read, Resource::topic("t"));
    let limited = Rule { pattern: Pattern::Prefixed, host: "10.0.0.1".into(), ..usual.clone() };
    assert_eq!(limited.to_string(), format!("{usual} (prefixed) from 10.0.0.1"));
    let names = [Name::Is("a".into()), Name::Default, Name::Any].map(|name| name.to_string());
    assert_eq!(names, ["a", "(default)", "(any)"]);
}

#[test]
fn fuzz_access_entries() {
    Target::new("access-entries")
        .seeds(entries().map(|(key, value)| format!("{key}\n{}", value.unwrap())))
        .run(|bytes| {
            let text = String::from_utf8_lossy(bytes);
            let (key, value) = text.split_once('\n').ok_or("no value")?;
            Access::read([(&key.to_owned(), &value.to_owned())]).map(drop)
        });
}

#[test]
fn a_range_has_the_addresses_of_its_network() {
    for (host, inside, outside) in [
        ("10.0.0.0/8", "10.255.0.1", "11.0.0.0"),
        ("10.1.2.3/24", "::ffff:10.1.2.255", "10.1.3.0"),
        ("0.0.0.0/0", "192.0.2.1", "::1"),
        ("2001:db8::/32", "2001:db8:1::1", "2001:db9::"),
        ("::/0", "::1", "::ffff:10.0.0.1"),
    ] {
        let (rule, mut rules) = (Rule::allow("*", Read, Resource::topic("t")), Rules::default());
        rules.add(Rule { host: host.into(), ..rule });
        let matches = |address: &str| {
            let client = (&Principal::user("bob"), address.parse().unwrap());
            rules.decide(client, Read, Resource::topic("t")) != Decision::NoMatch
        };
        assert!(matches(inside) && !matches(outside), "{host}");
    }
}

#[test]
fn an_acl_for_no_client_is_refused_if_it_is_new_and_read_if_it_is_stored() {
    let usual = Rule::allow("bob", Read, Resource::topic("t"));
    let hosts = ["", "0.0.0.0", "db.example", "10.0.0.*", " 10.0.0.1", "10.0.0.0/33", "::ffff:10.0.0.0/104"];
    let hosts = hosts.map(|host| Rule { host: host.into(), ..usual.clone() });
    let principals =
        ["user:bob", "Role:x", "Group:*"].map(|name| Rule { principal: name.into(), ..usual.clone() });
    for rule in hosts.into_iter().chain(principals) {
        assert!(rule.check_clients().is_err(), "{rule}");
        let (key, value) = Key::Rule(rule.clone()).put(&());
        let stored = Access::read([(&key, &value.unwrap())]).unwrap().rules;
        assert!(stored.contains(&rule) && !stored.contains(&usual), "{key}");
    }
    assert_eq!(usual.check_clients(), Ok(()));
}

#[test]
fn unknown_groups_count_for_acls_that_deny_and_not_for_those_that_allow() {
    let bob = Principal { has_unknown_groups: true, ..Principal::user("bob") };
    let matches = |principal, permission| {
        let mut rules = Rules::default();
        rules.add(Rule { permission, ..Rule::allow(principal, Read, Resource::topic("t")) });
        rules.decide((&bob, [1; 4].into()), Read, Resource::topic("t")) != Decision::NoMatch
    };
    assert!(matches("Group:ext", Permission::Deny));
    assert!(!matches("Group:ext", Permission::Allow) && !matches("alice", Permission::Deny));
}
