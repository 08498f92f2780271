// Registers a newly started broker process (incarnation). Its broker epoch is the batch's metadata offset, so epochs are unique
// and a quick restart is never mistaken for the previous process (KIP-380).

import { VltavaError } from '../../../model/errors.ts'
import { checkHost } from '../../../model/host.ts'
import type { BrokerEpoch, IncarnationId, NodeId } from '../../../model/ids.ts'
import { checkRack } from '../../../model/rack.ts'
import { type BrokerImage, isInIsrOrElr, isRegisteredBeforeRecovery } from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { brokerEligibilityWithOverride, changePartition, partitionsOf } from '../partition-change.ts'
import { checkMetadataVersion } from '../readable-records.ts'
import { causeOf, type Decision, type DecisionContext } from './decision.ts'

export interface RegisterBroker
  extends Pick<BrokerImage, 'incarnationId' | 'directoryId' | 'url' | 'rack' | 'host' | 'metadataVersion'> {
  /** The sender's id, from the authenticated connection. */
  readonly brokerId: NodeId
  readonly previousBrokerEpoch: BrokerEpoch | null
  readonly cleanShutdown: boolean
  /** Whether the controller is in contact with the given broker process. */
  readonly isIncarnationRunning: (incarnationId: IncarnationId) => boolean
}

/** Registers the broker as fenced. Its previous incarnation must already be fenced. A retry returns the same epoch. */
export function decideRegisterBroker(
  context: DecisionContext,
  request: RegisterBroker,
): Decision<{ readonly brokerEpoch: BrokerEpoch }> {
  const { brokerId, incarnationId, directoryId, url, rack, host, metadataVersion } = request
  if (!/^wss?:\/\/./.test(url)) {
    throw new VltavaError(
      'INVALID_REQUEST',
      `Broker ${brokerId} must register a URL that starts with ws:// or wss://, got ${JSON.stringify(url)}.`,
    )
  }
  checkRack(brokerId, rack)
  checkHost(brokerId, host)
  checkMetadataVersion(context.image, { nodeId: brokerId, metadataVersion })
  const registered = context.image.brokers.get(brokerId)
  // Release 0.6.0 admitted such a directory again, and then it stays.
  if (
    context.image.standbys?.removedDirectoryIds.includes(directoryId) &&
    registered?.directoryId !== directoryId
  )
    throw new VltavaError(
      'INVALID_REQUEST',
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
  if (trust !== 'all') records.push(...removeFromIsrs(context, { brokerId, trust, detail }))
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
  {
    brokerId,
    trust,
    detail,
  }: { readonly brokerId: NodeId; readonly trust: IntactLogsAfterRestart; readonly detail: string },
): MetadataRecord[] {
  const unsynced = `${detail}, but its last run did not stop cleanly, and flush.messages is above 1`
  const cause = causeOf(context, 'unclean-restart', trust === 'none' ? detail : unsynced)
  const brokers = brokerEligibilityWithOverride(context.image, { brokerId, serves: false, mayLead: false })
  const records: MetadataRecord[] = []
  for (const target of partitionsOf(context.image)) {
    const { partition } = target
    if (!isInIsrOrElr(partition, brokerId) || (trust === 'synced' && partition.synced)) continue
    const changed = changePartition({ ...target, brokers, distrusted: [brokerId], cause })
    if (changed !== null) records.push(changed)
  }
  return records
}
