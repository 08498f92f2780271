import type { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { maxTimestampOf } from '../../record/batch-format.ts'
import { type PartitionHealth, partitionHealth } from '../consumer/consumer-health.ts'
import type { Trouble } from './consumer-parts.ts'
import type { Stall } from './group-options.ts'
import type { HandoverParts } from './handover.ts'
import { describePartition, type HeldPartition, nameOf } from './held-partition.ts'

export interface HeldPartitionHealth extends PartitionHealth {
  readonly topic: string
  /** The oldest offset that is not processed; null while it is not known. */
  readonly position: Offset | null
  /** The stored position; null without one. */
  readonly committed: Offset | null
  /** About the age of the oldest record that is not processed; 0 without lag, null while it is not known. */
  readonly lagSeconds: number | null
}

/** How a GroupConsumer is doing. */
export interface GroupConsumerHealth {
  /** It is open, and no error has ended it. */
  readonly live: boolean
  /** It holds a partition. A group with more members than partitions has healthy members without one. */
  readonly assigned: boolean
  /** Live and not stalled. This stays true without new records. */
  readonly progressing: boolean
  /** Trouble that can pass by itself counts only after `problemAfterMs`. */
  readonly stalled: Stall | null
  /** null without a group. */
  readonly memberId: string | null
  /** 0 while it is no member. */
  readonly memberEpoch: number
  /** The sum over the partitions, by their newest fetch answers. */
  readonly lagRecords: number
  /** The largest one of the partitions. */
  readonly lagSeconds: number
  /** Bytes of fetched messages and unfinished records in memory. */
  readonly bufferedBytes: number
  /** The error that ended the consumer, or else one that has not passed yet. */
  readonly lastError: VltavaError | null
  /** With `causal`: how often the consumer gave up waiting for a record. */
  readonly unmetDependencies: number
  readonly partitions: readonly HeldPartitionHealth[]
}

export interface ConsumerCondition {
  readonly isOpen: boolean
  readonly fatal: VltavaError | null
  /** The oldest trouble with the coordinator. */
  readonly trouble: Trouble | null
  /** Since when neither a loop nor `run` reads; null while one does. */
  readonly unreadSinceMs: number | null
}

export function groupHealth(parts: HandoverParts, condition: ConsumerCondition): GroupConsumerHealth {
  const { holdings, group, watch } = parts
  const { isOpen, fatal, trouble } = condition
  const partitions = partitionsHealth(parts)
  const stalled = isOpen ? (userStall(parts, condition) ?? clusterStall(parts, trouble, partitions)) : null
  const ofPartition = partitions.find(({ lastError }) => lastError !== null)?.lastError ?? null
  return {
    live: isOpen,
    assigned: partitions.length > 0,
    progressing: isOpen && stalled === null,
    stalled,
    memberId: group?.membership.memberId ?? null,
    memberEpoch: group?.membership.memberEpoch ?? 0,
    lagRecords: partitions.reduce((sum, { lagRecords }) => sum + (lagRecords ?? 0), 0),
    lagSeconds: partitions.reduce((max, { lagSeconds }) => Math.max(max, lagSeconds ?? 0), 0),
    bufferedBytes: holdings.feeds.fetchedBytes + holdings.feeds.ahead.bytes,
    lastError: fatal ?? watch.missing ?? trouble?.error ?? ofPartition,
    unmetDependencies: holdings.feeds.unmetDependencies,
    partitions,
  }
}

function partitionsHealth({ context, holdings }: HandoverParts): readonly HeldPartitionHealth[] {
  const { clock } = context.environment
  return holdings.feeds.all().map((held) => {
    const fetching = partitionHealth(held.state, clock.monotonicMs())
    const { highWatermark, lastError } = fetching
    const position = held.processed?.offset ?? null
    const lagRecords =
      position === null || highWatermark === null ? null : Math.max(0, highWatermark - position)
    return {
      topic: held.topic,
      ...fetching,
      position,
      committed: held.committed?.offset ?? null,
      lagRecords,
      lagSeconds: lagRecords === null || lagRecords === 0 ? lagRecords : ageSeconds(held, clock.wallMs()),
      isPaused: holdings.isPaused(held),
      lastError: lastError ?? held.refusal,
    }
  })
}

/** While the next record is not fetched, the one before it stands in. */
function ageSeconds(
  { oldestUnfinished, state, newestTimestampMs }: HeldPartition,
  wallMs: number,
): number | null {
  const next = state.batches.find(({ isSkipped: isHidden }) => !isHidden)
  const timestampMs =
    oldestUnfinished?.timestampMs ?? (next === undefined ? newestTimestampMs : maxTimestampOf(next.bytes, 0))
  return timestampMs === null ? null : Math.max(0, wallMs - timestampMs) / 1_000
}

function userStall(
  { context, options, holdings }: HandoverParts,
  { unreadSinceMs }: ConsumerCondition,
): Stall | null {
  const nowMs = context.environment.clock.monotonicMs()
  const [oldest] = holdings.inHand
  const forMs = Math.floor(nowMs - (oldest?.mark.startedAtMs ?? nowMs))
  if (oldest !== undefined && forMs >= options.problemAfterMs) {
    const record = { ...nameOf(oldest.held), offset: oldest.mark.offset }
    const detail = `The record at offset ${record.offset} of ${describePartition(record)} is not finished after ${forMs} ms.`
    return { reason: 'handler', detail, record }
  }
  if (unreadSinceMs === null || nowMs - unreadSinceMs < options.problemAfterMs) return null
  if (!holdings.feeds.hasRecords) return null
  const detail =
    'Records wait, but no loop and no run takes them. Read on, or close the consumer so that others can.'
  return { reason: 'not-reading', detail, record: null }
}

function clusterStall(
  parts: HandoverParts,
  trouble: Trouble | null,
  partitions: readonly HeldPartitionHealth[],
): Stall | null {
  const { context, options, holdings, watch } = parts
  const { problemAfterMs } = options
  if (watch.missing !== null) return { reason: 'topic', detail: watch.missing.message, record: null }
  const stuck = partitions.find(
    (one) => !one.isPaused && (one.hasFailed || one.failingForMs >= problemAfterMs),
  )
  if (stuck !== undefined) {
    const detail = `The consumer cannot read ${describePartition(stuck)}: ${stuck.lastError?.message}`
    return { reason: 'partition', detail, record: null }
  }
  const isLasting =
    trouble !== null && context.environment.clock.monotonicMs() - trouble.sinceMs >= problemAfterMs
  const error = isLasting
    ? trouble.error
    : (holdings.feeds.all().find(({ refusal }) => refusal !== null)?.refusal ?? null)
  return error === null ? null : { reason: 'coordinator', detail: error.message, record: null }
}
