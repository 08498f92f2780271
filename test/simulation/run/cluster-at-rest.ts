// The state that a cluster must reach once all faults are over: all nodes are back, all replicas are equal, no topic is lost
// (SIM-12, SIM-14).
import type { Partition } from '../../../src/broker/partition/partition.ts'
import type { ClusterImage } from '../../../src/core/metadata/cluster-image.ts'
import { minIsrOf } from '../../../src/core/metadata/eligible-replicas.ts'
import { flushMessagesOf, topicConfigOf } from '../../../src/core/metadata/settings/topic-configs.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import {
  activeControllerImage,
  DATA_DIR,
  type SimulatedCluster,
  unhealthyReason,
} from '../../../src/testing/simulation/simulated-cluster.ts'
import { latestRecords } from '../invariants/latest-records.ts'
import { ReplicaLog, type StoredBatch } from '../invariants/replica-log.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import type { SimulationPlan } from './simulation-plan.ts'

export interface AtRestOptions {
  /** The node that stays down; null when all nodes come back. */
  readonly dead: NodeId | null
  readonly plan: Pick<SimulationPlan, 'topics'>
}

interface Replica {
  readonly id: NodeId
  readonly partition: Partition
}

export class ClusterAtRest {
  readonly #cluster: SimulatedCluster
  readonly #options: AtRestOptions
  #dead: NodeId | null

  constructor(cluster: SimulatedCluster, options: AtRestOptions) {
    this.#cluster = cluster
    this.#options = options
    this.#dead = options.dead
  }

  get dead(): NodeId | null {
    return this.#dead
  }

  /** Whether a partition has no leader because only the dead node is eligible. */
  needsTheDead(): boolean {
    const image = this.#image
    if (this.#dead === null || image === null) return false
    const partitions = [...image.topics.values()].flatMap((topic) => topic.partitions)
    return partitions.some(
      ({ leader, isr, elr }) => leader === null && [...isr, ...elr].every((id) => id === this.#dead),
    )
  }

  reviveTheDead(): void {
    this.#dead = null
  }

  /** The first reason why the cluster is not whole; null when it is. */
  whyNotWhole(): string | null {
    const excused = this.#dead === null ? [] : [this.#dead]
    return unhealthyReason(this.#cluster, { excused, topics: this.#options.plan.topics })
  }

  /** The first reason why replicas are not equal yet; null when all have the same end, fsynced and committed. */
  whyNotLevel(): string | null {
    const whole = this.whyNotWhole()
    if (whole !== null) return whole
    const unsynced = this.#whyNotSynced()
    if (unsynced !== null) return unsynced
    const { metadataOffset } = this.#image!
    for (const { id, server } of this.#observed()) {
      const applied = server.broker!.image.metadataOffset
      if (applied !== metadataOffset)
        return `broker ${id} has applied metadata to ${applied} of ${metadataOffset}`
    }
    for (const [key, replicas] of this.#replicas()) {
      const swapping = replicas.find(({ id }) => this.#isSwapping(id, key))
      if (swapping !== undefined) return `${key}: node ${swapping.id} is just replacing compacted segments`
      const appending = replicas.find(({ partition: { log } }) => log.endOffsetWithQueued > log.logEndOffset)
      if (appending !== undefined) return `${key}: node ${appending.id} has appends that wait for its disk`
      const ends = new Set(
        replicas.flatMap(({ partition }) => [
          partition.log.logEndOffset,
          this.#isWrittenEnough(partition) ? partition.log.logEndOffset : partition.log.flushedOffset,
          partition.highWatermark,
        ]),
      )
      if (ends.size > 1)
        return `${key}: ${replicas.map(({ id, partition }) => `node ${id} ends at ${partition.log.logEndOffset}, fsynced ${partition.log.flushedOffset}, high watermark ${partition.highWatermark}`).join('; ')}`
    }
    return null
  }

  /** Once flush.messages is 1 again, each leader with a large enough ISR must record that everything is fsynced. */
  #whyNotSynced(): string | null {
    for (const topic of this.#image!.topics.values()) {
      if (flushMessagesOf(topic.configs) > 1) continue
      const behind = topic.partitions.find(
        (partition) => !partition.synced && partition.isr.length >= minIsrOf(topic, partition),
      )
      if (behind !== undefined) return `${topic.name}/${behind.partition} is not noted as synced`
    }
    return null
  }

  /** Whether compaction is replacing segments. Their files have other names meanwhile and cannot be compared. */
  #isSwapping(id: NodeId, key: string): boolean {
    const names = this.#cluster.node(id).disk.fileSystem.peekNames(`${DATA_DIR}/topics/${key}`)
    return names.some((name) => name.endsWith('.swap'))
  }

  /** Whether records of the partition count before they are fsynced. */
  #isWrittenEnough({ topicId }: Partition): boolean {
    const topic = this.#image?.topics.get(topicId)
    return topic !== undefined && topicConfigOf(topic.configs).flushMessages > 1
  }

  /** @throws InvariantViolation when two replicas of a partition hold different batches. */
  checkEqual(): void {
    for (const [key, replicas] of this.#replicas()) {
      // Retention may have deleted old records from one log and not yet from another.
      const from = Math.max(...replicas.map(({ partition }) => partition.log.firstReadableOffset))
      const [first, ...others] = replicas.map(({ id, partition }) => ({
        id,
        batches: this.#batchesOf(id, partition).filter(
          ({ baseOffset }) => baseOffset >= Math.max(from, compactedBelow(replicas)),
        ),
      }))
      for (const other of others) {
        if (JSON.stringify(other.batches) === JSON.stringify(first!.batches)) continue
        throw new InvariantViolation(
          'SIM-14',
          `${key}: nodes ${first!.id} and ${other.id} hold different batches at rest`,
        )
      }
    }
  }

  /**
   * Compacted logs may differ in old records, but not in the latest record of each key.
   * @throws InvariantViolation when they do.
   */
  checkLatest(): void {
    for (const [key, replicas] of this.#replicas()) {
      if (compactedBelow(replicas) === 0) continue
      const from = Math.max(...replicas.map(({ partition }) => partition.log.firstReadableOffset))
      const [first, ...others] = replicas.map(({ id, partition }) => {
        const { fileSystem } = this.#cluster.node(id).disk
        const { topicId, partition: index, log } = partition
        const stored = { topicId, partition: index, dataDir: DATA_DIR, from, to: log.logEndOffset }
        return { id, latest: latestRecords(fileSystem, stored, log.bufferedTail) }
      })
      for (const { id, latest } of others) {
        const differing = differences(first!.latest, latest)
        if (differing.length === 0) continue
        throw new InvariantViolation(
          'SIM-14',
          `${key}: nodes ${first!.id} and ${id} have other latest records of the keys ${differing.slice(0, 5).join(', ')}`,
        )
      }
    }
  }

  /** @throws InvariantViolation when a created topic is missing, or a deleted one still exists (JEP-21). */
  checkTopics(expected: ReadonlyMap<string, 'there' | 'gone' | 'unknown'>): void {
    const image = this.#image!
    for (const [name, state] of expected) {
      if (state === 'unknown' || image.topicIds.has(name) === (state === 'there')) continue
      throw new InvariantViolation(
        'JEP-21',
        `topic ${name} should be ${state}, but it is ${state === 'there' ? 'not there' : 'there'}`,
      )
    }
  }

  /** @throws InvariantViolation when a topic has fewer partitions than the cluster acknowledged (GROWTH). */
  checkPartitions(expected: ReadonlyMap<string, number>): void {
    const image = this.#image!
    for (const [name, count] of expected) {
      const there = image.topics.get(image.topicIds.get(name) ?? '')?.partitions.length ?? 0
      if (there >= count) continue
      throw new InvariantViolation(
        'GROWTH',
        `topic ${name} should have ${count} partitions, but it has ${there}`,
      )
    }
  }

  get #image(): ClusterImage | null {
    return activeControllerImage(this.#cluster)
  }

  #observed(): ReturnType<SimulatedCluster['runningNodes']> {
    return this.#cluster.runningNodes()
  }

  #replicas(): Map<string, Replica[]> {
    const replicas = new Map<string, Replica[]>()
    for (const { id, server } of this.#observed()) {
      for (const partition of server.broker!.registry.hostedPartitions) {
        const known = replicas.get(partition.key)
        if (known === undefined) replicas.set(partition.key, [{ id, partition }])
        else known.push({ id, partition })
      }
    }
    return replicas
  }

  #batchesOf(id: NodeId, partition: Partition): readonly StoredBatch[] {
    const { fileSystem } = this.#cluster.node(id).disk
    const { topicId, partition: index, log } = partition
    const stored = new ReplicaLog(fileSystem, { topicId, partition: index, dataDir: DATA_DIR })
    return stored.read(log.logEndOffset, log.bufferedTail)
  }
}

/** Below this offset compaction may have removed records of at least one replica. */
function compactedBelow(replicas: readonly Replica[]): number {
  return Math.max(...replicas.map(({ partition }) => partition.log.compaction.compactedBelow))
}

/** The keys under which two maps have different values. */
function differences(a: ReadonlyMap<string, string>, b: ReadonlyMap<string, string>): readonly string[] {
  return [...new Set([...a.keys(), ...b.keys()])].filter((name) => a.get(name) !== b.get(name))
}
