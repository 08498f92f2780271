import type { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import type { BrokerContext } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { ShareManager } from '../queues/share-manager.ts'
import type { JobTimer } from '../timers/job-timer-client.ts'
import type { TimerCoordinator } from '../timers/timer-coordinator.ts'
import type { LeadershipConfirmer } from './leadership-confirmer.ts'

export interface JobIdServices extends BrokerContext {
  readonly shares: Pick<ShareManager, 'storeChanges'>
  readonly timers: Pick<TimerCoordinator, 'prepare'>
  readonly leadership: LeadershipConfirmer
  readonly partitions: WeakMap<LeaderRole, PartitionJobs>
}

export type TimerResult = JobTimer | VltavaError | null

/** What the requests of one leadership share. */
export interface PartitionJobs {
  /** The timers that are being added, by key and id. */
  readonly additions: Map<string, Promise<TimerResult>>
  /** For each undecided request: the additions that its lookup may have missed. */
  readonly overlapping: Set<Map<string, Promise<TimerResult>>>
  empty: { readonly partitions: Set<PartitionIndex>; readonly untilMs: number } | null
  plainIdsSkipUntilMs: number
}
