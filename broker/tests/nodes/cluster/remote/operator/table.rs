//! The steps that the operator draws, and the commands and settings that they stand for.

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use ringlog_broker_base::metadata::topic_config::{describe_settings, has_no_effect};

use super::{Operator, below};

pub struct Step {
    pub name: &'static str,
    /// How often the step is drawn, compared with the others.
    weight: usize,
    /// Commands, and settings of topics, with commas.
    stands_for: &'static str,
    pub take: for<'a> fn(&'a mut Operator<'_>) -> LocalBoxFuture<'a, ()>,
}

macro_rules! steps {
    ($($weight:literal $name:ident $stands_for:literal;)*) => {
        static STEPS: &[Step] = &[$(Step {
            name: stringify!($name),
            weight: $weight,
            stands_for: $stands_for,
            take: |operator| operator.$name().boxed_local(),
        },)*];
    };
}

steps! {
    10 write "produce";
    2 transact "";
    2 retain_for_queue "retention.queues, retention.bytes, retention.consumed";
    2 commit "group reset-offsets";
    4 create "topic create, segment.bytes, min.cleanable.dirty.ratio";
    3 delete "topic delete";
    1 grow "topic alter";
    1 delete_records "";
    3 pause_or_resume "remote.log.copy.disable";
    2 change_local_retention "local.retention.ms, local.retention.bytes";
    2 switch_copy "remote.storage.enable, remote.log.delete.on.disable";
    2 switch_compaction "cleanup.policy";
    1 move_partition "cluster reassign";
    1 drain "cluster drain";
    3 make_point "remote point";
    5 restore_old_point "restore";
    3 restore_by_name "";
    2 restore_from_copy "";
    1 move_store "remote set";
    1 unset_and_set "remote unset";
    3 promote_and_fail_back "mirror create, mirror pause, mirror promote";
    1 drill "";
    1 forget_drill "";
    1 take_over "";
    3 replace_cluster "serve, ack, retention.ms";
    2 restart "";
    2 restart_one "";
    3 lose_disk_and_elect "cluster elect, replication.factor";
    1 outage "";
    3 jump_of_clock "";
    3 wait "consume";
}

/// Commands and settings that remove no record and no object, and change no point.
const HARMLESS: &str = "demo, top, health, doctor, check, completions, man, topic list, topic describe,
    cluster status, cluster upgrade, cluster restart-plan, cluster may-stop, cluster moves, cluster set, mirror status,
    remote status, remote check, group list, group describe, queue dead, queue redrive, schema import, user add,
    user passwd, user remove, user list, acl add, acl remove, acl list, acl test, quota set, quota remove, quota list,
    side-file list, side-file print, confluent.key.schema.validation, confluent.value.schema.validation,
    confluent.key.subject.name.strategy, confluent.value.subject.name.strategy,
    confluent.schema.validation.context.name, leader.racks, max.decompressed.bytes, max.message.bytes,
    message.timestamp.after.max.ms, message.timestamp.before.max.ms, message.timestamp.type";

/// Those that can, and that other tests cover alone. This list may only shrink.
const NOT_DRAWN: &str = "apply, cluster empty, cluster balance, cluster replace, cluster remove,
    cluster recover, mirror alter, mirror resume, group alter, group delete, queue discard, delete.retention.ms,
    max.compaction.lag.ms, min.compaction.lag.ms, segment.ms, min.insync.racks, min.insync.replicas";

pub fn draw() -> &'static Step {
    let mut left = below(STEPS.iter().map(|step| step.weight).sum());
    STEPS.iter().find(|step| left.checked_sub(step.weight).map(|rest| left = rest).is_none()).unwrap()
}

#[test]
fn each_command_and_setting_is_drawn_or_cannot_lose_a_record() {
    let mut all = Vec::new();
    for command in ringlog_broker::cli::command().get_subcommands() {
        let name = command.get_name();
        all.extend(command.get_subcommands().map(|action| format!("{name} {}", action.get_name())));
        all.extend((!command.has_subcommands()).then(|| name.to_owned()));
    }
    let settings = describe_settings(&Default::default());
    all.extend(settings.iter().filter(|one| !has_no_effect(one.key)).map(|one| one.key.to_owned()));
    let lists = STEPS.iter().map(|step| step.stands_for).chain([HARMLESS, NOT_DRAWN]);
    let named =
        Vec::from_iter(lists.flat_map(|list| list.split(',')).map(str::trim).filter(|name| !name.is_empty()));
    let missing = Vec::from_iter(all.iter().filter(|name| !named.contains(&name.as_str())));
    assert!(missing.is_empty(), "the operator needs a step for {missing:?}");
    assert_eq!(Vec::from_iter(named.into_iter().filter(|name| !all.iter().any(|one| one == name))), [""; 0]);
}
