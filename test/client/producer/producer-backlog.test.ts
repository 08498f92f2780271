import { describe, expect, it } from 'vitest'
import type { ProducerOptions } from '../../../src/client/producer/producer-options.ts'
import { forEachBatch } from '../../../src/formats/record/batch-reader.ts'
import type { ErrorName } from '../../../src/model/errors.ts'
import { never, producedError } from '../fake-cluster.ts'
import { expectCleanClose, makeHarness, sendAll } from '../harness.ts'

const RECORDS = 16
const ALL = Array.from({ length: RECORDS }, (_, i) => i)

type Fault = (request: { readonly index: number; readonly text: string }) => ErrorName | 'silence' | null

/** Sends eight batches of two records to one partition. */
async function sendBacklog(options: ProducerOptions, fault: Fault = () => null) {
  const harness = await makeHarness()
  const { clock, cluster, client } = harness
  const topic = cluster.addTopic('orders', [1])
  const batchCounts: number[] = []
  cluster.broker(1).onProduce = (call) => {
    let count = 0
    forEachBatch(call.payload, () => {
      count++
    })
    const error = fault({ index: batchCounts.length, text: new TextDecoder().decode(call.payload) })
    batchCounts.push(count)
    if (error === 'silence') return never()
    return error === null ? cluster.produce(1, call) : { body: { partitions: [producedError(error)] } }
  }
  const producer = client.producer({ acks: 1, batchBytes: 512, ...options })
  const sent = sendAll(
    producer,
    ALL.map((i) => ({ topic: 'orders', partition: 0, value: `${i} is the number`.padEnd(200) })),
  )
  await clock.run(5_000)
  const stored = topic.partitions[0]!.values().map((value) => Number.parseInt(value, 10))
  await expectCleanClose(harness)
  return { batchCounts, stored, sent, results: sent.map(({ value, error }) => error?.code ?? value?.offset) }
}

describe('producer: a backlog of full batches with acks 1', () => {
  it.each<[ProducerOptions, number[]]>([
    [{}, [5, 2, 1]],
    [{ compression: 'gzip' }, [5, 2, 1]],
    [{ maxRequestBytes: 1024 }, [2, 2, 2, 1, 1]],
    [{ acks: 'all' }, [1, 1, 1, 1, 1, 1, 1, 1]],
  ])('%o -> requests of %j batches, and each record gets its offset', async (options, batchCounts) => {
    expect(await sendBacklog(options)).toMatchObject({ batchCounts, stored: ALL, results: ALL })
  })

  it.each(['NOT_LEADER_OR_FOLLOWER', 'SERVER_BUSY', 'silence'] as const)(
    '%s -> the batches are retried one by one, in order',
    async (error) => {
      const outcome = await sendBacklog({ requestTimeoutMs: 500 }, ({ index }) =>
        index === 0 ? error : null,
      )
      expect(outcome).toMatchObject({ batchCounts: [5, 1, 1, 1, 1, 1, 2, 1], stored: ALL, results: ALL })
    },
  )

  it.each<[ErrorName, number[]]>([
    ['INVALID_RECORD', [7]],
    ['MESSAGE_TOO_LARGE', [7]],
    ['INVALID_TIMESTAMP', [7]],
    ['POLICY_VIOLATION', [6, 7]],
  ])('%s for a record of a later batch -> only records %j fail', async (error, failed) => {
    const { stored, results } = await sendBacklog({}, ({ text }) =>
      text.includes('7 is the') ? error : null,
    )
    expect(stored).toEqual(ALL.filter((i) => !failed.includes(i)))
    expect(results).toEqual(ALL.map((i) => (failed.includes(i) ? error : stored.indexOf(i))))
  })

  it('no response within the delivery timeout -> the outcome is unknown for all batches of the request', async () => {
    const { sent } = await sendBacklog({ deliveryTimeoutMs: 1_000 }, () => 'silence')
    expect(sent.map(({ error }) => error?.definite)).toEqual(ALL.map((i) => i >= 10))
  })
})
