// A worker of a queue. Its handler succeeds, fails, gives up, stalls and blocks its process.
import type { Random } from '../../../src/base/random.ts'
import { PermanentError } from '../../../src/client/groups/permanent-error.ts'
import { RetryLater } from '../../../src/client/queues/retry-later.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { QueueWorkerOptions as WorkOptions } from '../../../src/client/typed/workers/queue-worker-options.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import type { QueueControls } from '../run/simulation-plan.ts'
import { tolerate } from '../transactions/load-context.ts'
import { jobName } from './delivery-ledger.ts'
import type { QueueContext } from './queue-context.ts'
import { DEAD_LETTERS, JOBS } from './queue-plan.ts'

export interface QueueWorkerOptions {
  readonly process: SimulatedClient
  readonly random: Random
  readonly group: string
  /** Stops the whole process for a while, as a busy event loop does. */
  readonly block: (ms: number) => void
}

/** Ends when the worker stops. */
export async function runQueueWorker(context: QueueContext, options: QueueWorkerOptions): Promise<void> {
  const { queues, jobs, deliveries, onMark, onFailure } = context
  const { process, random, group } = options
  const { attempts, backoffMs, backoffMaxMs, lockMs } = randomElement(random, queues.policies)
  let hasStarted = false
  const worker = process.client.topic(JOBS, { value: text() }).work(
    group,
    async ({ value, partition, offset, signal }) => {
      hasStarted = true
      const job = { group, topic: JOBS, partition, offset }
      reporting(onFailure, () => jobs.checkHandled(job, value))
      await handle(context, options, lockMs)
      if (signal.aborted) onMark('handler was aborted')
      jobs.addSuccess(job)
    },
    {
      concurrency: randomElement(random, [1, 4, 4, 20]),
      retry: { attempts, backoff: `${backoffMs}ms`, maxBackoff: `${backoffMaxMs}ms` },
      lockDuration: `${lockMs}ms`,
      deadLetter: DEAD_LETTERS,
      ...controlOptions(queues.controls),
      ...(randomChance(random, 25) ? { timeout: '500ms' } : {}),
      shutdownTimeout: randomElement(random, ['10ms', '1s'] as const),
      onError: () => {},
      // Only without the callback may accepts wait for a shared write.
      ...(randomChance(random, 50) && {
        onAcknowledged: ({ type, outcome, ...place }) => {
          const job = { group, ...place }
          reporting(onFailure, () =>
            demand(
              outcome !== 'confirmed' || deliveries.isConfirmed(job, type),
              'Q-04',
              () => `${process.name} reports a confirmed ${type} of ${jobName(job)}, which no broker sent`,
            ),
          )
        },
      }),
    },
  )
  await worker.done.catch((error: unknown) => {
    const { code, message } = tolerate(context, process.name, error)
    demand(!hasStarted, 'LIVENESS', () => `${process.name} stopped with ${code}: ${message}`)
  })
}

export function controlOptions({
  ordersByKey,
  concurrencyLimit,
  ratePerSecond,
  burst,
}: QueueControls): Pick<WorkOptions, 'orderByKey' | 'globalConcurrency' | 'rateLimit'> {
  return {
    orderByKey: ordersByKey,
    globalConcurrency: concurrencyLimit ?? false,
    rateLimit: ratePerSecond !== null && { max: ratePerSecond, per: '1s', burst },
  }
}

async function handle(
  { queues, isCalm, onMark }: QueueContext,
  { process, random, block }: QueueWorkerOptions,
  lockMs: number,
): Promise<void> {
  if (!isCalm() && random.below(200) === 0) {
    onMark('handler blocks its process')
    block(randomIntBetween(random, lockMs / 2, 2 * lockMs))
  }
  // A stall needs renewals, and leaves finished records behind an unfinished one.
  const stalls = !isCalm() && randomChance(random, 15)
  if (randomChance(random, 70)) await sleep(process.clock, (stalls ? 700 : 10) * randomExponential(random))
  if (!randomChance(random, isCalm() ? 5 : queues.failurePercent)) return
  if (!isCalm() && randomChance(random, 10)) throw new RetryLater('1s')
  throw randomChance(random, 15) ? new PermanentError('hopeless') : new Error('declined')
}

/** The worker would take a violation for a failure of its handler. */
export function reporting(onFailure: (thrown: unknown) => void, check: () => void): void {
  try {
    check()
  } catch (thrown) {
    onFailure(thrown)
  }
}
