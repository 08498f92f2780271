// Turns the answers about a group into its description, with a verdict for each partition. Pure.
import {
  countsForLag,
  GROUP_VERDICTS,
  type GroupPlace,
  isFormerTopicOf,
  largestLag,
  sumOfLags,
} from '../../model/group-lag.ts'
import type { GroupKind, GroupState } from '../../model/group-names.ts'
import { type NodeId, type Offset, type PartitionIndex, partitionKey } from '../../model/ids.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import type { describeGroup } from '../../protocol/groups/group-admin.ts'
import type { measureLag } from '../../protocol/groups/measure-lag.ts'
import type { MaybeStale } from './metadata-freshness.ts'

/** Twice the interval in which Kafka's clients commit by default. */
const BEHIND_MS = 10_000
const STALLED_MS = 30_000

/**
 * `ok`: no record has waited for 10 s. `catching up`: one has, and the lag is not known to grow. `falling behind`: one has, and
 * the lag grows. `stalled`: a record has waited for 30 s without a commit, or the partition cannot be read. `stopped`: no
 * connected member reads.
 */
export type GroupVerdict = (typeof GROUP_VERDICTS)[number]

export interface GroupMember {
  readonly memberId: string
  readonly memberEpoch: number
  readonly instanceId: string | null
  readonly clientId: string
  readonly host: string
  readonly rack: string | null
  /** The subscription. */
  readonly topics: readonly string[]
  /** False while the coordinator waits for the member to come back. */
  readonly isConnected: boolean
  readonly assignment: readonly { readonly topic: string; readonly partition: PartitionIndex }[]
}

export interface GroupPartition {
  readonly topic: string
  readonly partition: PartitionIndex
  /** null: no member holds the partition. */
  readonly memberId: string | null
  /** The next offset to process; null if none is stored. The lag then counts from the log start; in a classic group it is null. */
  readonly position: Offset | null
  readonly committedAtMs: number | null
  /** The offsets and lags are null if no leader answered. */
  readonly logStartOffset: Offset | null
  readonly highWatermark: Offset | null
  /** Offsets that wait. After a compaction they hold fewer records. */
  readonly lag: number | null
  /** The age of the first waiting record, by its timestamp; also null if the leader cannot tell it. */
  readonly lagSeconds: number | null
  /**
   * Offsets per second by which the lag grew in the last 30 s; negative while it shrinks. null until the coordinator has seen a
   * lag for 5 to 10 s, and in a group without members.
   */
  readonly lagGrowthPerSecond: number | null
  /** Whether the group has members, and none of them reads this topic any more. Its lag then is no part of the group's. */
  readonly isFormerTopic: boolean
  readonly verdict: GroupVerdict
  /** The cause of `stalled` or `stopped` in words; else null. */
  readonly reason: string | null
}

export interface GroupDescription extends MaybeStale {
  readonly group: string
  readonly kind: GroupKind
  readonly state: GroupState
  /**
   * The worst verdict in the topics that members subscribe to; `stopped` without a connected member. Between `catching up` and
   * `falling behind`, the trend of the total lag decides.
   */
  readonly verdict: GroupVerdict
  /** The broker that coordinates the group. */
  readonly coordinator: NodeId
  readonly groupEpoch: number
  /** `uniform` or `range`; in a classic group, the choice of its members. */
  readonly assignor: string
  /** The sum over all partitions but those of former topics; null if one is unknown. */
  readonly lag: number | null
  /** The largest of the same partitions. */
  readonly lagSeconds: number | null
  /** The sum over the partitions whose trend is known; null if there is none. */
  readonly lagGrowthPerSecond: number | null
  /** Sorted by id. */
  readonly members: readonly GroupMember[]
  /** Sorted by topic and number. */
  readonly partitions: readonly GroupPartition[]
}

export type GroupAnswer = ResponseOf<typeof describeGroup>
export type Lags = ResponseOf<typeof measureLag>['lags']

interface DescriptionParts {
  readonly group: string
  readonly coordinator: NodeId
  readonly answer: GroupAnswer
  readonly places: readonly GroupPlace[]
  readonly lags: Lags
}

export function descriptionOf(parts: DescriptionParts): GroupDescription {
  const { group, coordinator } = parts
  const { kind, state, groupEpoch, assignor, members } = parts.answer
  const partitions = partitionsOf(parts)
  const read = partitions.filter(({ isFormerTopic }) => !isFormerTopic)
  const counted = read.filter((one) => countsForLag(kind, one))
  // If none counts, the total is unknown too.
  const summed = counted.length > 0 ? counted : read
  const growths = summed.flatMap(({ lagGrowthPerSecond }) => lagGrowthPerSecond ?? [])
  const growth = growths.length === 0 ? null : Number(growths.reduce((sum, one) => sum + one).toPrecision(3))
  return {
    group,
    kind,
    state,
    verdict: groupVerdictOf(members, partitions, growth),
    coordinator,
    groupEpoch,
    assignor,
    lag: sumOfLags(summed.map(({ lag }) => lag)),
    lagSeconds: largestLag(summed.map(({ lagSeconds }) => lagSeconds)),
    lagGrowthPerSecond: growth,
    members: members.map(memberOf).toSorted((a, b) => (a.memberId < b.memberId ? -1 : 1)),
    partitions,
  }
}

function groupVerdictOf(
  members: GroupAnswer['members'],
  partitions: readonly GroupPartition[],
  lagGrowthPerSecond: number | null,
): GroupVerdict {
  if (!members.some(({ isConnected }) => isConnected)) return 'stopped'
  const subscribed = new Set(members.flatMap(({ topics }) => topics))
  const verdicts = new Set(
    partitions.filter(({ topic }) => subscribed.has(topic)).map(({ verdict }) => verdict),
  )
  const worst = GROUP_VERDICTS.findLast((verdict) => verdicts.has(verdict)) ?? 'ok'
  // A member works on its partitions in turns, so the lag of one may grow while that of the group shrinks.
  return worst === 'catching up' || worst === 'falling behind' ? verdictByTrend(lagGrowthPerSecond) : worst
}

function verdictByTrend(lagGrowthPerSecond: number | null): GroupVerdict {
  return (lagGrowthPerSecond ?? 0) > 0 ? 'falling behind' : 'catching up'
}

function partitionsOf({ answer, places, lags }: DescriptionParts): readonly GroupPartition[] {
  const { kind, members, nowMs, lagTrends } = answer
  const owners = new Map(
    members.flatMap((member) =>
      member.assignment.flatMap(({ topicId, partitions }) =>
        partitions.map((index) => [partitionKey(topicId, index), member] as const),
      ),
    ),
  )
  const subscribed = new Set(members.flatMap(({ topics }) => topics))
  const hasReaders = members.some(({ isConnected }) => isConnected)
  const isFormer = isFormerTopicOf(answer)
  const trends = new Map(
    lagTrends.map(({ topicId, partition, growthPerSecond }) => [
      partitionKey(topicId, partition),
      growthPerSecond,
    ]),
  )
  return places.map(({ topic, topicId, partition, offset, committedAtMs }, i): GroupPartition => {
    const owner = owners.get(partitionKey(topicId, partition))
    const measured = lags[i] ?? null
    const counts = countsForLag(kind, { committedAtMs })
    const { logStartOffset = null, highWatermark = null } = measured ?? {}
    const { lag = null, lagMs = null } = (counts ? measured : null) ?? {}
    const position = committedAtMs === null ? null : offset
    // A partition on its way to another member has no owner for a moment.
    const isRead = owner?.isConnected ?? (hasReaders && subscribed.has(topic))
    // A new owner does not start this time anew, or a worker that crashes at one record again and again would never be stalled.
    const stillMs = nowMs - (committedAtMs ?? owner?.assignedAtMs ?? nowMs)
    const isFormerTopic = isFormer(topic)
    const lagGrowthPerSecond = lag ? (trends.get(partitionKey(topicId, partition)) ?? null) : null
    return {
      topic,
      partition,
      memberId: owner?.memberId ?? null,
      position,
      committedAtMs,
      logStartOffset,
      highWatermark,
      lag,
      lagSeconds: lagMs === null ? null : lagMs / 1_000,
      lagGrowthPerSecond,
      isFormerTopic,
      ...verdictOf({ isRead, isFormerTopic, counts, position, stillMs, measured, lagGrowthPerSecond }),
    }
  })
}

function memberOf({
  assignedAtMs: _assignedAtMs,
  assignment,
  ...member
}: GroupAnswer['members'][number]): GroupMember {
  return {
    ...member,
    assignment: assignment.flatMap(({ topic, partitions }) =>
      partitions.map((partition) => ({ topic, partition })),
    ),
  }
}

function verdictOf(partition: {
  readonly isRead: boolean
  readonly isFormerTopic: boolean
  readonly lagGrowthPerSecond: number | null
  readonly counts: boolean
  readonly position: Offset | null
  readonly stillMs: number
  readonly measured: Lags[number]
}): Pick<GroupPartition, 'verdict' | 'reason'> {
  const { isRead, counts, position, stillMs, measured } = partition
  if (partition.isFormerTopic) return { verdict: 'stopped', reason: 'no member subscribes to the topic' }
  if (!isRead) return { verdict: 'stopped', reason: 'no connected member reads it' }
  if (measured === null) return { verdict: 'stalled', reason: 'no leader answers' }
  if (!counts) return { verdict: 'ok', reason: null }
  if (position !== null && (position < measured.logStartOffset || position > measured.highWatermark))
    return { verdict: 'stalled', reason: 'the position is outside the log' }
  // An old commit alone says nothing: a quiet partition needs none.
  const waitedMs = measured.lagMs ?? Number.POSITIVE_INFINITY
  if (Math.min(waitedMs, stillMs) >= STALLED_MS)
    return { verdict: 'stalled', reason: `no commit for ${Math.round(stillMs / 1_000)} s` }
  return { verdict: waitedMs < BEHIND_MS ? 'ok' : verdictByTrend(partition.lagGrowthPerSecond), reason: null }
}
