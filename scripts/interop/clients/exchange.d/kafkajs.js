// kafkajs. It has only gzip itself. Other codecs are packages, as its manual describes.
const { Kafka, CompressionTypes, CompressionCodecs, logLevel } = require('kafkajs')
const lz4 = require('lz4-napi')
const zstd = require('@bokuweb/zstd-wasm')

CompressionCodecs[CompressionTypes.Snappy] = require('kafkajs-snappy')
CompressionCodecs[CompressionTypes.LZ4] = () => ({
  compress: encoder => lz4.compressFrame(encoder.buffer),
  decompress: lz4.decompressFrame,
})
CompressionCodecs[CompressionTypes.ZSTD] = () => ({
  compress: async encoder => Buffer.from(zstd.compress(encoder.buffer)),
  decompress: async bytes => Buffer.from(zstd.decompress(bytes)),
})

const write = async (kafka, codec, count) => {
  const producer = kafka.producer()
  await producer.connect()
  const compression = Object.entries(CompressionTypes).find(([name]) => name.toLowerCase() === codec)[1]
  const headers = { client: 'kafkajs' }
  for (let first = 0; first < count; first += 1000) {
    const messages = []
    for (let number = first; number < Math.min(first + 1000, count); number++) {
      messages.push({ key: `key ${number % 100}`, value: `value ${number}`, headers })
    }
    await producer.send({ topic: codec, compression, messages })
  }
  await producer.disconnect()
}

const read = async (kafka, count, ...topics) => {
  const consumer = kafka.consumer({ groupId: 'kafkajs' })
  await consumer.connect()
  await consumer.subscribe({ topics, fromBeginning: true })
  let left = count
  await new Promise(resolve => consumer.run({
    eachMessage: async ({ topic, message }) => {
      process.stdout.write([topic, message.headers.client, message.key, message.value].join('\t') + '\n')
      left--
      if (left === 0) resolve()
    },
  }))
  await consumer.disconnect()
}

const [action, address, ...rest] = process.argv.slice(2)
const kafka = new Kafka({ brokers: [address], logLevel: logLevel.ERROR })
zstd.init().then(() => ({ write, read })[action](kafka, ...rest))
