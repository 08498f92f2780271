// A broker that is cut off from the controller may miss an election, and would go on serving clients from an outdated replica.
// The *lease* limits that time (core/replication/leader-lease.ts has the rules). This file gathers the evidence for it.
//
// Each metadata fetch from the active controller renews the lease of all partitions. Without a controller, the broker polls the
// other brokers for elections that it has missed. It uses the API cluster-metadata, which every broker serves from memory.
import type { Clock } from '../../base/clock.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../../core/metadata/cluster-image.ts'
import { topicConfigOf } from '../../core/metadata/settings/topic-configs.ts'
import { LeaderLease, type Leadership, type LeasedPartition } from '../../core/replication/leader-lease.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { clusterMetadata } from '../../formats/protocol/cluster-metadata.ts'
import { VltavaError } from '../../model/errors.ts'
import type { MetadataOffset, NodeId, TopicId, TopicPartition } from '../../model/ids.ts'
import type { BrokerContext } from './broker-context.ts'

interface ReportedLeadership extends Leadership {
  /** The ISR and the eligible leader replicas (ELR), which may have grown since this broker's image. */
  readonly electable: readonly NodeId[]
}

interface PeerMetadata {
  readonly metadataOffset: MetadataOffset
  readonly leaderships: ReadonlyMap<TopicId, readonly ReportedLeadership[]>
}

export class LeaseKeeper {
  readonly #context: BrokerContext
  readonly #clock: Clock
  readonly #durationMs: number
  /** The ISR of a partition that this broker leads, with the proposed members, which the controller may have committed already. */
  readonly #maximalIsrOf: (partition: TopicPartition) => readonly NodeId[] | undefined
  readonly #lease: LeaderLease
  readonly #polledPeers = new Set<NodeId>()
  #image = EMPTY_IMAGE
  #needsLease = false
  /** The last metadata fetch, while the partitions have yet to apply its offset. The lease will then run from `requestedAtMs`. */
  #unappliedRenewal: { readonly offset: MetadataOffset; readonly requestedAtMs: number } | null = null
  /** The newest metadata that a peer has reported; null unless it is ahead of `#image`. */
  #peerMetadata: PeerMetadata | null = null

  constructor(
    context: BrokerContext,
    maximalIsrOf: (partition: TopicPartition) => readonly NodeId[] | undefined,
  ) {
    this.#context = context
    this.#clock = context.environment.clock
    this.#durationMs = context.settings.leaderLeaseMs
    this.#maximalIsrOf = maximalIsrOf
    this.#lease = new LeaderLease(context.nodeId, this.#durationMs)
  }

  /** Whether the lease holds for every partition, or this node needs none. If not, it can still hold for single partitions. */
  get coversAllPartitions(): boolean {
    return !this.#needsLease || this.#lease.coversAllPartitions(this.#clock.monotonicMs())
  }

  /** Whether the partition may have a leader that this broker has not heard of. The partition need not be hosted here. */
  hasExpired(target: TopicPartition): boolean {
    return !this.coversAllPartitions && this.possibleLeaders(target).length > 0
  }

  /** The other brokers that may lead the partition by now. The lease has expired if there are any. */
  possibleLeaders(target: TopicPartition): readonly NodeId[] {
    const partition = this.#describe(target)
    return partition === null ? [] : this.#lease.possibleLeaders(partition, this.#clock.monotonicMs())
  }

  /** The broker to which clients are sent once the partition's lease has expired; null while the lease holds. */
  redirectFor(target: TopicPartition): NodeId | null {
    if (!this.hasExpired(target)) return null
    return this.#lease.probableLeader(this.#describe(target)!, this.#clock.monotonicMs())
  }

  /** Renews the lease, but only once the partitions have applied the offset, because that metadata may end their leaderships. */
  onMetadataFetched(offset: MetadataOffset, requestedAtMs: number): void {
    this.#unappliedRenewal = { offset, requestedAtMs }
    this.#renewIfApplied()
  }

  onImagePublished(image: ClusterImage): void {
    this.#image = image
    // If this node is a voter, and there are at most two, it needs no lease: no election can be committed without it.
    const { voters } = image
    this.#needsLease = voters.length > 2 || !voters.some(({ nodeId }) => nodeId === this.#context.nodeId)
    if (this.#knownOffset === image.metadataOffset) this.#peerMetadata = null
    this.#renewIfApplied()
  }

  /** Call this several times within the lease's duration. It sends nothing while the controller responds. */
  tick(): void {
    const { nodeId, tasks } = this.#context
    if (!this.#needsLease || !this.#lease.needsConfirmations(this.#clock.monotonicMs())) return
    for (const peerId of this.#image.brokers.keys())
      if (peerId !== nodeId && !this.#polledPeers.has(peerId))
        tasks.spawn({ name: 'lease-confirmation', onError: 'fatal' }, () => this.#poll(peerId))
  }

  get #knownOffset(): MetadataOffset {
    return Math.max(this.#image.metadataOffset, this.#peerMetadata?.metadataOffset ?? 0)
  }

  #renewIfApplied(): void {
    const renewal = this.#unappliedRenewal
    if (renewal === null || renewal.offset > this.#image.metadataOffset) return
    this.#unappliedRenewal = null
    this.#lease.renew(renewal.requestedAtMs)
  }

  /**
   * Asks a peer whether it has newer metadata, and reads its leaders if so. The response counts as a *confirmation*: this broker now knows
   * of every election that the peer knew of. Confirmations from the replicas that could be elected keep a partition's lease alive without a
   * controller.
   */
  async #poll(peerId: NodeId): Promise<void> {
    const requestedAtMs = this.#clock.monotonicMs()
    this.#polledPeers.add(peerId)
    try {
      const { body } = await this.#requestMetadata(peerId, [])
      if (body.metadataOffset > this.#knownOffset) await this.#readLeaderships(peerId)
      this.#lease.confirm(peerId, requestedAtMs)
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
    } finally {
      this.#polledPeers.delete(peerId)
    }
  }

  /**
   * Reads which leaders a peer knows. The peer's newer offset alone proves no election, because the controllers may have failed
   * while they spread an unrelated change.
   */
  async #readLeaderships(peerId: NodeId): Promise<void> {
    const { body } = await this.#requestMetadata(peerId, null)
    if (body.metadataOffset <= this.#knownOffset) return
    const leaderships = new Map<TopicId, readonly ReportedLeadership[]>()
    for (const { topicId, partitions } of body.topics)
      if (topicId !== null)
        leaderships.set(
          topicId,
          partitions.map(({ leader, leaderEpoch, isr, elr }) => ({
            leader,
            leaderEpoch,
            electable: [...isr, ...elr],
          })),
        )
    this.#peerMetadata = { metadataOffset: body.metadataOffset, leaderships }
  }

  /** @param topics empty for the metadata offset alone, and null for all topics */
  #requestMetadata(
    peerId: NodeId,
    topics: [] | null,
  ): Promise<{ readonly body: ResponseOf<typeof clusterMetadata> }> {
    return this.#context.peers.toBroker(peerId, clusterMetadata, { topics }, { timeoutMs: this.#durationMs })
  }

  /**
   * What the lease's rules need to know of a partition; null if this broker's image lacks it. `candidates` has the leader, and the replicas
   * that could be elected. `reported` is undefined unless a peer has newer metadata. It is then the leadership that the peer knows, or
   * `deleted` if the peer no longer has the partition.
   */
  #describe(target: TopicPartition): LeasedPartition | null {
    const topic = this.#image.topics.get(target.topicId)
    const partition = topic?.partitions[target.partition]
    if (topic === undefined || partition === undefined) return null
    const { leader, leaderEpoch, replicas, elr, observers } = partition
    const isr = this.#maximalIsrOf(target) ?? partition.isr
    const isElectable = (id: NodeId): boolean =>
      isr.includes(id) ||
      elr.includes(id) ||
      (!observers.includes(id) && topicConfigOf(topic.configs).uncleanLeaderElection)
    const leaderships = this.#peerMetadata?.leaderships
    const reported = leaderships?.get(target.topicId)?.[target.partition]
    const electable = new Set([...replicas.filter(isElectable), ...(reported?.electable ?? [])])
    const successors = [...electable].filter((id) => id !== leader)
    return {
      leader,
      leaderEpoch,
      candidates: leader === null ? successors : [leader, ...successors],
      reported: leaderships && (reported ?? 'deleted'),
    }
  }
}
