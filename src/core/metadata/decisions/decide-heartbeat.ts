// Decides what a broker's heartbeat changes in the metadata. Most heartbeats change nothing. The others unfence a broker that has caught
// up, record its addresses, report failed logs or logs that conflict with their leader's, or begin a controlled shutdown.
//
// A disk that was restored from a snapshot looks like one after a crash, but can lack committed records. So a *conflict*, in which a leader
// lacks records of another replica, or an unclean start can leave a partition without a leader until the controller has compared the
// replicas' logs. A *cause* is the reason that is stored with a change.

import { type AdvertisedListeners, isSameListeners } from '../../../model/broker-addresses.ts'
import { HOST_PATTERN } from '../../../model/broker-location.ts'
import { VltavaError } from '../../../model/errors.ts'
import {
  type BrokerEpoch,
  type IncarnationId,
  type MetadataOffset,
  type NodeId,
  partitionKey,
  type TopicPartition,
} from '../../../model/ids.ts'
import type { LogConflict } from '../../../model/unclean-election.ts'
import {
  type BrokerImage,
  isInIsrOrElr,
  type PartitionImage,
  partitionsOf,
  type TopicAndPartitionImage,
  type TruncatedLogEnd,
} from '../cluster-image.ts'
import { withTruncatedLogEnd } from '../eligible-replicas.ts'
import type { Cause, MetadataRecord } from '../metadata-records.ts'
import { brokerEligibilityWithOverride, changePartition } from '../partition-change.ts'
import { fencingRecord } from './decide-brokers.ts'
import { awaitsComparison, suspendLeaders } from './decide-unclean-recovery.ts'
import { causeOf, type Decision, type DecisionContext } from './decision.ts'

/** A partition whose log tail was truncated by crash recovery, with its new log end. */
export type TruncationReport = TopicPartition & Omit<TruncatedLogEnd, 'brokerId'>

export interface Heartbeat {
  /** The sender's id, from the authenticated connection. */
  readonly brokerId: NodeId
  readonly brokerEpoch: BrokerEpoch
  /** The metadata offset up to which the broker has applied the log. */
  readonly metadataOffset: MetadataOffset
  readonly wantUnfenced: boolean
  readonly wantShutdown: boolean
  readonly offlineLogs: readonly TopicPartition[]
  /** Logs that contain a corrupt range but whose log end is intact. */
  readonly damagedLogs: readonly TopicPartition[]
  /** Logs truncated by crash recovery. Used only in the heartbeat that unfences the broker. */
  readonly droppedTails: readonly TruncationReport[]
  /** The lowest metadata offset applied by the other unfenced brokers; Infinity if there are none. */
  readonly appliedByOthers: MetadataOffset
  /** host:port of the broker's Kafka listener, if any. */
  readonly kafkaAddress?: string | null
  readonly host?: string | undefined
  readonly listeners?: AdvertisedListeners | null
  readonly logConflicts?: readonly LogConflict[] | undefined
  /** Whether the disk may be a snapshot of a running broker: nothing has confirmed its logs since an unclean start. */
  readonly uncleanStart?: boolean | undefined
  /** Whether the controller is in contact with the given broker process. */
  readonly isIncarnationRunning?: (incarnationId: IncarnationId) => boolean
}

interface HeartbeatResponse {
  readonly fenced: boolean
  readonly mayShutDown: boolean
}

export function decideHeartbeat(context: DecisionContext, heartbeat: Heartbeat): Decision<HeartbeatResponse> {
  const broker = registeredBroker(context, heartbeat)
  if (heartbeat.wantShutdown) return decideShutdown(context, broker, heartbeat)
  // The broker epoch is the metadata offset of the broker's registration, so a broker is caught up once it has applied that offset.
  const unfencesBroker =
    broker.fenced &&
    heartbeat.wantUnfenced &&
    !broker.shuttingDown &&
    heartbeat.metadataOffset >= broker.brokerEpoch
  const serves = unfencesBroker || !broker.fenced
  const records = addressRecords(broker, heartbeat)
  if (unfencesBroker)
    records.push(fencingRecord(broker, { fenced: false, cause: brokerCaughtUpCause(context, broker) }))
  // Ignore the failed logs that a fenced broker reports: it reports them all again when it asks to be unfenced.
  if (serves) records.push(...partitionChanges(context, { broker, unfencesBroker, heartbeat }))
  const { brokerId, logConflicts: conflicts } = heartbeat
  if (serves && conflicts) records.push(...suspendLeaders(context, { brokerId, conflicts, earlier: records }))
  return { records, response: { fenced: !serves, mayShutDown: false } }
}

function registeredBroker(context: DecisionContext, { brokerId, brokerEpoch }: Heartbeat): BrokerImage {
  const broker = context.image.brokers.get(brokerId)
  if (broker === undefined) {
    throw new VltavaError('BROKER_ID_NOT_REGISTERED', `Broker ${brokerId} is not registered; register first.`)
  }
  if (broker.brokerEpoch !== brokerEpoch) {
    throw new VltavaError(
      'STALE_BROKER_EPOCH',
      `Broker ${brokerId} speaks under broker epoch ${brokerEpoch}, the registered one is ${broker.brokerEpoch}.`,
    )
  }
  return broker
}

/** Records the addresses and the host that a heartbeat reports, where the metadata has others. */
function addressRecords(
  broker: BrokerImage,
  { kafkaAddress = null, listeners = null, host }: Heartbeat,
): MetadataRecord[] {
  const { brokerId } = broker
  const records: MetadataRecord[] = []
  const hasNewHost = host !== undefined && host !== broker.host && HOST_PATTERN.regex.test(host)
  if (hasNewHost || kafkaAddress !== broker.kafkaAddress)
    records.push({ type: 'kafka-address-changed', brokerId, kafkaAddress, ...(hasNewHost && { host }) })
  if (!isSameListeners(listeners, broker.listeners))
    records.push({ type: 'listeners-changed', brokerId, listeners })
  return records
}

function brokerCaughtUpCause(context: DecisionContext, broker: BrokerImage): Cause {
  return causeOf(
    context,
    'broker-caught-up',
    `broker ${broker.brokerId} applied its registration at ${broker.brokerEpoch} and serves`,
  )
}

/**
 * The cause of the elections that a returning broker wins. Its kind tells the followers whether the new leader's disk may be an old copy
 * (accepted-loss.ts).
 */
function electionCause(context: DecisionContext, broker: BrokerImage, { uncleanStart }: Heartbeat): Cause {
  const cause = brokerCaughtUpCause(context, broker)
  return uncleanStart === true
    ? causeOf(context, 'unclean-restart', `${cause.detail}, after an unclean start`)
    : cause
}

interface HeartbeatContext {
  readonly broker: BrokerImage
  readonly unfencesBroker: boolean
  readonly heartbeat: Heartbeat
}

/**
 * The partition changes caused by a heartbeat:
 * - A replica whose log is missing or has an unknown end leaves the ISR and ELR; electing it would lose acknowledged records.
 * - A replica with a corrupt range leaves the ISR if another member can lead.
 * - A newly unfenced broker is elected for leaderless partitions where it is eligible (but see eligible-replicas.ts).
 * - Where crash recovery has truncated the log of an eligible replica, the metadata notes its new end in `droppedTails`.
 */
function partitionChanges(
  context: DecisionContext,
  { broker, unfencesBroker, heartbeat }: HeartbeatContext,
): MetadataRecord[] {
  if (!unfencesBroker && heartbeat.offlineLogs.length === 0 && heartbeat.damagedLogs.length === 0) return []
  const { brokerId } = broker
  const brokers = brokerEligibilityWithOverride(context.image, {
    brokerId,
    serves: true,
    mayLead: !broker.shuttingDown,
  })
  const offline = groupByTopic(heartbeat.offlineLogs)
  const damaged = groupByTopic(heartbeat.damagedLogs)
  const offlineCause = causeOf(
    context,
    'log-offline',
    `broker ${brokerId} reports the log missing or without its end`,
  )
  const damagedCause = causeOf(context, 'log-offline', `broker ${brokerId} reports a part of the log damaged`)
  const elected = electionCause(context, broker, heartbeat)
  const reportedTail = truncatedLogEndLookup({ broker, unfencesBroker, heartbeat })
  const records: MetadataRecord[] = []
  for (const target of partitionsOf(context.image)) {
    const { partition, topic } = target
    if (!partition.replicas.includes(brokerId)) continue
    const isOffline = offline.get(topic.topicId)?.has(partition.partition) === true
    const leavesForDamage =
      !isOffline &&
      partition.isr.includes(brokerId) &&
      damaged.get(topic.topicId)?.has(partition.partition) === true &&
      partition.isr.some((member) => member !== brokerId && brokers.mayLead(member))
    const mayBeElected = unfencesBroker && partition.leader === null
    const tail = isOffline ? null : reportedTail(target)
    const mayChange = isOffline
      ? isInIsrOrElr(partition, brokerId)
      : leavesForDamage || mayBeElected || tail !== null
    if (!mayChange) continue
    const changed = changePartition({
      ...target,
      droppedTails:
        tail === null ? partition.droppedTails : withTruncatedLogEnd(partition.droppedTails, tail),
      brokers: leavesForDamage
        ? brokerEligibilityWithOverride(context.image, { brokerId, serves: false, mayLead: false })
        : brokers,
      comparesLogs: mayBeElected && needsComparison(context, partition, heartbeat),
      // A distrusted replica leaves both the ISR and the ELR.
      distrusted: isOffline ? [brokerId] : [],
      cause: isOffline
        ? offlineCause
        : leavesForDamage
          ? damagedCause
          : tail !== null
            ? truncationCause(context, tail)
            : elected,
    })
    if (changed !== null) records.push(changed)
  }
  return records
}

/**
 * Whether the election of a returning broker must wait until the replicas' logs are compared. It must if a comparison is pending already.
 * It also must at the first unfencing after an unclean start, provided that another replica runs.
 */
function needsComparison(context: DecisionContext, partition: PartitionImage, heartbeat: Heartbeat): boolean {
  const { image } = context
  if (awaitsComparison(image, partition)) return true
  const { brokerId, brokerEpoch, uncleanStart, isIncarnationRunning } = heartbeat
  if (uncleanStart !== true || image.brokers.get(brokerId)!.unfencedEpoch === brokerEpoch) return false
  const isOtherRunningReplica = (id: NodeId): boolean => {
    const other = image.brokers.get(id)
    return id !== brokerId && other !== undefined && isIncarnationRunning?.(other.incarnationId) === true
  }
  return partition.replicas.some(isOtherRunningReplica)
}

/**
 * Returns a per-partition lookup of the crash recovery truncations that the broker reported, where it is in the ISR or ELR. Logs
 * are truncated only at startup, so if the same broker epoch is unfenced again, a report counts only while the partition's
 * metadata still lists it; otherwise the replica has caught up since.
 */
function truncatedLogEndLookup({
  broker,
  unfencesBroker,
  heartbeat,
}: HeartbeatContext): (target: TopicAndPartitionImage) => TruncatedLogEnd | null {
  if (!unfencesBroker || heartbeat.droppedTails.length === 0) return () => null
  const { brokerId } = broker
  const isFirstUnfencing = broker.unfencedEpoch < broker.brokerEpoch
  const reports = new Map(
    heartbeat.droppedTails.map((tail) => [partitionKey(tail.topicId, tail.partition), tail]),
  )
  return ({ topic, partition }) => {
    const found = reports.get(partitionKey(topic.topicId, partition.partition))
    if (found === undefined || !isInIsrOrElr(partition, brokerId)) return null
    if (!isFirstUnfencing && !partition.droppedTails.some((tail) => tail.brokerId === brokerId)) return null
    return { brokerId, leaderEpoch: found.leaderEpoch, endOffset: found.endOffset }
  }
}

function truncationCause(
  context: DecisionContext,
  { brokerId, leaderEpoch, endOffset }: TruncatedLogEnd,
): Cause {
  return causeOf(
    context,
    'tail-dropped',
    `broker ${brokerId} reports that the log was cut off at an unclean start, at offset ${endOffset} (leader epoch ${leaderEpoch})`,
  )
}

function groupByTopic(partitions: readonly TopicPartition[]): ReadonlyMap<string, ReadonlySet<number>> {
  const index = new Map<string, Set<number>>()
  for (const { topicId, partition } of partitions) {
    const known = index.get(topicId)
    if (known === undefined) index.set(topicId, new Set([partition]))
    else known.add(partition)
  }
  return index
}

/**
 * Controlled shutdown: the first request moves the broker's leaderships and removes it from the ISRs, except where only it can
 * lead. It may stop once all other brokers have applied that batch, so that the new leaders already serve (REP-38).
 */
function decideShutdown(
  context: DecisionContext,
  broker: BrokerImage,
  { appliedByOthers }: Heartbeat,
): Decision<HeartbeatResponse> {
  if (broker.fenced) return { records: [], response: { fenced: true, mayShutDown: true } }
  if (broker.shuttingDown) {
    return {
      records: [],
      response: { fenced: false, mayShutDown: appliedByOthers >= broker.stateOffset },
    }
  }
  const { brokerId } = broker
  const brokers = brokerEligibilityWithOverride(context.image, { brokerId, serves: false, mayLead: false })
  const cause = causeOf(context, 'controlled-shutdown', `broker ${brokerId} began a controlled shutdown`)
  const records = [fencingRecord(broker, { shuttingDown: true, cause })]
  for (const target of partitionsOf(context.image)) {
    if (!target.partition.isr.includes(brokerId)) continue
    const changed = changePartition({ ...target, brokers, cause })
    if (changed !== null && changed.leader !== null) records.push(changed)
  }
  return { records, response: { fenced: false, mayShutDown: appliedByOthers >= context.nextOffset } }
}
