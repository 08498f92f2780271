// The memory and the metadata of a node that has uploaded few objects, and then many. Neither depends on the kind of store, so this
// uses a directory, which accepts small objects faster than MinIO.
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { freePorts } from '../../dist/cli/local/ports.js'
import { createClient } from '../../dist/client/node.js'
import type { Benchmark } from '../benchmark.js'
import { READY_MS } from '../cluster.js'
import { againstGoal } from '../groups/common.js'
import { withDirectory } from '../storage-fixtures.js'
import { until } from '../until.js'
import { type Client, directoryBytes, filesBelow, MIB, QUICK_UPLOADS, TIERING_WAIT, TOPIC } from './stage.js'

const PARTITIONS = 25
/** Each record is a batch, and fills an object. */
const OBJECT_BYTES = 1024
/** They are spread over the whole history, so that every manifest is loaded. */
const READS_PER_PARTITION = 40

export const benchmarkManyObjects: Benchmark = ({ small, print }) =>
  withDirectory(async (directory) => {
    const [dataDir, store] = [join(directory, 'node'), join(directory, 'store')]
    const port = (await freePorts(1))[0]!
    const node = forkNode({ dataDir, store, port })
    const exited = once(node, 'exit')
    const client = createClient({ bootstrap: `127.0.0.1:${port}` })
    const measure = async (fromObjects: number, toObjects: number) => {
      await write(client, toObjects - fromObjects)
      await until(
        'the records have left the disk',
        () => directoryBytes(join(dataDir, 'topics'), '.log') === 0,
        TIERING_WAIT,
      )
      const uploaded = await memoryOf(node)
      await readEverywhere(client, toObjects / PARTITIONS)
      const read = await memoryOf(node)
      const metadataBytes = directoryBytes(join(dataDir, 'metadata'))
      const objects = filesBelow(store, '.log').length
      print(
        `  ${objects} objects: heap and buffers ${inMib(uploaded.liveBytes)}, after the reads ${inMib(read.liveBytes)} (resident ${inMib(read.residentBytes)}); metadata on disk ${inMib(metadataBytes)}`,
      )
      return { objects, uploaded, read, metadataBytes }
    }
    try {
      await nextMessage(node)
      print(`tiering-objects: a broker and controller after uploading and reading ${PARTITIONS} partitions`)
      const configs = { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' }
      await client.admin.createTopic({ name: TOPIC, partitions: PARTITIONS, replicationFactor: 1, configs })
      const [fewObjects, manyObjects] = small ? [25, 50] : [1_000, 100_000]
      const few = await measure(0, fewObjects)
      const many = await measure(fewObjects, manyObjects)
      for (const step of ['uploaded', 'read'] as const) {
        const growthBytes =
          many[step].liveBytes + many.metadataBytes - few[step].liveBytes - few.metadataBytes
        const when = step === 'uploaded' ? 'after the uploads' : 'after the reads'
        print(`  growth with metadata, ${when}: ${againstGoal(growthBytes / MIB, 'MiB', { atMost: 50 })}`)
      }
      return { few, many }
    } finally {
      await client.close()
      node.kill('SIGKILL')
      await exited
    }
  })

function forkNode({
  dataDir,
  store,
  port,
}: {
  readonly dataDir: string
  readonly store: string
  readonly port: number
}): ChildProcess {
  const settings = {
    ...QUICK_UPLOADS,
    'log.dir': dataDir,
    'listener.host': '127.0.0.1',
    'listener.port': port,
    'remote.storage.url': pathToFileURL(store).href,
    'remote.log.object.bytes': OBJECT_BYTES,
    'remote.log.manager.copier.thread.pool.size': PARTITIONS,
    // It fills with the bytes written, whatever the number of objects.
    'log.tail.cache.bytes': 0,
    // Otherwise the sizes of the files would lack the newest records and metadata.
    'log.journal.bytes': 0,
  }
  return fork(new URL('./measured-node.js', import.meta.url), [JSON.stringify(settings)], {
    execArgv: ['--expose-gc'],
  })
}

function inMib(bytes: number): string {
  return `${(bytes / MIB).toFixed(1)} MiB`
}

async function memoryOf(
  node: ChildProcess,
): Promise<{ readonly liveBytes: number; readonly residentBytes: number }> {
  node.send('measure')
  const { heapUsed, external, rss } = (await nextMessage(node)) as NodeJS.MemoryUsage
  return { liveBytes: heapUsed + external, residentBytes: rss }
}

async function nextMessage(node: ChildProcess): Promise<unknown> {
  return (await once(node, 'message', { signal: AbortSignal.timeout(READY_MS) }))[0]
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
