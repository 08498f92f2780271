import { describe, expect, it } from 'vitest'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { topicNamed } from '../../../src/core/metadata/cluster-image.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { imageOf } from '../../broker/object-storage/restore/site.ts'
import { failure, toArray } from '../../support/promises.ts'
import { contentsOf, KINDS, startTables } from './tables.ts'

/** As cluster defaults, which a table must see like the topic's own configs. */
const QUICK_COMPACTION = {
  'log.cleanup.policy': 'compact',
  'log.cleaner.delete.retention.ms': 2_000,
  'log.cleaner.min.cleanable.ratio': 0,
  'log.cleaner.backoff.ms': 500,
  'log.roll.ms': 500,
}

describe.each(KINDS)('a table of the %s', (kind) => {
  it('KEY-21: away for longer than delete.retention.ms -> it reloads, and reports the deletion in one step', async () => {
    const { stage, topic, open, write, cutOff, changes } = await startTables(
      kind,
      {},
      { settings: QUICK_COMPACTION },
    )
    await write({ gone: '1', same: '1' })
    const table = await open()
    cutOff()
    await write({ gone: null })
    for (let i = 0; i < 10; i++) {
      await stage.pass(1_000)
      await write({ busy: `${i}` })
    }
    expect((await stage.done(toArray(topic.records({ follow: false })))).map(({ key }) => key)).not.toContain(
      'gone',
    )
    expect(table.get('gone')).toBe('1')
    stage.network.heal()
    await stage.until(() => changes.length > 0)
    expect(changes).toEqual([
      [
        { key: 'gone', previous: '1' },
        { key: 'busy', value: '9' },
      ],
    ])
    expect(contentsOf(table)).toEqual({ same: '1', busy: '9' })
  })

  it('KEY-20: compaction has removed the last records of the log -> ready', async () => {
    const configs = { 'max.compaction.lag.ms': '500' }
    const { stage, topic, open, write } = await startTables(kind, { configs }, { settings: QUICK_COMPACTION })
    await write({ a: '1', b: null })
    await stage.pass(15_000)
    expect(await stage.done(toArray(topic.records({ follow: false })))).toHaveLength(1)
    expect(contentsOf(await open())).toEqual({ a: '1' })
  })

  it('idle for longer than delete.retention.ms, then a marker -> no reload', async () => {
    const { stage, open, beginTransaction, log } = await startTables(kind, {}, { settings: QUICK_COMPACTION })
    const table = await open()
    await stage.pass(10_000)
    await (await beginTransaction('a'))()
    await stage.done(table.refresh())
    expect([table.size, log.named('table-reloading')]).toEqual([1, []])
  })

  it('KEY-21: every load outlasts the tombstones -> an error with the remedy', async () => {
    const { open, write, beginTransaction, clock } = await startTables(
      kind,
      {},
      { settings: QUICK_COMPACTION },
    )
    await write({ a: '1' })
    await (await beginTransaction('b'))()
    const decode = () => new Promise<string>((resolve) => clock.setTimer(2_500, () => resolve('')))
    await expect(open({}, { encode: String, decode })).rejects.toMatchObject(
      failure('INVALID_CONFIG', /Raise delete.retention.ms/),
    )
  })

  it('KEY-21: an unclean election -> the lost writes are undone, and their tokens refused', async () => {
    const configs = { 'unclean.leader.election.enable': 'true', 'min.insync.replicas': '1' }
    const { stage, topic, open, write, changes } = await startTables(
      kind,
      { replicationFactor: 2, configs },
      { nodes: 3 },
    )
    await write({ a: 'kept' })
    const table = await open()
    const [leader, follower] = topicNamed(imageOf(stage), 't').partitions[0]!.replicas.map((id) =>
      stage.node(id),
    )
    follower!.kill()
    await write({ a: 'lost' })
    const { token } = await stage.done(topic.send('lost', { key: 'b' }))
    await stage.done(table.refresh(token))
    leader!.kill()
    follower!.start()
    await stage.until(() => changes.length === 3, 400_000)
    expect(changes[2]).toEqual([
      { key: 'b', previous: 'lost' },
      { key: 'a', value: 'kept', previous: 'lost' },
    ])
    await write({ c: '1', d: '1' })
    await expect(stage.done(table.refresh(token))).rejects.toMatchObject(failure('TOKEN_TRUNCATED'))
  })

  it('retention deletes read records, then unread ones -> their keys go', async () => {
    const { stage, open, write, cutOff } = await startTables(kind)
    await write({ a: '1', b: '1' })
    const table = await open()
    await stage.done(stage.admin.deleteRecords({ topic: 't', partition: 0, before: 1 }))
    await stage.until(() => table.size === 1, 31_000)
    cutOff()
    await write({ c: '1', d: '1' })
    await stage.done(stage.admin.deleteRecords({ topic: 't', partition: 0, before: 3 }))
    stage.network.heal()
    await stage.done(table.refresh())
    expect(contentsOf(table)).toEqual({ d: '1' })
  })

  it('added partitions move the keys -> the later record wins, live and in a load', async () => {
    const { stage, open, write } = await startTables(kind, { partitions: 3 })
    const all = (keys: string, value: string | null) =>
      Object.fromEntries(keys.split('').map((key) => [key, value]))
    await write(all('abcdefghijklmnop', 'old'))
    const table = await open()
    await stage.done(stage.admin.createPartitions('t', 4))
    await stage.pass(1_000)
    await write({ ...all('abcdefgh', 'new'), ...all('ijklmnop', null) })
    await stage.done(table.refresh())
    for (const one of [table, await open()]) expect(contentsOf(one)).toEqual(all('abcdefgh', 'new'))
  })

  it('the topic is created again -> it fails, and a new table refuses the old tokens', async () => {
    const { stage, topic, open } = await startTables(kind)
    const { token } = await stage.done(topic.send('1', { key: 'a' }))
    const table = await open()
    await stage.done(stage.admin.deleteTopic('t'))
    await stage.done(topic.create())
    await stage.until(() => table.isClosed)
    expect(table.error).toMatchObject(failure('UNKNOWN_TOPIC_OR_PARTITION'))
    await expect(stage.done((await open()).refresh(token))).rejects.toMatchObject(failure('INVALID_TOKEN'))
  })

  it('an open transaction -> no table opens, and neither refresh nor set claims success', async () => {
    const { stage, topic, open, write, beginTransaction } = await startTables(kind)
    await write({ a: '1' })
    const writable = await stage.done(topic.table())
    const table = await open()
    const commit = await beginTransaction('b')
    await expect(stage.done(writable.set('c', '1', { timeout: '1s' }))).rejects.toMatchObject({
      ...failure('REQUEST_TIMED_OUT', /already written/),
      definite: false,
    })
    await expect(open({ transactionWait: 0 })).rejects.toMatchObject(failure('TRANSACTION_STILL_OPEN'))
    await expect(stage.done(table.refresh(null, { timeout: '1s' }))).rejects.toMatchObject(
      failure('REQUEST_TIMED_OUT', /Partition 0 was blocked/),
    )
    await commit()
    await stage.done(table.refresh())
    expect(table.size).toBe(3)
  })

  it('a codec that is unavailable for a while -> nothing is skipped', async () => {
    const { open, write } = await startTables(kind)
    await write({ a: '1' })
    let calls = 0
    const decode = (data: Uint8Array) =>
      ++calls < 3 ? Promise.reject(new VltavaError('CODEC_UNAVAILABLE')) : text().decode(data)
    expect(contentsOf(await open({ onDecodeError: () => {} }, { encode: String, decode }))).toEqual({
      a: '1',
    })
  })
})
