// The users of the cluster. Their clients know the addresses of both regions, and keep running through every failover.
import type { Random } from '../../../src/base/random.ts'
import type { ProducerRecord } from '../../../src/client/common/records.ts'
import type { Producer } from '../../../src/client/producer/producer.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { isInternalTopicName } from '../../../src/model/topic-name.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { idHeaders, recordId } from '../modelled/record-ids.ts'
import { describeRefusal, LIMIT, settle } from '../operations/operations-context.ts'
import { sleep } from '../run/operator.ts'
import { PRODUCER_LIMITS } from '../transactions/load-context.ts'
import { TINY_SEGMENTS } from '../transactions/transaction-plan.ts'
import type { ClusterHistory } from './cluster-history.ts'
import {
  checkConsistent,
  countIds,
  findOpenTransaction,
  findUnprocessed,
  outputIdOf,
  type SentTransaction,
  scheduleRuns,
} from './consistency.ts'
import { CLIENT_OPTIONS, type StandbyContext } from './standby-context.ts'
import { GROUP, JOBS, LATE, ORDERS, OUTPUTS, QUEUE, RECENT, TABLE } from './standby-plan.ts'

const TRANSACTION = { timeoutMs: 2_000, producer: PRODUCER_LIMITS } as const
/** No input may become a dead letter. */
const RETRY = { attempts: 100, backoff: '50ms', maxBackoff: '200ms' } as const
const SCHEDULE_ID = 'tick'
const TABLE_KEYS = 4
const LATE_PARTITIONS_MAX = 3

interface Acknowledgement {
  readonly id: string
  readonly isTimer: boolean
  readonly sentAtMs: number
  readonly atMs: number
}

class Declined extends Error {}

export class Application {
  isPaused = false
  readonly #context: StandbyContext
  readonly #history: ClusterHistory
  readonly #writer: SimulatedClient
  readonly #worker: SimulatedClient
  readonly #transactions: SentTransaction[] = []
  readonly #acknowledgements: Acknowledgement[] = []
  /** A write that began before `recoveredAtMs` and was acknowledged after `pointAtMs` may be lost. */
  readonly #losses: { readonly pointAtMs: number; readonly recoveredAtMs: number }[] = []
  readonly #writing: Promise<void>[] = []
  #isWriting = true
  /** Where the next deletion ends. */
  #deleteBefore = 0
  #lastId = 0

  constructor(context: StandbyContext, history: ClusterHistory) {
    this.#context = context
    this.#history = history
    this.#writer = context.world.cluster.client({ name: 'writer', options: CLIENT_OPTIONS })
    this.#worker = context.world.cluster.client({ name: 'worker', options: CLIENT_OPTIONS })
  }

  get acknowledgedCount(): number {
    return this.#acknowledgements.length
  }

  /** Creates the topics, including the internal ones. */
  async prepare(): Promise<void> {
    const { client } = this.#writer
    await Promise.all(
      this.#context.plan.topics.map((topic) =>
        this.#repeat(() => client.admin.createTopic({ ...topic, ifNotExists: true, ...LIMIT })),
      ),
    )
    const outputs = client.topic(OUTPUTS, { value: text() })
    await Promise.all([
      this.#repeat(() => outputs.schedule(SCHEDULE_ID, 'run', { every: '1s' })),
      this.#repeat(() => client.transaction((tx) => tx.send(this.#newRecord(RECENT)), TRANSACTION)),
      this.#repeat(() =>
        client.admin.groups.reset({ group: GROUP, topics: [ORDERS], to: 'beginning', ...LIMIT }),
      ),
    ])
    await Promise.all(
      this.#context.plan.compactedInternalTopics.map((topic) =>
        this.#repeat(() => client.admin.alterConfigs({ topic, set: TINY_SEGMENTS, ...LIMIT })),
      ),
    )
  }

  start(): void {
    const producer = this.#writer.client.producer(PRODUCER_LIMITS)
    this.#write('records', 150, (random) =>
      this.#send(producer, this.#newRecord(randomElement(random, [ORDERS, JOBS, JOBS, RECENT]), random)),
    )
    this.#write('table', 150, (random) => this.#send(producer, this.#newRecord(TABLE, random)))
    this.#write('timers', 500, (random) =>
      this.#send(producer, this.#newRecord(JOBS), randomIntBetween(random, 1, 2_000)),
    )
    for (const name of ['transactions-1', 'transactions-2'])
      this.#write(name, 400, (random) => this.#transact(random))
    this.#write('operator', 1_200, (random) => this.#operate(producer, random))
    const outputs = this.#worker.client.producer(PRODUCER_LIMITS)
    this.#keepRunning('group', () => this.#consume(outputs))
    this.#keepRunning('queue', () => this.#work(outputs))
  }

  /** Deletes one record, so that the log keeps some of those that a point has. */
  async deleteOldest(): Promise<void> {
    const before = (this.#history.logsOf(RECENT)[0]?.logStartOffset ?? 0) + 1
    await this.#writer.client.admin
      .deleteRecords({ topic: RECENT, partition: 0, before, ...LIMIT })
      .catch((error: unknown) => this.#context.world.log(`last deletion: ${describeRefusal(error)}`))
  }

  /** Call it once the history has gone back to the recovered logs. @throws InvariantViolation */
  checkRecovered(pointAtMs: number): void {
    this.#losses.push({ pointAtMs, recoveredAtMs: this.#nowMs })
    const lost = this.#findLost(false)
    demand(lost === null, 'POINT', () => lost!)
    checkConsistent(this.#history, this.#context.plan, this.#transactions)
  }

  /** Waits until the clients write again and the schedule has run again. */
  async untilResumed(): Promise<void> {
    const sinceMs = this.#nowMs
    const runs = scheduleRuns(this.#history).length
    await settle(this.#context, 'LIVENESS', () =>
      this.#acknowledgements.some(({ sentAtMs }) => sentAtMs > sinceMs) ? null : 'no write succeeds',
    )
    await settle(this.#context, 'SCHEDULE', () =>
      scheduleRuns(this.#history).length > runs ? null : 'the schedule has stopped',
    )
  }

  /** Ends the writes, and waits until all work is done. @throws InvariantViolation */
  async finish(onDamagedRead: () => Promise<void>): Promise<void> {
    const [context, history] = [this.#context, this.#history]
    const { client } = this.#writer
    this.#isWriting = false
    await Promise.all(this.#writing)
    await this.#repeat(() => client.topic(OUTPUTS, { value: text() }).cancelTimer(SCHEDULE_ID))
    await settle(context, 'TIMER-ONCE', async () => {
      const counts = await client.admin.timers.count(LIMIT)
      return counts.some(({ pending }) => pending > 0) ? 'a timer stays pending' : this.#findLost(true)
    })
    await settle(context, 'SKIPPED', () => {
      const counts = countIds(history)
      const inputs = [...history.logsOf(ORDERS), ...history.logsOf(JOBS)]
      return inputs.map((log) => findUnprocessed(counts, log)).find((problem) => problem !== null) ?? null
    })
    await settle(context, 'WHOLE', () => findOpenTransaction(history))
    checkConsistent(history, context.plan, this.#transactions)
    await Promise.all(
      history.logs
        .filter(({ topic }) => !isInternalTopicName(topic))
        .map((log) =>
          settle(context, 'READ', async () => {
            const { topic, partition, endOffset } = log
            const read = new Map<number, string>()
            for (let from = log.logStartOffset; from < endOffset; ) {
              const page = await client
                .read({ topic, partition, from, isolation: 'read_committed', ...LIMIT })
                .catch(async (error: unknown) => {
                  if (error instanceof VltavaError && error.code === 'CORRUPT_MESSAGE') await onDamagedRead()
                  throw error
                })
              if (page.nextOffset === from) return `reads of ${log.name} end at ${from} of ${endOffset}`
              for (const record of page.records) read.set(record.offset, recordId(record))
              from = page.nextOffset
            }
            if (log.endOffset > endOffset) return `${log.name} still grows`
            log.checkRead('READ', read)
            return null
          }),
        ),
    )
  }

  get #nowMs(): number {
    return this.#context.world.kernel.nowMs
  }

  #findLost(withTimers: boolean): string | null {
    const counts = countIds(this.#history)
    const lost = this.#acknowledgements.find(
      ({ id, isTimer, sentAtMs, atMs }) =>
        !counts.has(id) &&
        (withTimers || !isTimer) &&
        !this.#losses.some(({ pointAtMs, recoveredAtMs }) => sentAtMs < recoveredAtMs && atMs >= pointAtMs),
    )
    return lost === undefined ? null : `${lost.id} was acknowledged at ${lost.atMs} ms, and is not committed`
  }

  #repeat(call: () => Promise<unknown>): Promise<void> {
    return settle(this.#context, 'LIVENESS', () => call().then(() => null))
  }

  #write(name: string, thinkMs: number, step: (random: Random) => Promise<void>): void {
    const { world, onFailure } = this.#context
    const random = world.randomStreams.stream(name)
    const loop = async (): Promise<void> => {
      while (this.#isWriting) {
        if (!this.isPaused)
          await step(random).catch((error: unknown) => {
            if (!(error instanceof Declined)) world.log(`${name}: ${describeRefusal(error)}`)
          })
        await sleep(this.#writer.clock, Math.min(3, randomExponential(random)) * thinkMs)
      }
    }
    this.#writing.push(loop().catch(onFailure))
  }

  /** As an application that starts a worker again when it has stopped. */
  #keepRunning(name: string, run: () => Promise<unknown>): void {
    const { world, onFailure, onMark } = this.#context
    const loop = async (): Promise<void> => {
      while (!this.#worker.clock.isHalted) {
        await run().catch((error: unknown) => {
          const reason = describeRefusal(error)
          world.log(`${name} stops: ${reason}`)
          onMark(`${name} stopped with ${reason.split(' ')[0]}`)
        })
        await sleep(this.#worker.clock, 200)
      }
    }
    loop().catch(onFailure)
  }

  #newRecord(topic: string, random?: Random): ProducerRecord {
    const id = `r${++this.#lastId}`
    if (topic !== TABLE) return { topic, key: id, value: id, headers: idHeaders(id) }
    const key = `k${random!.below(TABLE_KEYS)}`
    return { topic, key, value: randomChance(random!, 25) ? null : id, headers: idHeaders(id) }
  }

  async #send(producer: Producer, record: ProducerRecord, delay?: number): Promise<void> {
    const [id, sentAtMs] = [idOf(record), this.#nowMs]
    await (delay === undefined ? producer.send(record) : producer.send(record, { delay, timerId: id }))
    this.#acknowledgements.push({ id, isTimer: delay !== undefined, sentAtMs, atMs: this.#nowMs })
  }

  async #transact(random: Random): Promise<void> {
    const records = Array.from({ length: randomIntBetween(random, 2, 3) }, () =>
      this.#newRecord(randomElement(random, [ORDERS, ORDERS, JOBS, TABLE, TABLE, RECENT]), random),
    )
    const sent: SentTransaction = { ids: records.map(idOf), wasCommitRequested: false }
    const sentAtMs = this.#nowMs
    this.#transactions.push(sent)
    await this.#writer.client.transaction(async (tx) => {
      for (const record of records) {
        await tx.send(record)
        // Some stay open across several points, or outlast their timeout.
        if (randomChance(random, 20)) await sleep(this.#writer.clock, random.below(1_500))
      }
      if (randomChance(random, 25)) throw new Declined()
      sent.wasCommitRequested = true
    }, TRANSACTION)
    for (const id of sent.ids)
      this.#acknowledgements.push({ id, isTimer: false, sentAtMs, atMs: this.#nowMs })
  }

  async #operate(producer: Producer, random: Random): Promise<void> {
    const { admin } = this.#writer.client
    const mayDelete = !this.#context.plan.deletesAfterPoint || this.#losses.length === 0
    if (mayDelete && randomChance(random, 50)) {
      const before = randomChance(random, 25) ? 'end' : this.#deleteBefore
      this.#deleteBefore = this.#history.logsOf(RECENT)[0]?.endOffset ?? 0
      await admin.deleteRecords({ topic: RECENT, partition: 0, before, ...LIMIT })
      return
    }
    const partition = Math.min(this.#history.logsOf(LATE).length, LATE_PARTITIONS_MAX - 1)
    if (partition === 0) await admin.createTopic({ name: LATE, partitions: 1, ifNotExists: true, ...LIMIT })
    else if (partition === this.#history.logsOf(LATE).length)
      await admin.createPartitions(LATE, partition + 1, { allowReordering: true, ...LIMIT })
    await this.#send(producer, { ...this.#newRecord(LATE), partition })
  }

  #consume(outputs: Producer): Promise<unknown> {
    const orders = this.#worker.client.topic(ORDERS, { value: text() })
    const options = {
      from: 'beginning',
      retry: RETRY,
      onError: () => {},
      consumer: { requestTimeoutMs: LIMIT.timeoutMs, autoCommitIntervalMs: 200 },
    } as const
    const worker = this.#context.plan.isExactlyOnce
      ? orders.consume(GROUP, ({ value, tx }) => tx.send(outputOf(value)), {
          ...options,
          exactlyOnce: { timeout: '2s' },
        })
      : orders.consume(GROUP, ({ value }) => outputs.send(outputOf(value)), options)
    return worker.done
  }

  #work(outputs: Producer): Promise<unknown> {
    const { client, clock } = this.#worker
    const random = this.#context.world.randomStreams.stream('jobs')
    return client.topic(JOBS, { value: text() }).work(
      QUEUE,
      async ({ value }) => {
        // So that the queue has unfinished jobs at most points.
        if (this.#isWriting) await sleep(clock, 200 * randomExponential(random))
        await outputs.send(outputOf(value))
      },
      { concurrency: 8, retry: RETRY, lockDuration: '2s', onError: () => {} },
    ).done
  }
}

function idOf({ headers }: ProducerRecord): string {
  return (headers as ReturnType<typeof idHeaders>)[0]!.value as string
}

function outputOf(inputId: string): ProducerRecord {
  return { topic: OUTPUTS, value: inputId, headers: idHeaders(outputIdOf(inputId)) }
}
