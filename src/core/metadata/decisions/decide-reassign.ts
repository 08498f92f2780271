// Starts, replaces, cancels and completes partition reassignments, and rejects any that could lose records or leave too few replicas. A
// cordoned broker takes no new replicas, and a drain is the set of reassignments that moves its replicas away. An *observer* is a replica
// that never joins the ISR, and the other replicas are *synchronous*.
//
// While a reassignment is in progress, the partition has both its `original` and its `target` replicas. It ends in one of three ways:
// - The change of the partition that has all synchronous targets in the ISR completes it (`maybeCompleteReassignment`).
// - If it could delete the last intact copy of a record, it waits for a check beyond that, and `decideReplicaRemoval` completes it.
// - An operator cancels it, which restores the original replicas.
import type { DiskRoom } from '../../../model/disk-space.ts'
import type { Tally } from '../../../model/even-shares.ts'
import type { MetadataOffset, NodeId, PartitionIndex, TopicId, TopicPartition } from '../../../model/ids.ts'
import { REPLICAS_MAX, REPLICAS_PER_BROKER_MAX } from '../../../model/limits.ts'
import { replicaLimit } from '../../../model/replica-spread.ts'
import {
  type ClusterImage,
  findTopic,
  isBrokerActive,
  nonObserverReplicas,
  noSuchPartitionMessage,
  type PartitionImage,
  partitionNameOf,
  partitionOf,
  sameOrder,
  type TopicAndPartitionImage,
  type TopicImage,
} from '../cluster-image.ts'
import { computeElr, minIsrOf } from '../eligible-replicas.ts'
import { applyRecord } from '../image-apply.ts'
import { ImageDraft } from '../image-draft.ts'
import type { Cause, MetadataRecord } from '../metadata-records.ts'
import {
  brokerEligibility,
  changeRecordIfDifferent,
  maybeCompleteReassignment,
  type PartitionChanged,
  type PartitionState,
} from '../partition-change.ts'
import { neededBytes, roomAfterMoves, sharesOf } from '../placement/broker-capacity.ts'
import { combinedReplicas } from '../reassignment.ts'
import {
  explicitMinIsr,
  growsAutomatically,
  isOnlyGrowing,
  settledReplicationFactor,
} from '../replication-factor.ts'
import { REPLICATION_FACTOR_DEFAULT } from '../settings/topic-defaults.ts'
import { causeOf, type Decision, type DecisionContext, decisionOf, type PartitionError } from './decision.ts'

interface PartitionReassignRequest {
  readonly topic: string
  readonly partition: PartitionIndex
  /** The target replicas, preferred leader first; null cancels the reassignment in progress. */
  readonly replicas: readonly NodeId[] | null
  /** Without one, a reassignment that is in progress keeps its throttle. */
  readonly throttleBytesPerSecond?: number | undefined
}

interface PartitionReassignResult {
  readonly topic: string
  readonly partition: PartitionIndex
  /** Null if the reassignment was started, completed or cancelled. */
  readonly error: PartitionError | null
}

/** Whether the broker's last heartbeat reported damage in this log. */
type IsKnownDamaged = (brokerId: NodeId, log: TopicPartition) => boolean

/** The partitions to which the request adds replicas, and whose sizes the decision therefore needs. */
export function partitionsThatGain(
  image: ClusterImage,
  request: readonly PartitionReassignRequest[],
): readonly TopicAndPartitionImage[] {
  return request.flatMap((wanted) => {
    const topic = findTopic(image, wanted.topic)
    const partition = topic?.partitions[wanted.partition]
    return topic && partition && wanted.replicas?.some((id) => !partition.replicas.includes(id))
      ? [{ topic, partition }]
      : []
  })
}

/** Processes the partitions in order; each sees the effects of the previous ones. */
export function decideReassign(
  context: DecisionContext,
  request: readonly PartitionReassignRequest[],
  isKnownDamaged: IsKnownDamaged = () => false,
): Decision<{
  readonly metadataOffset: MetadataOffset
  readonly partitions: readonly PartitionReassignResult[]
}> {
  const draft = new ImageDraft(context.image)
  const replicaCounts = sharesOf(context.image).replicas
  const room = roomAfterMoves(context)
  const records: MetadataRecord[] = []
  const changedTopics = new Set<TopicId>()
  const partitions = request.map((wanted): PartitionReassignResult => {
    const { topic: name, partition } = wanted
    const outcome = reassign(context, { draft, replicaCounts, room, wanted, isKnownDamaged })
    if (outcome === null) return { topic: name, partition, error: null }
    if ('code' in outcome) return { topic: name, partition, error: outcome }
    const before = { topic: draft.topic(outcome.topicId)!, partition: draft.partition(outcome)! }
    for (const brokerId of outcome.replicas ?? []) {
      if (before.partition.replicas.includes(brokerId)) continue
      replicaCounts.add(null, brokerId)
      room.take(brokerId, neededBytes(context, before))
    }
    applyRecord(draft, outcome, context.nextOffset)
    records.push(outcome)
    changedTopics.add(outcome.topicId)
    return { topic: name, partition, error: null }
  })
  // The operator's choice of replicas can change the topic's requested replication factor, or end a change of that factor.
  for (const topicId of changedTopics)
    records.push(...recordsOfOperatorsChoice(context, draft.topic(topicId)!))
  return { records, response: { ...decisionOf(context, records).response, partitions } }
}

interface PartitionReassignContext {
  readonly draft: ImageDraft
  readonly replicaCounts: Tally
  readonly room: DiskRoom
  readonly wanted: PartitionReassignRequest
  readonly isKnownDamaged: IsKnownDamaged
}

/** Returns the record that starts, changes or cancels the reassignment, the error that refuses it, or null if nothing has to change. */
function reassign(
  context: DecisionContext,
  { draft, replicaCounts, room, wanted, isKnownDamaged }: PartitionReassignContext,
): PartitionError | PartitionChanged | null {
  const topicId = draft.topicIdOf(wanted.topic)
  const topic = topicId === undefined ? undefined : draft.topic(topicId)
  const partition = topic?.partitions[wanted.partition]
  if (topic === undefined || partition === undefined) {
    const detail =
      topic === undefined
        ? `There is no topic ${JSON.stringify(wanted.topic)}.`
        : noSuchPartitionMessage(topic, wanted.partition)
    return { code: 'UNKNOWN_TOPIC_OR_PARTITION', detail }
  }
  const target = { topic, partition }
  const label = partitionNameOf({ topic, partition })
  const { replicas, throttleBytesPerSecond } = wanted
  const { reassignment } = partition
  if (replicas === null) return cancelReassignment(context, target, isKnownDamaged)
  if (sameOrder(replicas, reassignment?.target ?? partition.replicas))
    return changeThrottle(context, target, throttleBytesPerSecond)
  if (reassignment !== null && !mayReplace(context.image, { ...target, replicas }, isKnownDamaged))
    return {
      code: 'REASSIGNMENT_IN_PROGRESS',
      detail: `${label} moves from [${reassignment.original.join(', ')}] to [${reassignment.target.join(', ')}]; wait for the end or cancel it first.`,
    }
  const refuse = (problem: string): PartitionError => ({
    code: 'INVALID_REPLICA_ASSIGNMENT',
    detail: `${label}: ${problem}`,
  })
  const bytes = neededBytes(context, target)
  const tooFull = replicas.find((id) => !partition.replicas.includes(id) && !room.fits(id, bytes))
  const problem =
    invalidAssignmentReason(context, { ...target, replicas, replicaCounts }) ??
    lastIntactCopyReason(context.image, { ...target, replicas }, isKnownDamaged) ??
    (tooFull === undefined ? null : `a new replica ${room.lackText([tooFull], bytes)}.`)
  if (problem !== null) return refuse(problem)
  const original = reassignment?.original ?? partition.replicas
  const kept = combinedReplicas(original, replicas)
  const state = partition.replicas.every((id) => kept.includes(id))
    ? partition
    : withOnlyReplicas(context.image, { ...target, kept }, isKnownDamaged)
  if (typeof state === 'string')
    return refuse(
      `[${replicas.join(', ')}] leaves out new replicas that it needs: ${state} Keep those that are in sync in the list.`,
    )
  const detail = `an operator moves the replicas from [${original.join(', ')}] to [${replicas.join(', ')}]`
  const cause = causeOf(context, 'operator', detail)
  return startReassignment(context, { ...target, cause }, { replicas, throttleBytesPerSecond, state })
}

/**
 * Starts a reassignment, or gives the one in progress another target. It completes in the same record if all its replicas are in sync
 * already, and it removes none. The caller passes a `state` without the added replicas that the new target leaves out.
 */
export function startReassignment(
  context: DecisionContext,
  target: TopicAndPartitionImage & { readonly cause: Cause },
  wanted: {
    readonly replicas: readonly NodeId[]
    readonly throttleBytesPerSecond?: number | undefined
    readonly state?: PartitionState
  },
): PartitionChanged | null {
  const { partition } = target
  const { replicas, throttleBytesPerSecond, state = partition } = wanted
  const { original = partition.replicas, ...before } = partition.reassignment ?? {}
  const reassignment = {
    ...before,
    original,
    target: replicas,
    ...(throttleBytesPerSecond && { throttleBytesPerSecond }),
  }
  const started = { ...state, replicas: combinedReplicas(original, replicas), reassignment }
  return changeRecordIfDifferent(
    target,
    maybeCompleteReassignment({ partition, brokers: brokerEligibility(context.image) }, started),
  )
}

/** The record that gives the partition's reassignment this throttle; null if there is no reassignment, or nothing to change. */
export function changeThrottle(
  context: DecisionContext,
  { topic, partition }: TopicAndPartitionImage,
  throttleBytesPerSecond: number | undefined,
): PartitionChanged | null {
  const { reassignment } = partition
  if (reassignment === null || throttleBytesPerSecond === undefined) return null
  if (throttleBytesPerSecond === reassignment.throttleBytesPerSecond) return null
  const cause = causeOf(context, 'operator', 'an operator changed the throttle of the move')
  return changeRecordIfDifferent(
    { topic, partition, cause },
    { ...partition, reassignment: { ...reassignment, throttleBytesPerSecond } },
  )
}

/**
 * Whether a reassignment in progress may get another target. As a rule it must be cancelled first, so that two operators or tools do not
 * undo each other's moves unawares. But a move must not become a dead end. So it may if the new target leaves out a fenced broker of the
 * old one, or if a cancellation would be refused.
 */
function mayReplace(
  image: ClusterImage,
  { topic, partition, replicas }: TopicAndPartitionImage & { readonly replicas: readonly NodeId[] },
  isKnownDamaged: IsKnownDamaged,
): boolean {
  const { original: kept, target } = partition.reassignment!
  return (
    target.some((id) => !replicas.includes(id) && image.brokers.get(id)?.fenced === true) ||
    typeof withOnlyReplicas(image, { topic, partition, kept }, isKnownDamaged) === 'string'
  )
}

/** Restores the original replicas. */
function cancelReassignment(
  context: DecisionContext,
  target: TopicAndPartitionImage,
  isKnownDamaged: IsKnownDamaged,
): PartitionError | PartitionChanged | null {
  const { topic, partition } = target
  const label = partitionNameOf({ topic, partition })
  if (partition.reassignment === null) {
    return { code: 'NO_REASSIGNMENT_IN_PROGRESS', detail: `The replicas of ${label} are not being moved.` }
  }
  const { original } = partition.reassignment
  const state = withOnlyReplicas(context.image, { ...target, kept: original }, isKnownDamaged)
  if (typeof state === 'string')
    return {
      code: 'INVALID_REPLICA_ASSIGNMENT',
      detail:
        `${label} cannot go back to [${original.join(', ')}]: ${state} Try again when these brokers run and are repaired, ` +
        'let the change complete, or reassign the partition to brokers that run.',
    }
  const cause = causeOf(context, 'operator', `an operator cancelled the change of the replicas`)
  return changeRecordIfDifferent({ ...target, cause }, { ...state, replicas: original, reassignment: null })
}

/**
 * The state of a partition without the replicas that its reassignment has added and that are not `kept`; or why it needs them. They are
 * removed even from the ISR, if enough others have all committed records.
 */
function withOnlyReplicas(
  image: ClusterImage,
  { topic, partition, kept }: TopicAndPartitionImage & { readonly kept: readonly NodeId[] },
  isKnownDamaged: IsKnownDamaged,
): PartitionState | string {
  const minIsr = minIsrOf(topic, partition)
  const isr = partition.isr.filter((brokerId) => kept.includes(brokerId))
  const eligible = computeElr({ ...partition, replicas: kept }, { isr, minIsr, distrusted: [] })
  if (isr.length < Math.min(minIsr, partition.isr.length))
    return `of them only [${isr.join(', ')}] are in sync, where min.insync.replicas asks for ${minIsr}.`
  const isDamaged = (id: NodeId): boolean =>
    isKnownDamaged(id, { topicId: topic.topicId, partition: partition.partition })
  if (isr.every(isDamaged) && !partition.isr.every(isDamaged))
    return `its log is damaged on [${isr.join(', ')}], so an added replica may have the last intact copy.`
  // Without an ISR, one of the kept replicas must be an eligible leader replica (ELR) with an intact log. `droppedTails` lists those
  // that lost the end of their log in a crash. An added replica may hold the batch that they lost.
  const isIntact = (id: NodeId): boolean => !partition.droppedTails.some(({ brokerId }) => brokerId === id)
  if (isr.length === 0 && !eligible.elr.some(isIntact)) return 'none of them surely has all records.'
  // The replicas that go must not be among the last few with all committed records.
  const complete = [...isr, ...eligible.elr]
  if (complete.length < Math.min(minIsr, partition.isr.length + partition.elr.length))
    return `of them only [${complete.join(', ')}] surely have all records, where min.insync.replicas asks for ${minIsr}.`
  const leader =
    partition.leader === null || isr.includes(partition.leader)
      ? partition.leader
      : kept.find((id) => isr.includes(id) && isBrokerActive(image.brokers.get(id)))
  if (leader === undefined) return 'none of them can lead.'
  return { leader, isr, ...eligible, observers: partition.observers.filter((id) => kept.includes(id)) }
}

function invalidAssignmentReason(
  context: DecisionContext,
  wanted: TopicAndPartitionImage & {
    readonly replicas: readonly NodeId[]
    readonly replicaCounts: Tally
  },
): string | null {
  const { topic, partition, replicas, replicaCounts } = wanted
  const shown = `[${replicas.join(', ')}]`
  if (replicas.length === 0) return 'the list of replicas is empty; name at least one broker.'
  if (new Set(replicas).size < replicas.length) return `${shown} names a broker twice.`
  const combinedCount = combinedReplicas(partition.replicas, replicas).length
  if (combinedCount > REPLICAS_MAX) {
    return `the replicas before and after are ${combinedCount} together, at most ${REPLICAS_MAX} are possible. Move in two steps.`
  }
  const minIsr = minIsrOf(topic, partition)
  const { observers } = partition
  const synchronous = nonObserverReplicas({ replicas, observers }).length
  // A drain may leave fewer replicas than min.insync.replicas if nobody has set that config, because its built-in default then goes down
  // with the replication factor. Otherwise no cluster could shrink to one broker.
  const isShrinking =
    explicitMinIsr(topic) === null && dropsOnlyCordonedReplicas(context.image, partition.replicas, replicas)
  if (synchronous < (isShrinking ? 1 : minIsr)) {
    const which =
      synchronous === replicas.length
        ? 'replicas'
        : `replicas that are not observers [${observers.join(', ')}]`
    return `${shown} has fewer ${which} than min.insync.replicas asks for, which is ${minIsr}.`
  }
  for (const brokerId of replicas) {
    const problem = invalidTargetBrokerReason(context, { brokerId, partition, replicaCounts })
    if (problem !== null) return `broker ${brokerId} ${problem}`
  }
  return null
}

/**
 * Returns why a drain must not lower the number of replicas now; null if it may. A drain does not choose which replicas stay, so they may
 * all be damaged: a damaged replica remains in the ISR while it is repaired from the others. And if an object in the store is lost, any
 * replica may have the last copy of its records.
 */
function lastIntactCopyReason(
  image: ClusterImage,
  { topic, partition, replicas }: TopicAndPartitionImage & { readonly replicas: readonly NodeId[] },
  isKnownDamaged: IsKnownDamaged,
): string | null {
  const kept = nonObserverReplicas({ replicas, observers: partition.observers })
  if (kept.length >= settledReplicationFactor(partition)) return null
  if (!dropsOnlyCordonedReplicas(image, partition.replicas, replicas)) return null
  const risk =
    'so a replica that would be dropped may have the last intact copy; "vltava cluster health" says how to repair it.'
  if (partition.remoteLog?.damage !== undefined) return `its history in the object store is damaged, ${risk}`
  const log = { topicId: topic.topicId, partition: partition.partition }
  return kept.every((brokerId) => isKnownDamaged(brokerId, log))
    ? `its log is damaged on [${kept.join(', ')}], ${risk}`
    : null
}

/** Returns null for a valid broker. A current replica is valid even while down; the reassignment completes on its return. */
function invalidTargetBrokerReason(
  { image, replicasMax }: DecisionContext,
  replica: {
    readonly brokerId: NodeId
    readonly partition: PartitionImage
    readonly replicaCounts: Tally
  },
): string | null {
  const { brokerId, partition, replicaCounts } = replica
  if (partition.replicas.includes(brokerId)) return null
  const broker = image.brokers.get(brokerId)
  if (broker === undefined) return `is not known. Known brokers: [${[...image.brokers.keys()].join(', ')}].`
  if (broker.isStandby)
    return 'is a standby: it has a copy of every partition, and is never among the replicas.'
  if (broker.fenced) return 'is not alive; start it first.'
  if (broker.shuttingDown) return 'is stopping.'
  if (broker.cordoned)
    return `is cordoned: it gets no new replicas. Uncordon it first (vltava broker uncordon ${brokerId}).`
  const limit = replicaLimit(replicasMax, brokerId)
  if (replicaCounts.total(brokerId) < limit) return null
  return limit < REPLICAS_PER_BROKER_MAX
    ? `hosts all the replicas that its memory limit allows (${limit}). Give it more memory.`
    : `hosts ${limit} replicas already, which is the limit.`
}

/** Whether a reassignment removes replicas only because their brokers are leaving the cluster. */
function dropsOnlyCordonedReplicas(
  { brokers }: ClusterImage,
  before: readonly NodeId[],
  after: readonly NodeId[],
): boolean {
  const dropped = before.filter((brokerId) => !after.includes(brokerId))
  return dropped.length > 0 && dropped.every((brokerId) => brokers.get(brokerId)?.cordoned === true)
}

/**
 * An operator can change a topic's replication factor just by reassigning its partitions. This records that choice in the topic's
 * `replication`. Otherwise the controller would undo the reassignments, and the health check would take a deliberately lower factor for an
 * accident.
 * - `requested` is the factor that somebody chose. A reassignment to fewer replicas sets it, unless it only drops cordoned brokers.
 * - `target` is the factor of a change in progress. That change ends if the operator reassigns a partition to another factor, or cancels
 *   one of the change's reassignments.
 * @param after the topic with the reassignments applied
 */
function recordsOfOperatorsChoice(context: DecisionContext, after: TopicImage): MetadataRecord[] {
  const { image } = context
  const before = image.topics.get(after.topicId)!
  const previous = before.replication ?? { requested: null, target: null }
  let { requested, target } = previous
  // A partition's *settled* factor is the one that it has once its reassignment ends. `minSettled` is the lowest of all partitions, and
  // `reducedTo` the lowest to which the operator has just chosen to reduce one.
  let minSettled = Number.POSITIVE_INFINITY
  let reducedTo = Number.POSITIVE_INFINITY
  for (const partition of after.partitions) {
    const old = before.partitions[partition.partition]!
    const factor = settledReplicationFactor(partition)
    minSettled = Math.min(minSettled, factor)
    if (factor === settledReplicationFactor(old)) continue
    // The operator has cancelled or replaced a reassignment. One that only added replicas is taken for a step of the change in progress.
    if (old.reassignment !== null) {
      if (isOnlyGrowing(old)) target = null
      continue
    }
    const isLower = factor < settledReplicationFactor(old)
    const replicas = partition.reassignment?.target ?? partition.replicas
    if (isLower && dropsOnlyCordonedReplicas(image, old.replicas, replicas)) continue
    if (factor !== target) target = null
    if (isLower && !mayEndMoveInTwoSteps(before, old)) reducedTo = Math.min(reducedTo, factor)
  }
  // If no change is in progress, a reduction lowers the requested factor, or sets one. Without a reduction, a requested factor rises once
  // every partition has more replicas than that.
  if (target === null) {
    if (Number.isFinite(reducedTo)) requested = Math.min(reducedTo, requested ?? reducedTo)
    else if (requested !== null) requested = Math.max(requested, minSettled)
  }
  if (requested === previous.requested && target === previous.target) return []
  const cause = causeOf(context, 'operator', `an operator reassigned partitions of ${after.name}`)
  // A change that goes on keeps its throttle.
  const replication = { ...(target !== null && previous), requested, target }
  return [{ type: 'replication-factor-changed', topicId: after.topicId, replication, cause }]
}

/**
 * Whether a reassignment to fewer replicas may only be the second half of a move, as from [1] to [1, 2] and then to [2]. That is no choice
 * of a factor, so the health check must go on reporting that the topic has too few replicas. It is assumed if nobody has chosen a factor,
 * the controller does not add replicas to the topic by itself, and the partition was below REPLICATION_FACTOR_DEFAULT already.
 */
function mayEndMoveInTwoSteps(topic: TopicImage, old: PartitionImage): boolean {
  const isChosen = (topic.replication?.requested ?? null) !== null
  return !isChosen && !growsAutomatically(topic) && settledReplicationFactor(old) < REPLICATION_FACTOR_DEFAULT
}

/**
 * Completes a reassignment that could delete the last intact copy of a record. Such a reassignment waits until the controller has checked
 * that the replicas which stay have everything that the removed replicas have (ADR 94). controller/replica-removals.ts runs that check.
 *
 * Call this after the check has passed. The response says whether the reassignment completes.
 */
export function decideReplicaRemoval(
  context: DecisionContext,
  checked: ClusterImage,
  target: TopicPartition,
): Decision<boolean> {
  const { image } = context
  if (!isRemovalCheckCurrent(image, checked, target)) return { records: [], response: false }
  const partition = partitionOf(image, target)!
  const cause = causeOf(
    context,
    'operator',
    'the reassignment ends: no replica that it removes has a last copy',
  )
  const record = changeRecordIfDifferent(
    { topic: image.topics.get(target.topicId)!, partition, cause },
    maybeCompleteReassignment(
      { partition, brokers: brokerEligibility(image), isRemovalChecked: true },
      partition,
    ),
  )
  return { records: record === null ? [] : [record], response: record !== null }
}

/** Whether the partition has a reassignment that waits for nothing but the check of the replicas that stay. */
export function awaitsRemovalCheck(image: ClusterImage, partition: PartitionImage): boolean {
  if (partition.reassignment === null) return false
  const checked = { partition, brokers: brokerEligibility(image), isRemovalChecked: true }
  return maybeCompleteReassignment(checked, partition).reassignment === null
}

/**
 * Whether a check that began with the image `checked` is still valid. The reassignment must be the same, and none of its target brokers may
 * have restarted, because a restarted broker may have another disk.
 */
export function isRemovalCheckCurrent(
  image: ClusterImage,
  checked: ClusterImage,
  target: TopicPartition,
): boolean {
  const now = partitionOf(image, target)
  const before = partitionOf(checked, target)
  if (!now?.reassignment || !before?.reassignment) return false
  return (
    sameOrder(now.reassignment.original, before.reassignment.original) &&
    sameOrder(now.reassignment.target, before.reassignment.target) &&
    now.reassignment.target.every(
      (id) => image.brokers.get(id)?.brokerEpoch === checked.brokers.get(id)?.brokerEpoch,
    )
  )
}
