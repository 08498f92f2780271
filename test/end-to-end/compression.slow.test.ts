// The built commands load their codecs from a file of their own.
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import { type CommandResult, describeTopic, destroyCluster, runCommand, startCluster } from './command.ts'

const LINES = Array.from({ length: 500 }, (_, i) => `order ${i} was paid\n`).join('')

describe('commands with compression', () => {
  let cluster: LocalCluster
  const vltava = (line: string, input = ''): Promise<CommandResult> =>
    runCommand([...line.split(' '), '-b', cluster.bootstrap], { input })

  beforeAll(async () => {
    // Without checkpoints, the dump finds the small batches only in the journal.
    const settings = { 'log.journal.checkpoint.interval.ms': '600000' }
    cluster = await startCluster('compression', { brokers: 1, settings })
  })
  afterAll(() => destroyCluster(cluster))

  it('produce and bench with -z -> stored in that codec; consume and log dump show the records', async () => {
    await vltava('topic create orders --partitions 1')
    for (const codec of ['gzip', 'lz4'])
      expect((await vltava(`produce orders -z ${codec}`, LINES)).code).toBe(0)
    expect((await vltava('consume orders -e')).stdout.toString()).toBe(LINES.repeat(2))
    expect((await vltava('bench produce orders --append -n 2 --size 20000 -z snappy')).code).toBe(0)
    const { id } = await describeTopic(cluster.bootstrap, 'orders')
    const segment = join(cluster.node(1).dataDir, 'topics', id, '0', `${'0'.repeat(20)}.log`)
    const dump = (await runCommand(['log', 'dump', segment, '--records'])).stdout.toString()
    for (const codec of ['gzip', 'lz4', 'snappy']) expect(dump).toContain(`crc ok  ${codec} `)
    expect(dump.match(/was paid/g)).toHaveLength(1_000)
  })

  it('an unknown codec -> exit 2 and the known ones', async () => {
    const { code, stderr } = await vltava('produce orders -z brotli')
    expect([code, stderr]).toEqual([
      2,
      expect.stringContaining('none, gzip, snappy, lz4, zstd, got "brotli"'),
    ])
  })
})
