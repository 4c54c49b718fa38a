# shellcheck shell=bash
# Brokers and clients for the scripts of AMQP, MQTT and STOMP. This file is sourced, not run.

source scripts/interop/common.sh
here=$PWD/scripts/interop/gateways
built=$target/interop/gateways
python=$built/python/bin/python
# Those of the first broker. The others have them at 127.0.0.2 and so on.
amqp_port=$((port + 20)) mqtt_port=$((port + 21)) stomp_port=$((port + 22))
broker_flags=(--admin-listen none --amqp-listen "127.0.0.NODE:$amqp_port" --mqtt-listen "127.0.0.NODE:$mqtt_port"
  --stomp-listen "127.0.0.NODE:$stomp_port")
export PYTHONDONTWRITEBYTECODE=1

# The exit code tells callers that no test has failed.
not_fetched() { echo "error: $1 cannot be fetched" >&2; exit 77; }

prepare_python() {
  cmp -s "$here/requirements.txt" "$built/python/installed" && return
  need python3 "Python 3.11 or newer"
  python3 -m venv --clear "$built/python" || not_fetched "a client for Python"
  "$python" -m pip install --quiet -r "$here/requirements.txt" || not_fetched "a client for Python"
  cp "$here/requirements.txt" "$built/python/installed"
}

# Starts RabbitMQ with its plugin for STOMP, after start_broker. It is stopped when the script ends.
start_rabbitmq() {
  rabbitmq_port=$((port + 30))
  trap 'scripts/benchmarks/rabbitmq stop "$data/rabbitmq"; stop_brokers' EXIT
  PLUGINS=stomp scripts/benchmarks/rabbitmq start "$data/rabbitmq" --port "$rabbitmq_port" > /dev/null
}
