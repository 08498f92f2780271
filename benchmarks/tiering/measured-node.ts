// A process with one node, which responds to each message with its memory usage after a garbage collection. Its store writes and
// reads files synchronously and without fsync, because 300,000 durable PUTs would take a quarter of an hour.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { ObjectStore } from '../../dist/io/object-storage/store/object-store.js'
import { createLogger, createNodeEnvironment, NodeServer, readConfig } from '../../dist/server/index.js'

function withoutDurability(store: ObjectStore): ObjectStore {
  const root = fileURLToPath(store.url)
  return {
    url: store.url,
    async put(key, body) {
      if (!(body instanceof Uint8Array)) return store.put(key, body)
      mkdirSync(dirname(join(root, key)), { recursive: true })
      writeFileSync(join(root, key), body)
    },
    async get(key, range) {
      if (!existsSync(join(root, key))) return null
      const bytes = readFileSync(join(root, key))
      return new Uint8Array(
        range === undefined ? bytes : bytes.subarray(range.position, range.position + range.length),
      )
    },
    head: (key) => store.head(key),
    delete: (key) => store.delete(key),
    list: (prefix, options) => store.list(prefix, options),
    close: () => store.close(),
  }
}

const environment = createNodeEnvironment(createLogger('error'))
process.on('disconnect', () => process.exit())
await NodeServer.start({
  environment: {
    ...environment,
    openObjectStore: (url, access) => withoutDurability(environment.openObjectStore!(url, access)),
  },
  config: readConfig({ flags: JSON.parse(process.argv[2]!), environment: {}, file: null }),
  secret: null,
  software: 'benchmark',
})
process.on('message', () => {
  // Buffers that one collection finds are freed by the start of the next.
  globalThis.gc!()
  globalThis.gc!()
  process.send!(process.memoryUsage())
})
process.send!('started')
