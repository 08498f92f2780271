// Full disks cannot store the end of a transaction, so retention must not wait for it.

import { describe, expect, it } from 'vitest'
import { holdTransaction } from '../../client/admin/held-transaction.ts'
import { valuesOf } from '../../client/shop.ts'
import { Stage } from '../../support/stage.ts'

const topic = 't'
const settings = { 'transaction.state.log.num.partitions': 1, 'log.retention.check.interval.ms': 1_000 }
const configs = { 'segment.bytes': String(2 ** 20), 'retention.bytes': '1' }

describe('an open transaction', () => {
  it.each([
    ['the only disk', 1, true],
    ['all three disks', 3, true],
    ["the followers' disks", 3, false],
  ])('STO-16: fills %s -> retention passes it, and it can be aborted', async (_name, nodes, fillsLeader) => {
    const stage = new Stage({ seed: 1, nodes, settings })
    const pass = (ms: number) => stage.kernel.run({ untilMs: stage.nowMs + ms })
    const wait = <T>(work: Promise<T>): Promise<T> => stage.done(work, 60_000)
    await stage.start()
    const client = stage.newClient()
    await wait(client.admin.createTopic({ name: topic, partitions: 1, replicationFactor: nodes, configs }))
    const records = Array.from({ length: 4 }, () => ({ topic, value: new Uint8Array(600_000) }))
    await wait(holdTransaction(stage.newClient(), 'large', records))
    await pass(2_000)
    expect((await wait(valuesOf(client, topic, 'read_uncommitted'))).length).toBe(4)

    const { leader } = (await wait(client.admin.describeTopic(topic))).partitions[0]!
    const filled = stage.nodes.filter(({ id }) => fillsLeader || id !== leader)
    for (const { disk } of filled) {
      const { totalBytes, availableBytes } = await wait(disk.fileSystem.space('/data'))
      disk.fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes) / 0.96)
    }
    await pass(10_000)
    expect(stage.logged.join()).toContain('disk-full')
    expect(filled.map(({ server }) => server!.directory.readOnlyReason)).toEqual(filled.map(() => null))

    await wait(client.transaction((tx) => tx.send({ topic, value: 'next' }), { transactionalId: 'large' }))
    await pass(100)
    expect(await wait(valuesOf(client, topic))).toEqual(['next'])
    expect(stage.failures).toEqual([])
  })
})
