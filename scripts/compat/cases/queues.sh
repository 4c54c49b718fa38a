# shellcheck shell=bash disable=SC2034,SC2154 # the variables are shared with scripts/compat/make
# Queues on a single broker, whose state logs have records in segments and in the journals, and on a cluster (level 3), which
# also has scheduled records.
files=("folders/$name-queues"{,-cluster}".*")

# Offset 1 is delayed for a year, which the clock of the simulation does not reach.
# Offset 3 is rejected, and the topic for its dead letter does not exist.
work_on() { # JOBS
  # shellcheck disable=SC2016 # the program expands it
  "$ringlog" consume orders --queue billing --count "$1" --retry-delay 365d --run sh -- \
    -c 'case $RINGLOG_JOB_OFFSET in 1) exit 75 ;; 3) exit 1 ;; esac'
}

fill() {
  create_orders
  "$ringlog" group alter billing --set errors.deadletterqueue.topic.name=dead --set order=key
  "$ringlog" consume orders --queue later --from end --count 0
  work_on 3
}

make_data() {
  start_single queues --cores 2
  fill
  stop TERM queues
  start_single queues --cores 2
  work_on 3
  stop KILL queues
  pack queues "$work/queues"

  start_cluster 3
  fill
  work_on 3
  # One scheduled record still waits, and a later one was delivered.
  create reminders 1
  echo waits | "$ringlog" produce reminders --deliver-at 2100-01-01T00:00:00Z
  echo delivered | "$ringlog" produce reminders --deliver-at +1s
  "$ringlog" consume reminders --from begin --count 1 --format json |
    jq -c '{record: {topic, partition, offset, timestamp, key, value, zeros: 0, headers: [.headers[] | [.[]]]}}' >> "$work/facts"
  stop KILL 1 2 3
  pack_cluster queues-cluster
}
