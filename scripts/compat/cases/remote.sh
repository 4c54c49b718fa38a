# shellcheck shell=bash disable=SC2034,SC2154 # the variables are shared with scripts/compat/make
# Object stores in directories, with the data directories of a single broker (checkpoint 5) and of a cluster (level 8).
files=("buckets/$name"{,-cluster}.tar.zst)

is_uploaded() { "$ringlog" remote status --json | jq -e '.topics[] | select(.remote_only_offsets == 3000)'; }

fill() {
  local from
  rm -rf "$work/store"
  mkdir "$work/store"
  "$ringlog" remote set "file://$work/store"
  # The store has the first topic in segments, and the second one in a journal.
  create orders 1 --set segment.bytes=16k --set local.retention.ms=1
  create jobs 1
  for from in 1 1001 2001; do seq "$from" $((from + 999)) | "$ringlog" produce orders; done
  seq 5 | "$ringlog" produce jobs
  "$ringlog" consume orders --group billing --count 40 > /dev/null
  "$ringlog" consume jobs --queue workers --count 2 > /dev/null
  await is_uploaded
  "$ringlog" remote point
}

make_data() {
  start_single data --cores 1
  fill
  stop TERM data
  archive "$out/buckets/$name.tar.zst" "$work" data store

  start_cluster 8
  fill
  stop KILL 1 2 3
  archive "$out/buckets/$name-cluster.tar.zst" "$work" 1 2 3 store
}
