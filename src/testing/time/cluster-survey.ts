// `advanceTime` and `whenIdle` of a test cluster must know whether the cluster is still busy. A survey inspects all in-process brokers at
// one instant, for the work that no single broker or worker can see: failovers, replication, and records on their way to a worker. It
// reports each piece of such work as an `Activity`.
import type { Activity, Subscription } from '../../base/clock.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { LeaderRole } from '../../broker/partition/leader-role.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../../core/metadata/cluster-image.ts'
import { type NodeId, partitionKey } from '../../model/ids.ts'
import { isInternalTopicName, TIMERS_TOPIC } from '../../model/topic-name.ts'

/** A segment's age counts from its first append, which is a little later than the record's timestamp. */
const APPEND_LATENCY_MAX_MS = 1_000

/** The running nodes by id; null for one that is starting. */
export type RunningBrokers = ReadonlyMap<NodeId, BrokerNode | null>

interface LedPartition {
  readonly topic: string
  readonly broker: BrokerNode
  readonly role: LeaderRole
}

export class ClusterSurvey {
  /**
   * The brokers that are ready and not fenced. A fenced broker is not waited for, because a test may keep it cut off for as long as it
   * likes.
   */
  readonly serving = new Map<NodeId, BrokerNode>()
  readonly #running: RunningBrokers
  readonly #image: ClusterImage | undefined

  constructor(running: RunningBrokers) {
    this.#running = running
    this.#image = [...running.values()]
      .flatMap((broker) => broker?.newestImage ?? [])
      .sort((a, b) => b.metadataOffset - a.metadataOffset)[0]
    for (const [id, broker] of running)
      if (broker?.isReady && this.#image?.brokers.get(id)?.fenced === false) this.serving.set(id, broker)
  }

  /** The partitions of the application's topics that have a leader. */
  *ledPartitions(): Iterable<LedPartition> {
    for (const topic of this.#image?.topics.values() ?? []) {
      if (isInternalTopicName(topic.name)) continue
      for (const partition of topic.partitions) {
        const led = this.#findLeader(topic, partition)
        if (led !== null) yield led
      }
    }
  }

  /** The brokers' work in progress: applying metadata, electing leaders and replicating. */
  *brokerActivities(): Iterable<Activity> {
    if (this.serving.size === 0) yield { what: 'no broker is ready' }
    for (const [id, broker] of this.serving)
      if (broker.image.metadataOffset < this.#image!.metadataOffset)
        yield { what: `broker ${id} lacks the latest metadata` }
    for (const topic of this.#image?.topics.values() ?? []) {
      for (const partition of topic.partitions) {
        const state = this.#unsettledState(topic, partition)
        if (state !== null) yield { what: `partition ${partition.partition} of ${topic.name} ${state}` }
      }
    }
  }

  /**
   * Makes lagging followers ask for the leader's high watermark, and reports them as busy. A replica erases and compacts only below its own
   * high watermark, and a leader sends that late unless the follower asks for it.
   */
  *requestHighWatermarks(): Iterable<Activity> {
    for (const topic of this.#image?.topics.values() ?? [])
      for (const partition of topic.partitions) {
        const role = this.#findLeader(topic, partition)?.role
        if (role === undefined || role.stateMachine.isBelowMinIsr) continue
        if (!role.log.compaction.isEnabled && !role.limits.keyPartition) continue
        for (const id of partition.isr) {
          const key = partitionKey(topic.topicId, partition.partition)
          const follower = this.serving.get(id)?.registry.find(key)?.follower
          if (!follower || follower.highWatermark >= role.highWatermark) continue
          follower.replica.onConsumerRead()
          yield { what: `partition ${partition.partition} of ${topic.name} is being replicated` }
        }
      }
  }

  /**
   * The partitions that the subscribed workers have yet to reach or to read. A subscription's `owned` lists the assigned partitions of a
   * group's worker, and is null for a queue's worker. `nextOffset` is null while the worker takes no records from the partition, and
   * `nextOffsetOf` returns undefined if the worker does not own it.
   */
  *workerActivities(subscriptions: readonly Subscription[]): Iterable<Activity> {
    for (const { topic, broker, role } of this.ledPartitions()) {
      const { topicId, partition } = role
      const name = `partition ${partition} of ${topic}`
      const nextOffsetOf = ({ owned }: Subscription): number | null | undefined =>
        owned?.find((one) => one.topic === topic && one.partition === partition)?.nextOffset
      const readers = subscriptions.filter(({ topics }) => topics.includes(topic))
      for (const reader of readers) {
        const { group } = reader
        if (reader.owned === null) {
          const isLoaded = [...broker.shares.loadedPartitions()].some(
            (one) => one.groupId === group && one.topicId === topicId && one.partition === partition,
          )
          if (!isLoaded) yield { what: `no worker of queue ${group} has reached ${name}` }
        } else if ((nextOffsetOf(reader) ?? Number.POSITIVE_INFINITY) < role.bounds.lastStableOffset) {
          yield { what: `a worker of group ${group} has yet to read ${name}` }
        } else if (!readers.some((one) => one.group === group && nextOffsetOf(one) !== undefined)) {
          // Either the group is rebalancing, or the owner runs in another process. With a `progress`, the option `handlerWait` applies.
          yield { what: `no worker of group ${group} in this process owns ${name}`, progress: '' }
        }
      }
    }
  }

  /** How many jobs wait in the partitions that the queue has loaded. It is an upper bound, because offsets without a record count too. */
  waitingJobCount(queue: string): number {
    let count = 0
    for (const { shares, registry } of this.serving.values())
      for (const { groupId, topicId, partition, status } of shares.loadedPartitions()) {
        const role = groupId === queue ? registry.find(partitionKey(topicId, partition))?.leader : null
        if (role) count += status.availableCount + Math.max(0, role.highWatermark - status.endOffset)
      }
    return count
  }

  /** The next wall time at which a log becomes compactable. Tombstones expire only `delete.retention.ms` after that compaction. */
  nextCompactionAtMs(afterMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const { role } of this.ledPartitions()) {
      if (!role.log.compaction.isEnabled) continue
      const { segmentMs, minCompactionLagMs, maxCompactionLagMs } = role.log.settings
      const newestMs = role.log.retentionStats.knownNewestTimestampMs
      for (const ageMs of [segmentMs, minCompactionLagMs, maxCompactionLagMs]) {
        const atMs = newestMs + (ageMs ?? 0) + APPEND_LATENCY_MAX_MS
        if (ageMs && atMs > afterMs) nextMs = Math.min(nextMs, atMs)
      }
    }
    return nextMs
  }

  #findLeader({ name, topicId }: TopicImage, { partition, leader }: PartitionImage): LedPartition | null {
    const broker = leader === null ? undefined : this.serving.get(leader)
    const role = broker?.registry.find(partitionKey(topicId, partition))?.leader
    return broker && role ? { topic: name, broker, role } : null
  }

  /** What the partition is busy with, as text; null if it is settled, or if waiting would not help, as below min.insync.replicas. */
  #unsettledState(topic: TopicImage, partition: PartitionImage): string | null {
    const role = this.#findLeader(topic, partition)?.role
    if (role === undefined) {
      const isReplicaStarting = partition.replicas.some(
        (id) => this.#running.has(id) && !this.serving.has(id),
      )
      const staysOffline = partition.leader === null && !isReplicaStarting
      return staysOffline && topic.name !== TIMERS_TOPIC ? null : 'has no leader'
    }
    const { log, bounds, stateMachine } = role
    if (stateMachine.isBelowMinIsr) return null
    // Followers serve reads too, and each compacts only below its own high watermark.
    const isCompacted = log.compaction.isEnabled && !isInternalTopicName(topic.name)
    const isFollowerBehind = partition.isr.some((id) => {
      const replica = this.serving.get(id)?.registry.find(partitionKey(topic.topicId, partition.partition))
      if (!replica) return false
      return (
        replica.log.logStartOffset < log.logStartOffset ||
        (isCompacted && replica.highWatermark < bounds.highWatermark)
      )
    })
    // The log end offset leaves out appends that wait for the disk, as during a segment roll.
    return bounds.highWatermark < log.endOffsetWithQueued || isFollowerBehind ? 'is being replicated' : null
  }
}
