// The active controller's handlers for the requests of brokers: registration, heartbeats, fetches of the metadata log, ISR changes, and
// what their coordinators and the object store need. The broker id comes from the authenticated connection, so that no broker can speak for
// another (SEC-33).
//
// `unlessInConflict` refuses a broker that has applied metadata which this controller's log lacks, as after a start on an old disk.
//
// A `Voter` is this node's running member of the quorum. Each `decide…` function returns metadata records and a response. `controller.run`
// calls it with metadata that includes all earlier proposals, proposes its records, and resolves to its response once they are committed.

import {
  type AlterPartitionResult,
  decideAlterPartition,
} from '../core/metadata/decisions/decide-alter-partition.ts'
import { decideRegisterBroker } from '../core/metadata/decisions/decide-brokers.ts'
import { autoFinalizeRecords, decideProducerIds } from '../core/metadata/decisions/decide-cluster.ts'
import { decideHeartbeat } from '../core/metadata/decisions/decide-heartbeat.ts'
import { decideKeyCheckReport } from '../core/metadata/decisions/decide-key-check.ts'
import { decideCoordinatorTopic } from '../core/metadata/decisions/decide-topics.ts'
import { decideBackupChange } from '../core/metadata/object-storage/decide-backup.ts'
import { decideDamageReport } from '../core/metadata/object-storage/decide-damage.ts'
import { decideRemoteLogCommits } from '../core/metadata/object-storage/decide-remote-log.ts'
import { decideRestoreChange } from '../core/metadata/object-storage/decide-restore.ts'
import { decideBindStore, decideClaim } from '../core/metadata/object-storage/decide-store-ownership.ts'
import { decideInPlaceChange } from '../core/metadata/object-storage/in-place-history.ts'
import { checkMetadataVersion } from '../core/metadata/readable-records.ts'
import type { Snapshot } from '../core/raft/raft-log.ts'
import {
  type AnyApi,
  type RequestOf,
  type ResponseOf,
  wireError,
  wireErrorOrNone,
} from '../formats/protocol/api.ts'
import { changeBackup } from '../formats/protocol/peer/backups.ts'
import {
  brokerHeartbeat,
  fetchMetadata,
  fetchSnapshot,
  registerBroker,
} from '../formats/protocol/peer/broker-lifecycle.ts'
import { reportKeyCheck } from '../formats/protocol/peer/keys.ts'
import {
  allocateProducerIds,
  alterPartition,
  createOffsetsTopic,
  createTimersTopic,
  createTransactionsTopic,
} from '../formats/protocol/peer/metadata-changes.ts'
import {
  bindObjectStore,
  claimObjectStore,
  commitRemoteLog,
  reportDamage,
} from '../formats/protocol/peer/object-store.ts'
import { changeInPlaceHistory, changeRestore } from '../formats/protocol/peer/restores.ts'
import type { Call } from '../io/net/router.ts'
import { VltavaError } from '../model/errors.ts'
import { OFFSETS_TOPIC } from '../model/group-names.ts'
import type { IncarnationId, NodeId } from '../model/ids.ts'
import { lastPositionOf } from '../model/metadata-lineage.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../model/topic-name.ts'
import type { BrokerSessions } from './broker-sessions.ts'
import type { Controller, DecideCommand } from './controller.ts'
import { peerIdentity } from './controller-context.ts'
import type { HandleWithVoter, Voter } from './voter.ts'

type IsrRequest = RequestOf<typeof alterPartition>
/** The latest AlterPartition request of each broker. */
type LastIsrRequests = Map<NodeId, Pick<IsrRequest, 'brokerEpoch' | 'sequence'>>

export function addBrokerHandlers(handle: HandleWithVoter): void {
  const lastIsrRequests: LastIsrRequests = new Map()
  handle(registerBroker, (voter, call) =>
    voter.brokerConflicts.unlessInConflict(call.connection, call.body.applied, () => register(voter, call)),
  )
  handle(brokerHeartbeat, (voter, call) =>
    voter.brokerConflicts.unlessInConflict(call.connection, call.body.applied, () => heartbeat(voter, call)),
  )
  handle(fetchMetadata, (voter, call) =>
    voter.brokerConflicts.unlessInConflict(call.connection, call.body.applied, () =>
      readMetadata(voter, call),
    ),
  )
  handle(fetchSnapshot, readSnapshot)
  handle(alterPartition, ({ controller, brokerConflicts }, { body, connection }) =>
    brokerConflicts.unlessInConflict(connection, undefined, async () => {
      const { nodeId: brokerId } = peerIdentity(connection)
      if (controller.image.brokers.get(brokerId)?.brokerEpoch === body.brokerEpoch)
        checkIsrRequestSequence(lastIsrRequests, brokerId, body)
      const results = await controller.run((context) => decideAlterPartition(context, { ...body, brokerId }))
      return { body: { partitions: results.map(toWirePartition) } }
    }),
  )
  handle(allocateProducerIds, async ({ controller }, { connection }) => {
    const { nodeId } = peerIdentity(connection)
    return { body: await controller.run((context) => decideProducerIds(context, nodeId)) }
  })
  for (const [api, name] of [
    [createOffsetsTopic, OFFSETS_TOPIC],
    [createTransactionsTopic, TRANSACTIONS_TOPIC],
    [createTimersTopic, TIMERS_TOPIC],
  ] as const)
    handle(api, async (voter, { body }) => ({
      body: await voter.controller.run(
        (context) => decideCoordinatorTopic(voter.placementContext(context), name, body),
        body.timeoutMs,
      ),
    }))
  handle(reportKeyCheck, async ({ controller }, { body }) => ({
    body: await controller.run((context) => decideKeyCheckReport(context, body), body.timeoutMs),
  }))
  addObjectStorageHandlers(handle)
}

/** Brokers do all work on the object store, and commit each of its results to the metadata here. */
function addObjectStorageHandlers(handle: HandleWithVoter): void {
  handle(bindObjectStore, async ({ controller }, { body }) => ({
    body: await controller.run((context) => decideBindStore(context, body)),
  }))
  handle(claimObjectStore, async ({ controller }, { body }) => ({
    body: await controller.run((context) => decideClaim(context, body.change)),
  }))
  handle(commitRemoteLog, async ({ controller }, { body, connection }) => {
    const { nodeId: brokerId } = peerIdentity(connection)
    const { metadataOffset, partitions } = await controller.run((context) =>
      decideRemoteLogCommits(context, { ...body, brokerId }),
    )
    const results = partitions.map(({ error, version }) => ({ error: wireErrorOrNone(error), version }))
    return { body: { metadataOffset, partitions: results } }
  })
  handle(reportDamage, async ({ controller }, { body }) => ({
    body: await controller.run((context) => decideDamageReport(context, body.report)),
  }))
  handle(changeBackup, async ({ controller }, { body }) => ({
    body: await controller.run((context) => decideBackupChange(context, body)),
  }))
  handle(changeRestore, async (voter, { body }) => ({
    body: await voter.controller.run((context) =>
      decideRestoreChange({ ...voter.placementContext(context), authorizer: voter.context.authorizer }, body),
    ),
  }))
  handle(changeInPlaceHistory, async ({ controller }, { body }) => ({
    body: await controller.run((context) => decideInPlaceChange(context, body.change)),
  }))
}

async function register(voter: Voter, { body, connection }: Call<typeof registerBroker>) {
  const { controller } = voter
  const identity = peerIdentity(connection)
  const { nodeId, incarnationId } = identity
  if (body.incarnationId !== incarnationId) {
    throw new VltavaError(
      'INVALID_REQUEST',
      `The connection is of incarnation ${incarnationId}, the request names ${body.incarnationId}.`,
    )
  }
  controller.sessions?.recordBrokerRequest(identity, connection)
  const isIncarnationRunning = (incarnation: IncarnationId): boolean =>
    controller.sessions?.isAlive(incarnation) ?? false
  const response = await controller.run((context) =>
    decideRegisterBroker(context, { ...body, brokerId: nodeId, isIncarnationRunning }),
  )
  const { url, rack } = body
  voter.context.log.info('broker-registered', {
    brokerId: nodeId,
    url,
    ...response,
    ...(rack === null ? {} : { rack }),
  })
  return { body: response }
}

/**
 * Handles a heartbeat in three steps: it records the report in memory, commits the changes that follow from it, and adds the controller's
 * own requests to the response. `sessions` is null on an inactive controller, where `controller.run` fails with NOT_CONTROLLER.
 */
async function heartbeat(voter: Voter, { body, connection }: Call<typeof brokerHeartbeat>) {
  const { controller, replicaAdjuster, staticDefaults } = voter
  const identity = peerIdentity(connection)
  const { nodeId: brokerId } = identity
  const { sessions } = controller
  // Renew the session synchronously, so that liveness does not depend on commit latency.
  sessions?.recordBrokerRequest(identity, connection)
  sessions?.heartbeat({ brokerId, brokerEpoch: body.brokerEpoch }, body)
  replicaAdjuster.onHeartbeat(brokerId, body)

  const command = heartbeatCommand(voter, sessions, brokerId, body)
  // The topic defaults from the brokers' configurations are proposed first, so that a broker that this heartbeat unfences never serves
  // without them.
  const defaultsCommitted = staticDefaults.onHeartbeat(brokerId, body)
  const committed = controller.run(command)
  if (defaultsCommitted !== null) await Promise.all([defaultsCommitted, committed])

  // If only one broker reports another as unreachable, `probesPeers` asks each broker to test its links, to show whose fault that is.
  const response = { ...(await committed), ...(sessions?.health.needsMoreWitnesses && { probesPeers: true }) }
  // A standby, which copies the cluster for disaster recovery, gets the controller's clock to date its next report.
  return {
    body: body.standby && sessions ? { ...response, controllerTime: sessions.controllerTime } : response,
  }
}

/**
 * The command that commits what a heartbeat changes, such as the broker's fencing. If it changes nothing, the command instead moves leaders
 * away from brokers with a bad disk or unreachable peers. In both cases, the same batch finalizes an upgrade if that is due.
 */
function heartbeatCommand(
  voter: Voter,
  sessions: BrokerSessions | null,
  brokerId: NodeId,
  body: RequestOf<typeof brokerHeartbeat>,
): DecideCommand<ResponseOf<typeof brokerHeartbeat>> {
  // A broker in a controlled shutdown may exit only once the others have applied the metadata that moves its leaders away.
  const appliedByOthers = sessions?.minAppliedOffsetExcluding(brokerId) ?? 0
  const isIncarnationRunning = (id: IncarnationId): boolean => sessions?.isAlive(id) ?? false
  return (context) => {
    const decision = decideHeartbeat(context, { ...body, brokerId, appliedByOthers, isIncarnationRunning })
    const mayMoveLeaders = sessions !== null && decision.records.length === 0
    const { records } = mayMoveLeaders ? sessions.leaderHandover.decide(context) : decision
    return {
      records: [...records, ...autoFinalizeRecords(context, voter.context.settings.autoFinalize)],
      // `logConflicts` names partitions whose leader lacks records of another replica, so that the controller compares their logs. A broker
      // of 0.6.0 makes no follower wait for that unless `comparesLogs` is set.
      response: body.logConflicts ? { ...decision.response, comparesLogs: true } : decision.response,
    }
  }
}

/** Long-polls the committed metadata log. If the entries have been compacted, the response names the snapshot to fetch instead. */
async function readMetadata({ controller, context }: Voter, call: Call<typeof fetchMetadata>) {
  const { body, connection } = call
  const { committedLog, activeTerm } = controller
  const { fromOffset } = body
  if (activeTerm === null) throw controller.notControllerError()
  controller.sessions?.recordBrokerRequest(peerIdentity(connection), connection)
  checkCallerVersion(controller, call)
  if (fromOffset < 1 || fromOffset > committedLog.lastOffset + 1) {
    throw new VltavaError(
      'OFFSET_OUT_OF_RANGE',
      `Metadata offset ${fromOffset} is outside of the log, which has 1 to ${committedLog.lastOffset}.`,
    )
  }
  // `emptyEntries` counts the entries just before `fromOffset` that had no records when the broker got them, like the first of each term.
  // `unlessInConflict` does not check those. A controller on an old copy of its disk can have lost them, and used their offsets for
  // records. The response then starts at those records, `firstOffset`, which is otherwise undefined.
  const firstOffset = committedLog.firstWithRecords(fromOffset - (body.emptyEntries ?? 0), fromOffset)
  if (firstOffset === undefined) await committedLog.waitForEntries(fromOffset, body.maxWaitMs)
  if (controller.activeTerm !== activeTerm) throw controller.notControllerError()
  checkCallerVersion(controller, call)
  const isCompacted = fromOffset < committedLog.startOffset
  return {
    body: {
      controllerId: context.nodeId,
      controllerTerm: activeTerm,
      committedOffset: committedLog.lastOffset,
      entries: isCompacted ? [] : committedLog.read({ ...body, fromOffset: firstOffset ?? fromOffset }),
      snapshot: isCompacted ? toWireSnapshot(committedLog.snapshot!) : null,
      committed: lastPositionOf(controller.lineage) ?? undefined,
      firstOffset,
    },
  }
}

function toWireSnapshot({ index, term, data }: Snapshot) {
  return { metadataOffset: index, term, sizeBytes: data.length }
}

function readSnapshot({ controller }: Voter, call: Call<typeof fetchSnapshot>) {
  const { body, connection } = call
  controller.requireActive()
  controller.sessions?.recordBrokerRequest(peerIdentity(connection), connection)
  checkCallerVersion(controller, call)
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
 * Rejects a caller that cannot read the current metadata version, since unknown records would crash it. The API version of
 * these requests is the caller's metadata version.
 */
function checkCallerVersion(controller: Controller, { connection, apiVersion }: Call<AnyApi>): void {
  const { nodeId } = peerIdentity(connection)
  checkMetadataVersion(controller, { nodeId, metadataVersion: apiVersion })
}

/**
 * Rejects a delayed AlterPartition request that arrives after its retry. If the retry was rejected, the leader has stopped
 * waiting for the proposed replica, so the old request could add a replica that lacks committed records to the ISR.
 */
function checkIsrRequestSequence(
  lastIsrRequests: LastIsrRequests,
  brokerId: NodeId,
  { brokerEpoch, sequence }: IsrRequest,
): void {
  const newest = lastIsrRequests.get(brokerId)
  if (newest?.brokerEpoch === brokerEpoch && sequence < newest.sequence) {
    const detail = `Request ${sequence} of broker ${brokerId} arrived after its request ${newest.sequence}.`
    throw new VltavaError('REQUEST_TIMED_OUT', detail)
  }
  lastIsrRequests.set(brokerId, { brokerEpoch, sequence })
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
