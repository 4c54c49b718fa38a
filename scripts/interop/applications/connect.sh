# Functions for the scripts that run Kafka Connect. This file is sourced after common.sh and kafka-jars.sh.

jars=$target/interop/kafka-tools-$kafka_version
# More jars, with connectors.
connectors=
worker=127.0.0.1:$((port + 9))

# Writes the settings of a worker whose records are text.
configure_worker() {
  # A worker reads the topic of offsets first, and waits for open transactions there.
  cat > "$data/properties" << END
bootstrap.servers=$(addresses 0)
listeners=http://$worker
group.id=connect
plugin.discovery=service_load
exactly.once.source.support=enabled
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
config.storage.replication.factor=-1
offset.storage.replication.factor=-1
status.storage.replication.factor=-1
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
session.timeout.ms=6000
heartbeat.interval.ms=2000
scheduled.rebalance.max.delay.ms=0
producer.transaction.timeout.ms=3000
END
}

start_worker() {
  java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$jars/*${connectors:+:$connectors/*}" \
    -Dlog4j2.configurationFile=scripts/interop/log4j2.properties \
    org.apache.kafka.connect.cli.ConnectDistributed "$data/properties" > "$data/worker" 2>&1 &
  connect=$!
}

# Creates a source connector with the settings in $data/connector.
create_connector() {
  curl --silent --show-error --fail --retry 60 --retry-delay 1 --retry-all-errors --output "$data/created" \
    --request PUT --header 'Content-Type: application/json' --data @"$data/connector" \
    "$worker/connectors/source/config" 2> "$data/refused" || fail "$(tail -n 1 "$data/refused")"
}

wait_for_copying() {
  for _ in $(seq 600); do
    if grep -q 'Source task finished initialization and start' "$data/worker"; then return; fi
    kill -0 "$connect" 2> /dev/null || break
    sleep 0.1
  done
  tail -n 20 "$data/worker" >&2
  fail "the worker does not copy"
}

# Kills the worker, and perhaps the broker before it, and starts the worker again.
crash_worker() {
  wait_for_copying
  sleep "$((RANDOM % 3)).$((RANDOM % 10))"
  [ $((RANDOM % 2)) = 0 ] || crash_broker
  sleep "$((RANDOM % 2)).$((RANDOM % 10))"
  kill -KILL "$connect"
  wait "$connect" 2> /dev/null || true
  start_worker
}
