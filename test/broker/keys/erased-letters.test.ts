import { describe, expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { startLetters } from './erasable-topic.ts'

describe('the bytes of an erased letter', () => {
  it('a letter arrives after the erasure, and after the last check -> it is removed too', async () => {
    const { cluster, topic, fail, writeLetter, storedIn } = await startLetters()
    const [, bob] = await fail(['ada', 'bob'])
    await topic.erase('bob')
    await cluster.advanceTime('1d')
    await writeLetter('bob', bob!)
    await cluster.advanceTime('1h')
    expect(await storedIn('dlq.t.g')).toEqual(['value of ada'])
  })

  it("the same key from another topic -> that topic's letter stays", async () => {
    const { cluster, client, topic, fail, writeLetter, storedIn } = await startLetters()
    await client.topic('other', { value: text() }).create({ partitions: 1, keyIndex: true })
    const [ada] = await fail(['ada'])
    await writeLetter('ada', { ...ada!, topic: 'other' })
    await topic.erase('ada')
    await cluster.advanceTime('1d')
    expect(await storedIn('dlq.t.g')).toEqual(['from other'])
  })
})
