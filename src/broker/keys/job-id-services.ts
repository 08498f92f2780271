// What a partition's leader needs to decide whether the id of a job is already taken. job-ids.ts makes that decision (ADR 107).
// The key index knows only the ids of records in the log. A delayed job is not in the log yet: it waits as a timer, often on another
// broker. And some ids become free again once every queue has finished their job. So the leader must also ask the timers and the queues.
import type { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeadershipConfirmer } from '../feature/leadership-confirmer.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { ShareManager } from '../queues/share-manager.ts'
import type { JobTimer } from '../timers/job-timer-client.ts'
import type { TimerCoordinator } from '../timers/timer-coordinator.ts'

export interface JobIdServices extends FeatureContext {
  /** Makes the queues store which jobs they have finished, before the leader asks for their progress. */
  readonly shares: Pick<ShareManager, 'storeChanges'>
  /** Creates the timer topic before the first delayed job is stored. */
  readonly timers: Pick<TimerCoordinator, 'prepare'>
  /** Confirms that this broker still leads the partition, before it stores a delayed job. */
  readonly leadership: LeadershipConfirmer
  readonly partitions: WeakMap<LeaderRole, PartitionJobs>
}

/** The timer of a delayed job, or the error of the request for it; null if the job has no timer. */
export type TimerResult = JobTimer | VltavaError | null

/** The state that all append requests for one partition share, for as long as this broker's leadership of it lasts. */
export interface PartitionJobs {
  /** The requests in flight that store the timer of a delayed job, by the job's key and id. */
  readonly additions: Map<string, Promise<TimerResult>>
  /**
   * One map for each append request that is still being decided. It collects the additions that were in flight at any time during that
   * request, because the request's own lookup of the timers may have missed them.
   */
  readonly overlapping: Set<Map<string, Promise<TimerResult>>>
  /** The partitions of the timer topic that were found to have no delayed jobs for this topic. Lookups skip them until `untilMs`. */
  empty: { readonly partitions: Set<PartitionIndex>; readonly untilMs: number } | null
  /**
   * Set after a lookup of timers has failed. Until this time, a request skips the lookup if all its ids are plain, which means that they
   * have neither `unique` nor a delay. Such writes must not wait for timers that are unavailable.
   */
  plainIdsSkipUntilMs: number
}
