// Measures the progress of queues for their descriptions and metrics. The coordinator has only the stored state of each share partition.
// This file adds what the partitions' leaders know: the records that workers hold, why deliveries are paused or blocked, and how many
// records have never been delivered.
//
// A *share partition* is one queue's state in one partition. Its view has the stored `summary`, which is null until a leader has written
// one or an operator has reset it. Without a summary, `start` says where the queue will begin: at the beginning, at the end or at a time.

import { settledWithin } from '../../base/async/waiting.ts'
import type { Infer } from '../../base/schema.ts'
import type { ShareGroupView, SharePartitionView } from '../../core/groups/group-views.ts'
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import { describeSharePartitions } from '../../formats/protocol/peer/queues.ts'
import type { shareStatusSchema } from '../../formats/protocol/queue-admin.ts'
import { type NodeId, type Offset, partitionKey, type TopicId } from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { ShareBlockage } from '../../model/queues/share-state.ts'
import type { Lag } from '../requests/lag-meter.ts'
import type { GroupsContext } from './group-context.ts'

/** With the lag meter's own timeout, this stays well below Prometheus's default scrape timeout of 10 s. */
const STATUS_TIMEOUT_MS = 1_000
/** The requests in flight to one leader. The connection also carries the writes of share states. */
const REQUESTS_PER_LEADER_MAX = 8
/** A shorter blockage is an ordinary wait for a read, a write or a transaction. */
const BLOCKED_AFTER_MS = 4_000

export interface SharePartitionProgress extends SharePartitionView {
  /** From the leader, or as last stored; null before the partition's first fetch. */
  readonly status: Infer<typeof shareStatusSchema> | null
  /** null if unknown, as while the leader does not respond, or the queue is beyond the end of the log. */
  readonly undeliveredCount: number | null
  /** The measurement behind `undeliveredCount`. */
  readonly backlog?: Lag | undefined
  /** The time since a member last took or finished a record; absent unless the leader has loaded the partition. */
  readonly idleMs?: number | undefined
  /** Why the members get none of the waiting records, unless `pauseReason` says it. */
  readonly blockage?: ShareBlockage | undefined
}

type Progress = { -readonly [Field in keyof SharePartitionProgress]: SharePartitionProgress[Field] }
type Group = ShareGroupView<Progress>

export async function measureShareGroups(
  views: readonly ShareGroupView[],
  context: GroupsContext,
): Promise<ShareGroupView<SharePartitionProgress>[]> {
  const groups = views.map((view) => ({
    ...view,
    topics: view.topics.map((topic) => ({ ...topic, partitions: topic.partitions.map(storedProgress) })),
  }))
  const unfetched = await addLiveStatus(groups, context)
  await addUndeliveredCounts(groups, context)
  for (const group of groups) settleBlockages(group, unfetched)
  return groups
}

/**
 * A blockage is the reason why workers get none of a partition's waiting records. This keeps the blockages that have lasted, and adds the
 * one that a leader cannot see: that no fetch arrives.
 */
function settleBlockages({ members, topics }: Group, unfetched: ReadonlyMap<Progress, NodeId>): void {
  const subscribed = new Set(members.flatMap((member) => member.topics))
  for (const { topic, partitions } of topics)
    for (const progress of partitions) {
      const { status, backlog, undeliveredCount } = progress
      if (unfetched.has(progress)) {
        const detail = `No worker fetches from its leader. Check that the workers can reach broker ${unfetched.get(progress)}, and read their logs.`
        progress.blockage = { detail, forMs: Math.floor(backlog?.lagMs ?? 0) }
      }
      // Report a blockage only if it has lasted, records may be waiting, a member subscribes to the topic, and no `pauseReason` already
      // explains the wait.
      const mayHaveWaiting = undeliveredCount !== 0 || (status?.availableCount ?? 0) > 0
      const isLasting = (progress.blockage?.forMs ?? 0) >= BLOCKED_AFTER_MS
      if (!(isLasting && mayHaveWaiting && subscribed.has(topic)) || status?.pauseReason)
        progress.blockage = undefined
    }
}

function storedProgress(view: SharePartitionView): Progress {
  const status = view.summary && { ...view.summary, pauseReason: null, deadLetterError: null }
  return { ...view, status, undeliveredCount: status === null && view.start.type === 'end' ? 0 : null }
}

function partitionsOf({ topics }: Group): { readonly topicId: TopicId; readonly progress: Progress }[] {
  return topics.flatMap(({ topicId, partitions }) => partitions.map((progress) => ({ topicId, progress })))
}

/**
 * Asks the leaders for the current status and blockage of each share partition, and writes them into `groups`. Late responses are ignored.
 * @returns the partitions for which their leader reports nothing, which means that no worker fetches them, each with that leader
 */
async function addLiveStatus(
  groups: readonly Group[],
  context: GroupsContext,
): Promise<ReadonlyMap<Progress, NodeId>> {
  const unfetched = new Map<Progress, NodeId>()
  const { environment, registry, peers } = context
  const image = registry.appliedImage
  const groupsByLeader = new Map<NodeId, Set<Group>>()
  for (const group of groups)
    for (const { topicId, progress } of partitionsOf(group)) {
      const leaderId = partitionOf(image, { topicId, partition: progress.partition })?.leader ?? null
      // A leader epoch of -1 means that no leader has ever loaded the partition. Without members, there is then nothing to ask.
      if (leaderId !== null && (progress.leaderEpoch >= 0 || group.members.length > 0))
        groupsByLeader.set(leaderId, (groupsByLeader.get(leaderId) ?? new Set<Group>()).add(group))
    }
  let isOverdue = false
  // Asks one leader about one group after the other. Several calls share `waiting`, which limits the requests in flight to that leader.
  const query = async (leaderId: NodeId, waiting: Group[]): Promise<void> => {
    for (let group = waiting.pop(); group !== undefined; group = waiting.pop()) {
      const request = { groupId: group.groupId }
      const { body } = await peers.toBroker(leaderId, describeSharePartitions, request, {
        timeoutMs: STATUS_TIMEOUT_MS,
      })
      if (isOverdue) return
      const blockages = new Map(
        body.blockages?.map((each) => [partitionKey(each.topicId, each.partition), each]),
      )
      const live = new Map(body.partitions.map((each) => [partitionKey(each.topicId, each.partition), each]))
      for (const { topicId, progress } of partitionsOf(group)) {
        const { partition } = progress
        const key = partitionKey(topicId, partition)
        const found = live.get(key)
        if (body.blockages !== undefined && partitionOf(image, { topicId, partition })?.leader === leaderId) {
          progress.blockage = blockages.get(key)
          if (found === undefined && !blockages.has(key)) unfetched.set(progress, leaderId)
        }
        // Each load or reset raises the state epoch. A leader with another epoch than the coordinator's describes a different state.
        if (found?.stateEpoch !== progress.stateEpoch) continue
        progress.status = found.status
        progress.idleMs = found.idleMs
      }
    }
  }
  const queries = [...groupsByLeader].flatMap(([leaderId, ofLeader]) => {
    const waiting = [...ofLeader]
    return waiting.slice(0, REQUESTS_PER_LEADER_MAX).map(() => query(leaderId, waiting))
  })
  await settledWithin(environment.clock, queries, STATUS_TIMEOUT_MS)
  isOverdue = true
  return unfetched
}

async function addUndeliveredCounts(groups: readonly Group[], { lagMeter }: GroupsContext): Promise<void> {
  const measured = groups.flatMap(partitionsOf).flatMap(({ topicId, progress }) => {
    const offset = firstUndeliveredOffset(progress)
    // With the stored leader epoch, the lag meter detects whether the log has lost records since. That is needless if the leader has loaded
    // the state, which `idleMs` shows, because it has then compared the state with its log.
    const leaderEpoch = progress.idleMs === undefined ? progress.storedInEpoch : undefined
    const { partition } = progress
    return offset === null ? [] : [{ progress, position: { topicId, partition, offset, leaderEpoch } }]
  })
  const measurements: Promise<void>[] = []
  for (let start = 0; start < measured.length; start += PARTITIONS_PER_REQUEST_MAX) {
    const chunk = measured.slice(start, start + PARTITIONS_PER_REQUEST_MAX)
    // `relay` has the partitions of other brokers measured by their leaders. The age of the oldest record is measured too (`lagMs`).
    const request = { relay: true, skipsAges: false, positions: chunk.map(({ position }) => position) }
    measurements.push(
      lagMeter.measure(request).then((lags) => {
        for (const [i, { progress, position }] of chunk.entries()) {
          const backlog = lags[i] ?? undefined
          progress.undeliveredCount = backlog && position.offset <= backlog.highWatermark ? backlog.lag : null
          progress.backlog = backlog
        }
      }),
    )
  }
  await Promise.all(measurements)
}

/** null if the leader has yet to choose the offset at which the queue starts. */
function firstUndeliveredOffset({ status, start }: Progress): Offset | null {
  // The status's `endOffset` is where the delivered records end, not where the log does.
  return status?.endOffset ?? (start.type === 'beginning' ? 0 : null)
}
