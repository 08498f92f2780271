// The progress of a move (ADR 116), which transfers all replicas, leaders and controller votes of a running cluster to other nodes, the
// targets. The former nodes end up as standbys, which copy every partition and the metadata, but hold no replica and have no vote.
import { integer, list, nullable, oneOf, struct, text } from '../../base/schema.ts'
import { nodeIdSchema } from '../id-schemas.ts'
import type { NodeId } from '../ids.ts'
import { STANDBYS_MAX } from '../limits.ts'

export const MOVE_WAIT_MAX_CHARACTERS = 1_000

/** The progress of `cluster.moveTo`. */
export interface MoveProgress {
  /**
   * `partitions`: the targets catch up, and take over each partition. `votes`: the controller quorum moves. `points`: the former
   * nodes are standbys, and store their first consistent point.
   */
  readonly stage: 'partitions' | 'votes' | 'points' | 'done'
  /** The number of partitions in the cluster. */
  readonly partitions: number
  /** The partitions whose leader and synchronous replicas are all on the targets. */
  readonly partitionsMoved: number
  /** The standbys of the cluster, which include the former nodes from the stage `points` on. */
  readonly standbys: readonly NodeId[]
  /** What the move waits for, as a sentence; null if it does not wait. */
  readonly waitingFor: string | null
}

const countSchema = integer(0, Number.MAX_SAFE_INTEGER)

export const moveProgressSchema = struct({
  /** The stages follow each other in this order. */
  stage: oneOf(['partitions', 'votes', 'points', 'done']),
  /** The number of partitions in the cluster. */
  partitions: countSchema,
  /** The partitions whose leader and synchronous replicas are all on the targets. */
  partitionsMoved: countSchema,
  /** The standbys of the cluster. */
  standbys: list(nodeIdSchema, STANDBYS_MAX),
  /** What the move waits for; null if it does not wait. */
  waitingFor: nullable(text(MOVE_WAIT_MAX_CHARACTERS)),
})
