// The files in this directory implement the controller's commands as pure functions, which read the image and return metadata records and a
// response (like Kafka's ControllerResult). The records take effect once committed. This file has what they share.
import { type ErrorName, VltavaError } from '../../../model/errors.ts'
import type { DirectoryId, MetadataOffset, NodeId } from '../../../model/ids.ts'
import type { ClusterImage } from '../cluster-image.ts'
import { type Cause, DETAIL_MAX_CHARACTERS, type MetadataRecord } from '../metadata-records.ts'
import type { ClusterCapacity } from '../placement/broker-capacity.ts'
import type { NodesBelowVersion } from '../readable-records.ts'

export interface DecisionContext extends ClusterCapacity {
  /** The committed metadata plus every record proposed in this term. */
  readonly image: ClusterImage
  /** The metadata offset that the records will have. A registration uses it as the broker epoch. */
  readonly nextOffset: MetadataOffset
  /** The active controller's node id, for the `cause` field of records. */
  readonly observerId: NodeId
  /** Wall-clock time, used only for the `cause` field of records. */
  readonly wallMs: number
  /** Lists the nodes that do not support a metadata version, and so keep an upgrade from being finalized. */
  readonly nodesBelowVersion: NodesBelowVersion
}

export interface Decision<Response> {
  /** One atomic batch; empty when nothing has to change. */
  readonly records: readonly MetadataRecord[]
  /** The response to the request; valid only once the records are committed. */
  readonly response: Response
  /** Set if the records change the quorum's voters, so that Raft can check that the change is safe. */
  readonly voterChange?: VoterChange
}

export interface VoterChange {
  readonly kind: 'add' | 'remove'
  readonly nodeId: NodeId
  readonly directoryId: DirectoryId
}

export interface MetadataChangeResponse {
  readonly metadataOffset: MetadataOffset
}

export interface PartitionError {
  readonly code: ErrorName
  readonly detail: string
}

/** A decision that responds with the metadata offset of its records, or with the current one if there are none. */
export function decisionOf(
  { image, nextOffset }: DecisionContext,
  records: readonly MetadataRecord[],
): Decision<MetadataChangeResponse> {
  return { records, response: { metadataOffset: records.length === 0 ? image.metadataOffset : nextOffset } }
}

/** Why this controller made a change, and when. */
export function causeOf(context: DecisionContext, kind: Cause['kind'], detail: string): Cause {
  return {
    kind,
    observerId: context.observerId,
    observedAtMs: context.wallMs,
    detail: detail.slice(0, DETAIL_MAX_CHARACTERS),
  }
}

export function invalidRequest(detail: string): VltavaError {
  return new VltavaError('INVALID_REQUEST', detail)
}
