// The context, limits, checks and errors that the handlers of requests by key share, such as `append`, which writes with a condition or an
// id, and `get-keys`, which reads the latest records of keys. They look keys up in the key index.
//
// The *key index* of a partition finds its records by key and by id. A *queue* is a share group, and a *job* is a record for its workers.
// While an id is *taken*, another append with it is a duplicate. A *timer* is a record that waits in the internal timer topic until it is
// due. An *erasure* removes all earlier records of a key.

import type { WireError } from '../../formats/protocol/api.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { KeyIndexes } from '../../io/storage/keys/key-indexes.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex, TopicPartition } from '../../model/ids.ts'
import { addKeyIndexCommand, describeKeyCheck, isKeyCheckRunning } from '../../model/key-check.ts'
import { hasKeyIndex, KEYS_PER_REQUEST_MAX } from '../../model/keys.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeadershipConfirmer } from '../feature/leadership-confirmer.ts'
import type { ResponseMemoryBudget } from '../fetch/response-memory-budget.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { JobErrorEraser } from '../queues/job-error-eraser.ts'
import type { ShareManager } from '../queues/share-manager.ts'
import type { JobTimer } from '../timers/job-timer-client.ts'
import type { TimerCoordinator } from '../timers/timer-coordinator.ts'
import type { KeyLookup } from './key-lookup.ts'

/** How long a request waits for an index that is behind. Its other partitions wait too, so the client retries after that. */
export const INDEX_WAIT_MAX_MS = 250
/** Lookups in flight for one request. More would only queue for the thread pool, ahead of the writes. */
export const LOOKUPS_IN_FLIGHT_MAX = 16

export interface KeyContext extends FeatureContext {
  readonly budget: ResponseMemoryBudget
  readonly indexes: KeyIndexes
  /** Finds records through the key index. */
  readonly lookup: KeyLookup
  /** Proves that a leader had no successor when a request arrived, so that its response is not stale. */
  readonly leadership: LeadershipConfirmer
  /** Some ids of jobs become free again once every queue has finished their job. */
  readonly shares: ShareManager
  /** A delayed job is not in the log yet: it waits as a timer, often on another broker. */
  readonly timers: TimerCoordinator
  /** Removes the stored error texts of erased jobs, which may quote their records. */
  readonly jobErrors: JobErrorEraser
  /** `JobIds` in job-ids.ts creates the entries, and makes all changes to them. */
  readonly partitionJobs: WeakMap<LeaderRole, PartitionJobs>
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

export function requireKeyCount(count: number): void {
  if (count > KEYS_PER_REQUEST_MAX)
    throw new VltavaError(
      'INVALID_REQUEST',
      `The request has ${count} items or keys; at most ${KEYS_PER_REQUEST_MAX} are allowed.`,
    )
}

/**
 * The error for a request that found no key index. An existing topic gets an index only after a check of its keys (`keyCheck`), so the
 * error is retriable while that check runs.
 */
export function indexRequiredError(
  { registry }: FeatureContext,
  { topicId }: TopicPartition,
  feature: string,
): VltavaError {
  const { name = topicId, keyCheck, configs } = registry.appliedImage.topics.get(topicId) ?? {}
  // The topic has got its index while the request was waiting.
  if (configs !== undefined && hasKeyIndex(configs)) return new VltavaError('KEY_INDEX_LOADING')
  if (keyCheck !== undefined)
    return new VltavaError(
      isKeyCheckRunning(keyCheck) ? 'KEY_INDEX_LOADING' : 'KEY_INDEX_REQUIRED',
      describeKeyCheck(name, keyCheck),
    )
  return new VltavaError(
    'KEY_INDEX_REQUIRED',
    `${feature} needs a key index, which topic ${name} lacks. Create the topic with keyIndex: true, or run: ${addKeyIndexCommand(name)}`,
  )
}

/** Throws unless the key belongs to this partition. In any other partition, the key would look absent. */
export function requireKeyPartition(
  { registry }: FeatureContext,
  target: TopicPartition,
  key: Uint8Array,
): void {
  const partitionsCount = registry.appliedImage.topics.get(target.topicId)?.partitions.length ?? 0
  if (target.partition >= partitionsCount) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  const expected = partitionForKey(key, partitionsCount)
  if (expected === target.partition) return
  throw new VltavaError(
    'INVALID_RECORD',
    `The key, or without one the id, belongs to partition ${expected} of ${partitionsCount}, not to ${target.partition}. Do not set the partition.`,
  )
}

export function logChangedError(): VltavaError {
  return new VltavaError(
    'KEY_INDEX_LOADING',
    'Records were removed from the log during the lookup; try again.',
  )
}

/**
 * Converts the failure of a lookup to its error in the response. The client named no offset, so an error about one becomes a request to try
 * again.
 */
export function toLookupError(thrown: unknown): WireError {
  const isStale =
    thrown instanceof VltavaError &&
    (thrown.code === 'OFFSET_OUT_OF_RANGE' || thrown.code === 'OFFSET_NOT_AVAILABLE')
  return toPartitionError(isStale ? logChangedError() : thrown)
}
