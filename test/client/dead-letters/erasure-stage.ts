// A topic `t` with a key index, whose group `g` fails every record.

import { onTestFinished } from 'vitest'
import { PermanentError, text } from '../../../src/index.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import { failureHeaders } from '../../../src/model/queues/dead-letter-format.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { filesContaining } from '../../io/storage/file-search.ts'
import { toArray } from '../../support/promises.ts'

interface Position {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
}

export async function startLetters({
  kind = 'work' as 'work' | 'consume',
  deadLetterTopic = 'dlq.t.g',
  brokers = 1,
  configs = {} as Record<string, string>,
  worker: hasWorker = true,
} = {}) {
  const cluster = await startCluster({ brokers })
  onTestFinished(() => cluster.stop())
  const client = cluster.client({ log: null })
  const topic = client.topic('t', { value: text() })
  await topic.create({ partitions: 1, configs: { 'key.index': 'true', ...configs } })
  const refuse = ({ key, value }: { key: string | null; value: string }): never => {
    throw new PermanentError(value === 'later' ? 'refused' : `error of ${key}`)
  }
  const worker = hasWorker ? topic[kind as 'consume']('g', refuse, { deadLetter: deadLetterTopic }) : null
  if (worker === null) await client.topic(deadLetterTopic, { value: text() }).create({ partitions: 1 })
  await worker?.ready()
  const nodeIds = Array.from({ length: brokers }, (_, i) => i + 1)
  return {
    cluster,
    client,
    topic,
    worker,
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
    search: (value: string): string[] =>
      nodeIds.flatMap((id) => filesContaining(cluster.fileSystem(id) as MemoryFileSystem, '/data', [value])),
  }
}
