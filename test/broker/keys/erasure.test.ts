import { describe, expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { start, valuesOf } from './erasable-topic.ts'

describe('erase', () => {
  it.each(['delete', 'compact'])(
    'policy %s -> takes the earlier records of its key, however they were written',
    async (policy) => {
      const { cluster, client, topic, withTombstones, search } = await start({ 'cleanup.policy': policy })
      const mixed = (name: string) => [
        { key: 'ada', value: `secret ${name}` },
        { key: name, value: name },
      ]
      await client
        .topic('t', { value: text(), producer: client.producer({ compression: 'lz4' }) })
        .sendAll(mixed('lz4'))
      await client.transaction((tx) => topic.sendAll(mixed('committed'), { tx }))
      await expect(
        client.transaction(async (tx) => {
          await topic.sendAll(mixed('aborted'), { tx })
          throw new Error('abort')
        }),
      ).rejects.toThrow('abort')
      const [, , receipt] = await Promise.all([
        topic.send('secret plain', { key: 'ada' }),
        topic.append('ada', ['secret item']),
        topic.erase('ada'),
        topic.append('ada', ['new'], { ifVersion: null }),
      ])
      expect(await valuesOf(topic, ['ada', 'lz4'])).toEqual(['lz4', 'new'])
      expect(await valuesOf(withTombstones, ['ada'])).toEqual([null, 'new'])
      expect(await valuesOf(topic)).toEqual(['lz4', 'committed', 'new'])
      await cluster.advanceTime('11h')
      expect(await topic.erasureStatus('ada')).toEqual({
        ...{ complete: false, partition: 0, offset: receipt.offset },
        ...{ erasedAtMs: receipt.timestampMs, dueAtMs: receipt.timestampMs + 86_400_000 },
        pending: [{ brokerId: 1, reason: 'scheduled', path: null }],
      })
      expect(search('secret')).not.toEqual([])
      await cluster.advanceTime('2h')
      expect(await topic.erasureStatus('ada')).toMatchObject({ complete: true, pending: [] })
      expect(search('secret')).toEqual([])
      await cluster.losePower(1)
      await cluster.restart(1)
      expect(await valuesOf(topic)).toEqual(['lz4', 'committed', 'new'])
      expect(await topic.get('committed')).toMatchObject({ value: 'committed' })
      expect(await topic.erasureStatus('ada')).toMatchObject({ complete: true })
    },
  )

  it('a lookup by time -> passes over the erased records, in one batch with others or in many reads', async () => {
    const { client, topic } = await start()
    const record = (key: string, timestamp: number, value = key) => ({ key, value, timestamp })
    await topic.sendAll([record('a', 10), record('ada', 50), record('b', 20)])
    for (let i = 0; i < 3; i++) await topic.sendAll([record('ada', 50, 'x'.repeat(40_000))])
    await topic.sendAll([record('c', 30), record('ada', 50), record('d', 60)])
    await topic.erase('ada')
    const offsets = await client.admin.listOffsets({ topic: 't', at: { timestampMs: 40 } })
    expect(offsets.get(0)!.offset).toBe(8)
    const page = await client.read({ topic: 't', partition: 0, from: { timestampMs: 40 }, limit: 1 })
    expect(page.records.map(({ offset }) => offset)).toEqual([8])
  })
})
