// The plan of a seed that runs a load under faults.
import type { FaultName } from '../../src/testing/cluster/faults.ts'
import type { RandomStreams } from '../../src/testing/process/random-choices.ts'
import { withKeys } from './keys/key-plan.ts'
import { withTiering } from './object-storage/tiering-plan.ts'
import { withBurst, withJobIds, withQueues } from './queues/queue-plan.ts'
import { withWaitingRetention } from './queues/waiting-retention.ts'
import { planOf, type SimulationPlan } from './run/simulation-plan.ts'
import { faultedKindOf, isFinalizedSeed, loadKindOf } from './seed-ranges.ts'
import { randomSlowness } from './slow/slowness.ts'
import { withTransactions } from './transactions/transaction-plan.ts'

const WITH_LOAD = { transactions: withTransactions, queues: withQueues, tiering: withTiering, keys: withKeys }
/** On slow or hanging disks, faults are this much rarer and go on this much longer, so that writes complete between them. */
const SLOW_TIME_FACTOR = 2

export function planOfSeed(
  streams: RandomStreams,
  { seed, faults }: { readonly seed: number; readonly faults?: readonly FaultName[] },
): SimulationPlan {
  const range = loadKindOf(seed)
  const kind = range === 'slow' || range === 'gray' ? faultedKindOf(seed) : range
  if (kind === 'operations' || kind === 'standby' || kind === null)
    throw new Error(`Seed ${seed} needs runKindOfSeed.`)
  const base = planOf(streams, faults)
  const loaded = kind === 'plain' ? base : WITH_LOAD[kind](base, streams.stream(kind))
  const limited = isFinalizedSeed(seed) ? withBurst(withJobIds(loaded), streams.stream('burst')) : loaded
  const plan = withWaitingRetention(limited, streams.stream('waiting-retention'))
  if (range !== 'slow' && range !== 'gray') return plan
  const stretched = {
    ...plan,
    safetyMs: SLOW_TIME_FACTOR * plan.safetyMs,
    faultEveryMs: SLOW_TIME_FACTOR * plan.faultEveryMs,
  }
  if (range === 'gray') return { ...stretched, halfBreaks: true }
  return {
    ...stretched,
    // The faults include slow links.
    slowness: { ...randomSlowness(streams.stream('slow'), plan.nodes), linkMs: 0 },
  }
}
