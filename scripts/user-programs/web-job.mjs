// Uses each feature of the client once. `scripts/web-runtimes.mjs` runs it on Deno and on workerd.
import { createClient, json, msgpack, text } from 'vltava/client'

function check(what, actual, expected) {
  if (JSON.stringify(actual) !== JSON.stringify(expected))
    throw new Error(`${what}: expected ${JSON.stringify(expected)}, got ${JSON.stringify(actual)}`)
}

async function valuesOf(topic) {
  const values = []
  for await (const { value } of topic.records({ follow: false })) values.push(value)
  return values
}

export async function webJob({ BOOTSTRAP: bootstrap, PASSWORD: password }) {
  const client = createClient({ bootstrap, auth: { user: 'web', password } })
  const create = async (name, options) => {
    const topic = client.topic(name, options)
    await topic.create({ partitions: 1, keyIndex: true, queue: true, retention: 'forever' })
    return topic
  }
  const counts = await create('counts', { value: json() })
  await counts.send(1, { key: 'a' })
  await counts.update('a', (count) => count + 1)
  check('keys', (await counts.get('a')).value, 2)
  await client.transaction((tx) => counts.send(3, { key: 'a', tx }))
  for (const method of ['consume', 'work']) {
    const seen = []
    const { promise, resolve } = Promise.withResolvers()
    const handler = ({ value }) => {
      if (seen.push(value) === 3) resolve()
    }
    const worker = counts[method](method, handler, { from: 'beginning' })
    await Promise.race([promise, worker.done])
    await worker.close()
    check(method, seen, [1, 2, 3])
  }

  const value = { at: new Date(0), words: 'again and '.repeat(100) }
  for (const compression of ['gzip', 'snappy', 'lz4']) {
    const topic = await create(compression, { value: msgpack(), producer: client.producer({ compression }) })
    await topic.send(value)
    check(compression, await valuesOf(topic), [value])
  }

  const scopes = [{ resource: 'topic', name: 'counts', access: 'read' }]
  const { token } = await client.admin.tokens.create({ scopes })
  const guest = createClient({ bootstrap, auth: { token } })
  check('token', await valuesOf(guest.topic('counts', { value: text() })), ['1', '2', '3'])
  await Promise.all([client.close(), guest.close()])
  return 'the web job is done'
}
