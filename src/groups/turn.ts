// This folder decides about consumer groups: members, assignments and positions. Each call gets a turn, which holds the facts of
// the moment and collects the effects. A call that throws has changed nothing.
import type { PartitionKey, TopicId, TopicName } from '../model/ids.ts'
import type { Reply } from './classic-requests.ts'
import type { GroupRecord } from './group-records.ts'

export interface PartitionInfo {
  readonly key: PartitionKey
  /** The racks of its replicas. */
  readonly racks: readonly string[]
}

export interface TopicInfo {
  readonly topicId: TopicId
  readonly name: TopicName
  readonly partitions: readonly PartitionInfo[]
}

/** The topics of the cluster. A coordinator knows all that its predecessors knew, so a stored id without a topic was deleted. */
export interface TopicCatalog {
  byName(name: TopicName): TopicInfo | null
  byId(topicId: TopicId): TopicInfo | null
}

export interface GroupTimeouts {
  readonly sessionTimeoutMs: number
  readonly disconnectGraceMs: number
  readonly failoverGraceMs: number
  /** These three are for classic groups. */
  readonly initialRebalanceDelayMs: number
  readonly sessionTimeoutMinMs: number
  readonly sessionTimeoutMaxMs: number
}

export interface CoordinatorContext {
  /** Monotonic. */
  readonly nowMs: number
  readonly wallMs: number
  readonly catalog: TopicCatalog
  readonly timeouts: GroupTimeouts
  /** The memory that a commit may add. Default: no limit. */
  readonly freeOffsetBytes?: number
  /** The log must commit these before anyone gets an answer. Each prefix of them restores to a sound group. */
  readonly records: GroupRecord[]
  /** Members that should send a heartbeat now. */
  readonly notified: string[]
  readonly removed: { readonly memberId: string; readonly reason: string }[]
  readonly replies: Reply[]
}

export function newContext({
  nowMs,
  wallMs,
  catalog,
  timeouts,
  freeOffsetBytes = Number.POSITIVE_INFINITY,
}: Omit<CoordinatorContext, 'records' | 'notified' | 'removed' | 'replies'>): CoordinatorContext {
  return {
    nowMs,
    wallMs,
    catalog,
    timeouts,
    freeOffsetBytes,
    records: [],
    notified: [],
    removed: [],
    replies: [],
  }
}
