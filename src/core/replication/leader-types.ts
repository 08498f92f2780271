// The options, events and results of PartitionLeader, through which its shell (broker/partition/leader-role.ts) talks to it.
import type { ErrorName } from '../../model/error-codes.ts'
import type { BrokerEpoch, LeaderEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { DivergingEpoch } from './fetch-check.ts'
import type { IsrProposal } from './isr.ts'
import type { IsrManagerOptions } from './isr-manager.ts'
import type { FetchRequest, InitialLogState } from './partition-follower.ts'

/** `logEndOffset` becomes the leader epoch start offset, and `epochs` must already contain this leader epoch (REP-08). */
export interface PartitionLeaderOptions extends IsrManagerOptions, InitialLogState {
  /** All replicas, including this broker. */
  readonly replicas: readonly NodeId[]
  readonly observers?: readonly NodeId[]
  /** The eligible leader replicas when this leadership began. */
  readonly elr?: readonly NodeId[]
  /** The configured min.insync.replicas. The effective value is capped at the number of synchronous replicas (all but the observers). */
  readonly minInsyncReplicas: number
  /** flush.messages: if 1, only fsynced records count toward the high watermark; if higher, written records count too. */
  readonly flushMessages: number
  /**
   * An unclean election or a forced recovery may give up committed records, which a follower may still have. This returns the leader epoch
   * that began with the last such event, so the follower may discard records of earlier epochs. It returns -1, the default, if there was no
   * such event, or if the follower has been in the ISR since, which shows that its log matches the new history.
   */
  readonly discardableBelowEpochOf?: (replicaId: NodeId) => LeaderEpoch
}

/** The effects of an event, for LeaderRole to execute. */
export interface LeaderUpdate {
  readonly highWatermark: Offset
  /** If true, complete delayed produce requests, wake parked fetches and notify the followers. */
  readonly highWatermarkAdvanced: boolean
  /**
   * An ISR change to send to the controller; pass the response to `onIsrResponse`. Once a request has been resent, the controller must
   * never process the original. If it rejected the resend, the leader would stop waiting for the proposed replica. A late commit of the
   * original would then add that replica to the ISR, although it may lack committed records.
   */
  readonly isrProposal: IsrProposal | null
}

export interface FollowerFetch extends FetchRequest {
  /** Taken from the authenticated connection, never from the request body. */
  readonly replicaId: NodeId
  readonly brokerEpoch: BrokerEpoch
  /** The follower's durable log start offset. Default 0. */
  readonly logStartOffset?: Offset
  /** Whether the follower's log is corrupt; it cannot join the ISR until repaired. Default false. */
  readonly isDamaged?: boolean
  readonly nowMs: number
}

/** The records at the start of the log that no follower needs, because they are deleted or in the object store. */
export interface UnneededRecords {
  /** The start of the leader's local log. It can be ahead of `logStartMoved` while a deletion is in progress. */
  readonly deletedBelow: Offset
  /** The object store has the records below this offset; null if the log has no objects. */
  readonly objectsEndOffset: Offset | null
}

/** A follower's notification of an fsync, sent while its fetch is parked. */
export interface FollowerFlush {
  readonly replicaId: NodeId
  readonly brokerEpoch: BrokerEpoch
  readonly leaderEpoch: LeaderEpoch
  readonly flushedOffset: Offset
  /** Set if the follower has appended batches since its fetch, and need not fetch again. */
  readonly logEndOffset?: Offset | undefined
  readonly nowMs: number
}

export type FollowerFetchResult =
  | { readonly kind: 'error'; readonly code: ErrorName }
  | DivergingEpoch
  | ({ readonly kind: 'accepted' } & LeaderUpdate)

/** The leader's view of one replica. Offsets are -1 until reported in this leader epoch. */
export interface ReplicaDescription {
  readonly replicaId: NodeId
  readonly logEndOffset: Offset
  readonly flushedOffset: Offset
  /** The offset that counts toward the high watermark: the flushed offset, or the log end offset if flush.messages > 1. */
  readonly replicatedOffset: Offset
  /** When the replica was last caught up with the leader; null if never in this leader epoch. */
  readonly caughtUpAtMs: number | null
  readonly isObserver: boolean
  readonly inIsr: boolean
}
