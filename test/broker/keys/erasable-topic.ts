// A cluster with the indexed topic `t`, whose disks can be searched for what should be erased.

import { onTestFinished } from 'vitest'
import { PermanentError, type Topic, text } from '../../../src/index.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import { failureHeaders } from '../../../src/model/queues/dead-letter-format.ts'
import { type StartClusterOptions, startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { filesContaining } from '../../io/storage/file-search.ts'
import { toArray } from '../../support/promises.ts'

export const valuesOf = async <Value>(topic: Topic<Value>, keys?: string[]) =>
  (await toArray(topic.records({ follow: false, keys }))).map(({ value }) => value)

async function startIndexed(
  options: StartClusterOptions & { readonly brokers: number },
  configs: Record<string, string>,
  clientOptions?: Parameters<TestCluster['client']>[0],
) {
  const cluster = await startCluster(options)
  onTestFinished(() => cluster.stop())
  const client = cluster.client(clientOptions)
  const topic = client.topic('t', { value: text() })
  await topic.create({ partitions: 1, configs: { 'key.index': 'true', ...configs } })
  const nodeIds = Array.from({ length: options.brokers }, (_, i) => i + 1)
  const search = (value: string): string[] =>
    nodeIds.flatMap((id) => filesContaining(cluster.fileSystem(id) as MemoryFileSystem, '/data', [value]))
  return { cluster, client, topic, nodeIds, search }
}

/** One broker, whose topic keeps its records for ever. */
export async function start(configs = {}, settings: StartClusterOptions['settings'] = {}) {
  const started = await startIndexed({ brokers: 1, settings }, { 'retention.ms': '-1', ...configs })
  return { ...started, withTombstones: started.client.topic('t', { value: text(), tombstones: true }) }
}

interface Position {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
}

/** The group `g` fails every record of the topic. */
export async function startLetters({
  kind = 'work' as 'work' | 'consume',
  deadLetterTopic = 'dlq.t.g',
  brokers = 1,
  configs = {} as Record<string, string>,
  worker: hasWorker = true,
} = {}) {
  const { cluster, client, topic, nodeIds, search } = await startIndexed({ brokers }, configs, { log: null })
  const refuse = ({ key, value }: { key: string | null; value: string }): never => {
    throw new PermanentError(value === 'later' ? 'refused' : `error of ${key}`)
  }
  const worker = hasWorker ? topic[kind as 'consume']('g', refuse, { deadLetter: deadLetterTopic }) : null
  if (worker === null) await client.topic(deadLetterTopic, { value: text() }).create({ partitions: 1 })
  await worker?.ready()
  return {
    cluster,
    client,
    topic,
    worker,
    search,
    /** Resolves once each key has a dead letter, in this order. */
    fail: async (keys: readonly string[]): Promise<Position[]> => {
      const sent: Position[] = []
      for (const key of keys) {
        sent.push(await topic.send(`value of ${key}`, { key }))
        await cluster.whenIdle()
      }
      return sent
    },
    /** Without a key, the letter omits its record. */
    writeLetter: async (key: string | null, source: Position): Promise<void> => {
      const failure = { group: 'g', attempts: 1, error: 'failed', cause: null, omitted: key ? null : 'large' }
      const headers = failureHeaders({ ...source, headers: [] }, failure)
      const producer = client.producer()
      await producer.send({ topic: deadLetterTopic, key, value: key && `from ${source.topic}`, headers })
      await producer.close()
    },
    /** What a plain reader gets, which knows nothing of erased letters. */
    storedIn: async (name: string): Promise<string[]> => {
      const records = await toArray(client.topic(name, { value: text() }).records({ follow: false }))
      return records.map(({ value }) => value)
    },
    /** The journal and deleted segments go on timers that `advanceTime` does not move, and at a restart. */
    restart: async (): Promise<void> => {
      await worker?.close()
      for (const nodeId of nodeIds) {
        await cluster.stopNode(nodeId)
        await cluster.restart(nodeId)
        await cluster.whenReady()
      }
    },
  }
}
