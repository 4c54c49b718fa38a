# shellcheck shell=bash disable=SC2034,SC2154 # the variables are shared with scripts/compat/make
# A single broker and a cluster (level 7) that have exchanges, queues, a retained message and a session of MQTT.
# Needs python3 with pika, and Mosquitto's clients.
files=("folders/$name-gateways"{,-cluster}".*")
amqp_port=$((port + 4))
mqtt_port=$((port + 5))

fill() {
  create_orders
  local mqtt=(-h 127.0.0.1 -p "$mqtt_port" -q 1)
  mosquitto_pub "${mqtt[@]}" -t a/kept -m kept --retain
  mosquitto_sub "${mqtt[@]}" -t 'a/#' -i device --disable-clean-session -C 1
  mosquitto_pub "${mqtt[@]}" -t a/missed -m missed
  python3 - "$amqp_port" << 'END'
import sys, pika
channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", int(sys.argv[1]))).channel()
channel.confirm_delivery()
channel.exchange_declare("e", "topic", durable=True)
channel.queue_declare("a job", durable=True, arguments={"x-dead-letter-exchange": "e", "x-dead-letter-routing-key": "b"})
channel.queue_declare("dead", durable=True)
channel.queue_bind("a job", "e", "a.#")
channel.queue_bind("dead", "e", "b")
channel.basic_publish("e", "a.1", "old", pika.BasicProperties(headers={"number": 7}))
END
}

make_data() {
  local listeners=(--amqp-listen "127.0.0.1:$amqp_port" --mqtt-listen "127.0.0.1:$mqtt_port")
  start_single gateways --cores 1 "${listeners[@]}"
  fill
  stop KILL gateways
  pack gateways "$work/gateways"

  start_cluster 7
  stop TERM 1
  start_node 1 "${listeners[@]}"
  RINGLOG_BROKER=$(address 1)
  fill
  stop KILL 1 2 3
  pack_cluster gateways-cluster
}
