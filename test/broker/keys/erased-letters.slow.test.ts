import { describe, expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { startLetters } from './erasable-topic.ts'

const KINDS = ['work', 'consume'] as const
const NAMES = ['dlq.t.g', 'failed'] as const

describe('the bytes of an erased letter', () => {
  it.each(KINDS.flatMap((kind) => NAMES.map((name) => [kind, name] as const)))(
    '%s with letters in %s -> no file has the value or the error after a day, though the marker expires',
    async (kind, deadLetterTopic) => {
      const stage = await startLetters({ kind, deadLetterTopic, configs: { 'retention.ms': '3600000' } })
      const { cluster, client, topic, search, storedIn } = stage
      await stage.fail(['bob', 'ada', 'cy'])
      await client.deadLetters.replay({ deadLetterTopic })
      await cluster.whenIdle()
      await topic.erase('ada')
      await topic.send('later', { key: 'ada' })
      await cluster.whenIdle()
      expect(search('of ada')).not.toEqual([])
      await cluster.advanceTime('1d')
      await stage.restart()
      expect(search('of ada')).toEqual([])
      const others = ['value of bob', 'value of cy']
      expect(await storedIn(deadLetterTopic)).toEqual([...others, ...others, 'later'])
      expect(await storedIn('retry.t.g')).toEqual(others)
    },
  )

  it('three replicas, and an earlier letter is erased later -> each replica removes both, and can lead', async () => {
    const stage = await startLetters({ brokers: 3 })
    const { cluster, client, topic, search, storedIn } = stage
    await stage.fail(['ada', 'bob', 'cy'])
    for (const key of ['cy', 'ada']) {
      await topic.erase(key)
      await cluster.advanceTime('1d')
    }
    await stage.restart()
    expect([search('value of ada'), search('value of cy')]).toEqual([[], []])
    await cluster.losePower((await client.admin.describeTopic('dlq.t.g')).partitions[0]!.leader!)
    expect(await storedIn('dlq.t.g')).toEqual(['value of bob'])
  })

  it('erasures follow each other -> 48 rewrites come at once, and the next one waits for the budget', async () => {
    const { cluster, topic, writeLetter, storedIn } = await startLetters({ worker: false })
    const keys = Array.from({ length: 49 }, (_, i) => `key ${i}`)
    for (const key of keys) await writeLetter(key, await topic.send('v', { key }))
    const counts: number[] = []
    for (const key of keys) {
      await topic.erase(key)
      await cluster.advanceTime('20s')
      counts.push((await storedIn('dlq.t.g')).length)
    }
    expect(counts).toEqual(keys.map((_, i) => Math.max(1, 48 - i)))
    await cluster.advanceTime('30m')
    expect(await storedIn('dlq.t.g')).toEqual([])
  })

  it('its topic was just deleted -> the status names the directory, but not that of another topic', async () => {
    const { cluster, client, topic, fail, worker } = await startLetters({ kind: 'consume' })
    await client.topic('other', { value: text() }).create({ partitions: 1 })
    await fail(['ada'])
    await worker!.close()
    await topic.erase('ada')
    await cluster.advanceTime('1d')
    for (const name of ['other', 'dlq.t.g']) await client.admin.deleteTopic(name)
    const copies = (await topic.erasureStatus('ada'))!.pending.filter((one) => one.topic !== undefined)
    expect(copies).toMatchObject([
      { topic: 'dlq.t.g', reason: 'other-file', path: expect.stringMatching(/\/0\b/) },
    ])
  })

  it('a replay has expired before the erasure -> its error is gone within a day', async () => {
    const stage = await startLetters()
    await stage.fail(['ada'])
    await stage.client.deadLetters.replay({ topic: 't', group: 'g' })
    await stage.cluster.whenIdle()
    await stage.cluster.advanceTime('40d')
    await stage.topic.erase('ada')
    await stage.cluster.advanceTime('1d')
    await stage.restart()
    expect(stage.search('of ada')).toEqual([])
  })

  it('the source gets its key index after the letters were checked -> they are checked again', async () => {
    const { cluster, client, topic, fail, storedIn } = await startLetters({
      configs: { 'key.index': 'false' },
    })
    await client.topic('indexed', { value: text() }).create({ keyIndex: true })
    await fail(['ada', 'bob'])
    await cluster.advanceTime('1h')
    await client.admin.alterConfigs({ topic: 't', set: { 'key.index': 'true' } })
    await topic.erase('ada')
    await cluster.advanceTime('1h')
    expect(await storedIn('dlq.t.g')).toEqual(['value of bob'])
  })

  it.each(['before', 'after'])(
    'letters without their records, seen %s the source has lost the bytes -> only the erased one goes',
    async (when) => {
      const { cluster, client, topic, writeLetter } = await startLetters({ worker: false })
      const sent = [await topic.send('1', { key: 'ada' }), await topic.send('2', { key: 'bob' })]
      await topic.erase('ada')
      if (when === 'after') await cluster.advanceTime('1d')
      for (const source of sent) await writeLetter(null, source)
      await cluster.advanceTime('1h')
      const { records } = await client.read({ topic: 'dlq.t.g', partition: 0, from: 0 })
      expect(records.map(({ offset }) => offset)).toEqual([1])
    },
  )

  it('a marker of the dead-letter topic is pending -> the removal of a later letter leaves it pending', async () => {
    const { cluster, client, topic, fail, storedIn } = await startLetters()
    await client.admin.alterConfigs({ topic: 'dlq.t.g', set: { 'key.index': 'true' } })
    const letters = client.topic('dlq.t.g', { value: text() })
    await fail(['bob'])
    await letters.erase('bob')
    await fail(['ada', 'cy'])
    await topic.erase('ada')
    await cluster.advanceTime('1h')
    expect(await storedIn('dlq.t.g')).toEqual(['value of cy'])
    expect(await letters.erasureStatus('bob')).toMatchObject({ complete: false })
    expect([await letters.get('ada'), (await letters.get('cy'))?.value]).toEqual([null, 'value of cy'])
    await cluster.advanceTime('1d')
    expect(await letters.erasureStatus('bob')).toMatchObject({ complete: true })
  })
})
