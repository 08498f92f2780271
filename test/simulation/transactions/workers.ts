// An `exactlyOnce` worker. Its handler sends outputs, takes time, stalls and throws.
import type { Random } from '../../../src/base/random.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import { type LoadContext, REQUEST_TIMEOUT_MS, randomRecord, tolerate } from './load-context.ts'
import { BALANCES, DEAD_LETTERS, GROUP, ORDERS } from './transaction-plan.ts'
import type { Attempt } from './transaction-promises.ts'

export interface WorkerProcessOptions {
  readonly process: SimulatedClient
  readonly random: Random
  /** The attempts of all workers. */
  readonly attempts: Attempt[]
}

/** Ends when the worker stops. */
export async function runWorker(
  context: LoadContext,
  { process, random, attempts }: WorkerProcessOptions,
): Promise<void> {
  const { transactions, isCalm, onMark, onTrace } = context
  const { client, clock, name } = process
  let hasStarted = false
  const failurePercent = randomElement(random, [5, 40])
  // Stalls leave finished records behind an unfinished one when a partition moves.
  const stallPercent = randomElement(random, [2, 20])
  const worker = client.topic(ORDERS, { value: text() }).consume(
    GROUP,
    async ({ value, tx }) => {
      hasStarted = true
      const inputId = value.trimEnd()
      const outputIds = Array.from(
        { length: randomIntBetween(random, 1, 2) },
        (_, i) => `${inputId}/a${attempts.length}.${i}`,
      )
      if (attempts.some((earlier) => earlier.inputId === inputId && earlier.state === 'returned'))
        onMark('input processed again')
      const attempt: Attempt = { inputId, outputIds, state: 'running' }
      attempts.push(attempt)
      for (const id of outputIds) {
        await tx.send(randomRecord(context, random, { topic: BALANCES, id }))
        const stalls = !isCalm() && randomChance(random, stallPercent)
        await sleep(clock, (stalls ? 2_000 : 10) * randomExponential(random))
      }
      attempt.state = randomChance(random, failurePercent) ? 'threw' : 'returned'
      onTrace(`${name} ${attempt.state} ${outputIds[0]}`)
      if (attempt.state === 'threw') throw new Error('declined')
    },
    {
      exactlyOnce: {
        timeout: `${transactions.timeoutMs}ms`,
        transactionalId: randomChance(random, 25) ? name : null,
      },
      from: 'beginning',
      concurrency: randomElement(random, [1, 4, 4]),
      maxAheadRecords: randomElement(random, [4, 1_000]),
      retry: { attempts: 2, backoff: randomElement(random, ['1ms', '200ms'] as const) },
      deadLetter: DEAD_LETTERS,
      onError: (_, { action }) => onMark(`failed attempt: ${action}`),
      shutdownTimeout: '1s',
      consumer: {
        requestTimeoutMs: REQUEST_TIMEOUT_MS,
        verifyOutOfRangeMs: 120_000,
        autoCommitIntervalMs: randomElement(random, [100, 400]),
        readFrom: randomElement(random, ['leader', 'any'] as const),
        onRevoked: (_, { isLost }) => onMark(`exactly-once worker ${isLost ? 'lost' : 'gave up'} partitions`),
      },
    },
  )
  await worker.done.catch((error: unknown) => {
    const { code, message } = tolerate(context, name, error)
    // A delayed request of its predecessor can fence an explicit id. A running worker must outlast every other fault.
    demand(
      !hasStarted || code === 'PRODUCER_FENCED',
      'LIVENESS',
      () => `${name} stopped with ${code}: ${message}`,
    )
  })
}
