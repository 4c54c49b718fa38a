// Names every public item of `ringlog_broker` at commit 38a56fba. It is compiled, and runs nothing.
//
// A pattern without `..` has all fields: a program may build such a value, so no field may be added.

#[allow(unused_imports, dead_code)]
mod admin {
    use ringlog_broker::admin::{LISTEN_HEADER, Phase, Stage, THREADS, start};

    fn parts() {
        let _ = |(Phase::Starting
                 | Phase::Recovering
                 | Phase::Joining
                 | Phase::Serving
                 | Phase::Stopping): Phase| ();
        let _ = (Stage::phase, Stage::describe);
    }
}

#[allow(unused_imports, dead_code)]
mod admin_top {
    use ringlog_broker::admin::top::{Top, View};

    fn parts() {
        let _ = |Top { node: _, at: _, alarms: _, rows: _ }: Top| ();
        let _ = |(View::Topics | View::Partitions | View::Groups | View::Clients | View::Cores): View| ();
        let _ = View::name;
    }
}

#[allow(unused_imports, dead_code)]
mod check {
    use ringlog_broker::check::{
        CheckError, CheckProgress, CheckReport, Finding, FolderReport, Weight, check,
    };

    fn parts() {
        let _ = |FolderReport { data_dir: _, topics: _, report: _ }: FolderReport| ();
        let _ = |one: CheckError| {
            matches!(
                one,
                CheckError::Folder { .. } | CheckError::InUse { .. } | CheckError::NothingThere { .. }
            )
        };
        let _ = FolderReport::name_of;
    }
}

#[allow(unused_imports, dead_code)]
mod config {
    use ringlog_broker::config::{
        AdminConfig, Begin, BrokerConfig, ClusterConfig, ConfigError, Cores, DEFAULT_ADMIN_LISTEN,
        DEFAULT_DATA_DIR, DEFAULT_KAFKA_LISTEN, DEFAULT_LISTEN, DEFAULT_OPEN_FILES, FileConfig, KAFKA,
        KafkaConfig, KafkaListen, Mode, NamedPorts, NodeAddress, OptionalListen, PROTOCOLS, PeerTls, Port,
        Protocol, SecurityConfig, StorageSizes, data_folder, load_file, load_known_settings, parse_advertise,
        parse_kafka_listen, parse_listen, parse_optional_listen, parse_wait,
    };

    fn parts() {
        let _ = |ClusterConfig { node: _, listen: _, begin: _ }: ClusterConfig| ();
        let _ = |(Begin::With(..) | Begin::Join(..)): Begin| ();
        let _ = (ClusterConfig::peer_address, ClusterConfig::joining, ClusterConfig::new);
        let _ = |(Cores::All | Cores::Count(..) | Cores::List(..)): Cores| ();
        let _ = (Cores::assign, Cores::assign_within);
        let _ = |one: ConfigError| {
            matches!(
                one,
                ConfigError::Cores(..)
                    | ConfigError::Listen { .. }
                    | ConfigError::Advertise(..)
                    | ConfigError::DataFolder(..)
                    | ConfigError::Wait(..)
                    | ConfigError::Cluster(..)
                    | ConfigError::Security(..)
                    | ConfigError::KafkaAddress(..)
                    | ConfigError::CpuNotAllowed { .. }
                    | ConfigError::Unreadable { .. }
                    | ConfigError::File { .. }
            )
        };
        let _ = |FileConfig {
                     data: _,
                     listen: _,
                     cores: _,
                     wait: _,
                     io: _,
                     cluster: _,
                     join: _,
                     node: _,
                     peer_listen: _,
                     advertise: _,
                     kafka_listen: _,
                     ports: _,
                     kafka_advertise: _,
                     kafka_port_per_core: _,
                     kafka_new_topics: _,
                     admin_listen: _,
                     admin_names: _,
                     security: _,
                     others: _,
                 }: FileConfig| ();
        let _ = |KafkaConfig { listen: _, advertise: _, port_per_core: _, new_topics: _ }: KafkaConfig| ();
        let _ = |AdminConfig { listen: _, names: _ }: AdminConfig| ();
        let _ = |(OptionalListen::Off | OptionalListen::On(..)): OptionalListen| ();
        let _ = (KafkaConfig::on, KafkaConfig::new);
        let _ = |BrokerConfig {
                     data_dir: _,
                     listen: _,
                     cores: _,
                     wait: _,
                     io: _,
                     storage: _,
                     open_files: _,
                     cluster: _,
                     advertise: _,
                     kafka: _,
                     kafka_is_optional: _,
                     further_ports: _,
                     admin: _,
                     security: _,
                 }: BrokerConfig| ();
        let _ = BrokerConfig::ports;
        let _ = (NodeAddress::new, NodeAddress::host, NodeAddress::port, NodeAddress::ip, NodeAddress::find);
        let _ = |Protocol { name: _, title: _, flag: _, tls: _, .. }: Protocol| ();
        let _ = |Port { protocol: _, address: _, is_optional: _ }: Port| ();
        let _ = NamedPorts::ports;
        let _ = |SecurityConfig {
                     tls_cert: _,
                     tls_key: _,
                     tls: _,
                     kafka_tls: _,
                     tls_ca: _,
                     tls_client_cert: _,
                     tls_principal: _,
                     peer_cert: _,
                     peer_key: _,
                     peer_ca: _,
                     peer_tls: _,
                     admin_password_file: _,
                     authentication: _,
                     sasl_mechanisms: _,
                     sasl_max_lifetime: _,
                     oauth_jwks: _,
                     oauth_issuer: _,
                     oauth_audience: _,
                     oauth_groups_claim: _,
                     super_users: _,
                     allow_if_no_rule: _,
                     audit: _,
                     max_connections_per_address: _,
                     insecure: _,
                 }: SecurityConfig| ();
        let _ = |(Mode::Off | Mode::Optional | Mode::Required): Mode| ();
        let _ = |(PeerTls::Off | PeerTls::Accept | PeerTls::Prefer | PeerTls::Require): PeerTls| ();
        let _ = (
            SecurityConfig::or,
            SecurityConfig::tls,
            SecurityConfig::kafka_tls,
            SecurityConfig::tls_client_cert,
            SecurityConfig::peer_tls,
            SecurityConfig::authentication,
            SecurityConfig::check,
        );
        let _ = |StorageSizes {
                     journal_file_bytes: _,
                     journal_files: _,
                     tail_bytes: _,
                     direct_write_bytes: _,
                     coordinator_log_bytes: _,
                 }: StorageSizes| ();
        let _ = (StorageSizes::shards_within, StorageSizes::within);
    }
}

#[allow(unused_imports, dead_code)]
mod descriptors {
    use ringlog_broker::descriptors::{ENOUGH_FILES, Share, TooFewFiles, needed};

    fn parts() {
        let _ = |Share { connections: _, handshakes: _, storage: _ }: Share| ();
        let _ = (Share::clients, Share::of);
    }
}

#[allow(unused_imports, dead_code)]
mod doctor {
    use ringlog_broker::doctor::{
        COST_OF_EPOLL, Line, Report, Status, Unfit, refuse_if_open, refuse_if_unfit, run, run_for,
    };

    fn parts() {
        let _ = |Unfit { failures: _ }: Unfit| ();
        let _ = (Report::lines, Report::is_fit);
        let _ = |Line { status: _, what: _, detail: _, advice: _ }: Line| ();
        let _ = |(Status::Ok | Status::Warning | Status::Fail): Status| ();
        let _ = |report: Report| report.print(&mut Vec::new());
    }
}

#[allow(unused_imports, dead_code)]
mod limits {
    use ringlog_broker::limits::{
        ACCESS_CHANGES_TOGETHER, ADMIN_REPLY_WITHIN, ALONE_FOR, APPLIED_TOGETHER, ATTACHED_EACH_WITHIN,
        AUDIT_REPEATED_FOR, BACK_WITHIN, BACKLOGS_WITHIN, BALANCE_EVERY, CERTIFICATE_WARNING_DAYS,
        CHECKSUM_WITHIN, CLIENTS_MOVE_WITHIN, COORDINATOR_LOG_BYTES, CORE_ANSWERS_WITHIN, CORE_HANGS_AFTER,
        CORE_SICK_AFTER, DECIDED_WITHIN, DELIVERY_BYTES, DIRECTORY_AWAITED_FOR, DISK_FULL_FOR,
        DISK_HANGS_AFTER, DISK_KNOWN_WITHIN, DISK_MEASURED_EVERY, DISK_RETRY_AFTER, DISK_SLOW_AFTER,
        DISK_SLOW_FOR, DRAIN_WITHIN, ELECTED_TOGETHER, ENCRYPTED_BYTES, END_KNOWN_WITHIN, FAILED_LOGIN_PAUSE,
        FAILURES_KEPT_FOR, FED_EACH_WITHIN, FEED_BYTES, FENCED_AFTER, FENCED_FIRST_WITHIN, FETCH_BYTES,
        FETCH_MAX_WAIT, FOLDER_HEARTBEAT_EVERY, FOLDER_HEARTBEATS_MISSED, FORWARD_BYTES, FREED_BYTES,
        HAND_OVER_CHECKED_EVERY, HANDED_OVER_WITHIN, HANDSHAKE_WITHIN, HANDSHAKE_WORKERS, HEARD_WITHIN,
        IN_SYNC_CHECK_EVERY, JOURNAL_FULL_FOR, LEADER_HEARD_WITHIN, LEADS_AGAIN_AFTER, LEVEL_CHECKED_EVERY,
        LEVEL_RISES_AFTER, LONG_ALONE_FOR, LONG_CHECKERS, LONG_METADATA_BATCH_BYTES, MAILBOX_MESSAGES,
        MAX_ACCESS_BYTES, MAX_ACCESS_ENTRY_BYTES, MAX_ADMIN_CONNECTIONS, MAX_ADMIN_PAGE_BYTES,
        MAX_ADMIN_REQUEST_BYTES, MAX_AUDIT_RECORDS, MAX_BACKLOGS, MAX_CHECK_STEPS, MAX_CONNECTIONS,
        MAX_CONNECTIONS_PER_ADDRESS, MAX_FAILING_ADDRESSES, MAX_GROUPS, MAX_HANDLES, MAX_HANDSHAKES,
        MAX_KAFKA_REQUESTS, MAX_LOGIN_PAUSE, MAX_MEMBERS, MAX_METADATA_BYTES, MAX_MOVES, MAX_NAMED_GROUPS,
        MAX_NAMED_RECORDS, MAX_PARKED_REQUESTS, MAX_PARTITIONS, MAX_PATTERN_BYTES, MAX_PEER_HANDSHAKES,
        MAX_PENDING_ACKS, MAX_PRODUCE_BYTES, MAX_RELAPSES, MAX_REPLICAS, MAX_SEND_SLICES,
        MAX_SESSION_PARTITIONS, MAX_SHARDS, MAX_SUBSCRIPTION_BYTES, MAX_SUBSCRIPTIONS, MAX_SYMPTOM_BYTES,
        MAX_SYMPTOMS, MAX_TRANSACTION_MS, MAX_TRANSACTIONS, MAX_WAITING_CHANGES, MAX_WAITING_NAMES_BYTES,
        MAX_WISHES_BYTES, METADATA_BATCH_BYTES, METADATA_LATE_AFTER, METADATA_READ_BYTES,
        MOVES_CHECKED_EVERY, NAME_FOUND_WITHIN, NODES_START_WITHIN, NUMBER_FREE_WITHIN, OFFSETS_KEPT_MS,
        OPERATION_HANGS_AFTER, OUTBOX_BYTES, PEEK_BYTES, PEER_BEAT_EVERY, PEER_CONNECT_WITHIN,
        PEER_RETRY_AFTER, PEER_SILENT_AFTER, PORT_FREE_WITHIN, PORT_TRIED_EVERY, PROBE_BYTES, PROBE_EVERY,
        PROBED_WITHIN, PROPOSED_TOGETHER, QUICK_BATCH_BYTES, QUICK_CHECK_BYTES, QUICK_CHECKERS,
        QUICK_FAILURES, QUORUM_TICK, QUOTA_WINDOW, READ_ELSEWHERE_FOR, READ_HERE_FOR, REASSEMBLY_BYTES,
        REASSEMBLY_FREE_BYTES, RELAPSE_WITHIN, REPLY_BYTES, ROUNDS_BEFORE_FOUNDING, SAY_WAITING_EVERY,
        SECRETS_READ_EVERY, SEND_BYTES, SENT_AGAIN_WITHIN, SHORT_REPLY_BYTES, SIDE_FILES_COUNTED_EVERY,
        SIGNAL_CHECKED_EVERY, SLOW_CLIENT_CHECK_EVERY, SLOW_CLIENT_GRACE, SLOWEST_BYTES_PER_SECOND,
        SNAPSHOT_AFTER_BYTES, STALLED_AFTER, STUCK_AFTER, SYMPTOMS_KEPT_FOR, TAKES_PART_AFTER, checkup_every,
    };
}

#[allow(unused_imports, dead_code)]
mod node {
    use ringlog_broker::node::descriptors;
    use ringlog_broker::node::{Node, NodeError, StartError, StartSummary, StopError, serve};

    fn parts() {
        let _ = (Node::start, Node::start_watched, Node::address, Node::summary, Node::wait, Node::stop);
        let _ = |one: StartError| {
            matches!(
                one,
                StartError::Config(..)
                    | StartError::Files(..)
                    | StartError::DataDir { .. }
                    | StartError::NotMounted { .. }
                    | StartError::InUse { .. }
                    | StartError::Metadata { .. }
                    | StartError::Listen { .. }
                    | StartError::ListenForKafka { .. }
                    | StartError::ListenForClients { .. }
                    | StartError::Interrupted
                    | StartError::Cluster { .. }
                    | StartError::ListenForNodes { .. }
                    | StartError::Core(..)
                    | StartError::Recovery { .. }
            )
        };
        let _ = |one: StopError| {
            matches!(one, StopError::Failed(..) | StopError::TakenOver(..) | StopError::DirectoryGone(..))
        };
        let _ = |(NodeError::Start(..) | NodeError::Stop(..)): NodeError| ();
        let _ = |StartSummary {
                     address: _,
                     kafka_addresses: _,
                     shards: _,
                     topics: _,
                     partitions: _,
                     took: _,
                     recovery: _,
                 }: StartSummary| ();
    }
}

#[allow(unused_imports, dead_code)]
mod offline {
    use ringlog_broker::offline::{OfflineError, delete_topic};

    fn parts() {
        let _ = |(OfflineError::InUse(..)
                 | OfflineError::NoFolder(..)
                 | OfflineError::InCluster(..)
                 | OfflineError::Unknown(..)
                 | OfflineError::Metadata(..)
                 | OfflineError::Files(..)
                 | OfflineError::Io(..)): OfflineError| ();
    }
}

#[allow(unused_imports, dead_code)]
mod offline_recover {
    use ringlog_broker::offline::recover::{
        RecoverError, RemainingCopy, RemainingPartition, Remains, recover,
    };

    fn parts() {
        let _ = |Remains {
                     node: _,
                     cluster: _,
                     voters: _,
                     others: _,
                     changed_ms: _,
                     damage: _,
                     partitions: _,
                     safer_topics: _,
                     is_done: _,
                 }: Remains| ();
        let _ =
            |RemainingPartition { topic: _, partition: _, copy: _, end_offset: _ }: RemainingPartition| ();
        let _ = |(RecoverError::InUse(..)
                 | RecoverError::NoFolder(..)
                 | RecoverError::Alone(..)
                 | RecoverError::Metadata(..)
                 | RecoverError::Logs(..)
                 | RecoverError::Newer
                 | RecoverError::Io(..)): RecoverError| ();
        let _ = |(RemainingCopy::Complete
                 | RemainingCopy::MayLack
                 | RemainingCopy::Damaged
                 | RemainingCopy::Missing): RemainingCopy| ();
    }
}
