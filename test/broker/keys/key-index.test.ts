// The key index in a whole cluster. The smallest budget makes the brokers write and merge runs.
import { describe, expect, it } from 'vitest'
import { start } from './indexed-topic.ts'

describe('an indexed topic', () => {
  it.each(['commit', 'abort'])(
    'KEY-08: a transaction holds one key until its %s -> other keys go on',
    async (end) => {
      const { stage, run, client, topic, log } = await start({ nodes: 1 })
      const { version } = await run(topic.append('ada', ['before']))
      let finish!: () => void
      const transaction = client.transaction(async (tx) => {
        await topic.send('inside', { key: 'ada', tx })
        await new Promise<void>((resolve) => {
          finish = resolve
        })
        if (end === 'abort') throw new Error('abort')
      })
      await stage.until(() => finish !== undefined && log.replicaOn(log.leaders[0]!)!.highWatermark === 2)
      const waiting = topic.append('ada', ['after'], { ifVersion: version }).then(
        () => 'stored',
        (error) => error.code,
      )
      expect((await run(topic.update('bob', () => 1))).value).toBe(1)
      expect((await run(topic.get('bob')))!.value).toBe(1)
      await expect(run(topic.get('ada', { timeout: '1s' }))).rejects.toThrow(
        /transaction of producer \d+, which began \d+ ms ago at offset 1/,
      )
      finish()
      await run(transaction.catch(() => {}))
      expect([await run(waiting), (await run(topic.get('ada')))!.value]).toEqual(
        end === 'abort' ? ['stored', 'after'] : ['CONDITION_FAILED', 'inside'],
      )
    },
  )

  it('compaction -> versions and the ids of retained records stay, and a deleted key stays absent', async () => {
    const configs = {
      'cleanup.policy': 'compact',
      'segment.bytes': '16384',
      'delete.retention.ms': '0',
      'min.cleanable.dirty.ratio': '0',
    }
    const { stage, run, topic, log, fill } = await start({
      nodes: 1,
      configs,
      settings: { 'broker.heartbeat.interval.ms': 2_000, 'broker.session.timeout.ms': 9_000 },
    })
    const kept = await run(topic.append('ada', [1], { id: 'kept' }))
    await run(topic.append('bob', [1], { id: 'removed' }))
    await run(topic.append('bob', [null]))
    for (let round = 0; round < 4; round++) await fill(100, 'x'.repeat(100))
    await stage.until(() => log.replicaOn(log.leaders[0]!)!.log.compaction.removedBelow > 2, 900_000)
    await stage.pass(100)
    expect(await run(topic.append('ada', [9], { id: 'kept' }))).toMatchObject({ ...kept, duplicate: true })
    expect(await run(topic.get('bob'))).toBeNull()
    expect((await run(topic.append('bob', [2], { id: 'removed', ifVersion: null }))).duplicate).toBe(false)
    expect((await run(topic.append('ada', [2], { ifVersion: kept.version }))).duplicate).toBe(false)
  })
})
