// Describes what a node has found out about its own disk and CPU time as findings. No I/O.
import { duration, plural } from '../../base/number-text.ts'
import { type ClusterImage, partitionsOf } from '../../core/metadata/cluster-image.ts'
import type { DiskCondition } from '../../core/replication/disk-judge.ts'
import type { NodeId } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { starvedFinding, type Vitals } from '../../model/vitals.ts'

const CHECK_THE_DISK = 'Check the device, its I/O limits, and what else uses it.'
const TAKEN_OVER = 'The other nodes have taken over wherever enough replicas are left.'
const NEEDED = 'Those partitions have too few other replicas in sync. Start their brokers that are down.'
const RETURNS = 'The node returns by itself once the disk is well. If it stays bad, replace the disk.'

/** @param image null on a node that is no broker */
export function* vitalsProblems(
  nodeId: NodeId,
  { report, diskCondition }: { readonly report: Vitals; readonly diskCondition: DiskCondition | null },
  image: ClusterImage | null,
): Iterable<NodeFinding> {
  if (report.isStarved) yield starvedFinding(nodeId)
  if (diskCondition === null) return
  const disk = `The disk of node ${nodeId}`
  if (diskCondition.kind === 'recovering') {
    yield {
      code: 'disk-slow',
      severity: 'degraded',
      message: `${disk} is well again, but the node is still sidelined (${diskCondition.evidence})`,
      advice: `It returns by itself in ${duration(Math.ceil(diskCondition.returnsInMs))} if the disk stays well. ${CHECK_THE_DISK}`,
    }
    return
  }
  const { kind, evidence } = diskCondition
  const isSidelined = report.sidelined !== null
  const held = image === null ? 0 : countHeldUp(image, nodeId)
  const what = `${disk} is ${kind}: ${evidence}`
  const waiting = held === 0 ? '' : `, but writes to ${plural(held, 'partition')} still wait for it`
  const stalledSeverity = held > 0 ? 'unavailable' : 'degraded'
  yield {
    code: kind === 'stalled' ? 'disk-stalled' : 'disk-slow',
    severity: kind === 'stalled' ? stalledSeverity : isSidelined ? 'degraded' : 'warning',
    message: isSidelined ? `${what}. The node is sidelined${waiting}` : what,
    advice: isSidelined
      ? `${held === 0 ? TAKEN_OVER : NEEDED} ${CHECK_THE_DISK} ${RETURNS}`
      : `Whatever needs this disk waits for it. Others take over only from a node whose disk stays much slower than most of theirs. ${CHECK_THE_DISK}`,
  }
}

/** The partitions that have the node in their ISR, whether it leads them or follows. */
function countHeldUp(image: ClusterImage, nodeId: NodeId): number {
  let count = 0
  for (const { partition } of partitionsOf(image)) if (partition.isr.includes(nodeId)) count++
  return count
}
