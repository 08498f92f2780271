import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { bytes } from '../../../src/client/typed/codecs/codec.ts'
import { json, text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { failure } from '../../support/promises.ts'
import { contentsOf, KINDS, startTables } from './tables.ts'

describe.each(KINDS)('a table of the %s', (kind) => {
  it('KEY-20: an empty log, a log that ends in markers, an async codec -> ready, with the values', async () => {
    const { stage, topic, open, write, clock, beginTransaction } = await startTables(kind, { partitions: 3 })
    expect((await open()).size).toBe(0)
    await write({ a: 'old', ž: '2', gone: '3' })
    await write({ a: '1', gone: null })
    await stage.done(topic.send('no key'))
    await (await beginTransaction('c'))()
    const aborted = stage.client.transaction(async (tx) => {
      for (const key of 'abcdef') await topic.send('aborted', { key, tx })
      throw new Error('no')
    })
    await expect(stage.done(aborted)).rejects.toThrow('no')
    const decode = (data: Uint8Array) =>
      new Promise<string>((resolve) => clock.setTimer(100, () => resolve(text().decode(data))))
    const table = await open({}, { encode: String, decode })
    expect([[...table.keys()], [...table.values()]]).toEqual([
      ['a', 'c', 'ž'],
      ['1', 'in tx', '2'],
    ])
    expect([table.get('ž'), table.has('gone'), table.size]).toEqual(['2', false, 3])
  })

  it('changes -> reported despite a failing listener, and old snapshots stay as they were', async () => {
    const { stage, topic, open, write, changes, log } = await startTables(kind)
    await write({ a: '1' })
    const table = await open()
    const { snapshot, subscribe } = table
    const before = snapshot()
    const unsubscribe = subscribe(() => expect.unreachable())
    await write({ unknown: null })
    await stage.done(table.refresh())
    expect(snapshot()).toBe(before)
    await stage.done(table.refresh((await stage.done(topic.send('2', { key: 'a' }))).token))
    unsubscribe()
    await write({ a: null })
    await stage.done(table.refresh())
    expect(changes).toEqual([[{ key: 'a', value: '2', previous: '1' }], [{ key: 'a', previous: '2' }]])
    expect([contentsOf(before), table.size]).toEqual([{ a: '1' }, 0])
    expect(log.named('table-listener-failed')).toHaveLength(1)
  })

  it('more than maxBytes -> it fails, and reads throw; overwritten and deleted values do not count', async () => {
    const { stage, open, write, changes } = await startTables(kind)
    const table = await open({ maxBytes: 404 })
    await write({ a: '1', b: '1' })
    await write({ a: '2', b: null, c: '1' })
    await stage.done(table.refresh())
    await write({ c: '12' })
    await expect(stage.done(table.refresh())).rejects.toMatchObject(failure('BUFFER_FULL'))
    expect(() => table.get('a')).toThrow('Raise maxBytes')
    expect([changes.at(-1), table.error?.code]).toEqual([[], 'BUFFER_FULL'])
    await expect(open({ maxBytes: 404 })).rejects.toMatchObject(failure('BUFFER_FULL'))
  })

  it('an undecodable value -> a failure until it is replaced; with onDecodeError, an absent key', async () => {
    const { open, write, stage } = await startTables(kind)
    const codec = text(z.string().max(1))
    await write({ a: '1' })
    const live = await open({}, codec)
    await write({ a: 'bad' })
    await stage.until(() => live.error?.code === 'DECODE_FAILED')
    await expect(open({}, codec)).rejects.toMatchObject(failure('DECODE_FAILED', /offset 1/))
    const offsets: number[] = []
    expect((await open({ onDecodeError: (_, { offset }) => offsets.push(offset) }, codec)).size).toBe(0)
    expect(offsets).toEqual([1])
    await write({ a: '2' })
    expect(contentsOf(await open({}, codec))).toEqual({ a: '2' })
  })

  it('closed by a signal or with its client -> the last contents, and no timer remains', async () => {
    const { stage, open, startOpening, write, owner, clock } = await startTables(kind)
    await write({ a: '1' })
    const controller = new AbortController()
    const { signal } = controller
    const tables = [await open({ signal }), await open()]
    const opening = startOpening({ signal })
    controller.abort()
    await expect(opening).rejects.toMatchObject(failure('ABORTED'))
    expect(tables.map(({ isClosed }) => isClosed)).toEqual([true, false])
    const refreshing = tables[1]!.refresh().catch((error: unknown) => error)
    await stage.done(owner.close())
    expect(await stage.done(refreshing)).toMatchObject(failure('CLOSED'))
    for (const table of tables)
      expect([table.isClosed, table.error, table.get('a')]).toEqual([true, null, '1'])
    await expect(open()).rejects.toMatchObject(failure('CLOSED'))
    await stage.pass(100)
    expect(clock.pendingTimers).toBe(0)
  })
})

describe('the writes of a table', () => {
  it('set and delete -> visible when they resolve, and not before; keys are equal by their bytes', async () => {
    const { stage } = await startTables('client', { partitions: 2 })
    const topic = stage.client.topic('t', { key: json<{ id: number }>(), value: bytes(), tombstones: true })
    const table = await stage.done(topic.table())
    const writing = Promise.all([1, 2, 1].map((id, i) => table.set({ id }, Uint8Array.of(i))))
    expect(table.size).toBe(0)
    await stage.done(writing)
    expect(table.size).toBe(2)
    await stage.done(table.delete({ id: 2 }))
    expect([...table]).toEqual([[{ id: 1 }, Uint8Array.of(2)]])
    const value = table.get({ id: 1 })
    expectTypeOf(value).toEqualTypeOf<Uint8Array | undefined>()
    expect(value?.buffer.byteLength).toBe(1)
    await expect(table.set(null as never, value!)).rejects.toMatchObject(failure('INVALID_ARGUMENT'))
    await table.close()
    await expect(table.delete({ id: 1 })).rejects.toMatchObject({ code: 'CLOSED', definite: true })
  })

  it('an async key codec -> writes and iteration work, and a lookup says why it cannot', async () => {
    const { stage } = await startTables('client')
    const key = { ...text(), encode: (name: string) => Promise.resolve(name) }
    const table = await stage.done(stage.client.topic('t', { key, value: text() }).table())
    await stage.done(table.set('a', '1'))
    expect(contentsOf(table)).toEqual({ a: '1' })
    expect(() => table.get('a')).toThrow('async key codec')
  })
})
