// Consumers and point reads with read_committed, on leaders and followers. Each result is compared with the partition model.
import type { Random } from '../../../src/base/random.ts'
import type { ConsumerRecord, Receipt } from '../../../src/client/common/records.ts'
import type { SendOrPollMicroOp } from '../../../src/core/history-checker/history.ts'
import { randomElement, randomExponential } from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import type { Replica } from '../modelled/log-observer.ts'
import { recordId } from '../modelled/record-ids.ts'
import { sleep } from '../run/operator.ts'
import { type LoadContext, REQUEST_TIMEOUT_MS, tolerate } from './load-context.ts'
import { BALANCES, ORDERS, PARTITIONS } from './transaction-plan.ts'

const READ_EVERY_MS = 150
const FINAL_READ_ATTEMPTS = 10

interface Read {
  readonly topic: string
  readonly partition: number
  readonly from: number
  readonly readFrom: 'any' | number
  readonly maxBytes?: number
  readonly after?: string
}

/** Follows a topic until the signal aborts. Its fetches are parked when markers arrive (TX-15). */
export async function follow(context: LoadContext, signal: AbortSignal): Promise<void> {
  const { client, clock, name } = context.cluster.client()
  const random = context.random('consumer')
  const topic = randomElement(random, [ORDERS, BALANCES])
  while (!signal.aborted) {
    const positions = new Map<number, number>()
    const consumer = client.consumer({
      ...{ topic, from: 'beginning', autoOffsetReset: 'none', verifyOutOfRangeMs: 120_000, signal },
      readFrom: randomElement(random, ['leader', 'any'] as const),
      maxPartitionBytes: randomElement(random, [1_024, 1_048_576]),
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
    })
    try {
      for await (const { partition, offset } of consumer) {
        const from = positions.get(partition) ?? 0
        demand(
          offset >= from,
          'CHK-9',
          () => `${topic}/${partition}: ${name} got offset ${offset} after ${from - 1}`,
        )
        context.logs.model(topic, partition)!.checkRead(name, { from, to: offset, offsets: [offset] })
        positions.set(partition, offset + 1)
      }
    } catch (error) {
      tolerate(context, name, error)
      await sleep(clock, 500)
    }
    await consumer.close()
  }
}

/** Reads small pages from random offsets, so that they begin and end inside transactions (TX-16). */
export async function readAnywhere(context: LoadContext): Promise<void> {
  const reader = context.cluster.client()
  const random = context.random('reader')
  while (!context.isStopping()) {
    const topic = randomElement(random, [ORDERS, BALANCES])
    const partition = random.below(PARTITIONS)
    const { logStartOffset = 0, endOffset = 0 } = context.logs.model(topic, partition) ?? {}
    const from = logStartOffset + random.below(Math.max(1, endOffset - logStartOffset))
    const page = await checkedRead(context, reader, {
      topic,
      partition,
      from,
      readFrom: 'any',
      maxBytes: 1_024,
    })
    if (page !== null) recordPoll(context, page.records)
    await sleep(reader.clock, Math.max(READ_EVERY_MS, context.thinkMs()) * randomExponential(random))
  }
}

/** A read inside a transaction, where it could meet that transaction's own records (CHK-12). */
export async function readTail(
  context: LoadContext,
  reader: SimulatedClient,
  random: Random,
): Promise<SendOrPollMicroOp> {
  const partition = random.below(PARTITIONS)
  const from = Math.max(0, (context.logs.model(ORDERS, partition)?.endOffset ?? 0) - 10)
  const page = await checkedRead(context, reader, { topic: ORDERS, partition, from, readFrom: 'any' })
  return pollOf(page?.records ?? [])
}

/** After a commit, a read with the token of one of its records must get past that record on any replica. */
export async function readOwnWrite(
  context: LoadContext,
  reader: SimulatedClient,
  { topic, partition, offset, token }: Receipt,
): Promise<void> {
  const page = await checkedRead(context, reader, {
    topic,
    partition,
    from: offset,
    readFrom: 'any',
    after: token,
  })
  if (page === null) return
  demand(
    page.nextOffset > offset,
    'OWN-WRITES',
    () => `${topic}/${partition}: node ${page.brokerId} did not wait for the committed offset ${offset}`,
  )
  context.onMark('committed record read by token')
}

/** Reads one replica of a cluster at rest up to its high watermark, whatever its log ends with (TX-21). */
export async function readReplica(
  context: LoadContext,
  reader: SimulatedClient,
  { node, model, partition: { partition, highWatermark } }: Replica,
): Promise<void> {
  let failures = 0
  for (let from = model.logStartOffset; from < highWatermark; from = Math.max(from, model.logStartOffset)) {
    const page = await checkedRead(context, reader, {
      topic: model.topic,
      partition,
      from,
      readFrom: node.id,
    })
    if (page !== null && page.nextOffset > from) {
      recordPoll(context, page.records)
      from = page.nextOffset
    } else {
      demand(
        ++failures < FINAL_READ_ATTEMPTS,
        'HANGING',
        () => `${model.name}: reads of node ${node.id} stay at ${from} of ${highWatermark}`,
      )
      await sleep(reader.clock, 500)
    }
  }
}

/** @returns null if a fault prevented the read */
async function checkedRead(context: LoadContext, { client, name }: SimulatedClient, read: Read) {
  try {
    const page = await client.read({ ...read, timeoutMs: REQUEST_TIMEOUT_MS })
    const offsets = page.records.map(({ offset }) => offset)
    context.logs
      .model(read.topic, read.partition)!
      .checkRead(`${name} at node ${page.brokerId}`, { from: read.from, to: page.nextOffset, offsets })
    return page
  } catch (error) {
    tolerate(context, name, error)
    return null
  }
}

function recordPoll({ recorder, nowMs }: LoadContext, records: readonly ConsumerRecord[]): void {
  if (records[0]?.topic !== ORDERS) return
  recorder.record({
    process: recorder.newProcess(),
    timeMs: nowMs(),
    operation: { f: 'poll', steps: [pollOf(records)] },
  })
}

/** @param records of one partition of ORDERS */
function pollOf(records: readonly ConsumerRecord[]): SendOrPollMicroOp {
  if (records.length === 0) return ['poll']
  return [
    'poll',
    {
      [`${ORDERS}/${records[0]!.partition}`]: records.map(
        (record) => [record.offset, recordId(record)] as const,
      ),
    },
  ]
}
