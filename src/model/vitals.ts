// What a node finds out about its own disk and its share of the CPU, and tells the other nodes (ADR 121).
//
// A node whose disk is much worse than those of its peers *sidelines* itself. It then gives up its leaderships, its places in the ISRs and
// the role of the active controller, wherever the others can go on without it.
import { boolean, type Infer, integer, nullable, oneOf, struct, text } from '../base/schema.ts'
import type { NodeId } from './ids.ts'
import type { Finding } from './problems.ts'

const DISK_FAULTS = ['recovering', 'slow', 'stalled'] as const

/**
 * Why a node is sidelined. A `stalled` disk does not complete a call, a `slow` one completes them late, and a `recovering` one is well
 * again, but not yet for long enough.
 */
export const diskFaultSchema = oneOf(DISK_FAULTS)

export type DiskFault = Infer<typeof diskFaultSchema>

/** 0 without a fault. A sidelined node takes the place of one with a higher rank, where no good node is left for it. */
export function faultRank(fault: DiskFault | undefined): number {
  return fault === undefined ? 0 : DISK_FAULTS.indexOf(fault) + 1
}

export const vitalsSchema = struct({
  /** Null unless the node is sidelined. */
  sidelined: nullable(
    struct({
      fault: diskFaultSchema,
      /** What the node has measured, such as "a call did not return within 2.5 s". */
      evidence: text(200),
    }),
  ),
  /** The process has stood still a moment ago, which explains the timeouts that it has had or caused. */
  wasPaused: boolean(),
  /** The process keeps getting too little CPU time. */
  isStarved: boolean(),
})

export type Vitals = Infer<typeof vitalsSchema>

const figureSchema = integer(0, Number.MAX_SAFE_INTEGER)

export const diskTimesSchema = struct({
  /** The median time of the last three fsyncs. */
  usualMs: figureSchema,
  /** The longest time that a call has taken in the last 5 to 10 s, or is taking. It also grows while no fsync completes. */
  longestMs: figureSchema,
  /** The bytes read and written. */
  bytesPerSecond: figureSchema,
  /** `suspect`: the node finds its disk slower than those of its peers, but has not found that for long enough. */
  standing: oneOf(['good', 'suspect', 'sidelined', 'recovering']),
})

export type DiskTimes = Infer<typeof diskTimesSchema>

/** A starved node may fail to answer a health check, so the active controller reports it too. Equal texts are merged. */
export function starvedFinding(nodeId: NodeId): Finding {
  return {
    code: 'cpu-starved',
    message: `Node ${nodeId} gets too little CPU time, so it responds late, and writes to its partitions are slow`,
    advice: `Raise its CPU limit, or stop what else uses its machine, and check that it does not swap. Until then, stop node ${nodeId} if all other nodes are well: they take over its partitions.`,
    subject: { nodeId },
  }
}
