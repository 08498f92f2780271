import { VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import { type ClusterImage, isBrokerActive, mayTakeReplicas } from '../cluster-image.ts'

/** The replicas of each new partition, the preferred leader first. */
export type Assignments = readonly (readonly NodeId[])[]

interface ExpectedCounts {
  readonly partitions: number
  /** Replicas per partition, including the observers, which come last. */
  readonly replicasIncludingObservers: number
  readonly replicationFactor: number
}

/**
 * Validates the replicas that a request names for new partitions, in place of the controller's own placement. Returns them with the
 * inactive brokers moved to the end, where enough others are active.
 */
export function checkedAssignments(
  image: ClusterImage,
  assignments: Assignments,
  expected: ExpectedCounts,
): Assignments {
  if (assignments.length !== expected.partitions) {
    throw new VltavaError(
      'INVALID_REPLICA_ASSIGNMENT',
      `There are ${expected.partitions} new partitions, but ${assignments.length} lists of replicas. Give one list for each.`,
    )
  }
  for (const replicas of assignments) {
    const problem = invalidAssignmentReason(image, replicas, expected)
    if (problem !== null) {
      throw new VltavaError(
        'INVALID_REPLICA_ASSIGNMENT',
        `The list of replicas [${replicas.join(', ')}] ${problem}.`,
      )
    }
  }
  return assignments.map((replicas) => withActiveSynchronous(image, replicas, expected.replicationFactor))
}

/** If enough of the brokers are active to fill the replication factor, the inactive ones become the observers. */
function withActiveSynchronous(
  { brokers }: ClusterImage,
  replicas: readonly NodeId[],
  replicationFactor: number,
): readonly NodeId[] {
  const active = replicas.filter((brokerId) => isBrokerActive(brokers.get(brokerId)))
  if (active.length < replicationFactor) return replicas
  return [...active, ...replicas.filter((brokerId) => !active.includes(brokerId))]
}

function invalidAssignmentReason(
  { brokers }: ClusterImage,
  replicas: readonly NodeId[],
  expected: ExpectedCounts,
): string | null {
  if (replicas.length !== expected.replicasIncludingObservers)
    return `must name ${expected.replicasIncludingObservers} brokers, like that of partition 0`
  if (new Set(replicas).size < replicas.length) return 'names a broker twice'
  for (const brokerId of replicas) {
    const broker = brokers.get(brokerId)
    if (broker === undefined)
      return `names the unknown broker ${brokerId}. Known brokers: [${[...brokers.keys()].join(', ')}]`
    if (broker.isStandby) return `names broker ${brokerId}, which is a standby`
    if (!mayTakeReplicas(broker)) return `names broker ${brokerId}, which is cordoned. Uncordon it first`
  }
  const synchronous = replicas.slice(0, expected.replicationFactor)
  return synchronous.some((brokerId) => isBrokerActive(brokers.get(brokerId)))
    ? null
    : 'needs a broker that is alive, to lead'
}
