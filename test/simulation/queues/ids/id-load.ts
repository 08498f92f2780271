// A few ids, each of which one loop sends, delays, looks up and cancels again and again, while a worker runs their jobs.
import type { Random } from '../../../../src/base/random.ts'
import { text } from '../../../../src/client/node.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
} from '../../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../../invariants/violation.ts'
import { type LoadDriver, POLL_MS } from '../../modelled/modelled-load.ts'
import { sleep } from '../../run/operator.ts'
import { REQUEST_TIMEOUT_MS, tolerate } from '../../transactions/load-context.ts'
import type { QueueLoadOptions } from '../queue-context.ts'
import { NAMED } from '../queue-plan.ts'
import { reporting } from '../queue-workers.ts'
import { CancellationLedger } from './cancellation-ledger.ts'
import { IdLedger } from './id-ledger.ts'

export const ID_SENDER = 'id-sender'
export const ID_WORKER = 'id-worker'
const queue = 'named'
const timeout = REQUEST_TIMEOUT_MS
/** Lets a worker that was frozen beyond the end of a lock notice that. */
const ABORT_MARGIN_MS = 200

export class IdLoad {
  readonly ledger: IdLedger
  readonly cancellations: CancellationLedger
  readonly #options: QueueLoadOptions
  readonly #driver: LoadDriver
  #sendCount = 0

  constructor(options: QueueLoadOptions, driver: LoadDriver) {
    this.#options = options
    this.#driver = driver
    this.ledger = new IdLedger(options)
    this.cancellations = new CancellationLedger(options.onMark)
  }

  /** Ends when the faults are over. */
  send(): Promise<void> {
    const options = this.#options
    return this.#driver.supervise(
      { role: 'producer', name: ID_SENDER, isDone: options.isCalm },
      async (process, random) => {
        const loop = async (id: string): Promise<void> => {
          while (!options.isCalm()) {
            await this.#step(process, random, id).catch((error: unknown) =>
              tolerate(options, ID_SENDER, error),
            )
            await sleep(process.clock, 100 * randomExponential(random))
          }
        }
        await Promise.all(['a', 'b', 'c'].map(loop))
      },
    )
  }

  work(isDone: () => boolean): Promise<void> {
    const { attempts, backoffMs, backoffMaxMs, lockMs } = this.#options.queues.policies[0]!
    return this.#driver.supervise(
      { role: 'queue worker', name: ID_WORKER, isDone },
      async ({ client, clock }, random) => {
        const worker = client.topic(NAMED, { value: text() }).work(
          queue,
          async ({ offset, signal }) => {
            const { onFailure } = this.#options
            const handled = this.cancellations.onStart(offset)
            reporting(onFailure, () => handled.checkStart())
            await sleep(clock, 150 * randomExponential(random))
            await this.#awaitAbortIfCancelled(clock, offset, signal).catch(onFailure)
            reporting(onFailure, () => handled.checkEnd(signal))
            if (randomChance(random, 30)) throw new Error('declined')
            this.ledger.jobs.get(offset)!.hasSucceeded = true
          },
          {
            concurrency: 1 + random.below(3),
            retry: { attempts, backoff: backoffMs, maxBackoff: backoffMaxMs },
            lockDuration: lockMs,
            deadLetter: false,
          },
        )
        await worker.done.catch((error: unknown) => tolerate(this.#options, ID_WORKER, error))
      },
    )
  }

  /** Every job must end, with the outcome that was reported before. No timer may be left. */
  async finish(): Promise<void> {
    const topic = this.#driver.process.client.topic(NAMED, { value: text() })
    for (const [offset, job] of this.ledger.jobs)
      await this.#driver.settle('LOST-JOB', async () => {
        try {
          const status = await topic
            .job({ queue, receipt: { topic: NAMED, partition: 0, offset } })
            .status({ timeout })
          this.ledger.addStatus(status)
          return job.ended ? null : `${job.value} is ${status.state}`
        } catch (error) {
          return tolerate(this.#options, 'operator', error).message
        }
      })
    this.ledger.checkAtRest()
  }

  /** Even if the notification is lost with a connection or a leader, the signal aborts within the duration of a lock. */
  async #awaitAbortIfCancelled(
    clock: SimulatedClient['clock'],
    offset: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { value, cancelledAtMs } = this.ledger.jobs.get(offset)!
    if (cancelledAtMs === undefined) return
    const { lockMs } = this.#options.queues.policies[0]!
    for (let waitedMs = 0; !signal.aborted; waitedMs += POLL_MS) {
      demand(
        waitedMs < lockMs + ABORT_MARGIN_MS,
        'AFTER-CANCEL',
        () => `${value} still runs without an abort, ${waitedMs} ms after its confirmed cancellation`,
      )
      await sleep(clock, POLL_MS)
    }
    this.#options.onMark(`cancelled job aborted with ${signal.reason.code}`)
  }

  async #step({ client }: SimulatedClient, random: Random, id: string): Promise<void> {
    const { nowMs, onTrace } = this.#options
    const topic = client.topic(NAMED, { value: text() })
    const send = async (): Promise<void> => {
      const sent = { id, value: `${id}-${++this.#sendCount}`, sentAtMs: nowMs() }
      const delay = randomElement(random, [undefined, undefined, 50, 400])
      const receipt = await topic.send(sent.value, { id, unique: 'until-finished', delay, timeout })
      onTrace(`${sent.value} sent: ${JSON.stringify(receipt)}`)
      this.ledger.addReceipt(sent, receipt)
    }
    const isSending = randomChance(random, 50)
    if (isSending) {
      const sends = Array.from({ length: 1 + random.below(2) }, send)
      await Promise.all(
        sends.map((one) => one.catch((error: unknown) => tolerate(this.#options, ID_SENDER, error))),
      )
      // A cancellation right after the send races with the delivery.
      if (randomChance(random, 75)) return
    }
    const job = topic.job({ queue, id })
    const before = await job.status({ timeout })
    this.ledger.addStatus(before)
    if (!isSending && randomChance(random, 50)) return
    this.ledger.onCancelling(id)
    const after = await job.cancel({ timeout })
    onTrace(`${id} cancelled: ${JSON.stringify(after)}`)
    this.ledger.addCancellation(before, after)
  }
}
