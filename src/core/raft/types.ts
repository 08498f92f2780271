// The types that RaftNode, the pure core of Raft, exchanges with its driver, the shell. The node hands out its work in batches, each a
// `Ready`. The driver writes them to the disk, sends their messages, applies their committed entries, and reports what has become durable.
import type { Entry, Message, VoterKey } from './messages.ts'

export type { Entry, VoterKey } from './messages.ts'

/** The latest term and the vote cast in it, which must survive a crash. A new node starts with 0 and null. */
export interface HardState {
  readonly term: number
  readonly votedFor: number | null
}

/** Two logs that contain the same index and term are identical up to that entry (Log Matching). */
export interface EntryId {
  readonly index: number
  readonly term: number
}

/** The state machine's state up to and including `index`. `data` is opaque to Raft and must not be modified. */
export interface Snapshot extends EntryId {
  readonly data: Uint8Array
  /** The voter set as of `index`; absent if the initial voters never changed. */
  readonly voters?: readonly VoterKey[]
}

/** Identifies the state that a Ready persists. The driver passes it to RaftNode.onPersisted once that state is durable. */
export interface PersistToken extends HardState {
  readonly lastIndex: number
  readonly lastTerm: number
}

/** A batch of work for the driver. Several Readys may be in flight, but they must become durable in order. */
export interface Ready {
  /**
   * Set if the term or vote changed. Persist it before or together with `entries`: a node refuses to start if its log has a
   * higher term than its hard state, which is indistinguishable from a lost vote.
   */
  readonly hardState: HardState | null
  /**
   * A snapshot from the leader, which replaces the whole stored log. Persist it before `entries`. A crash must leave either the
   * old log or the snapshot, never a log with a gap.
   */
  readonly snapshot: Snapshot | null
  /** Entries to persist. If the first index is already stored, truncate the stored log from there first. */
  readonly entries: readonly Entry[]
  /** Messages to send immediately, so that the leader replicates in parallel with its own write. */
  readonly messages: readonly Message[]
  /** Messages to send once this Ready and all earlier ones are durable. */
  readonly messagesAfterPersist: readonly Message[]
  /** A durable snapshot that replaces the whole state before `committed` is applied. */
  readonly restored: Snapshot | null
  /** Committed, locally durable entries to apply in order. Each is returned once per process lifetime. */
  readonly committed: readonly Entry[]
  /** Ids from readIndex() that can be served after applying `committed`. Reads pending when leadership ends are dropped. */
  readonly reads: readonly number[]
  /** Pass to RaftNode.onPersisted once the data is durable; null if there is nothing to persist. */
  readonly persistToken: PersistToken | null
}

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

interface NotLeader {
  readonly kind: 'not-leader'
  readonly leader: number | null
}

/**
 * `accepted`: appended but not committed, so a later leader may still overwrite it. `overloaded`: too many uncommitted bytes.
 * `transferring`: a leadership transfer to `to` is in progress.
 */
export type ProposeResult =
  | { readonly kind: 'accepted'; readonly index: number; readonly term: number }
  | NotLeader
  | { readonly kind: 'overloaded' }
  | { readonly kind: 'transferring'; readonly to: number }

/** Adds or removes one voter. Replacing a lost disk takes two changes. */
export interface VoterChange {
  readonly kind: 'add' | 'remove'
  readonly voter: VoterKey
}

export type VoterChangeRejection =
  /** No entry of this leader's term is committed yet (RAFT-20). Temporary. */
  | 'term-not-committed'
  /** The previous change is not committed yet (RAFT-21). Temporary. */
  | 'change-pending'
  /** The node is already a voter with this directory id. */
  | 'already-voter'
  /** The node is a voter with another directory id, which must be removed first. */
  | 'other-directory'
  /** No voter has that node id and directory id. */
  | 'unknown-voter'
  | 'last-voter'
  | 'too-many-voters'
  /** The node has not joined as a learner, or lags too far behind (RAFT-24). */
  | 'not-caught-up'
  /** No majority of the remaining voters has responded recently. */
  | 'quorum-at-risk'

export type VoterChangeResult =
  | ProposeResult
  | { readonly kind: 'refused'; readonly reason: VoterChangeRejection }

type LeaderTransferRejection =
  | 'unknown-voter'
  | 'is-leader'
  | 'transferring'
  /** The target has not responded recently, or lags too far behind. */
  | 'not-caught-up'

/** A started leadership transfer can still fail (see RaftNode.transferLeadership). */
export type LeaderTransferResult =
  | { readonly kind: 'started' }
  | NotLeader
  | { readonly kind: 'refused'; readonly reason: LeaderTransferRejection }

/** `accepted`: `Ready.reads` will contain the id, unless leadership is lost. `overloaded`: too many pending reads. */
export type ReadIndexResult =
  | { readonly kind: 'accepted'; readonly read: number }
  | NotLeader
  | { readonly kind: 'overloaded' }

/** The leader's view of a follower, for status reports. */
export interface FollowerStatus {
  readonly id: number
  readonly directoryId: string
  readonly isVoter: boolean
  /** The follower's durable log is known to match the leader's up to this index. */
  readonly matchIndex: number
  /** Monotonic time of the follower's last response. */
  readonly lastContactMs: number
  /** Whether the node is caught up enough to be promoted to voter. */
  readonly isCaughtUp: boolean
}
