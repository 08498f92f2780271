// Letters whose headers alone do not tell whether an erasure covers them.
import { describe, expect, it } from 'vitest'
import { PermanentError, text } from '../../../src/index.ts'
import { failureHeaders } from '../../../src/model/queues/dead-letter-format.ts'
import { startLetters } from './erasable-topic.ts'

const G = { topic: 't', group: 'g' } as const

describe('a worker on a dead-letter topic', () => {
  it.each(['work', 'consume'] as const)(
    '%s fails too -> its letters and all their replays are erased',
    async (kind) => {
      const stage = await startLetters()
      const { cluster, client, topic, search } = stage
      await stage.fail(['ada', 'bob'])
      const seen: string[] = []
      const refuse = ({ value }: { value: string }): never => {
        seen.push(value)
        throw new PermanentError(`alert about ${value}`)
      }
      const letters = client.topic('dlq.t.g', { value: text() })
      const start = () => letters[kind as 'consume']('alert', refuse, { from: 'beginning', deadLetter: true })
      const alert = { topic: 'dlq.t.g', group: 'alert' }
      const first = start()
      await cluster.whenIdle()
      for (const toSource of [false, true]) {
        await client.deadLetters.replay({ ...alert, toSource })
        await cluster.whenIdle()
      }
      await first.close()
      await client.deadLetters.replay(alert)
      await topic.erase('ada')
      const { letters: listed } = await client.deadLetters.list({ ...alert, all: true })
      expect(listed.map(({ key }) => new TextDecoder().decode(key!))).toEqual(['bob', 'bob', 'bob'])
      seen.length = 0
      const second = start()
      await cluster.whenIdle()
      await second.close()
      expect(seen).toEqual(['value of bob'])
      await cluster.advanceTime('1d')
      await stage.restart()
      expect(search('of ada')).toEqual([])
    },
  )

  it.each(['dlq.t.g', 'failed'])(
    'it has a letter of %s in backoff -> the error goes',
    async (deadLetterTopic) => {
      const stage = await startLetters({ deadLetterTopic })
      await stage.fail(['ada'])
      const refuse = ({ value }: { value: string }): never => {
        throw new Error(`alert about ${value}`)
      }
      const retry = { backoff: '24h', maxBackoff: '24h' } as const
      const letters = stage.client.topic(deadLetterTopic, { value: text() })
      const worker = letters.work('alert', refuse, { from: 'beginning', retry })
      await stage.cluster.whenIdle()
      await worker.close()
      expect(stage.search('alert about')).not.toEqual([])
      await stage.topic.erase('ada')
      await stage.cluster.advanceTime('20h')
      await stage.restart()
      expect(stage.search('of ada')).toEqual([])
    },
  )
})

describe('a letter whose offset is not below the marker', () => {
  it.each([
    ['beyond the end of the new log', { partition: 0, offset: 9 }],
    ['at the offset of the marker', { partition: 0, offset: 0 }],
    ['at a record of another key', { partition: 0, offset: 1 }],
    ['at a later record of its key', { partition: 0, offset: 2 }],
    ['in a partition that the new topic lacks', { partition: 3, offset: 9 }],
  ])('from an earlier topic, %s -> it is erased', async (_, place) => {
    const { cluster, client, topic, writeLetter, storedIn } = await startLetters({ worker: false })
    for (const key of ['ada', 'bob']) await writeLetter(key, { topic: 't', timestampMs: 1_000, ...place })
    await topic.erase('ada')
    for (const key of ['bob', 'ada']) await topic.send('new', { key })
    expect((await client.deadLetters.list(G)).letters.map(({ offset }) => offset)).toEqual([1])
    await cluster.advanceTime('1h')
    expect(await storedIn('dlq.t.g')).toHaveLength(1)
  })

  it('its record has an old timestamp, and compaction removes it -> the letter stays', async () => {
    const configs = {
      'cleanup.policy': 'compact',
      'segment.ms': '60000',
      'min.cleanable.dirty.ratio': '0.01',
    }
    const { cluster, client, topic, writeLetter, storedIn } = await startLetters({ worker: false, configs })
    await topic.erase('ada')
    const producer = client.producer()
    await producer.send({ topic: 't', key: 'ada', value: 'old', timestampMs: 1_000 })
    await producer.close()
    const source = { topic: 't', partition: 0, offset: 1, timestampMs: 1_000 }
    await writeLetter('ada', source)
    for (const value of ['newer', 'newest']) {
      await topic.send(value, { key: 'ada' })
      await cluster.advanceTime('1h')
    }
    expect(await storedIn('t')).not.toContain('old')
    await writeLetter('ada', source)
    await cluster.advanceTime('1h')
    expect(await storedIn('dlq.t.g')).toHaveLength(2)
  })

  it('the log has lost a record that followed the marker -> the letter stays', async () => {
    const { cluster, topic, writeLetter, storedIn } = await startLetters({ worker: false })
    await topic.erase('ada')
    await cluster.advanceTime('1m')
    await writeLetter('ada', { ...(await topic.send('lost', { key: 'bob' })), offset: 9 })
    await cluster.advanceTime('1h')
    expect(await storedIn('dlq.t.g')).toHaveLength(1)
  })
})

describe("an application's record with the headers of a letter", () => {
  it.each(['work', 'consume'] as const)('the letter is from %s -> the record stays', async (kind) => {
    const { cluster, client, topic, fail, worker, storedIn } = await startLetters({ kind })
    await fail(['ada'])
    await worker!.close()
    const { headers } = (await client.deadLetters.list(G)).letters[0]!
    await client.topic('tickets', { value: text() }).create({ partitions: 1 })
    await topic.erase('ada')
    const producer = client.producer()
    for (const name of ['tickets', 't'])
      await producer.send({ topic: name, key: 'ada', value: 'mine', headers })
    await producer.close()
    await cluster.advanceTime('1d')
    expect([await storedIn('tickets'), await storedIn('t')]).toEqual([['mine'], ['mine']])
  })

  it('the letter has no destination -> the record stays in a topic with a key index', async () => {
    const { cluster, client, topic, storedIn } = await startLetters({ worker: false })
    const source = { ...(await topic.send('first', { key: 'ada' })), headers: [] }
    const headers = failureHeaders(source, { group: 'g', attempts: 1, error: 'failed', cause: null })
    await client.topic('tickets', { value: text() }).create({ partitions: 1, keyIndex: true })
    const producer = client.producer()
    await producer.send({ topic: 'tickets', key: 'ada', value: 'mine', headers })
    await producer.close()
    await topic.erase('ada')
    await cluster.advanceTime('1d')
    expect(await storedIn('tickets')).toEqual(['mine'])
  })
})
