// The memory and the metadata of a node that has uploaded few objects, and then many. Neither depends on the kind of store, so this
// uses a directory, which accepts small objects faster than MinIO.
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { LocalCluster } from '../../dist/cli/local/local-cluster.js'
import { createClient } from '../../dist/client/node.js'
import type { Benchmark } from '../benchmark.js'
import { READY_MS, withCluster } from '../cluster.js'
import { againstGoal } from '../groups/common.js'
import { withDirectory } from '../storage-fixtures.js'
import {
  type Client,
  directoryBytes,
  filesBelow,
  localLogBytes,
  MIB,
  QUICK_UPLOADS,
  TOPIC,
  until,
} from './stage.js'

const PARTITIONS = 10
/** Each record is a batch, and fills an object. */
const OBJECT_BYTES = 1024
/** They are spread over the whole history, so that the cache has every manifest. */
const READS_PER_PARTITION = 100

export const benchmarkManyObjects: Benchmark = ({ small, print }) =>
  withDirectory((store) =>
    withCluster(1, async (cluster) => {
      const memoryUsage = await startProbedNode(cluster, store)
      const client = createClient({ bootstrap: cluster.bootstrap })
      const measure = async (fromObjects: number, toObjects: number) => {
        await write(client, toObjects - fromObjects)
        await until('the records have left the disk', () => localLogBytes(cluster, 1) === 0)
        await readEverywhere(client, toObjects / PARTITIONS)
        const { heapUsed, external, rss: residentBytes } = await memoryUsage()
        const liveBytes = heapUsed + external
        const metadataBytes = directoryBytes(join(cluster.node(1).dataDir, 'metadata'))
        const objects = filesBelow(store, '.log').length
        const [live, resident, metadata] = [liveBytes, residentBytes, metadataBytes].map((bytes) =>
          (bytes / MIB).toFixed(1),
        )
        print(
          `  ${objects} objects: ${live} MiB of heap and buffers (${resident} MiB resident), ${metadata} MiB of metadata on disk`,
        )
        return { objects, liveBytes, residentBytes, metadataBytes }
      }
      try {
        print(`tiering-objects: a broker and controller after uploading and reading ${PARTITIONS} partitions`)
        const configs = { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' }
        await client.admin.createTopic({ name: TOPIC, partitions: PARTITIONS, replicationFactor: 1, configs })
        const [fewObjects, manyObjects] = small ? [10, 50] : [1_000, 100_000]
        const few = await measure(0, fewObjects)
        const many = await measure(fewObjects, manyObjects)
        const growthBytes = many.liveBytes + many.metadataBytes - few.liveBytes - few.metadataBytes
        print(`  heap, buffers and metadata grew by ${againstGoal(growthBytes / MIB, 'MiB', { atMost: 50 })}`)
        return { few, many, growthBytes }
      } finally {
        await client.close()
      }
    }),
  )

/** Resolves to a function that measures the node's memory. */
async function startProbedNode(
  cluster: LocalCluster,
  store: string,
): Promise<() => Promise<NodeJS.MemoryUsage>> {
  const path = join(cluster.dataDir, 'memory.json')
  const probe = new URL(`./memory-probe.js?path=${encodeURIComponent(path)}`, import.meta.url)
  const nodeOptions = process.env['NODE_OPTIONS'] ?? ''
  process.env['NODE_OPTIONS'] = `${nodeOptions} --expose-gc --import=${probe.href}`
  cluster.start(1, {
    ...QUICK_UPLOADS,
    'remote.storage.url': pathToFileURL(store).href,
    'remote.log.object.bytes': String(OBJECT_BYTES),
    // It fills with the bytes written, whatever the number of objects.
    'log.tail.cache.bytes': '0',
    // Otherwise the sizes of the files would lack the newest records and metadata.
    'log.journal.bytes': '0',
  })
  process.env['NODE_OPTIONS'] = nodeOptions
  await cluster.whenReady(READY_MS)
  return async () => {
    rmSync(path, { force: true })
    cluster.signal(1, 'SIGURG')
    await until('the node has reported its memory', () => existsSync(path))
    return JSON.parse(readFileSync(path, 'utf8')) as NodeJS.MemoryUsage
  }
}

async function write(client: Client, records: number): Promise<void> {
  const producer = client.producer({ batchBytes: OBJECT_BYTES })
  const value = new Uint8Array(OBJECT_BYTES)
  for (let sent = 0; sent < records; sent += 1_000) {
    const length = Math.min(1_000, records - sent)
    await Promise.all(
      Array.from({ length }, (_, i) => producer.send({ topic: TOPIC, partition: i % PARTITIONS, value })),
    )
  }
  await producer.close()
}

async function readEverywhere(client: Client, endOffset: number): Promise<void> {
  for (let partition = 0; partition < PARTITIONS; partition++)
    for (let from = 0; from < endOffset; from += Math.ceil(endOffset / READS_PER_PARTITION)) {
      const { records } = await client.read({ topic: TOPIC, partition, from, limit: 1 })
      if (records[0]?.offset !== from) throw new Error(`offset ${from} of partition ${partition} is missing`)
    }
}
