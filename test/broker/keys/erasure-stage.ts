// One broker with the indexed topic `t`, for the tests of erasures.

import { onTestFinished } from 'vitest'
import { type Topic, text } from '../../../src/index.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import { type StartClusterOptions, startCluster } from '../../../src/testing/index.ts'
import { filesContaining } from '../../io/storage/file-search.ts'
import { toArray } from '../../support/promises.ts'

export const valuesOf = async <Value>(topic: Topic<Value>, keys?: string[]) =>
  (await toArray(topic.records({ follow: false, keys }))).map(({ value }) => value)

export async function start(configs = {}, settings: StartClusterOptions['settings'] = {}) {
  const cluster = await startCluster({ brokers: 1, settings })
  onTestFinished(() => cluster.stop())
  const client = cluster.client()
  const topic = client.topic('t', { value: text() })
  await topic.create({ partitions: 1, configs: { 'key.index': 'true', 'retention.ms': '-1', ...configs } })
  const withTombstones = client.topic('t', { value: text(), tombstones: true })
  const search = (value: string) =>
    filesContaining(cluster.fileSystem(1) as MemoryFileSystem, '/data', [value])
  return { cluster, client, topic, withTombstones, search }
}
