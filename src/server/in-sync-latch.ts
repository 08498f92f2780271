import type { ClusterImage, PartitionImage } from '../metadata/cluster-image.ts'
import { isBeingAdded } from '../metadata/reassignment.ts'
import type { NodeId } from '../model/ids.ts'

/**
 * Tells a rolling restart when it may go on: once this broker is back in the ISR of all its partitions. The result then stays,
 * because under heavy load every broker can lag on some partition, and a load balancer would drop all of them at once.
 */
export class InSyncLatch {
  readonly #brokerId: NodeId
  #hasBeenInSync = false

  constructor(brokerId: NodeId) {
    this.#brokerId = brokerId
  }

  /**
   * The reason names no topic, because the endpoint needs no authentication.
   * @param image must show this run of the broker as unfenced; an older image can still have the ISRs of the previous run
   */
  outOfSyncReason(image: Pick<ClusterImage, 'topics'>): string | null {
    if (this.#hasBeenInSync) return null
    let missing = 0
    for (const { partitions } of image.topics.values())
      for (const partition of partitions) if (mustRejoinIsr(partition, this.#brokerId)) missing++
    this.#hasBeenInSync = missing === 0
    if (missing === 0) return null
    return `the broker is not in the ISR of ${missing} ${missing === 1 ? 'partition' : 'partitions'} yet`
  }
}

/**
 * A partition without a leader does not count: nobody can join its ISR, so one lost broker would block a cold start for good.
 * Nor does a replica that a reassignment adds, because the original replicas still serve.
 */
function mustRejoinIsr(partition: PartitionImage, brokerId: NodeId): boolean {
  const { leader, replicas, isr, observers } = partition
  if (leader === null || !replicas.includes(brokerId) || isr.includes(brokerId)) return false
  return !observers.includes(brokerId) && !isBeingAdded(partition, brokerId)
}
