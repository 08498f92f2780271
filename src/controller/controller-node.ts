// The controller role of a node: loads the data directory, bootstraps or discovers the cluster, then joins the quorum as a voter
// or learner. A node that has lost a part of its Raft state does not join, and only reports its cluster id.
//
// A voter takes part in Raft's elections and commits, and a learner follows the log without a vote. The `Voter` class runs either. The
// formation is the cluster id with the initial voters, and `ClusterFormation` loads it, copies it from another controller, or founds it. A
// newcomer is a data directory that joined as a learner and has had no vote that the metadata does not record. The active controller may
// give a newcomer a vote without an operator.

import { assert } from '../base/assert.ts'
import { deferred } from '../base/async/deferred.ts'
import type { TaskScope } from '../base/async/task-scope.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../core/metadata/cluster-image.ts'
import type { AuthorizerConfig } from '../core/metadata/decisions/decide-access.ts'
import { alterPartition } from '../formats/protocol/alter-partition.ts'
import type { ResponseOf } from '../formats/protocol/api.ts'
import {
  brokerHeartbeat,
  fetchMetadata,
  fetchSnapshot,
  registerBroker,
} from '../formats/protocol/broker-lifecycle.ts'
import { cordonBroker, unregisterBroker } from '../formats/protocol/broker-removal.ts'
import { alterConfigs } from '../formats/protocol/configs.ts'
import { electLeaders } from '../formats/protocol/elect-leaders.ts'
import { createOffsetsTopic } from '../formats/protocol/groups/group-admin.ts'
import { reportKeyCheck } from '../formats/protocol/keys/report-key-check.ts'
import { readMetadataLog } from '../formats/protocol/metadata-log.ts'
import { allocateProducerIds } from '../formats/protocol/produce.ts'
import { findController, quorumProbe, raftMessage } from '../formats/protocol/quorum.ts'
import {
  addVoter,
  describeQuorum,
  finalizeUpgrade,
  removeVoter,
  transferController,
} from '../formats/protocol/quorum-admin.ts'
import { alterPartitionReassignments, listPartitionReassignments } from '../formats/protocol/reassign.ts'
import { changeReplicaRole } from '../formats/protocol/replica-role.ts'
import { alterReplicationFactor, describeReplicationFactor } from '../formats/protocol/replication-factor.ts'
import { createTimersTopic } from '../formats/protocol/timers/timers.ts'
import { changeTopic, createPartitions, createTopic, deleteTopic } from '../formats/protocol/topics.ts'
import { createTransactionsTopic } from '../formats/protocol/transactions/create-transactions-topic.ts'
import { electUncleanLeaders, planUncleanElections } from '../formats/protocol/unclean-elections.ts'
import type { Router } from '../io/net/router.ts'
import { MetadataCheckpoint } from '../io/storage/directory/directory-identity.ts'
import { joinPath, makeDurableDirectory } from '../io/storage/files/file-system.ts'
import { VltavaError } from '../model/errors.ts'
import type { ClusterId, DirectoryId, IncarnationId, NodeId } from '../model/ids.ts'
import { METADATA_LOG_MEMORY_FACTOR, type MemoryUse } from '../model/memory-budgets.ts'
import type { NodeFinding } from '../model/problems.ts'
import { addAccessHandlers } from './access-flows.ts'
import { brokerProblems } from './broker-problems.ts'
import type {
  ConnectPeer,
  ControllerDirectory,
  ControllerEnvironment,
  ControllerSettings,
} from './controller-environment.ts'
import { restrictDirectoryIfUsersExist } from './credential-secrecy.ts'
import { ClusterFormation, type FormationOptions, voterListProblems } from './formation.ts'
import type { QuorumMembership } from './formation-file.ts'
import { HardStateFile } from './hard-state-file.ts'
import { addBackupHandlers } from './object-storage/backup-handlers.ts'
import { addObjectStoreHandlers } from './object-storage/object-store-handlers.ts'
import { addRemoteLogHandlers } from './object-storage/remote-log-handlers.ts'
import { addRestoreHandlers } from './object-storage/restore-handlers.ts'
import type { OwnVote } from './own-vote.ts'
import { RaftLogStore, type StoredLog, segmentBytesFor } from './raft-log-store.ts'
import { SnapshotFiles } from './snapshot-files.ts'
import { spreadProblems } from './spread-problems.ts'
import { addStandbyHandlers } from './standby-flows.ts'
import { Voter, type VoterOptions } from './voter.ts'

export interface ControllerNodeOptions extends ControllerEnvironment, Pick<FormationOptions, 'callers'> {
  readonly tasks: TaskScope
  readonly nodeId: NodeId
  readonly incarnationId: IncarnationId
  /** The configured controllers, including this one. */
  readonly voters: readonly { readonly nodeId: NodeId }[]
  /** This node's advertised URL; null if the other nodes have it in their configuration. */
  readonly url: string | null
  readonly directory: ControllerDirectory
  readonly connectPeer: ConnectPeer
  readonly settings: ControllerSettings
  readonly authorizer: AuthorizerConfig
  /** The controller neither votes nor campaigns until this resolves, and does not start if it rejects. */
  readonly beforeJoiningQuorum?: (storedLog: StoredLog) => Promise<void>
}

export class ControllerNode {
  readonly tasks: TaskScope
  readonly #options: ControllerNodeOptions
  readonly #formation: ClusterFormation
  readonly #formationTasks: TaskScope
  readonly #hardStateFile: HardStateFile
  readonly #clusterFormed = deferred<ClusterId>()
  readonly #imageListeners = new Set<(image: ClusterImage) => void>()
  #voter: Voter | null = null
  #storedLogOpened: Promise<void> = Promise.resolve()
  #isDirectoryLoaded = false
  #hadClusterIdAtStart = false
  #stopped = false

  constructor(options: ControllerNodeOptions) {
    const { nodeId, directory } = options
    const voters = options.voters.map((voter) => voter.nodeId)
    assert(voters.includes(nodeId), `controller ${nodeId} is not among the voters ${voters.join(', ')}`)
    this.#options = options
    this.tasks = options.tasks
    this.#formationTasks = options.tasks.child()
    const metadataPath = metadataPathOf(directory)
    this.#hardStateFile = new HardStateFile(options, metadataPath)
    this.#formation = new ClusterFormation({
      environment: options,
      nodeId,
      voters,
      directory,
      metadataPath,
      electionTimeoutMs: options.settings.electionTimeoutMs,
      connectPeer: options.connectPeer,
      callers: options.callers,
      createHardState: () => this.#hardStateFile.createIfAbsent(),
    })
  }

  /** Resolves once the cluster has been bootstrapped or discovered. */
  get formed(): Promise<ClusterId> {
    return this.#clusterFormed.promise
  }

  get controllerId(): NodeId | null {
    return this.#voter?.driver.leader ?? null
  }

  get isActive(): boolean {
    return this.#voter !== null && this.#voter.controller.activeTerm !== null
  }

  /** Whether this node is a voter according to its local state; null until it has joined a cluster. */
  get isVoter(): boolean | null {
    const { membership } = this.#formation
    if (membership === null) return null
    return membership.takesPart ? (this.#voter?.driver.isVoter ?? null) : false
  }

  /** Whether the data directory belongs to a cluster, but has no metadata log that this node could start from. */
  get lacksMetadata(): boolean {
    const { membership } = this.#formation
    return membership === null ? this.#hadClusterIdAtStart : !membership.takesPart
  }

  /** The directory id under which this node is known to the quorum. */
  get voterDirectoryId(): DirectoryId {
    return this.#formation.membership?.voterDirectoryId ?? this.#options.directory.directoryId
  }

  get ownVote(): OwnVote {
    if (this.#voter !== null) return this.#voter.ownVote
    const reason =
      this.isVoter === false
        ? 'the controller has lost a part of its metadata; its log says how to replace it'
        : 'the controller has not joined the quorum yet'
    return { state: 'pending', reason }
  }

  /** The running quorum member (voter or learner), or null. Exposed for metrics and tests. */
  get voter(): Voter | null {
    return this.#voter
  }

  get problems(): readonly NodeFinding[] {
    if (this.#voter === null) return []
    const { nodeId, voters } = this.#options
    const { sessions } = this.#voter.controller
    return [
      ...this.#voter.lineageGuard.problems,
      ...this.#voter.brokerConflicts.problems,
      ...voterListProblems(nodeId, { listed: voters, voters: this.image.voters }),
      ...(sessions === null ? [] : spreadProblems(this.image, sessions.health)),
      ...(sessions === null ? [] : brokerProblems(this.image, sessions.health)),
    ]
  }

  get logMemory(): MemoryUse {
    const usedBytes = this.#voter?.controller.committedLog.memoryBytes ?? 0
    return {
      usedBytes,
      limitBytes: METADATA_LOG_MEMORY_FACTOR * this.#options.settings.bytesBetweenSnapshots,
    }
  }

  get image(): ClusterImage {
    return this.#voter?.controller.image ?? EMPTY_IMAGE
  }

  onImage(listener: (image: ClusterImage) => void): () => void {
    this.#imageListeners.add(listener)
    return () => this.#imageListeners.delete(listener)
  }

  /** Loads the data directory and starts. Cluster formation may continue in the background (see `formed`). */
  async start(): Promise<void> {
    const { fileSystem, directory } = this.#options
    await makeDurableDirectory(fileSystem, metadataPathOf(directory))
    const membership = await this.#formation.load()
    this.#isDirectoryLoaded = true
    this.#hadClusterIdAtStart = directory.clusterId !== null
    if (membership !== null) {
      const joined = this.#joinQuorum(membership)
      this.#storedLogOpened = joined.catch(() => {})
      await joined
      return
    }
    this.#formationTasks.spawn({ name: 'cluster-discovery', onError: 'fatal' }, () =>
      this.#formOrDiscoverCluster(),
    )
  }

  /** Resigns leadership and resolves once all background work has stopped. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#formation.stop()
    await this.#formationTasks.stop()
    await this.#voter?.stop()
    this.tasks.cancel()
  }

  addHandlers(router: Pick<Router, 'handle'>): void {
    const brokers = (): Voter['brokerHandlers'] => this.#requireVoter().brokerHandlers
    // Refuses a broker that has applied metadata which this controller's log lacks.
    const conflicts = (): Voter['brokerConflicts'] => this.#requireVoter().brokerConflicts
    const admin = (): Voter['adminHandlers'] => this.#requireVoter().adminHandlers
    this.#addQuorumHandlers(router)
    const handlerOptions = { ...this.#options, controller: () => this.#requireVoter().controller }
    addAccessHandlers(router, handlerOptions)
    addStandbyHandlers(router, { ...this.#options, voter: () => this.#requireVoter() })
    addObjectStoreHandlers(router, handlerOptions)
    addRemoteLogHandlers(router, handlerOptions)
    addBackupHandlers(router, handlerOptions)
    addRestoreHandlers(router, handlerOptions, (image) => this.#requireVoter().expectedBrokers(image))
    router.handle(registerBroker, (call) =>
      conflicts().unlessInConflict(call.connection, call.body.applied, () => brokers().registerBroker(call)),
    )
    router.handle(brokerHeartbeat, (call) =>
      conflicts().unlessInConflict(call.connection, call.body.applied, () => brokers().brokerHeartbeat(call)),
    )
    router.handle(alterPartition, (call) =>
      conflicts().unlessInConflict(call.connection, undefined, () => brokers().alterPartition(call)),
    )
    router.handle(allocateProducerIds, (call) => brokers().allocateProducerIds(call))
    router.handle(fetchMetadata, (call) =>
      conflicts().unlessInConflict(call.connection, call.body.applied, () => brokers().fetchMetadata(call)),
    )
    router.handle(fetchSnapshot, (call) => brokers().fetchSnapshot(call))
    router.handle(createTopic, (call) => admin().createTopic(call))
    router.handle(createOffsetsTopic, (call) => admin().createOffsetsTopic(call))
    router.handle(reportKeyCheck, (call) => admin().reportKeyCheck(call))
    router.handle(createTransactionsTopic, (call) => admin().createTransactionsTopic(call))
    router.handle(createTimersTopic, (call) => admin().createTimersTopic(call))
    router.handle(createPartitions, (call) => admin().createPartitions(call))
    router.handle(changeTopic, (call) => admin().changeTopic(call))
    router.handle(deleteTopic, (call) => admin().deleteTopic(call))
    router.handle(alterConfigs, (call) => admin().alterConfigs(call))
    router.handle(electLeaders, (call) => admin().electLeaders(call))
    router.handle(planUncleanElections, (call) => admin().planUncleanElections(call))
    router.handle(electUncleanLeaders, (call) => admin().electUncleanLeaders(call))
    router.handle(changeReplicaRole, (call) => admin().changeReplicaRole(call))
    router.handle(alterPartitionReassignments, (call) => admin().alterPartitionReassignments(call))
    router.handle(listPartitionReassignments, (call) => admin().listPartitionReassignments(call))
    const adjuster = (): Voter['replicaAdjuster'] => this.#requireVoter().replicaAdjuster
    router.handle(alterReplicationFactor, (call) => adjuster().alterReplicationFactor(call))
    router.handle(describeReplicationFactor, (call) => adjuster().describeReplicationFactor(call))
    router.handle(readMetadataLog, (call) => admin().readMetadataLog(call))
    router.handle(cordonBroker, (call) => admin().cordonBroker(call))
    router.handle(unregisterBroker, (call) => admin().unregisterBroker(call))
  }

  #addQuorumHandlers(router: Pick<Router, 'handle'>): void {
    const quorum = (): Voter['quorumHandlers'] => this.#requireVoter().quorumHandlers
    router.handle(describeQuorum, (call) => quorum().describe(call))
    router.handle(finalizeUpgrade, (call) => quorum().finalizeUpgrade(call))
    router.handle(addVoter, (call) => quorum().addVoter(call))
    router.handle(removeVoter, (call) => quorum().removeVoter(call))
    router.handle(transferController, (call) => quorum().transferLeadership(call))
    router.handle(raftMessage, (call) => this.#voter?.quorumHandlers.raftMessage(call) ?? null)
    router.handle(findController, () => ({
      body: {
        controllerId: this.controllerId,
        term: this.#voter?.driver.term ?? 0,
        wallMs: Math.max(0, this.#options.clock.wallMs()),
      },
    }))
    router.handle(quorumProbe, async () => ({ body: await this.#handleDiscoveryRequest() }))
  }

  #requireVoter(): Voter {
    if (this.#voter !== null && !this.#stopped) return this.#voter
    const why = this.#stopped
      ? 'is stopping'
      : this.isVoter === false
        ? 'takes no part in the quorum'
        : 'does not belong to a cluster yet'
    throw new VltavaError('NOT_CONTROLLER', `Node ${this.#options.nodeId} ${why}.`)
  }

  /** Tells another controller which cluster this node belongs to, if any, with a summary of its metadata log. */
  async #handleDiscoveryRequest(): Promise<ResponseOf<typeof quorumProbe>> {
    // Until the data directory is loaded, this node would wrongly report that it belongs to no cluster.
    if (!this.#isDirectoryLoaded)
      throw new VltavaError('SERVER_BUSY', `Node ${this.#options.nodeId} is starting.`)
    await this.#storedLogOpened
    return { ...this.#formation.discoveryResponse(), summary: this.#voter?.lineageGuard.summary }
  }

  async #formOrDiscoverCluster(): Promise<void> {
    const membership = await this.#formation.run()
    if (membership !== null) await this.#joinQuorum(membership)
  }

  async #joinQuorum({ formation, takesPart }: QuorumMembership): Promise<void> {
    if (takesPart) {
      const { directory, settings } = this.#options
      const snapshotFiles = new SnapshotFiles({ ...this.#options, path: metadataPathOf(directory) })
      const store = new RaftLogStore({
        environment: this.#options,
        directory,
        hardState: this.#hardStateFile,
        snapshots: snapshotFiles,
        segmentBytes: segmentBytesFor(settings.bytesBetweenSnapshots),
      })
      const storedLog = await store.open()
      await this.#options.beforeJoiningQuorum?.(storedLog)
      const checkpoint = new MetadataCheckpoint(this.#options, metadataPathOf(directory))
      await checkpoint.load()
      if (this.#stopped) return
      this.#voter = this.#newVoter({ formation, store, storedLog, snapshotFiles, checkpoint })
      this.#voter.start()
    }
    this.#clusterFormed.resolve(formation.clusterId)
  }

  #newVoter(
    parts: Pick<VoterOptions, 'formation' | 'store' | 'storedLog' | 'snapshotFiles' | 'checkpoint'>,
  ): Voter {
    const { nodeId, incarnationId, settings, connectPeer, url, directory, voters } = this.#options
    const voter = new Voter({
      environment: this.#options,
      tasks: this.tasks.child(),
      nodeId,
      incarnationId,
      directoryId: this.voterDirectoryId,
      isNewcomer: () => this.#formation.membership?.isNewcomer === true,
      url,
      configuredVoters: voters.map((peer) => peer.nodeId),
      settings,
      connectPeer,
      ...parts,
    })
    voter.controller.onImage(restrictDirectoryIfUsersExist(this.#options, metadataPathOf(directory)))
    voter.controller.onImage((image) => {
      directory.raiseMetadataVersion(image.metadataVersion)
      for (const listener of [...this.#imageListeners]) listener(image)
    })
    return voter
  }
}

function metadataPathOf(directory: ControllerDirectory): string {
  return joinPath(directory.path, 'metadata')
}
