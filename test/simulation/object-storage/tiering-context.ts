// What the clients of a run with an object store share.

import type { TopicPartitionKey } from '../../../src/core/history-checker/history.ts'
import type { ClusterImage } from '../../../src/core/metadata/cluster-image.ts'
import type { SimulationKernel } from '../../../src/testing/simulation/simulation-kernel.ts'
import type { LoadDriver } from '../modelled/modelled-load.ts'
import type { KeptCopies } from '../run/kept-copies.ts'
import type { TieringPlan } from '../run/simulation-plan.ts'
import { type LoadContext, REQUEST_TIMEOUT_MS, tolerate } from '../transactions/load-context.ts'
import type { CommittedLog } from './committed-log.ts'

export const LIMIT = { timeoutMs: REQUEST_TIMEOUT_MS }

export interface TieringLoadOptions extends Omit<LoadContext, 'logs'> {
  readonly copies: KeptCopies
  readonly kernel: SimulationKernel
  readonly onDeleted: (key: TopicPartitionKey, offset: number) => void
  readonly tiering: TieringPlan
}

export interface TieringContext extends TieringLoadOptions {
  /** undefined until the partition has committed a record. */
  readonly logOf: (topic: string, partition: number) => CommittedLog | undefined
  /** The newest committed metadata of any node. */
  readonly image: () => ClusterImage
}

/** Repeats a request until it succeeds. @throws InvariantViolation if that takes too long */
export async function retryUntilSuccess<T>(
  context: TieringContext,
  driver: LoadDriver,
  request: () => Promise<T>,
): Promise<T> {
  const results: T[] = []
  await driver.settle('LIVENESS', async () => {
    try {
      results.push(await request())
      return null
    } catch (error) {
      return tolerate(context, 'operator', error).message
    }
  })
  return results[0]!
}
