// Brings topics to the replication factor that they should have (ADR 66). `decideReplicationFactor` accepts an operator's change, and
// `decideAdjustReplicas` carries it out in steps, a few partitions at a time. The topics that Vltava creates itself grow by the same steps
// as brokers join the cluster.
//
// A step only starts ordinary reassignments, called moves here, so it is as safe as they are (ADR 17). It depends only on the metadata and
// on heartbeats, so any active controller can take the next step.
//
// An *observer* is a replica that never joins the ISR, and the other replicas are *synchronous*. The factor counts only the latter. A
// partition's *settled* factor is the one that it has once its move, if any, has ended. A *sidelined* broker leaves its work to others,
// because its disk is much worse than theirs.
//
// A *cordoned* broker takes no new replicas. A partition's *reachable* factor counts its synchronous replicas and all other brokers that
// may take one, also those that are down. A topic's *expected* factor is the one that was requested for it, or else the configured one,
// which for a user's topic counts as at most 3. A partition is *only growing* during a move that adds replicas and keeps the others.

import { operand } from '../../../base/display.ts'
import { valuesWhere } from '../../../base/layered-map.ts'
import type { DiskRoom } from '../../../model/disk-space.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Tally } from '../../../model/even-shares.ts'
import type { NodeId, TopicId, TopicPartition } from '../../../model/ids.ts'
import { REPLICAS_MAX } from '../../../model/limits.ts'
import { replicaLimit, type Topology, topologyOf } from '../../../model/replica-spread.ts'
import { checkExistingTopicName, isCoordinatorTopic } from '../../../model/topic-name.ts'
import type { InternalTopicFactors } from '../../../model/topic-replication.ts'
import {
  type ClusterImage,
  isBrokerActive,
  mayTakeReplicas,
  nonObserverReplicas,
  type PartitionImage,
  type TopicAndPartitionImage,
  type TopicImage,
  topicNamed,
} from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { brokerEligibility, changeRecordIfDifferent, maybeCompleteReassignment } from '../partition-change.ts'
import { neededBytes, roomAfterMoves, sharesOf } from '../placement/broker-capacity.ts'
import { withFewerReplicas, withMoreReplicas } from '../placement/place-existing-partitions.ts'
import { combinedReplicas, type DiskTroubles, NO_LEADER_OBSTACLE, whyMoveWaits } from '../reassignment.ts'
import {
  configuredReplicationFactor,
  expectedReplicationFactor,
  explicitMinIsr,
  growsAutomatically,
  isOnlyGrowing,
  reachableReplicationFactor,
  settledReplicationFactor,
} from '../replication-factor.ts'
import { changeThrottle, startReassignment } from './decide-reassign.ts'
import { causeOf, type Decision, type DecisionContext, type MetadataChangeResponse } from './decision.ts'

interface AlterReplicationFactor {
  readonly topic: string
  /** Null forgets what the owner asked for, and takes the factor of the cluster's settings, as far as there are brokers for it. */
  readonly replicationFactor: number | null
  readonly validateOnly: boolean
  /** Without one, the same change keeps its throttle if it is in progress. */
  readonly throttleBytesPerSecond?: number | undefined
}

/**
 * Validates the request, and records two values: `requested`, which is the owner's choice or null for the default, and `target`, the factor
 * to which partitions must still be brought, or null if all have it.
 */
export function decideReplicationFactor(
  context: DecisionContext,
  request: AlterReplicationFactor,
  internalFactors: InternalTopicFactors,
): Decision<MetadataChangeResponse & { readonly replicationFactor: number }> {
  const { image } = context
  const topic = topicNamed(image, checkExistingTopicName(request.topic))
  const requested = request.replicationFactor
  const replicationFactor = requested ?? defaultFactor(image, topic, internalFactors)
  if (replicationFactor < 1 || replicationFactor > REPLICAS_MAX)
    throw invalid(`The replication factor must be 1 to ${REPLICAS_MAX}, got ${replicationFactor}.`)
  checkBrokers(context, topic, replicationFactor)
  checkRoom(context, topic, replicationFactor)
  checkMinIsr(topic, replicationFactor)
  const target = partitionsLeft(topic, replicationFactor) === 0 ? null : replicationFactor
  const before = topic.replication ?? { requested: null, target: null }
  const keptThrottle = before.target === target ? before.throttleBytesPerSecond : undefined
  const throttleBytesPerSecond =
    target === null ? undefined : (request.throttleBytesPerSecond ?? keptThrottle)
  const isSame =
    before.requested === requested &&
    before.target === target &&
    before.throttleBytesPerSecond === throttleBytesPerSecond
  if (request.validateOnly || isSame)
    return { records: [], response: { metadataOffset: image.metadataOffset, replicationFactor } }
  const detail = `an operator set the replication factor of ${topic.name} to ${requested ?? `the default, ${replicationFactor}`}`
  const cause = causeOf(context, 'operator', detail)
  return {
    records: [
      {
        type: 'replication-factor-changed',
        topicId: topic.topicId,
        replication: { requested, target, ...(throttleBytesPerSecond && { throttleBytesPerSecond }) },
        cause,
      },
      ...topic.partitions
        .filter(isOnlyGrowing)
        .flatMap(
          (partition) => changeThrottle(context, { topic, partition }, request.throttleBytesPerSecond) ?? [],
        ),
    ],
    response: { metadataOffset: context.nextOffset, replicationFactor },
  }
}

/** The partitions that do not have this replication factor yet. A reassignment counts, as it may still be cancelled. */
export function partitionsLeft({ partitions }: TopicImage, replicationFactor: number): number {
  return partitions.filter(
    (partition) =>
      partition.reassignment !== null || settledReplicationFactor(partition) !== replicationFactor,
  ).length
}

function defaultFactor(
  image: ClusterImage,
  topic: TopicImage,
  internalFactors: InternalTopicFactors,
): number {
  return topic.partitions.reduce(
    (factor, partition) => Math.min(factor, reachableReplicationFactor(image, partition)),
    configuredReplicationFactor(image, topic.name, internalFactors),
  )
}

function checkBrokers(
  { image, replicasMax }: DecisionContext,
  topic: TopicImage,
  replicationFactor: number,
): void {
  const usable = [...image.brokers.values()].filter(mayTakeReplicas).map(({ brokerId }) => brokerId)
  let added = 0
  for (const partition of topic.partitions) {
    added += Math.max(0, replicationFactor - settledReplicationFactor(partition))
    const observers = partition.observers.length
    if (replicationFactor + observers > REPLICAS_MAX)
      throw invalid(
        `A partition can have ${REPLICAS_MAX} replicas, and ${observers} of ${topic.name}/${partition.partition} are observers.`,
      )
    if (replicationFactor <= reachableReplicationFactor(image, partition)) continue
    throw invalid(
      `Replication factor ${replicationFactor} of ${topic.name} needs ${replicationFactor + observers} brokers that are not cordoned` +
        `${observers === 0 ? '' : ', with those of its observers'}, but there are ${usable.length}. ` +
        `Add or uncordon brokers${observers === 0 ? '' : ', or promote an observer (vltava partition promote)'}.`,
    )
  }
  // A coordinator cannot work without its topic, so as at its creation it is exempt from the memory-based limit.
  const limits = isCoordinatorTopic(topic.name) ? undefined : replicasMax
  const counts = sharesOf(image).replicas
  const free = usable.reduce((sum, id) => sum + Math.max(0, replicaLimit(limits, id) - counts.total(id)), 0)
  if (added > free)
    throw invalid(
      `Replication factor ${replicationFactor} adds ${added} replicas to ${topic.name}, but the brokers can host only ${free} more. ` +
        'Delete topics, add brokers or give them more memory.',
    )
}

/** Refuses new replicas that do not fit even if the largest go first, each to the broker with the most room. */
function checkRoom(context: DecisionContext, topic: TopicImage, replicationFactor: number): void {
  const usable = [...context.image.brokers.values()].filter(mayTakeReplicas).map(({ brokerId }) => brokerId)
  const room = roomAfterMoves(context)
  const added = topic.partitions.flatMap((partition) => {
    const length = Math.max(0, replicationFactor - settledReplicationFactor(partition))
    const candidates = new Set(usable.filter((id) => !partition.replicas.includes(id)))
    return Array.from({ length }, () => ({
      partition,
      candidates,
      bytes: neededBytes(context, { topic, partition }),
    }))
  })
  for (const { partition, candidates, bytes } of added.toSorted((a, b) => b.bytes - a.bytes)) {
    // A broker that a reassignment is about to free is no candidate yet.
    if (candidates.size === 0) continue
    const roomiest = [...candidates].reduce((a, b) => (room.leftBytes(b) > room.leftBytes(a) ? b : a))
    if (!room.fits(roomiest, bytes))
      throw invalid(
        `Replication factor ${replicationFactor} does not fit: a new replica of ${topic.name}/${partition.partition} ` +
          `${room.lackText([...candidates], bytes)}.`,
      )
    room.take(roomiest, bytes)
    candidates.delete(roomiest)
  }
}

/**
 * Refuses to lower the replication factor below a min.insync.replicas that somebody has set. The effective minimum falls with the
 * replication factor, so that value would be weakened silently.
 */
function checkMinIsr(topic: TopicImage, replicationFactor: number): void {
  const minIsr = explicitMinIsr(topic)
  if (minIsr === null || minIsr <= replicationFactor) return
  if (topic.partitions.every((partition) => settledReplicationFactor(partition) <= replicationFactor)) return
  throw invalid(
    `Topic ${topic.name} has min.insync.replicas ${minIsr}, which ${replicationFactor === 1 ? '1 replica' : `${replicationFactor} replicas`} cannot meet. ` +
      `Lower that first: vltava topic alter ${operand(topic.name)} --config min.insync.replicas=${replicationFactor}`,
  )
}

function invalid(detail: string): VltavaError {
  return new VltavaError('INVALID_REPLICATION_FACTOR', detail)
}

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
    const hasNoMove = partition.reassignment === null
    if (hasNoMove && settledReplicationFactor(partition) === replicationFactor) continue
    const outcome = hasNoMove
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

/** Collects the records of one step, and counts the replicas and the disk space that its moves give to each broker. */
class Step {
  readonly records: MetadataRecord[] = []
  readonly #context: DecisionContext
  readonly #facts: AdjustmentFacts
  /**
   * The number of replicas on each broker, in total and by topic. A partition that is being moved counts on its old and its new brokers.
   */
  readonly #loads: Tally
  /** Each broker's free disk space once the moves have copied everything. `shortage` is 0, or higher for a disk that is short of space. */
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
        // Negative if the partition must lose replicas, which copies nothing and so needs no budget.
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
