// kafkajs.
const assert = require('assert')
const { EventEmitter, on } = require('events')
const { readFileSync } = require('fs')
const { setTimeout } = require('timers/promises')
const { Kafka, logLevel } = require('kafkajs')

const [address, name, way, secret, records] = process.argv.slice(2)
const settings = { brokers: [address], logLevel: logLevel.ERROR, ssl: { ca: readFileSync('ca.pem') } }
if (way === 'certificate') {
  settings.ssl.cert = settings.ssl.key = readFileSync(secret)
} else if (way === 'OAUTHBEARER') {
  settings.sasl = { mechanism: way, oauthBearerProvider: async () => ({ value: secret }) }
} else {
  settings.sasl = { mechanism: way, username: name, password: secret }
}

const main = async () => {
  const kafka = new Kafka(settings)
  const producer = kafka.producer()
  const consumer = kafka.consumer({ groupId: name, maxWaitTimeInMs: 500 })
  await producer.connect()
  await consumer.connect()
  await consumer.subscribe({ topics: [name], fromBeginning: true })
  const events = new EventEmitter()
  const read = on(events, 'record')
  await consumer.run({ eachMessage: async ({ message }) => events.emit('record', Number(message.value)) })
  for (let number = 0; number < records; number++) {
    await producer.send({ topic: name, messages: [{ value: String(number) }] })
    assert.deepEqual((await read.next()).value, [number])
    await setTimeout(1000)
  }
  await producer.disconnect()
  await consumer.disconnect()
}
main()
