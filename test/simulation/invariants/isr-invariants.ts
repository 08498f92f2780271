// Invariants between the ISR that a leader counts and the replicas that have the records.
import type { Partition } from '../../../src/broker/partition/partition.ts'
import {
  type ClusterImage,
  isInIsrOrElr,
  nonObserverReplicas,
  sameMembers,
} from '../../../src/core/metadata/cluster-image.ts'
import { minIsrOf } from '../../../src/core/metadata/eligible-replicas.ts'
import type { IsrState } from '../../../src/core/replication/isr.ts'
import { type NodeId, type Offset, type PartitionKey, partitionKey } from '../../../src/model/ids.ts'
import type { RunningNodeView } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from './violation.ts'

/** The known copies of one partition. */
interface Holders {
  /** The end of the counted records on each node, exclusive. For a stopped node, the last known one. */
  readonly counted: Map<NodeId, Offset>
  /** All records below this offset were found on enough nodes. */
  checkedTo: Offset
}

export class IsrInvariants {
  /** The ISR that the controller committed, by `key@partition epoch`. */
  readonly #committed = new Map<string, readonly NodeId[]>()
  /** The images whose partitions were recorded, by node. */
  readonly #noted = new Map<string, ClusterImage>()
  readonly #counted = new WeakMap<Partition, IsrState>()
  /** Whether this event brought a new image. */
  #hasNoted = false
  readonly #holders = new Map<PartitionKey, Holders>()
  /** The copies of a node before its disk was replaced. They existed, so the view of their leader was correct. */
  readonly #lost = new Map<NodeId, ReadonlyMap<PartitionKey, Offset>>()

  /**
   * Checks all partitions. Call it after every event.
   * @param context `touched`: the nodes that may have changed; `newest`: the newest committed metadata; `committedEnd`: the end
   * of all records that a partition ever committed
   * @throws InvariantViolation
   */
  check(
    nodes: readonly RunningNodeView[],
    context: {
      readonly touched: readonly RunningNodeView[]
      readonly newest: ClusterImage | null
      readonly committedEnd: (key: PartitionKey) => Offset
    },
  ): void {
    const { newest, touched } = context
    this.#hasNoted = false
    for (const { id, server } of touched) {
      this.#note(`controller ${id}`, server.controller?.image)
      this.#note(`broker ${id}`, server.broker?.image)
      for (const partition of server.broker?.registry.hostedPartitions ?? []) {
        this.#holdersOf(partition.key).counted.set(id, countedOffsetOf(partition, newest))
      }
    }
    // A leader may have counted uncommitted records earlier, which shows only now by the copies of other nodes.
    for (const { id, server } of this.#hasNoted ? nodes : touched) {
      for (const partition of server.broker?.registry.hostedPartitions ?? []) {
        if (isMember(id, partition, newest)) {
          checkMember(id, partition, { newest, committedEnd: context.committedEnd(partition.key) })
        }
        if (partition.leader === null) continue
        this.#checkCounted(id, partition)
        this.#checkHolders(id, partition, server.broker!.image)
      }
    }
  }

  /** Records that the disk of a node was replaced by an empty one. */
  diskReplaced(id: NodeId): void {
    const before = this.#lost.get(id)
    const held = [...this.#holders].map(
      ([key, { counted }]) => [key, Math.max(counted.get(id) ?? 0, before?.get(key) ?? 0)] as const,
    )
    this.#lost.set(id, new Map(held))
  }

  /** The ISR that a leader calls committed is the one that the controller committed (INV-6). A proposal does not count before. */
  #checkCounted(id: NodeId, partition: Partition): void {
    const state = partition.leader!.stateMachine.isr
    // States are immutable, so an unchanged state needs no check.
    if (this.#counted.get(partition) === state && !this.#hasNoted) return
    this.#counted.set(partition, state)
    const { partitionEpoch, isr } = state
    const committed = this.#committed.get(`${partition.key}@${partitionEpoch}`)
    demand(
      committed === undefined || sameMembers(committed, isr),
      'INV-6',
      () =>
        `${partition.key}: the leader node ${id} counts the ISR ${isr.join(',')} as that of partition epoch ${partitionEpoch}, committed was ${committed!.join(',')}`,
    )
  }

  /**
   * Records are committed only when min.insync.replicas synchronous replicas hold them, on their disks where fsync counts (REP-20). The
   * check uses what the leader has heard of its followers.
   */
  #checkHolders(id: NodeId, partition: Partition, applied: ClusterImage): void {
    const { key, highWatermark } = partition
    const holders = this.#holdersOf(key)
    if (highWatermark <= holders.checkedTo) return
    const topic = applied.topics.get(partition.topicId)
    const image = topic?.partitions[partition.partition]
    if (topic === undefined || image === undefined) return
    // A role can start before the broker publishes the image that lists its replicas. The check then follows with that image.
    if (image.leaderEpoch < partition.leader!.leaderEpoch) return
    const replicas = nonObserverReplicas(image)
    const needed = minIsrOf(topic, image)
    const having = replicas.filter(
      (replica) =>
        Math.max(holders.counted.get(replica) ?? 0, this.#lost.get(replica)?.get(key) ?? 0) >= highWatermark,
    )
    demand(
      having.length >= needed,
      'REP-20',
      () =>
        `${key}: the leader node ${id} calls everything below ${highWatermark} committed, which only ${having.length} replicas hold (${having.join(',')}) where min.insync.replicas asks for ${needed}`,
    )
    holders.checkedTo = highWatermark
  }

  #note(who: string, image: ClusterImage | undefined): void {
    if (image === undefined || this.#noted.get(who) === image) return
    this.#noted.set(who, image)
    this.#hasNoted = true
    for (const { topicId, partitions } of image.topics.values()) {
      for (const { partition, partitionEpoch, isr } of partitions) {
        const name = `${partitionKey(topicId, partition)}@${partitionEpoch}`
        if (!this.#committed.has(name)) this.#committed.set(name, isr)
      }
    }
  }

  #holdersOf(key: PartitionKey): Holders {
    let holders = this.#holders.get(key)
    if (holders === undefined) {
      holders = { counted: new Map(), checkedTo: 0 }
      this.#holders.set(key, holders)
    }
    return holders
  }
}

function isMember(id: NodeId, hosted: Partition, image: ClusterImage | null): boolean {
  const partition = image?.topics.get(hosted.topicId)?.partitions[hosted.partition]
  return partition !== undefined && isInIsrOrElr(partition, id)
}

/** The end of the counted records of a replica: all written ones, until the metadata say that counted records are fsynced. */
function countedOffsetOf(hosted: Partition, image: ClusterImage | null): Offset {
  const partition = image?.topics.get(hosted.topicId)?.partitions[hosted.partition]
  const { log } = hosted
  return partition?.synced === false ? log.logEndOffset : log.flushedOffset
}

/**
 * Every eligible replica, in ISR or ELR, has all counted records that were ever committed (INV-5). This holds at every moment: a
 * replica that joins too early catches up within milliseconds, unless the leader dies in between.
 */
function checkMember(
  id: NodeId,
  partition: Partition,
  context: { readonly newest: ClusterImage | null; readonly committedEnd: Offset },
): void {
  const countedOffset = countedOffsetOf(partition, context.newest)
  demand(
    countedOffset >= context.committedEnd,
    'INV-5',
    () =>
      `${partition.key}: node ${id} may be elected and holds all below ${countedOffset}, but ${context.committedEnd} was committed`,
  )
}
