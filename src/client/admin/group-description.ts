// Builds the result of `groups.describe` from the coordinator's description of a group and the lags that the partition leaders measured. It
// also decides the status (`verdict`) of each partition and of the whole group. No I/O.
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { describeGroup, measureLag } from '../../formats/protocol/group-admin.ts'
import {
  GROUP_HEALTH_STATUSES,
  type GroupOffset,
  isIncludedInLag,
  largestLag,
  sumOfLags,
  unsubscribedTopicMatcher,
} from '../../model/group-lag.ts'
import type { GroupKind, GroupState } from '../../model/group-names.ts'
import { type NodeId, type Offset, partitionKey } from '../../model/ids.ts'
import {
  type BlockingTransaction,
  describeBlockingTransaction,
  type TopicPartition,
} from '../common/records.ts'
import type { MaybeStale } from './metadata-freshness.ts'

/** The time lag from which a partition counts as behind: twice Kafka's default auto.commit.interval.ms. */
const PARTITION_BEHIND_AFTER_LAG_MS = 10_000
const COMMITS_STALLED_AFTER_MS = 30_000

/**
 * The health of a group or one of its partitions:
 * - `ok`: no record has waited for 10 s.
 * - `catching up`: a record has waited for 10 s, but the lag is not known to grow.
 * - `falling behind`: a record has waited for 10 s, and the lag grows.
 * - `stalled`: a record has waited for 30 s without a commit, a transaction has blocked it that long, or it cannot be read.
 * - `stopped`: no connected member consumes it.
 */
export type GroupVerdict = (typeof GROUP_HEALTH_STATUSES)[number]

/** A consumer that belongs to a group. */
export interface GroupMember {
  /** The id of the member, unique in its group. */
  readonly memberId: string
  /** The group epoch that the member has reached. */
  readonly memberEpoch: number
  /** The instance id of a static member; otherwise null. */
  readonly instanceId: string | null
  /** The `clientId` of the member's client. */
  readonly clientId: string
  /** The address that the member connected from. */
  readonly host: string
  /** The rack of the member's client; null if it has none. */
  readonly rack: string | null
  /** The subscribed topics. */
  readonly topics: readonly string[]
  /** False while the coordinator waits for the member to reconnect. */
  readonly isConnected: boolean
  /** The partitions assigned to the member. */
  readonly assignment: readonly TopicPartition[]
}

/** A group's committed offset, lag and health in one partition. */
export interface GroupPartition extends TopicPartition {
  /** The member that the partition is assigned to; null if it is unassigned. */
  readonly memberId: string | null
  /**
   * The committed offset; null if there is none. The lag is then measured from the log start offset, or is null in a classic
   * group.
   */
  readonly position: Offset | null
  /** When the offset was committed, in milliseconds since 1970; null if there is none. */
  readonly committedAtMs: number | null
  /** The first offset in the log. The offsets and lags are null if no leader responded. */
  readonly logStartOffset: Offset | null
  /** The offset after the last committed record. */
  readonly highWatermark: Offset | null
  /**
   * The lag in offsets, less the markers and aborted records of the next 256 KiB. In a compacted topic, fewer records may be left to read.
   * null if the committed offset is beyond the end of the log.
   */
  readonly lag: number | null
  /** The age of the first unprocessed record, by its timestamp; also null if the leader cannot determine it. */
  readonly lagSeconds: number | null
  /**
   * Lag growth in offsets per second over the last 30 s; negative while it shrinks. null until the coordinator has observed a lag
   * for 5 to 10 s, and in a group without members.
   */
  readonly lagGrowthPerSecond: number | null
  /** Whether the group has members, but none subscribes to this topic any more. Its lag is then excluded from the group's. */
  readonly isFormerTopic: boolean
  /** Whether the group keeps up with this partition. */
  readonly verdict: GroupVerdict
  /** An explanation for `stalled` or `stopped`; otherwise null. */
  readonly reason: string | null
  /** The open transaction that the group has reached, and waits for; otherwise null. */
  readonly blockedBy: BlockingTransaction | null
}

/** The result of `groups.describe`. */
export interface GroupDescription extends MaybeStale {
  /** The name of the group. */
  readonly group: string
  /** Which group protocol the members use. */
  readonly kind: GroupKind
  /** The state of the group. In `reconciling`, a partition is moving to another member. */
  readonly state: GroupState
  /**
   * The worst health status among the subscribed topics, or `stopped` without a connected member. The trend of the total lag
   * decides between `catching up` and `falling behind`.
   */
  readonly verdict: GroupVerdict
  /** The broker that coordinates the group. */
  readonly coordinator: NodeId
  /** Increases with each rebalance. */
  readonly groupEpoch: number
  /** `uniform` or `range`; in a classic group, the protocol that its members chose. */
  readonly assignor: string
  /** The total lag of the topics still subscribed to; null if a partition's lag is unknown, or ACLs hide a topic. */
  readonly lag: number | null
  /** The highest time lag among the partitions that count toward the group's `lag`. */
  readonly lagSeconds: number | null
  /** The total lag growth of the partitions whose trend is known; null if there is none. */
  readonly lagGrowthPerSecond: number | null
  /** The members, sorted by id. */
  readonly members: readonly GroupMember[]
  /** The group's partitions, sorted by topic and index. */
  readonly partitions: readonly GroupPartition[]
  /** Present if ACLs hide a topic that the group reads. The total lags are then null, and `verdict` covers only the others. */
  readonly hidesTopics?: true
}

export type DescribeGroupResponse = ResponseOf<typeof describeGroup>
type MemberInfo = DescribeGroupResponse['members'][number]
export type PartitionLags = ResponseOf<typeof measureLag>['lags']

interface GroupDescriptionInput {
  readonly group: string
  readonly coordinator: NodeId
  readonly response: DescribeGroupResponse
  readonly groupOffsets: readonly GroupOffset[]
  readonly lags: PartitionLags
  /** The ids of the open transactions in `lags`, by index, as far as they were looked up. */
  readonly transactionalIds?: ReadonlyMap<number, string | null>
}

export function buildGroupDescription(input: GroupDescriptionInput): GroupDescription {
  const { group, coordinator } = input
  const { kind, state, groupEpoch, assignor, members } = input.response
  const partitions = describePartitions(input)
  const subscribed = partitions.filter(({ isFormerTopic }) => !isFormerTopic)
  const counted = subscribed.filter((one) => isIncludedInLag(kind, one))
  // A classic group's lag covers only partitions with a committed offset. If no partition has one, the lag is unknown.
  const summed = counted.length > 0 ? counted : subscribed
  const growths = summed.flatMap(({ lagGrowthPerSecond }) => lagGrowthPerSecond ?? [])
  const growth = growths.length === 0 ? null : Number(growths.reduce((sum, one) => sum + one).toPrecision(3))
  return {
    group,
    kind,
    state,
    verdict: groupHealthStatus(members, partitions, growth),
    coordinator,
    groupEpoch,
    assignor,
    lag: sumOfLags(summed.map(({ lag }) => lag)),
    lagSeconds: largestLag(summed.map(({ lagSeconds }) => lagSeconds)),
    lagGrowthPerSecond: growth,
    members: members.map(describeMember).toSorted((a, b) => (a.memberId < b.memberId ? -1 : 1)),
    partitions,
    ...(input.response.hidesTopics && { hidesTopics: true, lag: null, lagSeconds: null }),
  }
}

function groupHealthStatus(
  members: readonly MemberInfo[],
  partitions: readonly GroupPartition[],
  lagGrowthPerSecond: number | null,
): GroupVerdict {
  if (!members.some(({ isConnected }) => isConnected)) return 'stopped'
  const subscribed = new Set(members.flatMap(({ topics }) => topics))
  const verdicts = new Set(
    partitions.filter(({ topic }) => subscribed.has(topic)).map(({ verdict }) => verdict),
  )
  const worst = GROUP_HEALTH_STATUSES.findLast((verdict) => verdicts.has(verdict)) ?? 'ok'
  // A member alternates between its partitions, so one partition's lag may grow while the group's shrinks.
  return worst === 'catching up' || worst === 'falling behind' ? healthByLagTrend(lagGrowthPerSecond) : worst
}

function healthByLagTrend(lagGrowthPerSecond: number | null): GroupVerdict {
  return (lagGrowthPerSecond ?? 0) > 0 ? 'falling behind' : 'catching up'
}

function describePartitions({
  response,
  groupOffsets,
  lags,
  transactionalIds,
}: GroupDescriptionInput): readonly GroupPartition[] {
  const { kind, members, nowMs, lagTrends } = response
  const owners = new Map(
    members.flatMap((member) =>
      member.assignment.flatMap(({ topicId, partitions }) =>
        partitions.map((index) => [partitionKey(topicId, index), member] as const),
      ),
    ),
  )
  const subscribed = new Set(members.flatMap(({ topics }) => topics))
  const hasConnectedMember = members.some(({ isConnected }) => isConnected)
  const isUnsubscribed = unsubscribedTopicMatcher(response)
  const trends = new Map(
    lagTrends.map(({ topicId, partition, growthPerSecond }) => [
      partitionKey(topicId, partition),
      growthPerSecond,
    ]),
  )
  return groupOffsets.map(({ topic, topicId, partition, offset, committedAtMs }, i): GroupPartition => {
    const owner = owners.get(partitionKey(topicId, partition))
    const measured = lags[i] ?? null
    const countsTowardLag = isIncludedInLag(kind, { committedAtMs })
    const { logStartOffset = null, highWatermark = null } = measured ?? {}
    const isBeyondEnd = offset > (highWatermark ?? offset)
    // The lag stays unknown for a partition that does not count, and for a committed offset beyond the end of the log.
    const {
      lag = null,
      lagMs = null,
      openTransaction: open,
    } = (countsTowardLag && !isBeyondEnd ? measured : null) ?? {}
    const blockedBy = open ? { transactionalId: transactionalIds?.get(i) ?? null, ...open } : null
    const position = committedAtMs === null ? null : offset
    // A partition has no owner for a moment while it moves to another member.
    const isConsumed = owner?.isConnected ?? (hasConnectedMember && subscribed.has(topic))
    // A rebalance does not reset the time since the last commit, or a consumer that crash-loops would never count as stalled.
    const sinceCommitMs = nowMs - (committedAtMs ?? owner?.assignedAtMs ?? nowMs)
    const isFormerTopic = isUnsubscribed(topic)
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
      blockedBy,
      ...partitionHealthStatus({
        blockedBy,
        isConsumed,
        isFormerTopic,
        countsTowardLag,
        position,
        sinceCommitMs,
        measured,
        lagGrowthPerSecond,
      }),
    }
  })
}

function describeMember({ assignedAtMs: _assignedAtMs, assignment, ...member }: MemberInfo): GroupMember {
  return {
    ...member,
    assignment: assignment.flatMap(({ topic, partitions }) =>
      partitions.map((partition) => ({ topic, partition })),
    ),
  }
}

/**
 * The first match decides: nobody consumes the partition (`stopped`), it cannot be read (`stalled`), an open transaction holds it back, its
 * records wait without a commit (`stalled`), and last the age of its next record.
 * @param partition `measured` is what its leader has reported; null if none responded
 */
function partitionHealthStatus(partition: {
  readonly blockedBy: BlockingTransaction | null
  readonly isConsumed: boolean
  readonly isFormerTopic: boolean
  readonly lagGrowthPerSecond: number | null
  readonly countsTowardLag: boolean
  readonly position: Offset | null
  readonly sinceCommitMs: number
  readonly measured: PartitionLags[number]
}): Pick<GroupPartition, 'verdict' | 'reason'> {
  const { isConsumed, countsTowardLag, position, sinceCommitMs, measured, blockedBy } = partition
  if (partition.isFormerTopic) return { verdict: 'stopped', reason: 'no member subscribes to the topic' }
  if (!isConsumed && measured !== null && (position ?? 0) > measured.highWatermark)
    return { verdict: 'stopped', reason: 'the position is outside the log' }
  if (!isConsumed) return { verdict: 'stopped', reason: 'no connected member reads it' }
  if (measured === null) return { verdict: 'stalled', reason: 'no leader answers' }
  if (!countsTowardLag) return { verdict: 'ok', reason: null }
  if (position !== null && (position < measured.logStartOffset || position > measured.highWatermark))
    return { verdict: 'stalled', reason: 'the position is outside the log' }
  // The members have processed all that they can get, so the age of the next record says nothing about them.
  if (blockedBy !== null)
    return blockedBy.ageMs < COMMITS_STALLED_AFTER_MS
      ? { verdict: 'ok', reason: null }
      : { verdict: 'stalled', reason: `waiting for ${describeBlockingTransaction(blockedBy)}` }
  // An old commit alone is not a stall: an idle partition needs no commits.
  const waitedMs = measured.lagMs ?? Number.POSITIVE_INFINITY
  if (Math.min(waitedMs, sinceCommitMs) >= COMMITS_STALLED_AFTER_MS)
    return { verdict: 'stalled', reason: `no commit for ${Math.round(sinceCommitMs / 1_000)} s` }
  return {
    verdict: waitedMs < PARTITION_BEHIND_AFTER_LAG_MS ? 'ok' : healthByLagTrend(partition.lagGrowthPerSecond),
    reason: null,
  }
}
