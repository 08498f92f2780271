// Computes `health()` of a GroupConsumer from its state in memory: its lag, and whether the application or the cluster has stalled it.
import { maxTimestampOf } from '../../formats/record/batch-format.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { RetryState } from '../cluster/retry.ts'
import { isStuck, type PartitionHealth, partitionHealth } from '../consumer/consumer-health.ts'
import type { Assignment } from './assignment.ts'
import type { GroupContext } from './group-context.ts'
import type { Stall } from './group-options.ts'
import { describePartition, type OwnedPartition } from './owned-partition.ts'

/** The status of one partition that a group consumer owns. */
export interface HeldPartitionHealth extends PartitionHealth {
  /** The name of the topic. */
  readonly topic: string
  /** The oldest unprocessed offset; null until it is known. */
  readonly position: Offset | null
  /** The committed offset; null if there is none. */
  readonly committed: Offset | null
  /** The approximate age of the oldest unprocessed record; 0 without lag, null if unknown. */
  readonly lagSeconds: number | null
}

/** A GroupConsumer's status, for health checks and monitoring. */
export interface GroupConsumerHealth {
  /** The consumer is open and has had no fatal error. */
  readonly live: boolean
  /** The consumer owns a partition. In a group with more members than partitions, some healthy members own none. */
  readonly assigned: boolean
  /** Live and not stalled. Stays true when there are no new records. */
  readonly progressing: boolean
  /** Why the consumer is stalled, or null. Transient problems count only after `problemAfterMs`. */
  readonly stalled: Stall | null
  /** The member id in the group; null if the consumer has no group. */
  readonly memberId: string | null
  /** 0 while the consumer is not a group member. */
  readonly memberEpoch: number
  /** Total lag of the owned partitions, as of their latest fetch responses. */
  readonly lagRecords: number
  /** The highest `lagSeconds` of the owned partitions. */
  readonly lagSeconds: number
  /** Bytes of fetch responses and unfinished records held in memory. */
  readonly bufferedBytes: number
  /** The consumer's fatal error, or else an error that still persists. */
  readonly lastError: VltavaError | null
  /** With the `causal` option: how many times the consumer gave up waiting for a record's dependency. */
  readonly unmetDependencies: number
  /** The status of each partition that the consumer owns. */
  readonly partitions: readonly HeldPartitionHealth[]
}

interface GroupConsumerState extends Pick<GroupConsumerHealth, 'memberId' | 'memberEpoch'> {
  readonly isOpen: boolean
  readonly fatalError: VltavaError | null
  readonly topicError: VltavaError | null
  /** The longest-running failure of requests to the coordinator. */
  readonly retryState: RetryState | null
  /** The monotonic time at which the application stopped reading records; null while it is reading. */
  readonly notReadingSinceMs: number | null
}

export function groupHealth(
  context: GroupContext,
  assignment: Assignment,
  status: GroupConsumerState,
): GroupConsumerHealth {
  const { isOpen, fatalError, retryState, topicError } = status
  const partitions = partitionsHealth(context, assignment)
  const stalled = isOpen
    ? (findApplicationStall(context, assignment, status) ??
      findClusterStall(context, assignment, { ...status, partitions }))
    : null
  const partitionError = partitions.find(({ lastError }) => lastError !== null)?.lastError ?? null
  return {
    live: isOpen,
    assigned: partitions.length > 0,
    progressing: isOpen && stalled === null,
    stalled,
    memberId: status.memberId,
    memberEpoch: status.memberEpoch,
    lagRecords: partitions.reduce((sum, { lagRecords }) => sum + (lagRecords ?? 0), 0),
    lagSeconds: partitions.reduce((max, { lagSeconds }) => Math.max(max, lagSeconds ?? 0), 0),
    bufferedBytes: assignment.bufferedBytes,
    lastError: fatalError ?? topicError ?? retryState?.error ?? partitionError ?? codecError(assignment),
    unmetDependencies: assignment.unmetDependencyCount,
    partitions,
  }
}

/** The error of a record that waits out an outage of its codec, such as a schema registry, or of the check for erased records. */
function codecError({ inFlightDeliveries }: Assignment): VltavaError | null {
  for (const { codecOutage } of inFlightDeliveries) if (codecOutage !== undefined) return codecOutage.error
  return null
}

function partitionsHealth({ clock }: GroupContext, assignment: Assignment): readonly HeldPartitionHealth[] {
  return assignment.partitions().map((owned) => {
    const fetching = partitionHealth(owned.state, clock.monotonicMs())
    const { highWatermark, lastError } = fetching
    const position = owned.processedPosition?.offset ?? null
    const lagRecords =
      position === null || highWatermark === null ? null : Math.max(0, highWatermark - position)
    return {
      topic: owned.topic,
      ...fetching,
      position,
      committed: owned.committed?.offset ?? null,
      lagRecords,
      lagSeconds:
        lagRecords === null || lagRecords === 0
          ? lagRecords
          : unprocessedRecordAgeSeconds(owned, clock.wallMs()),
      isPaused: assignment.isPaused(owned),
      lastError: lastError ?? owned.commitError,
    }
  })
}

/** The age of the oldest unprocessed record, or of the previous record if that one is not fetched yet. */
function unprocessedRecordAgeSeconds(
  { oldestUnfinished, state, newestTimestampMs }: OwnedPartition,
  wallMs: number,
): number | null {
  const next = state.batches.find(({ isControlOrEmpty }) => !isControlOrEmpty)
  const timestampMs =
    oldestUnfinished?.timestampMs ?? (next === undefined ? newestTimestampMs : maxTimestampOf(next.bytes, 0))
  return timestampMs === null || timestampMs < 0 ? null : Math.max(0, wallMs - timestampMs) / 1_000
}

/** The application has stalled the consumer if a record stays unfinished, or fetched records stay unread, for `problemAfterMs`. */
function findApplicationStall(
  { clock, options }: GroupContext,
  assignment: Assignment,
  { notReadingSinceMs }: GroupConsumerState,
): Stall | null {
  const nowMs = clock.monotonicMs()
  const [oldest] = assignment.inFlightDeliveries
  const forMs = Math.floor(nowMs - (oldest?.pending.startedAtMs ?? nowMs))
  if (oldest !== undefined && forMs >= options.problemAfterMs) {
    const record = { ...oldest.owned.topicPartition, offset: oldest.pending.offset }
    const detail = `The record at offset ${record.offset} of ${describePartition(record)} is not finished after ${forMs} ms.`
    // `codecOutage` also covers the check whether a replayed or retried record has been erased, which fails with LEADER_NOT_AVAILABLE.
    const error = oldest.codecOutage?.error
    const waitedFor = error?.code === 'CODEC_UNAVAILABLE' ? 'a codec' : 'its source'
    const cause = error === undefined ? '' : ` It waited for ${waitedFor}: ${error.message}`
    return { reason: 'handler', detail: detail + cause, record }
  }
  if (notReadingSinceMs === null || nowMs - notReadingSinceMs < options.problemAfterMs) return null
  if (!assignment.hasBufferedRecords) return null
  const detail =
    'Records wait, but no loop and no run takes them. Read on, or close the consumer so that others can.'
  return { reason: 'not-reading', detail, record: null }
}

/**
 * The cluster has stalled the consumer if a topic has an error, a partition cannot be read, or requests to the coordinator keep failing.
 */
function findClusterStall(
  { clock, options }: GroupContext,
  assignment: Assignment,
  status: GroupConsumerState & Pick<GroupConsumerHealth, 'partitions'>,
): Stall | null {
  const { retryState, topicError, partitions } = status
  const { problemAfterMs } = options
  if (topicError !== null) return { reason: 'topic', detail: topicError.message, record: null }
  // A partition is stuck if it is not paused, and has had a non-retriable error or only errors for `problemAfterMs`.
  const stuck = partitions.find((one) => isStuck(one, problemAfterMs))
  if (stuck !== undefined) {
    const detail = `The consumer cannot read ${describePartition(stuck)}: ${stuck.lastError?.message}`
    return { reason: 'partition', detail, record: null }
  }
  const isLasting = retryState !== null && clock.monotonicMs() - retryState.firstFailureAtMs >= problemAfterMs
  // `commitError` is set from the coordinator's refusal of a partition's commit until a commit succeeds. It counts without a delay.
  const error = isLasting
    ? retryState.error
    : (assignment.partitions().find(({ commitError }) => commitError !== null)?.commitError ?? null)
  return error === null ? null : { reason: 'coordinator', detail: error.message, record: null }
}
