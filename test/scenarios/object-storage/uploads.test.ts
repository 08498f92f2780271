// Uploads and retention of a tiered partition, on virtual time.
import { describe, expect, it } from 'vitest'
import { abort, data } from '../../io/storage/transactions/transaction-fixtures.ts'
import { large, PAUSED, started } from './tiered-partition.ts'

describe('uploads', () => {
  it('an open transaction -> nothing from it on is uploaded until it ends', async () => {
    const { stage, topic, range, leader, untilLocalStart } = await started()
    await topic.send(['before'])
    await stage.done(leader().appendValidated(data(1), -1, false).written)
    await topic.send(large('a', 9))
    await stage.pass(3_000)
    expect(range().endOffset).toBe(1)
    await stage.done(leader().appendValidated(abort(1), -1, false).written)
    await untilLocalStart(12)
    expect(await topic.send(['after']).then(() => topic.readAll())).toEqual([
      'before',
      ...large('a', 9),
      'after',
    ])
  })
})

describe('retention over both tiers', () => {
  it('OBJ-07: by size, after an election, with records in both tiers -> each offset counts once', async () => {
    const configs = { 'local.retention.bytes': '-2', 'index.interval.bytes': '100000' }
    const { stage, topic, range, configure, elect, untilUploaded } = await started(configs)
    await topic.send(large('a', 16))
    await untilUploaded(16)
    await configure(PAUSED)
    await topic.send(large('b', 7))
    const batchBytes = range().sizeBytes / 16
    await elect(3)
    for (const [bytes, startOffset] of [
      [15 * batchBytes + 1, 4],
      [15 * batchBytes, 8],
      [5 * batchBytes, 18],
    ]) {
      await configure({ 'retention.bytes': String(bytes) })
      await stage.pass(1_500)
      expect(range().startOffset).toBe(startOffset)
      expect(await topic.readAll()).toEqual([...large('a', 16), ...large('b', 7)].slice(startOffset))
    }
  })
})
