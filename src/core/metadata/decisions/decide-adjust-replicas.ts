// One step of the controller toward the replication factor that topics should have (ADR 66). A topic needs steps if an operator has changed
// its factor, or if it grows automatically. The topics that Vltava creates itself grow that way as brokers join the cluster.
//
// A step only starts ordinary reassignments, called moves here, so it is as safe as they are (ADR 17). It depends only on the metadata and
// on heartbeats, so any active controller can take the next step.

import { valuesWhere } from '../../../base/layered-map.ts'
import type { DiskRoom } from '../../../model/disk-space.ts'
import type { Tally } from '../../../model/even-shares.ts'
import type { NodeId, TopicId, TopicPartition } from '../../../model/ids.ts'
import { REPLICAS_MAX } from '../../../model/limits.ts'
import { type Topology, topologyOf } from '../../../model/replica-spread.ts'
import { isCoordinatorTopic } from '../../../model/topic-name.ts'
import type { InternalTopicFactors } from '../../../model/topic-replication.ts'
import {
  type ClusterImage,
  isBrokerActive,
  mayTakeReplicas,
  nonObserverReplicas,
  type PartitionImage,
  type TopicImage,
} from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import {
  brokerEligibility,
  changeRecordIfDifferent,
  maybeCompleteReassignment,
  type TopicAndPartitionImage,
} from '../partition-change.ts'
import { neededBytes, roomAfterMoves } from '../placement/disk-facts.ts'
import { replicaLimit, sharesOf } from '../placement/replica-limit.ts'
import { withFewerReplicas, withMoreReplicas } from '../placement/resize-replicas.ts'
import { combinedReplicas, type DiskTroubles, NO_LEADER_OBSTACLE, whyMoveWaits } from '../reassignment.ts'
import {
  expectedReplicationFactor,
  growsAutomatically,
  isOnlyGrowing,
  reachableReplicationFactor,
  settledReplicationFactor,
} from '../replication-factor.ts'
import { startReassignment } from './decide-reassign.ts'
import { partitionsLeft } from './decide-replication-factor.ts'
import { causeOf, type Decision, type DecisionContext } from './decision.ts'

/** The most partitions that are copied at once. Automatic growth and the changes that operators asked for each have this budget. */
export const CONCURRENT_COPIES_MAX = 10
/** Removing a replica copies nothing, so only the size of one metadata batch limits it. */
export const RECORDS_PER_STEP_MAX = 500

/** What the active controller knows besides the metadata. */
export interface AdjustmentFacts extends DiskTroubles {
  readonly internalFactors: InternalTopicFactors
  /** Topics that do not grow by themselves for now, because an operator has just cancelled one of their moves. */
  readonly pausedTopics: ReadonlySet<TopicId>
  /** Whether the broker's current run has sent a heartbeat, and the last one reported no damage in this log. */
  readonly isKnownIntact: (brokerId: NodeId, partition: TopicPartition) => boolean
}

/** The topics for which a step could change anything, by name. It does not visit the other topics. */
export function topicsToAdjust(image: ClusterImage, facts: AdjustmentFacts): readonly TopicImage[] {
  return valuesWhere(image.topics, isAdjustable)
    .filter(
      (topic) =>
        isBeingChanged(topic) ||
        topic.partitions.some(
          (partition) =>
            isOnlyGrowing(partition) ||
            goalOf(image, { topic, partition }, facts) > settledReplicationFactor(partition),
        ),
    )
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** The partitions to which a step may add replicas, and whose sizes it therefore needs. */
export function partitionsToGrow(
  image: ClusterImage,
  topics: readonly TopicImage[],
  facts: AdjustmentFacts,
): readonly TopicAndPartitionImage[] {
  return topics.flatMap((topic) =>
    topic.partitions
      .map((partition) => ({ topic, partition }))
      .filter((target) => goalOf(image, target, facts) > settledReplicationFactor(target.partition)),
  )
}

export function decideAdjustReplicas(context: DecisionContext, facts: AdjustmentFacts): Decision<null> {
  const topics = topicsToAdjust(context.image, facts)
  if (topics.length === 0) return { records: [], response: null }
  const step = new Step(context, facts)
  // Separate budgets keep a change that takes hours from delaying the copies of the committed offsets.
  const automatic = topics.filter((topic) => growsAutomatically(topic))
  step.adjust(
    automatic.toSorted((a, b) => Number(isCoordinatorTopic(b.name)) - Number(isCoordinatorTopic(a.name))),
  )
  step.adjust(topics.filter((topic) => !growsAutomatically(topic)))
  return { records: step.records, response: null }
}

/** Why the first partition that cannot reach this replication factor for now has to wait; null if none has to. */
export function obstacleTo(
  context: DecisionContext,
  { topic, replicationFactor }: { readonly topic: TopicImage; readonly replicationFactor: number },
  facts: AdjustmentFacts,
): string | null {
  const step = new Step(context, facts)
  for (const partition of topic.partitions) {
    const isSettled = partition.reassignment === null
    if (isSettled && settledReplicationFactor(partition) === replicationFactor) continue
    const outcome = isSettled
      ? step.candidates({ topic, partition }, replicationFactor)
      : whyMoveWaits(context.image, partition, facts)
    if (typeof outcome === 'string') return `${topic.name}/${partition.partition} ${outcome}`
  }
  return null
}

function isAdjustable(topic: TopicImage): boolean {
  return isBeingChanged(topic) || growsAutomatically(topic)
}

function isBeingChanged({ replication }: TopicImage): boolean {
  return (replication?.target ?? null) !== null
}

/**
 * The replication factor to aim for now. Automatic growth never lowers the factor, and settles for as many replicas as there are brokers.
 * The settled factor is the one that the partition has once its reassignment, if any, has ended.
 */
function goalOf(
  image: ClusterImage,
  { topic, partition }: TopicAndPartitionImage,
  facts: AdjustmentFacts,
): number {
  const target = topic.replication?.target ?? null
  if (target !== null) return target
  const current = settledReplicationFactor(partition)
  const expected = expectedReplicationFactor(image, topic, facts.internalFactors)
  if (current >= expected || facts.pausedTopics.has(topic.topicId)) return current
  // An operator cordons a broker before a *drain*, which moves all of its replicas to other brokers. So leave one broker free for each
  // replica that is on a cordoned broker.
  const leaving = nonObserverReplicas(partition).filter(
    (id) => image.brokers.get(id)?.cordoned === true,
  ).length
  const reachable = reachableReplicationFactor(image, partition) - leaving
  return Math.max(current, Math.min(expected, reachable, REPLICAS_MAX - partition.observers.length))
}

class Step {
  readonly records: MetadataRecord[] = []
  readonly #context: DecisionContext
  readonly #facts: AdjustmentFacts
  readonly #loads: Tally
  readonly #room: DiskRoom
  readonly #topology: Topology
  readonly #usableBrokers: readonly NodeId[]

  constructor(context: DecisionContext, facts: AdjustmentFacts) {
    this.#context = context
    this.#facts = facts
    this.#loads = sharesOf(
      context.image,
      valuesWhere(context.image.topics, isAdjustable).map(({ name }) => name),
    ).replicas
    this.#room = roomAfterMoves(context)
    this.#topology = topologyOf([...context.image.brokers.values()])
    this.#usableBrokers = [...context.image.brokers.values()]
      .filter((broker) => isBrokerActive(broker) && mayTakeReplicas(broker))
      .map(({ brokerId }) => brokerId)
      .filter((id) => !facts.isDiskFull(id) && !facts.isSidelined(id))
  }

  /** Starts the moves that these topics need, within one budget of copies. A move that waits for a broker does not count against it. */
  adjust(topics: readonly TopicImage[]): void {
    const { image } = this.#context
    const isCopying = (partition: PartitionImage): boolean =>
      isOnlyGrowing(partition) && whyMoveWaits(image, partition, this.#facts) === null
    let copies = topics.reduce((sum, { partitions }) => sum + partitions.filter(isCopying).length, 0)
    for (const topic of topics) {
      // The largest go first, while there is most room.
      const bySize = topic.partitions
        .map((partition) => ({ partition, bytes: neededBytes(this.#context, { topic, partition }) }))
        .sort((a, b) => b.bytes - a.bytes)
      for (const { partition } of bySize) {
        if (this.records.length >= RECORDS_PER_STEP_MAX) return
        if (partition.reassignment !== null) {
          if (isOnlyGrowing(partition)) this.#leaveOutCordoned({ topic, partition })
          continue
        }
        const goal = goalOf(image, { topic, partition }, this.#facts)
        const missing = goal - settledReplicationFactor(partition)
        if (missing === 0 || (missing > 0 && copies >= CONCURRENT_COPIES_MAX)) continue
        const candidates = this.candidates({ topic, partition }, goal)
        if (typeof candidates === 'string') continue
        const resize = {
          image,
          topology: this.#topology,
          partition,
          replicationFactor: goal,
          candidates,
          compare: (a: NodeId, b: NodeId): number =>
            this.#room.shortage(a) - this.#room.shortage(b) || this.#loads.compare(topic.name, a, b),
        }
        this.#start({ topic, partition }, missing > 0 ? withMoreReplicas(resize) : withFewerReplicas(resize))
        if (missing > 0) copies++
      }
      this.#endChangeIfDone(topic)
    }
  }

  /** The brokers to keep or to add for a partition that is not being reassigned, or why it has to wait. */
  candidates(
    { topic, partition }: TopicAndPartitionImage,
    replicationFactor: number,
  ): readonly NodeId[] | string {
    const { image } = this.#context
    if (partition.leader === null) return NO_LEADER_OBSTACLE
    if (partition.remoteLog?.source?.download === true) return 'is being restored; wait for the restore'
    const synchronous = nonObserverReplicas(partition)
    if (replicationFactor < synchronous.length) {
      // Replicas keep different amounts of history, so any of them may have the last copy of a lost object.
      if (partition.remoteLog?.damage !== undefined)
        return 'has damaged history in the object store; "vltava cluster health" says how to repair it'
      const log = { topicId: topic.topicId, partition: partition.partition }
      const intact = partition.isr.filter(
        (id) => isBrokerActive(image.brokers.get(id)) && this.#facts.isKnownIntact(id, log),
      )
      return intact.length >= replicationFactor
        ? intact
        : `has too few replicas that are in sync and undamaged: [${intact.join(', ')}]; start its brokers, and let them catch up`
    }
    // A reassignment would wait for the replicas that are out of sync, and would block a drain that is meant to replace them.
    const lagging = synchronous.filter((id) => !partition.isr.includes(id))
    if (lagging.length > 0)
      return `waits for replicas that are out of sync: ${lagging.join(', ')}; start or drain their brokers`
    const limits = isCoordinatorTopic(topic.name) ? undefined : this.#context.replicasMax
    const free = this.#usableBrokers.filter(
      (id) => !partition.replicas.includes(id) && this.#loads.total(id) < replicaLimit(limits, id),
    )
    // All new replicas are added at once: two replicas need both for a write, so stopping at two would make the topic less available.
    const missing = replicationFactor - synchronous.length
    if (free.length < missing)
      return 'needs more brokers that are up, not cordoned or sidelined, and neither out of disk space nor at their limit of replicas'
    const bytes = neededBytes(this.#context, { topic, partition })
    const small = free.filter((id) => !this.#room.fits(id, bytes))
    return free.length - small.length < missing
      ? this.#room.lackText(small, bytes)
      : free.filter((id) => !small.includes(id))
  }

  #start(target: TopicAndPartitionImage, replicas: readonly NodeId[]): void {
    const { topic, partition } = target
    const move = `the replicas change from [${partition.replicas.join(', ')}] to [${replicas.join(', ')}]`
    const cause = isBeingChanged(topic)
      ? causeOf(this.#context, 'operator', `${move} for the new replication factor`)
      : causeOf(this.#context, 'broker-registered', `${move} because the cluster has grown`)
    const { throttleBytesPerSecond } = topic.replication ?? {}
    this.records.push(
      startReassignment(this.#context, { ...target, cause }, { replicas, throttleBytesPerSecond })!,
    )
    for (const id of partition.replicas) this.#loads.add(topic.name, id, -1)
    for (const id of replicas) {
      this.#loads.add(topic.name, id)
      if (!partition.replicas.includes(id)) this.#room.take(id, neededBytes(this.#context, target))
    }
  }

  /**
   * Removes cordoned brokers that are out of sync from the target of a growing partition. The move would otherwise wait for them, and their
   * drain could not move the partition. It still ends with no fewer replicas than it began with, and all of them in sync.
   */
  #leaveOutCordoned({ topic, partition }: TopicAndPartitionImage): void {
    const { image } = this.#context
    const { leader, isr, elr, observers } = partition
    const { original, target: before } = partition.reassignment!
    // An original replica is left out only if its broker is fenced, and a new one only if it is not in the ELR. The negative argument of
    // `slice` keeps at most as many as the move adds.
    const unwanted = nonObserverReplicas({ replicas: before, observers })
      .filter((id) => {
        const { cordoned, fenced } = image.brokers.get(id)!
        return cordoned && !isr.includes(id) && (original.includes(id) ? fenced : !elr.includes(id))
      })
      .slice(original.length - before.length)
    if (leader === null || unwanted.length === 0) return
    const target = before.filter((id) => !unwanted.includes(id))
    const replicas = combinedReplicas(original, target)
    const lastKnownElr = partition.lastKnownElr.filter((id) => replicas.includes(id))
    const reassignment = { ...partition.reassignment, original, target }
    const state = { leader, isr, elr, lastKnownElr, replicas, reassignment }
    const cause = causeOf(
      this.#context,
      'operator',
      `the move goes on without the cordoned brokers [${unwanted.join(', ')}]`,
    )
    const after = maybeCompleteReassignment({ partition, brokers: brokerEligibility(image) }, state)
    this.records.push(changeRecordIfDifferent({ topic, partition, cause }, after)!)
  }

  /** Clears `replication.target`, the factor that an operator has asked for, once every partition has it. */
  #endChangeIfDone(topic: TopicImage): void {
    const { topicId, name, replication } = topic
    if (replication === undefined || replication.target === null) return
    if (partitionsLeft(topic, replication.target) > 0) return
    const cause = causeOf(
      this.#context,
      'operator',
      `all partitions of ${name} have replication factor ${replication.target}`,
    )
    this.records.push({
      type: 'replication-factor-changed',
      topicId,
      replication: { requested: replication.requested, target: null },
      cause,
    })
  }
}
