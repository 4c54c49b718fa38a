# shellcheck shell=bash disable=SC2034,SC2154 # the variables are shared with scripts/compat/make
# A single broker and a cluster (level 6) that have a paused mirror.
files=("folders/$name-mirror"{,-cluster}".*")

is_copied() { "$ringlog" group describe billing | grep copied && "$ringlog" consume copied --count 10; }

fill() { # FLAGS OF THE TOPIC orders…
  create_orders "$@"
  "$ringlog" mirror create old --from "127.0.0.1:$port" --topics copied
  await is_copied
  "$ringlog" mirror pause old
}

make_data() {
  start_single source --cores 1 --kafka-listen "127.0.0.1:$port"
  # This topic is not among the facts, because the tests cannot write to its copy.
  "$ringlog" topic create copied --partitions 1 --set retention.ms=-1
  seq 10 | "$ringlog" produce copied
  "$ringlog" consume copied --group billing --count 4 > /dev/null

  start_single mirror --cores 1
  fill
  stop KILL mirror
  pack mirror "$work/mirror"

  RINGLOG_SERVE_RACK=a start_cluster 6
  "$ringlog" cluster set move.disk.percent=99 voters=1,2,3 replace.after=365d
  fill --set min.insync.racks=1 --set leader.racks=a
  stop KILL 1 2 3
  pack_cluster mirror-cluster
}
