// This room decides the changes of the metadata: one file for each command of the controller. A decision reads the image and
// returns records and an answer. It changes nothing itself; the records take effect once they are committed.
import type { DirectoryId, MetadataOffset, NodeId } from '../../model/ids.ts'
import type { ClusterImage } from '../cluster-image.ts'
import type { Cause, MetadataRecord } from '../metadata-records.ts'
import type { NodesBelow } from '../readable-records.ts'

export interface DecisionContext {
  /** The speculative image: committed and everything proposed in this term. */
  readonly image: ClusterImage
  /** The metadata offset that the records will have. A registration uses it as the broker epoch. */
  readonly nextOffset: MetadataOffset
  /** The node that decides: the active controller. */
  readonly observerId: NodeId
  /** Wall clock in milliseconds, for causes only: no decision depends on it. */
  readonly wallMs: number
  /**
   * Nodes that cannot read a metadata version, for decisions that have an older alternative. The others need not ask:
   * readable-records.ts adapts their records.
   */
  readonly nodesBelow: NodesBelow
  /** The replicas that fit into the memory of each broker, as far as heartbeats have reported it to this controller. */
  readonly replicasMax?: ReadonlyMap<NodeId, number> | undefined
}

export interface Decision<Response> {
  /** One atomic batch; empty when nothing has to change. */
  readonly records: readonly MetadataRecord[]
  /** Holds once the records are committed. */
  readonly response: Response
  /** Set when the records change the voters. Raft must then agree that the change is safe now. */
  readonly voterChange?: VoterChange
}

/** Adds or removes one voter of the controller quorum. */
export interface VoterChange {
  readonly kind: 'add' | 'remove'
  readonly nodeId: NodeId
  readonly directoryId: DirectoryId
}

const DETAIL_MAX_CHARACTERS = 300

/** The cause of a record, as this controller saw it. */
export function causeOf(context: DecisionContext, kind: Cause['kind'], detail: string): Cause {
  return {
    kind,
    observerId: context.observerId,
    observedAtMs: context.wallMs,
    detail: detail.slice(0, DETAIL_MAX_CHARACTERS),
  }
}
