import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ErasureLookup } from '../../../src/broker/key-filter/unerased-log.ts'
import { text } from '../../../src/index.ts'
import { toArray } from '../../support/promises.ts'
import { start, valuesOf } from './erasable-topic.ts'

describe('erase', () => {
  it("a tombstone, even with a marker's headers -> erases nothing", async () => {
    const { cluster, topic, withTombstones } = await start()
    await topic.append('bob', ['kept'])
    await topic.erase('ada')
    const [marker] = await toArray(withTombstones.records({ follow: false, keys: ['ada'] }))
    await withTombstones.append('bob', [null], { headers: marker!.headers })
    await withTombstones.send(null, { key: 'bob', headers: marker!.headers })
    await cluster.advanceTime('2d')
    expect(await valuesOf(withTombstones, ['bob'])).toEqual(['kept', null, null])
    expect(await topic.erasureStatus('bob', { offset: marker!.offset })).toBeNull()
  })

  it('HTTP-14: an erasure is repeated with its id -> it spares what was written since', async () => {
    const { topic } = await start()
    await topic.append('ada', ['old'])
    const { offset } = await topic.erase('ada', { id: 'once' })
    await topic.append('ada', ['new'])
    expect(await topic.erase('ada', { id: 'once' })).toMatchObject({ offset, duplicate: true })
    expect(await valuesOf(topic, ['ada'])).toEqual(['new'])
  })

  it('an erasure just before the pass -> its ids stay until no retry can arrive', async () => {
    const { cluster, topic } = await start({}, { 'log.cleaner.erase.max.lag.ms': 30 * 60_000 })
    await topic.erase('bob')
    await cluster.advanceTime('14m')
    await topic.append('ada', ['secret'], { id: 'once' })
    await topic.erase('ada')
    await cluster.advanceTime('4m')
    expect(await topic.erasureStatus('bob')).toMatchObject({ complete: true })
    await expect(topic.append('ada', ['secret'], { id: 'once' })).rejects.toThrow('has been erased')
    await cluster.advanceTime('12m')
    expect(await valuesOf(topic)).toEqual([])
  })

  it('an aborted record after the marker, as a replay leaves it -> it goes too, and the other records stay', async () => {
    const { cluster, client, topic, search } = await start()
    await topic.erase('ada')
    await client
      .transaction(async (tx) => {
        await topic.sendAll(
          [
            { key: 'ada', value: 'secret' },
            { key: 'bob', value: 'aborted of bob' },
          ],
          { tx },
        )
        await topic.append('ada', ['plain'])
        throw new Error('abort')
      })
      .catch(() => {})
    await client.transaction((tx) => topic.send('committed', { key: 'ada', tx }))
    expect(search('secret')).not.toEqual([])
    await cluster.advanceTime('1d')
    expect(await topic.erasureStatus('ada')).toMatchObject({ complete: true })
    expect([search('secret'), search('aborted of bob').length]).toEqual([[], 1])
    expect(await valuesOf(topic, ['ada'])).toEqual(['plain', 'committed'])
  })

  it('a restart -> plain reads still skip the erased records, and need one lookup in all if there are none', async () => {
    const { cluster, client, topic } = await start()
    const plain = client.topic('plain', { value: text() })
    await plain.create({ partitions: 1, keyIndex: true })
    for (const one of [topic, plain]) await one.sendAll(['ada', 'bob'].map((key) => ({ key, value: key })))
    await topic.erase('ada')
    await cluster.losePower(1)
    await cluster.restart(1)
    expect(await valuesOf(topic)).toEqual(['bob'])
    await plain.get('ada')
    await valuesOf(plain)
    const lookups = vi.spyOn(ErasureLookup.prototype, 'find')
    onTestFinished(() => lookups.mockRestore())
    expect(await valuesOf(plain)).toEqual(['ada', 'bob'])
    expect(lookups).not.toHaveBeenCalled()
  })

  it('workers without tombstones skip the marker, and a table drops the key', async () => {
    const { cluster, topic } = await start()
    await topic.append('ada', ['a'])
    await using table = await topic.table()
    await table.refresh((await topic.erase('ada')).token)
    expect(table.has('ada')).toBe(false)
    await topic.append('bob', ['b'])
    const seen: unknown[] = []
    const options = { from: 'beginning', onError: (error: unknown) => void seen.push(error) } as const
    await using _group = topic.consume('g', ({ value }) => void seen.push(value), options)
    await using _queue = topic.work('q', ({ value }) => void seen.push(value), options)
    await cluster.whenIdle()
    expect(seen.toSorted((a, b) => String(a).localeCompare(String(b)))).toEqual(['b', 'b'])
  })

  it('a batch worker -> one call across the gaps, and its offset passes a marker at the end', async () => {
    const { cluster, client, topic } = await start({ 'cleanup.policy': 'compact' })
    await topic.sendAll(['ada', 'bob', 'ada', 'cy', 'ada'].map((key) => ({ key, value: key })))
    await topic.erase('ada')
    await cluster.advanceTime('1d')
    const calls: number[][] = []
    await using _group = topic.consumeBatches(
      'g',
      (records) => calls.push(records.map(({ offset }) => offset)),
      { from: 'beginning' },
    )
    await cluster.whenIdle()
    expect(calls).toEqual([[1, 3]])
    expect(await client.admin.groups.describe('g')).toMatchObject({ lag: 0 })
  })

  it('waiting jobs are erased -> the queue and an exactly-once worker get past them', async () => {
    const { cluster, client, topic } = await start({ 'retention.wait.for.queues': 'true' })
    const seen: string[] = []
    await using _queue = topic.work('q', ({ value }) => void seen.push(value))
    await cluster.whenIdle()
    await client.admin.queues.pause('q')
    await topic.sendAll(['ada', 'bob', 'ada'].map((key) => ({ key, value: key })))
    await topic.erase('ada')
    await cluster.advanceTime('1d')
    await client.admin.queues.resume('q')
    await using _group = topic.consume('g', ({ value }) => void seen.push(value), {
      exactlyOnce: true,
      from: 'beginning',
    })
    await cluster.whenIdle()
    expect(seen).toEqual(['bob', 'bob'])
    expect(await client.admin.groups.describe('g')).toMatchObject({ lag: 0 })
    expect(await client.admin.queues.describe('q')).toMatchObject({ waiting: 0, active: 0, dead: 0 })
  })

  it('no key index -> refused', async () => {
    const { topic, withTombstones } = await start({ 'key.index': 'false' })
    await expect(topic.erase('ada')).rejects.toMatchObject({
      message: expect.stringContaining('erase needs a key index'),
      definite: true,
    })
    expect(await valuesOf(withTombstones)).toEqual([])
  })

  it('a saved tail -> pending until the operator removes it', async () => {
    const { cluster, topic } = await start()
    await topic.append('ada', ['secret'])
    await topic.erase('ada')
    await cluster.advanceTime('1d')
    const path = `topics/${cluster.server(1).broker!.image.topicIds.get('t')}/0.0-3.0.tail`
    await (await cluster.fileSystem(1).open(`/data/${path}`, 'create')).close()
    expect(await topic.erasureStatus('ada')).toMatchObject({
      complete: false,
      pending: [{ reason: 'other-file', path }],
    })
    await cluster.fileSystem(1).remove(`/data/${path}`)
    expect(await topic.erasureStatus('ada')).toMatchObject({ complete: true })
  })

  it('the marker is deleted before the pass -> the bytes go all the same', async () => {
    const { cluster, client, topic, search } = await start()
    await topic.append('ada', ['secret'])
    const { offset } = await topic.erase('ada')
    await topic.append('bob', ['kept'])
    await client.admin.deleteRecords({ topic: 't', partition: 0, before: offset + 1 })
    expect(await topic.erasureStatus('ada')).toBeNull()
    expect(await topic.erasureStatus('ada', { offset })).toMatchObject({ complete: false, dueAtMs: null })
    for (const step of ['1m', '12h'] as const) await cluster.advanceTime(step)
    expect(await topic.erasureStatus('ada', { offset })).toMatchObject({ complete: true })
    expect(search('secret')).toEqual([])
  })
})

it('deleteRecords inside a batch of a plain topic -> the deleted records leave the segment', async () => {
  const { cluster, client, topic, search } = await start({ 'key.index': 'false' })
  await topic.send('secret 0')
  await topic.sendAll([{ value: 'secret 1' }, { value: 'kept' }])
  await client.admin.deleteRecords({ topic: 't', partition: 0, before: 2 })
  for (const step of ['1m', '12h'] as const) await cluster.advanceTime(step)
  await cluster.stopNode(1)
  await cluster.restart(1)
  expect(search('secret')).toEqual([])
  expect(search('kept')).toHaveLength(1)
  expect(await valuesOf(topic)).toEqual(['kept'])
})
