# shellcheck shell=bash disable=SC2034,SC2154 # the variables are shared with scripts/compat/make
# The data of each release: the programs of compat/load/, built with the client library of the commit, fill a broker and a
# cluster. It also records what the broker and the command line answer, and entries of the metadata log.
files=("folders/$name-"{stopped,killed,cluster}".*" "answers/$name.json" "commands/$name.zst")
programs=$checkout/target/debug/examples

build_loads() {
  local load loads=(records frames)
  check_out
  # Groups, transactions and clusters are newer than 27d4f5c.
  if grep -rqw 'pub struct Transaction' "$checkout/client/src"; then loads+=(groups later_frames); fi
  for load in "${loads[@]}"; do cp "compat/load/$load.rs" "$checkout/client/examples/load_$load.rs"; done
  cargo_of_commit build -p ringlog-client "${loads[@]/#/--example=load_}"
}

# Entries of the metadata log, each with the state after it.
record_entries() {
  grep -rqs RINGLOG_RECORD "$checkout/replication/tests" || return 0
  RINGLOG_RECORD=$work/commands RINGLOG_CLUSTER_SEEDS=14 cargo_of_commit test -p ringlog-replication --tests \
    no_command_loses_what_is_committed
  zstd --quiet --ultra -22 "$work/commands" -o "$out/commands/$name.zst"
}

fill() { # ADDRESS
  "$programs/load_records" "$1" all
  if [ -x "$programs/load_groups" ]; then "$programs/load_groups" "$1"; fi
  # A cluster takes these only when it has level 2, and so its folders get the formats of that level.
  if "$ringlog" quota --help &> /dev/null; then
    "$ringlog" user add alice --broker "$1" <<< "a password of alice" >&2
    "$ringlog" quota set alice --requests 5000 --broker "$1" >&2
    echo '{"user":{"name":"alice","requests":5000}}'
  fi
} >> "$work/facts"

# Sends records, and calls a command while they are on their way.
interrupt() { # ADDRESS COMMAND…
  "$programs/load_records" "$1" stream >> "$work/facts" &
  local load=$! before
  before=$(wc -l < "$work/facts")
  until [ "$(wc -l < "$work/facts")" -gt $((before + 100)) ]; do
    kill -0 "$load" || return 1
    sleep 0.01
  done
  "${@:2}"
  wait "$load" || true
}

# The output and the exit codes of commands, and the answers to frames.
record_answers() { # DATA DIRECTORY
  local command
  echo '{"commands":['
  while read -r command; do
    local code=0
    # shellcheck disable=SC2086 # the words of a command
    timeout 60 "$ringlog" ${command//DATA/$1} > "$work/output" 2> "$work/errors" || code=$?
    # Earlier versions do not know every command.
    grep -qE '^error: (unrecognized|unexpected)' "$work/errors" ||
      printf '{"command":"%s","code":%s,"output":%s}\n' "$command" "$code" "$(jq -cs . "$work/output")"
  done < compat/load/commands.txt | sed '$!s/$/,/'
  echo '],"frames":['
  {
    "$programs/load_frames" "$RINGLOG_BROKER"
    if [ -x "$programs/load_later_frames" ]; then "$programs/load_later_frames" "$RINGLOG_BROKER"; fi
  } | sed '$!s/$/,/'
  echo ']}'
}

# A broker that was stopped, and the same one after it was killed.
make_single() {
  start_single single --cores 2
  fill "$RINGLOG_BROKER"
  stop TERM single
  cp "$work/facts" "$work/kept"
  pack stopped "$work/single"
  cp -r "$work/single" "$work/copy"
  start_single copy --cores 2
  record_answers "$work/single" > "$out/answers/$name.json"
  stop TERM copy
  mv "$work/kept" "$work/facts"
  start_single single --cores 2
  "$programs/load_records" "$RINGLOG_BROKER" deleted >> "$work/facts"
  interrupt "$RINGLOG_BROKER" stop KILL single
  pack killed "$work/single"
}

kill_drained() {
  "$ringlog" cluster drain 3
  stop KILL 1 2 3
}

# A cluster whose nodes were all killed.
make_cluster() {
  start_cluster
  fill "$(address 1)"
  if "$ringlog" cluster upgrade --help &> /dev/null; then "$ringlog" cluster upgrade --hold on; fi
  interrupt "$(address 2)" kill_drained
  pack_cluster cluster
}

make_data() {
  build_loads
  record_entries
  make_single
  if [[ $("$ringlog" serve --help) == *--cluster* ]]; then make_cluster; fi
}
