// The producer of EVENTS, and readers of history. Each result is compared with the committed records.
import type { Random } from '../../../src/base/random.ts'
import { topicPartitionKey } from '../../../src/core/history-checker/history.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { idHeaders } from '../modelled/record-ids.ts'
import { sleep } from '../run/operator.ts'
import { PRODUCER_LIMITS, REQUEST_TIMEOUT_MS, tolerate } from '../transactions/load-context.ts'
import { ORDERS } from '../transactions/transaction-plan.ts'
import type { CommittedLog } from './committed-log.ts'
import { LIMIT, type TieringContext } from './tiering-context.ts'
import { EVENT_VALUE_BYTES, EVENTS } from './tiering-plan.ts'

const THINK_MS = 150

/** @param tokens gets the token of each acknowledged record, by offset */
export async function produceEvents(
  context: TieringContext,
  { client, clock, name }: SimulatedClient,
  tokens: Map<number, string>,
): Promise<void> {
  const random = context.random('events')
  const producer = client.producer(PRODUCER_LIMITS)
  let count = 0
  const send = async (): Promise<void> => {
    const id = `e${count++}`
    // Timestamps do not ascend, so a lookup by time cannot rely on their order.
    const timestampMs = clock.wallMs() - random.below(500)
    const { offset, token } = await producer.send({
      topic: EVENTS,
      partition: 0,
      timestampMs,
      value: id.padEnd(EVENT_VALUE_BYTES),
      headers: idHeaders(id),
    })
    context.onAcknowledged(topicPartitionKey(EVENTS, 0), offset)
    tokens.set(offset, token)
    const { model } = context.logOf(EVENTS, 0)!
    const copies = model.records(model.logStartOffset).filter((record) => record.id === id)
    demand(copies.length <= 1, 'OBJ-17', () => `${model.name}: a retry stored ${id} again at ${offset}`)
  }
  while (!context.isCalm()) {
    await Promise.all(
      Array.from({ length: randomIntBetween(random, 1, 5) }, () =>
        send().catch((error: unknown) => tolerate(context, name, error)),
      ),
    )
    await sleep(clock, THINK_MS * randomExponential(random))
  }
  await producer.close()
}

/** Commits each offset at once, so that a cut in the wrong order finds one ahead of its data. */
export async function commitEvents(
  context: TieringContext,
  { client, name }: SimulatedClient,
  signal: AbortSignal,
): Promise<void> {
  const consumer = client.consumer({
    group: 'audit',
    topics: [EVENTS],
    from: 'beginning',
    autoCommit: false,
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
    signal,
  })
  try {
    for await (const { offset } of consumer)
      if (offset + 1 === context.logOf(EVENTS, 0)!.model.endOffset) await consumer.commit()
  } catch (error) {
    tolerate(context, name, error)
  }
  await consumer.close()
}

export class HistoryReader {
  readonly #context: TieringContext
  readonly #process: SimulatedClient
  readonly #tokens: ReadonlyMap<number, string>
  readonly #random: Random

  constructor(context: TieringContext, process: SimulatedClient, tokens: ReadonlyMap<number, string>) {
    this.#context = context
    this.#process = process
    this.#tokens = tokens
    this.#random = context.random('history')
  }

  async run(): Promise<void> {
    const random = this.#random
    while (!this.#context.isCalm()) {
      await sleep(this.#process.clock, THINK_MS * randomExponential(random))
      const log = this.#context.logOf(randomElement(random, [EVENTS, ORDERS]), 0)
      if (log === undefined || log.model.logStartOffset >= log.model.endOffset) continue
      const offset = randomIntBetween(random, log.model.logStartOffset, log.model.endOffset - 1)
      if (log.model.topic === EVENTS && randomChance(random, 40))
        await this.#lookUp(log, log.records[offset]!.timestampMs, offset)
      else await this.read(log, offset, randomElement(random, ['leader', 'any'] as const))
    }
  }

  /** @returns the next offset; `from` if a fault prevented the read */
  async read(log: CommittedLog, from: number, readFrom: 'leader' | 'any' | number): Promise<number> {
    const { client, name } = this.#process
    const { model } = log
    const { topic, partition } = model
    const after = topic === EVENTS ? this.#tokens.get(from) : undefined
    const maxBytes = randomElement(this.#random, [1_024, 1_048_576])
    try {
      const { records, nextOffset, brokerId } = await client.read({
        topic,
        partition,
        from,
        readFrom,
        maxBytes,
        ...(after === undefined ? {} : { after }),
        ...LIMIT,
      })
      const who = `${name} at node ${brokerId}`
      model.checkRead(who, { from, to: nextOffset, offsets: records.map(({ offset }) => offset) })
      for (const record of records) log.checkRecord(who, 'HISTORY', record)
      if (this.#isRemote(log, from)) this.#context.onMark('history read')
      return nextOffset
    } catch (error) {
      const { code, message } = tolerate(this.#context, name, error)
      demand(
        code !== 'OFFSET_OUT_OF_RANGE' || from < model.logStartOffset,
        'HISTORY',
        () => `${model.name} has offset ${from}, but ${name} got: ${message}`,
      )
      return from
    }
  }

  /** @param matching an offset with this timestamp */
  async #lookUp(log: CommittedLog, timestampMs: number, matching: number): Promise<void> {
    const { client, name } = this.#process
    const { model, records } = log
    try {
      const { offset, highWatermark } = (
        await client.admin.listOffsets({ topic: model.topic, partitions: [0], at: { timestampMs }, ...LIMIT })
      ).get(0)!
      // A deposed leader may not have the record yet.
      const skipped = records
        .slice(model.logStartOffset, offset ?? highWatermark)
        .find((record) => record.timestampMs >= timestampMs)
      demand(
        skipped === undefined && (offset === null || records[offset]!.timestampMs >= timestampMs),
        'HISTORY',
        () => `${model.name}: a lookup of the time of offset ${matching} found ${offset}`,
      )
      if (offset !== null && this.#isRemote(log, offset)) this.#context.onMark('history found by time')
    } catch (error) {
      tolerate(this.#context, name, error)
    }
  }

  /** Whether no running replica has the offset on its disk. */
  #isRemote({ model }: CommittedLog, offset: number): boolean {
    const topicId = this.#context.image().topicIds.get(model.topic)
    return this.#context.cluster
      .runningNodes()
      .flatMap(({ server }) => [...(server.broker?.registry.hostedPartitions ?? [])])
      .every(
        (each) =>
          each.topicId !== topicId ||
          each.partition !== model.partition ||
          each.log.localLogStartOffset > offset,
      )
  }
}
