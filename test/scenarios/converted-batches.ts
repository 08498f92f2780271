import { expect } from 'vitest'
import type { Receipt } from '../../src/client/common/records.ts'
import { compressionOf, isEmptyBatch, logAppendTimeOf } from '../../src/formats/record/batch-format.ts'
import { batchesOf } from '../io/storage/upkeep/compaction-fixtures.ts'
import { startStage } from '../support/stage.ts'

export async function checkConversion(stored: 'gzip' | 'lz4', sent: 'lz4' | 'none'): Promise<void> {
  const stage = await startStage({ seed: 3, nodes: 3, settings: { 'log.cleaner.backoff.ms': 100 } })
  const topic = await stage.createTopic({
    name: 't',
    configs: {
      'compression.type': stored,
      'message.timestamp.type': 'LogAppendTime',
      'cleanup.policy': 'compact,delete',
      'retention.ms': '3600000',
      'segment.ms': '1000',
      'min.cleanable.dirty.ratio': '0.01',
    },
  })
  await topic.untilFull()
  const client = stage.newClient()
  const producer = client.producer({ compression: sent, requestTimeoutMs: 1_000 })
  const receipts: Receipt[] = []
  const leader = topic.leaders[0]!
  for (let round = 0; round < 8; round++) {
    // Each batch has two keys of its own, and one that the next batch replaces.
    const keys = [`a${round}`, 'shared', `b${round}`]
    const sends = keys.map((key, i) =>
      producer.send({ topic: 't', key, value: 'v'.repeat(200), timestampMs: i }),
    )
    if (round === 4) {
      // The followers have the batch, and its acknowledgement is lost.
      await stage.until(() => stage.nodes.every((node) => topic.replicaOn(node)!.log.logEndOffset === 15))
      leader.kill()
    }
    receipts.push(...(await stage.done(Promise.all(sends))))
    await stage.pass(1_500)
  }
  expect(receipts.map(({ offset }) => offset)).toEqual([...Array(24).keys()])
  expect(new Set(receipts.map(({ timestampMs }) => timestampMs)).size).toBe(8)

  const { records } = await stage.done(client.read({ topic: 't', partition: 0, from: 'beginning' }))
  expect(records.length).toBeGreaterThan(16)
  expect(records.length).toBeLessThan(24)
  for (const { offset, timestampMs } of records) expect(timestampMs).toBe(receipts[offset]!.timestampMs)
  const from = { timestampMs: receipts[12]!.timestampMs }
  expect((await stage.done(client.read({ topic: 't', partition: 0, from }))).records[0]!.offset).toBe(12)

  for (const node of stage.nodes.filter((other) => other !== leader)) {
    const batches = (await stage.done(batchesOf(topic.replicaOn(node)!.log)))
      .map(({ bytes }) => bytes)
      .filter((batch) => !isEmptyBatch(batch, 0))
    expect(batches.map((batch) => [compressionOf(batch, 0), logAppendTimeOf(batch, 0)])).toEqual(
      receipts.filter(({ offset }) => offset % 3 === 0).map(({ timestampMs }) => [stored, timestampMs]),
    )
  }
  expect([stage.failures, stage.logged]).toEqual([[], []])
}
