# shellcheck shell=bash
# Brokers and an object store for `streams`, faults/remote-loop and benchmarks/measure-remote. This file is sourced, not run.

source scripts/interop/gateways/gateways.sh
# Its prepare_python uses these.
here=$PWD/scripts/interop/remote
built=$target/remote
python=$built/python/bin/python
broker_flags=(--admin-listen none)
seaweedfs=${PEERS_CACHE:-$target/peers}/seaweedfs-4.18
# SeaweedFS has eight ports from here on.
store_port=$((port + 40)) proxy_port=$((port + 48))
# shellcheck disable=SC2034 # the callers use $store
store=http://127.0.0.1:$store_port proxy=http://127.0.0.1:$proxy_port
# A broker without a key file would take the user's keys from these variables.
unset "${!AWS_@}"
export no_proxy=127.0.0.1,localhost

# The exit code tells callers that no test has failed.
need() { command -v "$1" > /dev/null || { echo "error: no $1: install $2" >&2; exit 77; }; }

# Runs a command until it succeeds.
await() { # SECONDS WHAT COMMAND…
  local end=$((SECONDS + $1))
  until "${@:3}" &> "$data/awaited"; do
    [ "$SECONDS" -lt "$end" ] || fail "not within $1 s: $2"$'\n'"$(tail -n 20 "$data/awaited")"
    sleep "${poll:-0.2}"
  done
}

# Shows the output of a command only if it fails.
quietly() { "$@" &> "$data/said" || fail "$*: $(tail -n 20 "$data/said")"; }

# A broker has another port after each start.
find_brokers() {
  RINGLOG_BROKER=$(for node in "${!brokers[@]}"; do
    sed -n 's/.*ready: listening on \([^,]*\),.*/\1/p' "$data/log-$node"
  done | paste -s -d ,)
}

kill_broker() { # NUMBER
  kill -KILL "${brokers[$1]}"
  wait "${brokers[$1]}" 2> /dev/null || true
  unset "brokers[$1]"
}

# Kills all brokers, and starts $nodes of them with empty data directories.
lose_all_disks() {
  local node
  for node in "${!brokers[@]}"; do kill_broker "$node"; done
  rm -rf "$data"/node-*
  for node in $(seq "$nodes"); do run_broker "$node"; done
  for node in $(seq "$nodes"); do wait_for_broker "$node"; done
  find_brokers
}

# Whether `remote status` has a topic for which a condition of jq holds.
topic_is() { # TOPIC CONDITION
  { "$ringlog" remote status --json || true; } | jq -e ".topics[] | select(.name == \"$1\") | ., ($2)"
}

write_keys() { # SECRET
  printf '[default]\naws_access_key_id = ringlog\naws_secret_access_key = %s\n' "$1" > "$data/keys"
}

# The options of curl for a signed request.
signed=(--silent --show-error --fail --aws-sigv4 aws:amz:us-east-1:s3 --user ringlog:right-secret
  --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD')

# Starts SeaweedFS at $store with the bucket `logs`, and proxy.py at $proxy, after start_broker. They are stopped when
# the script ends. The keys are in $data/keys.
start_store() {
  need curl "curl 7.75 or newer"
  if [ ! -x "$seaweedfs/bin/weed" ]; then
    need micromamba "it from https://mamba.readthedocs.io"
    micromamba create --yes --quiet --prefix "$seaweedfs" --override-channels --channel conda-forge seaweedfs=4.18 >&2 ||
      not_fetched SeaweedFS
  fi
  mkdir "$data/weed"
  jq -n '{identities: [{name: "ringlog", actions: ["Admin", "Read", "List", "Write"],
    credentials: [{accessKey: "ringlog", secretKey: "right-secret"}]}]}' > "$data/weed/s3.json"
  write_keys right-secret
  local part next=$store_port ports=()
  for part in s3 master volume filer; do ports+=("-$part.port=$((next++))" "-$part.port.grpc=$((next++))"); done
  # By default, it listens on the address of the machine, and may report its use.
  env --chdir "$data/weed" HOME="$data/weed" TMPDIR="$data/weed" \
    "$seaweedfs/bin/weed" server -dir=. -s3 -s3.config=s3.json "${ports[@]}" \
    -ip=127.0.0.1 -ip.bind=127.0.0.1 -s3.ip.bind=127.0.0.1 -s3.port.iceberg=0 -master.telemetry=false \
    -filer.localSocket=filer.sock -s3.localSocket=s3.sock -master.volumeSizeLimitMB=256 -volume.max=100 \
    &> "$data/weed/log" &
  trap 'stop_brokers 2> /dev/null; remove_sockets' EXIT
  set_proxy pass
  "$python" "$here/proxy.py" "$proxy_port" "$store_port" "$data/proxy" &
  await 60 "SeaweedFS starts" curl "${signed[@]}" --request PUT "$proxy/logs"
  # In its first 20 seconds, it may take one object, and let the next one wait.
  await 60 "SeaweedFS takes objects" curl "${signed[@]}" --max-time 60 --request PUT --data-binary x "$proxy/logs/ready/[1-5]"
}

# SeaweedFS has no option for the place of these.
remove_sockets() { for each in $(seq "$store_port" $((store_port + 7))); do rm -f /tmp/seaweedfs-*-grpc-"$each".sock; done; }

set_proxy() { # MODE OF proxy.py
  echo "$1" > "$data/proxy.new"
  mv "$data/proxy.new" "$data/proxy"
}
