// The life of a broker in the metadata: it registers at each start, is fenced when it seems to be down, and is decommissioned by an
// operator, who first cordons and then unregisters it. decide-heartbeat.ts unfences a broker, and shuts it down.
//
// A *forced recovery* rebuilds a cluster that has lost its controller quorum from one surviving node. `changePartition` recomputes a
// partition's leader, ISR and ELR (eligible leader replicas), and returns the record of the change, or null if there is none.

import { checkHost, checkRack } from '../../../model/broker-location.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { BrokerEpoch, IncarnationId, NodeId } from '../../../model/ids.ts'
import type { ExpiredBroker } from '../broker-liveness.ts'
import {
  type BrokerImage,
  type ClusterImage,
  isInIsrOrElr,
  isRegisteredBeforeRecovery,
  isStandbyNode,
  partitionsOf,
} from '../cluster-image.ts'
import type { Cause, MetadataRecord } from '../metadata-records.ts'
import { brokerEligibilityWithOverride, changePartition } from '../partition-change.ts'
import { checkMetadataVersion } from '../readable-records.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  invalidRequest,
  type MetadataChangeResponse,
} from './decision.ts'

export interface RegisterBroker
  extends Pick<BrokerImage, 'incarnationId' | 'directoryId' | 'url' | 'rack' | 'host' | 'metadataVersion'> {
  /** The sender's id, from the authenticated connection. */
  readonly brokerId: NodeId
  readonly previousBrokerEpoch: BrokerEpoch | null
  readonly cleanShutdown: boolean
  /** Whether the controller is in contact with the given broker process. */
  readonly isIncarnationRunning: (incarnationId: IncarnationId) => boolean
}

/**
 * Registers a newly started broker process (incarnation). Its broker epoch is the batch's metadata offset, so epochs are unique and a quick
 * restart is never mistaken for the previous process (KIP-380).
 *
 * The broker starts as fenced. Its previous incarnation must already be fenced. A retry returns the same epoch.
 */
export function decideRegisterBroker(
  context: DecisionContext,
  request: RegisterBroker,
): Decision<{ readonly brokerEpoch: BrokerEpoch }> {
  const { brokerId, incarnationId, directoryId, url, rack, host, metadataVersion } = request
  if (!/^wss?:\/\/./.test(url)) {
    throw invalidRequest(
      `Broker ${brokerId} must register a URL that starts with ws:// or wss://, got ${JSON.stringify(url)}.`,
    )
  }
  checkRack(brokerId, rack)
  checkHost(brokerId, host)
  checkMetadataVersion(context.image, { nodeId: brokerId, metadataVersion })
  const registered = context.image.brokers.get(brokerId)
  // A standby copies every partition without being a replica. The directory of a removed one is refused, unless it is the registered one,
  // because release 0.6.0 has admitted it again.
  if (
    context.image.standbys?.removedDirectoryIds.includes(directoryId) &&
    registered?.directoryId !== directoryId
  )
    throw invalidRequest(
      `Node ${brokerId} is a standby that was removed, so its logs may have records that were erased or deleted since. Stop it. To use it again, empty its data directory, and run "vltava standby add ${brokerId}".`,
    )
  if (registered?.incarnationId === incarnationId) {
    return { records: [], response: { brokerEpoch: registered.brokerEpoch } }
  }
  if (registered !== undefined && !registered.fenced) {
    throw new VltavaError(
      'DUPLICATE_BROKER_REGISTRATION',
      `Another process, at ${registered.url}, is registered as broker ${brokerId} and is not fenced yet. If it has ` +
        'stopped, it is fenced soon and a later attempt succeeds; if it runs, give this node another id.',
    )
  }
  // A delayed request from a dead broker process must not replace the registration of its running successor.
  if (registered !== undefined && request.isIncarnationRunning(registered.incarnationId)) {
    throw new VltavaError(
      'DUPLICATE_BROKER_REGISTRATION',
      `Another process, at ${registered.url}, is registered as broker ${brokerId} and runs: the controller hears it. ` +
        'Stop it, or give this node another id.',
    )
  }
  const brokerEpoch: BrokerEpoch = context.nextOffset as number
  // This is the directory's first registration since a forced recovery. That recovery has left only its surviving node eligible to lead,
  // and has accepted that node's logs as they are, so there is nothing more to take away.
  const isRecovered =
    registered?.directoryId === directoryId && isRegisteredBeforeRecovery(context.image, registered)
  const trust = isRecovered ? 'all' : assessWhichLogsAreIntact(registered, request)
  const detail = `broker ${brokerId} registered: ${trust === 'none' ? possibleDataLossReason(registered, request) : 'it continues'}`
  const records: MetadataRecord[] = [
    {
      type: 'broker-registered',
      brokerId,
      brokerEpoch,
      incarnationId,
      directoryId,
      url,
      cause: causeOf(context, 'broker-registered', detail),
      rack,
      metadataVersion,
      ...(host !== undefined && { host }),
    },
  ]
  if (trust !== 'all') records.push(...removeFromIsrs(context, brokerId, trust, detail))
  return { records, response: { brokerEpoch } }
}

/** Which of a broker's logs surely have every record it acknowledged. `synced`: those of partitions that fsync before commit. */
type IntactLogsAfterRestart = 'all' | 'synced' | 'none'

function assessWhichLogsAreIntact(
  registered: BrokerImage | undefined,
  request: RegisterBroker,
): IntactLogsAfterRestart {
  if (registered === undefined || !retainsAcknowledgedRecords(registered, request)) return 'none'
  // With flush.messages > 1, only a clean shutdown guarantees that acknowledged records were fsynced.
  return request.cleanShutdown ? 'all' : 'synced'
}

/**
 * Whether the data directory still has every fsynced record that the broker acknowledged. `previousBrokerEpoch` is the epoch that the
 * directory has stored. The registered directory qualifies if that epoch is no older than the last one in which the broker was unfenced.
 * Another directory qualifies only if it was shut down cleanly in the latest epoch.
 */
function retainsAcknowledgedRecords(registered: BrokerImage, request: RegisterBroker): boolean {
  const { previousBrokerEpoch } = request
  // A process that died before storing its new broker epoch was never unfenced, so it acknowledged no records.
  const hasLastUnfencedEpoch =
    previousBrokerEpoch !== null &&
    previousBrokerEpoch <= registered.brokerEpoch &&
    previousBrokerEpoch >= registered.unfencedEpoch &&
    registered.unfencedEpoch >= 0
  if (request.directoryId === registered.directoryId) {
    return hasLastUnfencedEpoch || previousBrokerEpoch === registered.brokerEpoch
  }
  return request.cleanShutdown && previousBrokerEpoch === registered.brokerEpoch
}

function possibleDataLossReason(registered: BrokerImage | undefined, request: RegisterBroker): string {
  if (registered === undefined) return 'it is new'
  if (request.directoryId !== registered.directoryId) {
    return `its data directory is ${request.directoryId}, the last run had ${registered.directoryId}`
  }
  return `its directory knows broker epoch ${request.previousBrokerEpoch ?? 'none'}, the last run had ${registered.brokerEpoch}`
}

/**
 * Removes the broker from the ISR and ELR wherever its log may lack acknowledged records. This is part of the registration batch,
 * so that no election can pick the broker in between (RAFT-34, REP-29).
 */
function removeFromIsrs(
  context: DecisionContext,
  brokerId: NodeId,
  trust: IntactLogsAfterRestart,
  detail: string,
): MetadataRecord[] {
  const unsynced = `${detail}, but its last run did not stop cleanly, and flush.messages is above 1`
  const cause = causeOf(context, 'unclean-restart', trust === 'none' ? detail : unsynced)
  const brokers = brokerEligibilityWithOverride(context.image, { brokerId, serves: false, mayLead: false })
  const records: MetadataRecord[] = []
  for (const target of partitionsOf(context.image)) {
    const { partition } = target
    if (!isInIsrOrElr(partition, brokerId) || (trust === 'synced' && partition.synced)) continue
    // A broker that only stops serving may move to the ELR. A `distrusted` one leaves that too.
    const changed = changePartition({ ...target, brokers, distrusted: [brokerId], cause })
    if (changed !== null) records.push(changed)
  }
  return records
}

/**
 * Fences a broker that appears to be down. The same batch moves its leaderships and removes it from every ISR; below min.insync.replicas it
 * moves to the ELR (KIP-966).
 */
export function decideFenceBroker(
  context: DecisionContext,
  { brokerId, brokerEpoch, evidence, detail }: ExpiredBroker,
): Decision<null> {
  const { image } = context
  const broker = image.brokers.get(brokerId)
  // Another broker epoch means that the broker has registered again since its session expired.
  if (broker === undefined || broker.brokerEpoch !== brokerEpoch || broker.fenced) {
    return { records: [], response: null }
  }
  const cause = causeOf(context, evidence, detail)
  const records = [fencingRecord(broker, { fenced: true, cause })]
  const leaderCause = causeOf(context, 'leader-fenced', detail)
  // The image does not show the fencing yet, so the elections must assume that this broker can neither serve nor lead.
  const brokers = brokerEligibilityWithOverride(image, { brokerId, serves: false, mayLead: false })
  for (const target of partitionsOf(image)) {
    if (!target.partition.isr.includes(brokerId)) continue
    const changed = changePartition({
      ...target,
      brokers,
      cause: target.partition.leader === brokerId ? leaderCause : cause,
    })
    if (changed !== null) records.push(changed)
  }
  return { records, response: null }
}

export function fencingRecord(
  broker: BrokerImage,
  change: { readonly fenced?: boolean; readonly shuttingDown?: boolean; readonly cause: Cause },
): MetadataRecord {
  return {
    type: 'broker-fencing-changed',
    brokerId: broker.brokerId,
    brokerEpoch: broker.brokerEpoch,
    fenced: change.fenced ?? broker.fenced,
    shuttingDown: change.shuttingDown ?? broker.shuttingDown,
    cause: change.cause,
    // null keeps the metadata version with which the broker has registered.
    metadataVersion: null,
  }
}

/** Whether a broker process recently sent the controller a request. `unknown`: the controller has only just become active. */
export type IncarnationLiveness = 'heard' | 'silent' | 'unknown'

/** A cordoned broker gets no new replicas. */
export function decideCordonBroker(
  context: DecisionContext,
  { brokerId, cordoned }: { readonly brokerId: NodeId; readonly cordoned: boolean },
): Decision<MetadataChangeResponse> {
  if (registeredBroker(context.image, brokerId).cordoned === cordoned) return decisionOf(context, [])
  const detail = `an operator ${cordoned ? 'cordoned' : 'uncordoned'} broker ${brokerId}`
  const cause = causeOf(context, 'operator', detail)
  return decisionOf(context, [{ type: 'broker-cordon-changed', brokerId, cordoned, cause }])
}

/** Removes a stopped, empty broker and its dynamic configs. If it returns, it registers as a new broker. */
export function decideUnregisterBroker(
  context: DecisionContext,
  {
    brokerId,
    incarnationLiveness,
  }: {
    readonly brokerId: NodeId
    readonly incarnationLiveness: (incarnationId: IncarnationId) => IncarnationLiveness
  },
): Decision<MetadataChangeResponse> {
  const broker = registeredBroker(context.image, brokerId)
  const problem =
    stillHostsReplicasMessage(context.image, brokerId) ??
    stillRunningMessage(broker, incarnationLiveness(broker.incarnationId))
  if (problem !== null) throw invalidRequest(`Broker ${brokerId} ${problem}`)
  const cause = causeOf(context, 'operator', `an operator unregistered broker ${brokerId}`)
  return decisionOf(context, [
    { type: 'broker-unregistered', brokerId, brokerEpoch: broker.brokerEpoch, cause },
  ])
}

function registeredBroker(image: ClusterImage, brokerId: NodeId): BrokerImage {
  const { brokers } = image
  if (isStandbyNode(image, brokerId))
    throw invalidRequest(
      `Node ${brokerId} is a standby, which is assigned no replicas. Use \`vltava standby remove\` or \`vltava standby promote\`.`,
    )
  const broker = brokers.get(brokerId)
  if (broker !== undefined) return broker
  const known = [...brokers.keys()].toSorted((a, b) => a - b).join(', ')
  throw new VltavaError(
    'BROKER_ID_NOT_REGISTERED',
    `Broker ${brokerId} is not registered. Registered brokers: [${known}].`,
  )
}

/** Returns why the broker may still be running, or null if it has stopped. A running broker would exit on being unregistered. */
export function stillRunningMessage(
  { fenced, url }: BrokerImage,
  liveness: IncarnationLiveness,
): string | null {
  if (!fenced) return 'is not fenced. Stop it first; the controller notices within broker.session.timeout.ms.'
  if (liveness === 'silent') return null
  return liveness === 'heard'
    ? `is fenced, but its process at ${url} runs: the controller hears it. Stop it first.`
    : `is fenced, but the controller has just become active and does not know yet whether the process at ${url} runs. ` +
        'Ask again once broker.session.timeout.ms has passed.'
}

/** Returns an error message if the broker still hosts replicas, which could never catch up once it is unregistered; else null. */
function stillHostsReplicasMessage(image: ClusterImage, brokerId: NodeId): string | null {
  let replicas = 0
  let first: string | null = null
  for (const { topic, partition } of partitionsOf(image)) {
    if (!partition.replicas.includes(brokerId)) continue
    replicas++
    first ??= `${topic.name}/${partition.partition}`
  }
  if (first === null) return null
  const shown = replicas === 1 ? `a replica of ${first}` : `${replicas} replicas, one of ${first}`
  return `hosts ${shown}. Move them to others first (vltava broker drain ${brokerId}).`
}
