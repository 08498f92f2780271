// The active controller's handlers for the requests of brokers: registration, heartbeats, ISR changes, producer ids, and fetches of the
// metadata log. The broker id comes from the authenticated connection, so that no broker can speak for another (SEC-33).

import type { Log } from '../base/log.ts'
import {
  type AlterPartitionResult,
  decideAlterPartition,
} from '../core/metadata/decisions/decide-alter-partition.ts'
import { decideRegisterBroker } from '../core/metadata/decisions/decide-brokers.ts'
import { autoFinalizeRecords, decideProducerIds } from '../core/metadata/decisions/decide-cluster.ts'
import { decideHeartbeat } from '../core/metadata/decisions/decide-heartbeat.ts'
import { checkMetadataVersion } from '../core/metadata/readable-records.ts'
import type { Snapshot } from '../core/raft/raft-log.ts'
import type { alterPartition } from '../formats/protocol/alter-partition.ts'
import type { RequestOf, ResponseOf } from '../formats/protocol/api.ts'
import type {
  brokerHeartbeat,
  fetchMetadata,
  fetchSnapshot,
  registerBroker,
} from '../formats/protocol/broker-lifecycle.ts'
import { wireError } from '../formats/protocol/error-schema.ts'
import type { allocateProducerIds } from '../formats/protocol/produce.ts'
import type { Connection, PeerIdentity } from '../io/net/connection.ts'
import type { Call } from '../io/net/router.ts'
import { VltavaError } from '../model/errors.ts'
import type { IncarnationId, NodeId } from '../model/ids.ts'
import { lastPositionOf } from '../model/metadata-lineage.ts'
import type { Controller, DecideCommand } from './controller.ts'
import type { Reply } from './controller-environment.ts'
import { StaticDefaultsAdopter } from './defaults/static-defaults-adopter.ts'
import type { ReplicaAdjuster } from './replica-adjuster.ts'

export interface BrokerHandlersOptions {
  readonly nodeId: NodeId
  readonly controller: Controller
  /** Brings topics to their replication factor in the background. It learns of damaged logs from the heartbeats. */
  readonly replicaAdjuster: Pick<ReplicaAdjuster, 'onHeartbeat'>
  /** The setting `auto.finalize`: whether the metadata version is raised without an operator once every node is upgraded. */
  readonly autoFinalize: string
  readonly log: Log
}

type IsrRequest = RequestOf<typeof alterPartition>

export class BrokerHandlers {
  readonly #options: BrokerHandlersOptions
  /** Writes the topic defaults on which the configurations of all brokers agree to the metadata. */
  readonly #staticDefaults: StaticDefaultsAdopter
  readonly #lastIsrRequests = new Map<NodeId, Pick<IsrRequest, 'brokerEpoch' | 'sequence'>>()

  constructor(options: BrokerHandlersOptions) {
    this.#options = options
    this.#staticDefaults = new StaticDefaultsAdopter(options)
  }

  async registerBroker({ body, connection }: Call<typeof registerBroker>): Reply<typeof registerBroker> {
    const identity = peerIdentity(connection)
    const { nodeId, incarnationId } = identity
    if (body.incarnationId !== incarnationId) {
      throw new VltavaError(
        'INVALID_REQUEST',
        `The connection is of incarnation ${incarnationId}, the request names ${body.incarnationId}.`,
      )
    }
    const { controller, log } = this.#options
    controller.sessions?.recordBrokerRequest(identity, connection)
    const isIncarnationRunning = (incarnation: IncarnationId): boolean =>
      controller.sessions?.isAlive(incarnation) ?? false
    const response = await controller.run((context) =>
      decideRegisterBroker(context, { ...body, brokerId: nodeId, isIncarnationRunning }),
    )
    const { url, rack } = body
    log.info('broker-registered', { brokerId: nodeId, url, ...response, ...(rack === null ? {} : { rack }) })
    return { body: response }
  }

  /**
   * Renews the broker's session, and commits what its report changes, such as its fencing. The same batch finalizes an upgrade, if
   * that is due. A standby gets the controller's clock, by which its next report is dated. `logConflicts` names partitions whose leader
   * lacks records of another replica. The controller can then stop the partition and compare the logs.
   */
  async brokerHeartbeat({ body, connection }: Call<typeof brokerHeartbeat>): Reply<typeof brokerHeartbeat> {
    const { controller } = this.#options
    const identity = peerIdentity(connection)
    const { nodeId: brokerId } = identity
    const { sessions } = controller
    // Renew the session synchronously, so that liveness does not depend on commit latency.
    sessions?.recordBrokerRequest(identity, connection)
    sessions?.heartbeat({ brokerId, brokerEpoch: body.brokerEpoch }, body)
    this.#options.replicaAdjuster.onHeartbeat(brokerId, body)
    // A broker in a controlled shutdown may exit only once the others have applied the metadata that moves its leaders away.
    const appliedByOthers = sessions?.minAppliedOffsetExcluding(brokerId) ?? 0
    const isIncarnationRunning = (id: IncarnationId): boolean => sessions?.isAlive(id) ?? false
    const decide: DecideCommand<ResponseOf<typeof brokerHeartbeat>> = (context) => {
      const decision = decideHeartbeat(context, { ...body, brokerId, appliedByOthers, isIncarnationRunning })
      // A heartbeat may report a bad disk or unreachable peers, which requires moving partition leaders. If this heartbeat
      // already produces metadata records, the move is left to the next heartbeat.
      const { records } =
        sessions === null || decision.records.length > 0 ? decision : sessions.leaderHandover.decide(context)
      return {
        records: [...records, ...autoFinalizeRecords(context, this.#options.autoFinalize)],
        // A broker of 0.6.0 makes no follower wait for a comparison unless `comparesLogs` is set.
        response: body.logConflicts ? { ...decision.response, comparesLogs: true } : decision.response,
      }
    }
    // The defaults are proposed first, so that a broker that this heartbeat unfences never serves without them.
    const adoption = this.#staticDefaults.onHeartbeat(brokerId, body)
    const response = controller.run(decide)
    if (adoption !== null) await Promise.all([adoption, response])
    const decided = { ...(await response), ...(sessions?.health.needsMoreWitnesses && { probesPeers: true }) }
    return {
      body: body.standby && sessions ? { ...decided, controllerTime: sessions.controllerTime } : decided,
    }
  }

  async alterPartition({ body, connection }: Call<typeof alterPartition>): Reply<typeof alterPartition> {
    const { nodeId: brokerId } = peerIdentity(connection)
    this.#checkIsrRequestSequence(brokerId, body)
    const results = await this.#options.controller.run((context) =>
      decideAlterPartition(context, { ...body, brokerId }),
    )
    return { body: { partitions: results.map(toWirePartition) } }
  }

  async allocateProducerIds({
    connection,
  }: Call<typeof allocateProducerIds>): Reply<typeof allocateProducerIds> {
    const { nodeId } = peerIdentity(connection)
    return { body: await this.#options.controller.run((context) => decideProducerIds(context, nodeId)) }
  }

  async fetchMetadata(call: Call<typeof fetchMetadata>): Reply<typeof fetchMetadata> {
    const { body, connection } = call
    const { controller, nodeId } = this.#options
    const { committedLog, activeTerm } = controller
    const { fromOffset } = body
    if (activeTerm === null) throw controller.notControllerError()
    controller.sessions?.recordBrokerRequest(peerIdentity(connection), connection)
    this.#checkMetadataVersion(call)
    if (fromOffset < 1 || fromOffset > committedLog.lastOffset + 1) {
      throw new VltavaError(
        'OFFSET_OUT_OF_RANGE',
        `Metadata offset ${fromOffset} is outside of the log, which has 1 to ${committedLog.lastOffset}.`,
      )
    }
    // The broker says how many of the entries before `fromOffset` were empty, as the first entry of each term is. A controller on an old
    // copy of its disk can have lost those entries, and used their offsets for records. The response then starts at those records.
    const firstOffset = committedLog.firstWithRecords(fromOffset - (body.emptyEntries ?? 0), fromOffset)
    if (firstOffset === undefined) await committedLog.waitForEntries(fromOffset, body.maxWaitMs)
    if (controller.activeTerm !== activeTerm) throw controller.notControllerError()
    this.#checkMetadataVersion(call)
    const isCompacted = fromOffset < committedLog.startOffset
    return {
      body: {
        controllerId: nodeId,
        controllerTerm: activeTerm,
        committedOffset: committedLog.lastOffset,
        entries: isCompacted ? [] : committedLog.read({ ...body, fromOffset: firstOffset ?? fromOffset }),
        snapshot: isCompacted ? toWireSnapshot(committedLog.snapshot!) : null,
        committed: lastPositionOf(controller.lineage) ?? undefined,
        firstOffset,
      },
    }
  }

  fetchSnapshot(call: Call<typeof fetchSnapshot>): { body: ResponseOf<typeof fetchSnapshot> } {
    const { body, connection } = call
    const { controller } = this.#options
    if (controller.activeTerm === null) throw controller.notControllerError()
    controller.sessions?.recordBrokerRequest(peerIdentity(connection), connection)
    this.#checkMetadataVersion(call)
    const { snapshot } = controller.committedLog
    const { metadataOffset, term, position, maxBytes } = body
    if (snapshot === null || snapshot.index !== metadataOffset || snapshot.term !== term) {
      const shown = snapshot === null ? 'none' : `one up to ${snapshot.index}`
      throw new VltavaError(
        'SNAPSHOT_NOT_FOUND',
        `The snapshot up to metadata offset ${metadataOffset} of term ${term} is not here, there is ${shown}. Fetch again.`,
      )
    }
    const { length } = snapshot.data
    if (position > length) {
      throw new VltavaError('POSITION_OUT_OF_RANGE', `Position ${position} of a snapshot of ${length} bytes.`)
    }
    return { body: { part: snapshot.data.subarray(position, position + maxBytes) } }
  }

  /**
   * Rejects a delayed AlterPartition request that arrives after its retry. If the retry was rejected, the leader has stopped
   * waiting for the proposed replica, so the old request could add a replica that lacks committed records to the ISR.
   */
  #checkIsrRequestSequence(brokerId: NodeId, { brokerEpoch, sequence }: IsrRequest): void {
    if (this.#options.controller.image.brokers.get(brokerId)?.brokerEpoch !== brokerEpoch) return
    const newest = this.#lastIsrRequests.get(brokerId)
    if (newest?.brokerEpoch === brokerEpoch && sequence < newest.sequence) {
      const detail = `Request ${sequence} of broker ${brokerId} arrived after its request ${newest.sequence}.`
      throw new VltavaError('REQUEST_TIMED_OUT', detail)
    }
    this.#lastIsrRequests.set(brokerId, { brokerEpoch, sequence })
  }

  /**
   * Rejects a caller that cannot read the current metadata version, since unknown records would crash it. The API version of
   * these requests is the caller's metadata version.
   */
  #checkMetadataVersion({
    connection,
    apiVersion,
  }: Call<typeof fetchMetadata> | Call<typeof fetchSnapshot>): void {
    const { nodeId } = peerIdentity(connection)
    checkMetadataVersion(this.#options.controller, { nodeId, metadataVersion: apiVersion })
  }
}

/** Defense in depth: the API definitions already restrict broker requests to authenticated cluster nodes (SEC-31). */
export function peerIdentity({ identity }: Connection): PeerIdentity {
  if (identity !== null) return identity
  throw new VltavaError('CLUSTER_AUTHORIZATION_FAILED')
}

function toWireSnapshot({
  index,
  term,
  data,
}: Snapshot): NonNullable<ResponseOf<typeof fetchMetadata>['snapshot']> {
  return { metadataOffset: index, term, sizeBytes: data.length }
}

function toWirePartition(
  result: AlterPartitionResult,
): ResponseOf<typeof alterPartition>['partitions'][number] {
  if (result.error !== null) {
    const { code, detail } = result.error
    const none = { leader: null, leaderEpoch: 0, partitionEpoch: 0, isr: [], synced: false }
    return { error: wireError(code, detail), ...none }
  }
  const { leader, leaderEpoch, partitionEpoch, isr, synced } = result.partition
  return { error: null, leader, leaderEpoch, partitionEpoch, isr, synced }
}
