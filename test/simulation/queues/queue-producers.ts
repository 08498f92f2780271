// A producer of jobs: single records, large batches, transactions that commit and abort, and timers that it replaces and cancels.
import type { Random } from '../../../src/base/random.ts'
import type { ProducerRecord } from '../../../src/client/common/records.ts'
import type { Producer } from '../../../src/client/producer/producer.ts'
import type { Transaction } from '../../../src/client/transactions/transaction.ts'
import { topicPartitionKey } from '../../../src/core/history-checker/history.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { idHeaders } from '../modelled/record-ids.ts'
import { sleep } from '../run/operator.ts'
import { PRODUCER_LIMITS, tolerate } from '../transactions/load-context.ts'
import type { JobContent } from './job-ledger.ts'
import type { QueueContext } from './queue-context.ts'
import { JOBS, PARTITIONS } from './queue-plan.ts'
import type { TimerVersion } from './timer-ledger.ts'

const THINK_MS = 150
const TRANSACTION_TIMEOUT_MS = 2_000

type Outcome = TimerVersion['state']
type Sender = Pick<Transaction, 'send' | 'cancelTimer'>

class Declined extends Error {}

export class JobProducer {
  readonly #context: QueueContext
  readonly #process: SimulatedClient
  readonly #random: Random
  readonly #producer: Producer
  /** The timers whose last operation was acknowledged. An operation with an unknown outcome could overtake the next. */
  readonly #changeable: TimerVersion[] = []

  constructor(context: QueueContext, process: SimulatedClient, random: Random) {
    this.#context = context
    this.#process = process
    this.#random = random
    this.#producer = process.client.producer({
      ...PRODUCER_LIMITS,
      batchBytes: randomElement(random, [512, 65_536, 65_536]),
      compression: randomChance(random, 30) ? 'lz4' : 'none',
    })
  }

  /** Ends when the faults are over. */
  async run(): Promise<void> {
    const random = this.#random
    while (!this.#context.isCalm()) {
      if (!randomChance(random, this.#context.queues.timerPercent)) await this.sendJobs()
      else if (this.#changeable.length > 0 && randomChance(random, 40)) await this.#withdrawTimer()
      else await Promise.all(Array.from({ length: randomElement(random, [1, 1, 4]) }, () => this.sendTimer()))
      await sleep(this.#process.clock, THINK_MS * randomExponential(random))
    }
  }

  /** @returns whether they were acknowledged */
  async sendJobs(): Promise<boolean> {
    const { jobs, onAcknowledged } = this.#context
    const random = this.#random
    const count = randomChance(random, 8) ? randomIntBetween(random, 15, 40) : randomIntBetween(random, 1, 4)
    const contents = Array.from({ length: count }, () => this.#newContent())
    const partition = this.#randomPartition()
    const outcome = await this.#write((sender) =>
      Promise.all(
        contents.map(async (content) => {
          const receipt = await sender.send(recordOf(content, partition))
          onAcknowledged(topicPartitionKey(JOBS, receipt.partition), receipt.offset)
        }),
      ),
    )
    if (outcome === 'acknowledged') for (const { id } of contents) jobs.addAcknowledged(id)
    return outcome === 'acknowledged'
  }

  async sendTimer(replacedId?: string): Promise<Outcome> {
    const random = this.#random
    const content = this.#newContent()
    const timerId = replacedId ?? `timer-${content.id}`
    const delay = randomChance(random, 10) ? 0 : randomIntBetween(random, 1, 3_000)
    const dueMs = this.#process.clock.wallMs() + delay
    const isDelay = randomChance(random, 50)
    const version: TimerVersion = {
      timerId,
      recordId: content.id,
      dueMs,
      isDelay,
      state: 'unknown',
      withdrawn: null,
    }
    this.#context.timers.add(version)
    const record = recordOf(content, this.#randomPartition())
    version.state = await this.#write((sender) =>
      sender.send(record, isDelay ? { timerId, delay } : { timerId, at: dueMs }),
    )
    this.#context.onTrace(`${this.#process.name} ${timerId} = ${content.id} in ${delay} ms: ${version.state}`)
    if (version.state === 'acknowledged') this.#changeable.push(version)
    return version.state
  }

  async #withdrawTimer(): Promise<void> {
    const version = this.#changeable.pop()!
    const { timerId } = version
    version.withdrawn = 'late'
    const how = randomElement(this.#random, ['replaced', 'cancelled'] as const)
    const outcome = await (how === 'replaced'
      ? this.sendTimer(timerId)
      : this.#write((sender) => sender.cancelTimer({ topic: JOBS, timerId })))
    this.#context.onTrace(`${this.#process.name} ${how} ${timerId}: ${outcome}`)
    this.#context.onMark(`timer ${how}: ${outcome}`)
    if (outcome === 'aborted') version.withdrawn = null
    if (outcome === 'acknowledged') this.#context.timers.addWithdrawal(version, this.#process.clock.wallMs())
  }

  /** Runs the writes by themselves, or in a transaction. */
  async #write(writes: (sender: Sender) => Promise<unknown>): Promise<Outcome> {
    const { client, clock, name } = this.#process
    const random = this.#random
    const isTransactional = randomChance(random, 30)
    try {
      if (!isTransactional) await writes(this.#producer)
      else
        await client.transaction(
          async (tx) => {
            await writes(tx)
            if (randomChance(random, 30)) await sleep(clock, 300 * randomExponential(random))
            if (randomChance(random, 40)) throw new Declined()
          },
          { timeoutMs: TRANSACTION_TIMEOUT_MS, producer: PRODUCER_LIMITS },
        )
      return 'acknowledged'
    } catch (thrown) {
      if (thrown instanceof Declined) return 'aborted'
      const { code } = tolerate(this.#context, name, thrown)
      return isTransactional && code !== 'TRANSACTION_OUTCOME_UNKNOWN' ? 'aborted' : 'unknown'
    }
  }

  #newContent(): JobContent {
    const { jobs, plan, queues } = this.#context
    const keyCount = plan.recordKeys ?? (queues.controls.ordersByKey ? 12 : 100)
    return jobs.newContent(`k${this.#random.below(keyCount)}`, plan.valuePadding)
  }

  /** Without one the key decides, which reaches added partitions too. */
  #randomPartition(): number | undefined {
    return randomChance(this.#random, 70) ? this.#random.below(PARTITIONS) : undefined
  }
}

function recordOf({ id, key, value }: JobContent, partition: number | undefined): ProducerRecord {
  return {
    topic: JOBS,
    key,
    value,
    headers: idHeaders(id),
    ...(partition === undefined ? {} : { partition }),
  }
}
