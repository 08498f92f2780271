// S3 runs the same suite in test/io/object-storage/node/minio.slow.test.ts.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll } from 'vitest'
import { DirectoryStore } from '../../src/io/object-storage/node/directory-store.ts'
import { MemoryBuckets, MemoryObjectStore } from '../../src/io/object-storage/store/memory-store.ts'
import { createNodeClock } from '../../src/io/platform/node/node-clock.ts'
import { objectStoreContract } from './object-store-contract.ts'

const buckets = new MemoryBuckets()
const root = mkdtempSync(join(tmpdir(), 'vltava store-'))
afterAll(() => rmSync(root, { recursive: true, force: true }))

objectStoreContract('memory', (name) => new MemoryObjectStore({ url: `memory://bucket/${name}`, buckets }))
objectStoreContract(
  'directory',
  (name) => new DirectoryStore(pathToFileURL(join(root, name)).href, createNodeClock(), 60_000),
)
