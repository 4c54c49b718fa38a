# Functions for the scripts that run the tests of others. This file is sourced, not run.

port=${PORT:-19092}
target=${CARGO_TARGET_DIR:-$PWD/target}
# The broker to test. By default, it is built.
ringlog=${RINGLOG:-}
# How many of them form a cluster.
nodes=${NODES:-1}
# More flags for each of them. `NODE` in one stands for the number of the broker.
broker_flags=()

# The addresses of all brokers, with ports from this one after $port on.
addresses() { # DISTANCE
  seq -s , -f "127.0.0.1:%.0f" $((port + $1)) $((port + $1 + nodes - 1))
}

fail() { echo "error: $*" >&2; exit 1; }
need() { command -v "$1" > /dev/null || fail "no $1: install $2"; }

stop_brokers() {
  # After a failure, other processes may run still.
  kill -KILL $(jobs -p | grep -vxF "$(printf '%s\n' "${brokers[@]}")") 2> /dev/null || true
  kill "${brokers[@]}" 2> /dev/null || true
  wait "${brokers[@]}" 2> /dev/null || true
  rm -rf "$data"
}

# Starts a broker with a new data folder on $port, or a cluster on the ports from there on. They are stopped, and
# the folder removed, when the script ends.
start_broker() { # NUMBER OF PARTITIONS OF TOPICS THAT A CLIENT NAMES FIRST, default 4
  if [ -z "$ringlog" ]; then
    cargo build --quiet --release -p ringlog
    ringlog=$target/release/ringlog
  fi
  data=$(mktemp -d) new_topics=${1:-4} brokers=()
  trap stop_brokers EXIT
  for node in $(seq "$nodes"); do run_broker "$node"; done
  for node in $(seq "$nodes"); do wait_for_broker "$node"; done
  RINGLOG_BROKER=$(sed -n 's/.*ready: listening on \([^,]*\),.*/\1/p' "$data/log-1")
  export RINGLOG_BROKER
}

# Kills a broker, and starts it again with the same data.
crash_broker() {
  local node=$((1 + RANDOM % nodes))
  kill -KILL "${brokers[node]}"
  wait "${brokers[node]}" 2> /dev/null || true
  # The others take over its partitions.
  [ "$nodes" = 1 ] || sleep "$((RANDOM % 4))"
  run_broker "$node"
  wait_for_broker "$node"
}

run_broker() { # NUMBER
  local cluster=()
  [ "$nodes" = 1 ] || cluster=(--node "$1" --cluster "$(addresses 10)" --cores 1)
  : > "$data/log-$1"
  "$ringlog" serve --data "$data/node-$1" "${cluster[@]}" --listen 127.0.0.1:0 --kafka-new-topics "$new_topics" \
    --kafka-listen "127.0.0.1:$((port + $1 - 1))" "${broker_flags[@]//NODE/$1}" 2>> "$data/log-$1" &
  brokers[$1]=$!
}

wait_for_broker() { # NUMBER
  for _ in $(seq 100); do
    if grep -q 'ready: ' "$data/log-$1"; then return; fi
    kill -0 "${brokers[$1]}" 2> /dev/null || { cat "$data/log-$1" >&2; exit 1; }
    sleep 0.1
  done
  fail "the broker does not start"
}

# The tests that a file skips: the first word of each line. The rest is the reason.
skipped_by() { sed -n 's/^\([^# ]*\) .*/\1/p' "$1"; }
