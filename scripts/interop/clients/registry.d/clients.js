// The serializers of Confluent's client for JavaScript, and of that of KafkaJS.
// Arguments: the name of the client, then see scripts/interop/clients/registry.
const assert = require('node:assert')
const fs = require('node:fs')
const buf = require('@bufbuild/protobuf')
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')
const confluent = require('@confluentinc/schemaregistry')
const kafkajs = require('@kafkajs/confluent-schema-registry')

const [name, action, url, folder] = process.argv.slice(2)
const ORDER = { id: 7, customer: { name: 'Zoë' } }
const schemas = { avro: 'order.avsc', json: 'order.json' }
const textOf = kind => fs.readFileSync(`${__dirname}/${schemas[kind]}`, 'utf8')

function ofConfluent() {
  const client = new confluent.SchemaRegistryClient({ baseURLs: [url] })
  const prefix = { avro: 'Avro', protobuf: 'Protobuf', json: 'Json' }
  const make = (kind, role, settings) => new confluent[prefix[kind] + role](client, confluent.SerdeType.VALUE, settings)
  const files = buf.createFileRegistry(buf.fromBinary(FileDescriptorSetSchema, fs.readFileSync(`${folder}/descriptors`)))
  const Order = files.getMessage('shop.Order')
  return {
    kinds: ['avro', 'protobuf', 'json'],
    async write(kind, topic) {
      if (kind === 'protobuf') {
        const settings = { autoRegisterSchemas: true, registry: buf.createMutableRegistry(Order) }
        return make(kind, 'Serializer', settings).serialize(topic, buf.create(Order, ORDER))
      }
      await client.register(`${topic}-value`, { schemaType: kind.toUpperCase(), schema: textOf(kind) })
      return make(kind, 'Serializer', { useLatestVersion: true }).serialize(topic, ORDER)
    },
    read: (kind, topic, value) => make(kind, 'Deserializer', {}).deserialize(topic, value),
  }
}

// It is not tried with Protobuf: it does not read the index of the message, which other clients write.
function ofKafkajs() {
  const registry = new kafkajs.SchemaRegistry({ host: url })
  return {
    kinds: ['avro', 'json'],
    async write(kind, topic) {
      const { id } = await registry.register({ type: kind.toUpperCase(), schema: textOf(kind) }, { subject: `${topic}-value` })
      return registry.encode(id, ORDER)
    },
    read: (_kind, _topic, value) => registry.decode(value),
  }
}

async function main() {
  const client = name === 'kafkajs' ? ofKafkajs() : ofConfluent()
  for (const kind of client.kinds) {
    if (action === 'write') {
      fs.writeFileSync(`${folder}/${name}-${kind}`, await client.write(kind, `${name}-${kind}`))
      continue
    }
    for (const topic of fs.readdirSync(folder).filter(file => file.endsWith(`-${kind}`))) {
      // Go's serializer writes draft 2020-12 of JSON Schema, which the validator of this client lacks.
      if (name === 'kafkajs' && topic === 'go-json') continue
      const order = await client.read(kind, topic, fs.readFileSync(`${folder}/${topic}`))
      assert.deepStrictEqual({ id: order.id, customer: { name: order.customer.name } }, ORDER, topic)
    }
  }
}

main().catch(error => {
  console.error(error)
  process.exit(1)
})
