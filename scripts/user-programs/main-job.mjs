// A produce and consume smoke test, as a user would write it. `scripts/try-package.mjs` runs it inside other projects.
import { createClient } from 'vltava/client'

async function main([bootstrap, topic]) {
  const client = createClient({ bootstrap })
  await client.admin.createTopic({ name: topic })
  const { offset } = await client.producer().send({ topic, key: 'a', value: 'by the client' })
  for await (const record of client.consumer({ topic, from: 'beginning' })) {
    const text = new TextDecoder().decode(record.value)
    if (record.offset !== offset || text !== 'by the client')
      throw new Error(`read ${record.offset}: ${text}`)
    break
  }
  const compressed = `${topic}-compressed`
  const value = 'again and '.repeat(100)
  await client.admin.createTopic({ name: compressed, partitions: 1 })
  const batches = client.consumer({ topic: compressed, from: 'beginning' }).batches()
  const hasZstd = process.versions.zstd !== undefined
  for (const compression of ['gzip', 'snappy', 'lz4', ...(hasZstd ? ['zstd'] : [])]) {
    await client.producer({ compression }).send({ topic: compressed, value })
    const { sizeBytes, records } = (await batches.next()).value
    if (sizeBytes > value.length || new TextDecoder().decode(records[0].value) !== value)
      throw new Error(`${compression} failed`)
  }
  await client.close()
  console.log('the main job is done')
}

// No top-level await, so that this file can be bundled as CommonJS.
main(process.argv.slice(2)).catch((error) => {
  console.error(error)
  process.exit(1)
})
