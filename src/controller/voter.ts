// Wires up one running member of the controller quorum. Despite its name, a `Voter` may also be a learner, which follows the log without a
// vote. Its parts are:
// - The `RaftNode` decides, the `RaftDriver` carries out its writes and messages, and `RaftPeers` connects to the other controllers.
// - The `Controller` applies the committed entries to the metadata. The handlers serve admins, brokers and other controllers.
// - `AutoJoiner` gives learners their vote. `ReplicaAdjuster` brings topics to their replication factor, and `ReplicaRemovals` checks that
//   a reassignment removes no last intact copy.
// - `LineageGuard` and `BrokerConflicts` protect against a controller that was started on an old copy of its disk. They compare the lineage
//   of its log with what other controllers and brokers have seen.

import type { TaskScope } from '../base/async/task-scope.ts'
import { isSoleVoter } from '../core/metadata/cluster-image.ts'
import { brokersExpectedToRegister } from '../core/metadata/decisions/decide-topics.ts'
import { chooseIdleHeartbeatIntervalMs, RAFT_DEFAULTS, type RaftConfig } from '../core/raft/config.ts'
import { APPEND_ABSOLUTE_MAX_BYTES, ENTRY_ABSOLUTE_MAX_BYTES } from '../core/raft/messages.ts'
import { RaftNode } from '../core/raft/raft-node.ts'
import { quorumProbe } from '../formats/protocol/quorum.ts'
import type { MetadataCheckpoint } from '../io/storage/directory/directory-identity.ts'
import type { IncarnationId, NodeId } from '../model/ids.ts'
import { extendLineage, type LogSummary, lacksPosition, lastPositionOf } from '../model/metadata-lineage.ts'
import { AdminHandlers, type AdminHandlersOptions } from './admin-flows.ts'
import { AutoJoiner } from './auto-joiner.ts'
import { BrokerConflicts } from './broker-conflicts.ts'
import { BrokerHandlers } from './broker-flows.ts'
import { Controller } from './controller.ts'
import type { ControllerEnvironment, ControllerSettings } from './controller-environment.ts'
import type { Formation } from './formation-file.ts'
import { LineageGuard } from './lineage-guard.ts'
import { type OwnVote, ownVoteOf } from './own-vote.ts'
import { QuorumHandlers } from './quorum-flows.ts'
import { RaftDriver, type RaftStore } from './raft-driver.ts'
import type { StoredLog } from './raft-log-store.ts'
import { RaftPeers, type RaftPeersOptions } from './raft-peers.ts'
import { ReplicaAdjuster } from './replica-adjuster.ts'
import { ReplicaRemovals } from './replica-removals.ts'
import type { SnapshotFiles } from './snapshot-files.ts'

/** The leader steps down if a commit waits for its disk alone for longer than this many election timeouts. */
const DISK_STALL_ELECTION_TIMEOUTS = 5

const TYPICAL_ENTRY_BYTES = 1_024

export interface VoterOptions
  extends Pick<RaftPeersOptions, 'nodeId' | 'directoryId' | 'url' | 'isNewcomer' | 'connectPeer'> {
  readonly environment: ControllerEnvironment
  /** The voter cancels this scope when it stops. */
  readonly tasks: TaskScope
  readonly settings: ControllerSettings
  readonly incarnationId: IncarnationId
  /** The controllers in controller.quorum.voters, including this node. */
  readonly configuredVoters: readonly NodeId[]
  /** The id of the cluster and its initial voters. It never changes. */
  readonly formation: Formation
  readonly store: RaftStore
  /** What `store` had on its disk at the start. */
  readonly storedLog: StoredLog
  readonly snapshotFiles: SnapshotFiles
  /** A file that names the last committed entry which this node has applied. */
  readonly checkpoint: MetadataCheckpoint
}

export class Voter {
  readonly controller: Controller
  readonly adminHandlers: AdminHandlers
  readonly brokerHandlers: BrokerHandlers
  readonly quorumHandlers: QuorumHandlers
  readonly replicaAdjuster: ReplicaAdjuster
  readonly driver: RaftDriver
  readonly peers: RaftPeers
  readonly autoJoiner: AutoJoiner
  readonly lineageGuard: LineageGuard
  readonly brokerConflicts: BrokerConflicts
  /** The voters that have never registered as brokers, and may still do so. */
  readonly expectedBrokers: AdminHandlersOptions['brokersExpectedToRegister']
  readonly #options: VoterOptions
  readonly #replicaRemovals: ReplicaRemovals
  readonly #initialVoters: readonly NodeId[]
  readonly #startedAtMs: number

  constructor(options: VoterOptions) {
    const { environment, tasks, settings, nodeId, directoryId, url, storedLog } = options
    const { clock, random, log } = environment
    this.#options = options
    this.#initialVoters = options.formation.voters.map((voter) => voter.nodeId)
    this.#startedAtMs = clock.monotonicMs()
    const config = toRaftConfig(settings)
    const peers = new RaftPeers({
      ...options,
      summaryFor: (message, receiver) => this.lineageGuard.summaryFor(message, receiver),
      voterIds: this.#initialVoters,
      bootstrapNodeIds: options.configuredVoters,
      urlInMetadata: (id) => this.controller.urlOf(id),
      metadataVersion: () => this.controller.metadataVersion,
      onPeerConnected: (peer) => this.driver.onPeerConnected(peer),
      onPeerDisconnected: (peer) => this.driver.onPeerDisconnected(peer),
    })
    this.peers = peers
    this.controller = new Controller(
      { ...options, entryMaxBytes: config.entryMaxBytes, peers, loadedSnapshot: storedLog.loadedSnapshot },
      () => this.driver,
    )
    this.driver = new RaftDriver({
      ...environment,
      node: this.#createRaftNode(config),
      store: options.store,
      peers,
      stateMachine: this.controller,
      diskStallMs: settings.electionTimeoutMs * DISK_STALL_ELECTION_TIMEOUTS,
    })
    const parts = { nodeId, controller: this.controller, driver: this.driver, peers, log, tasks }
    this.lineageGuard = new LineageGuard({ ...parts, environment })
    this.brokerConflicts = new BrokerConflicts(parts)
    const isNewCluster = storedLog.loadedSnapshot === null && storedLog.entries.length === 0
    this.expectedBrokers = (image) =>
      brokersExpectedToRegister(image, { uptimeMs: this.#uptimeMs, isNewCluster })
    const replicaAdjuster = new ReplicaAdjuster({ ...parts, clock })
    this.replicaAdjuster = replicaAdjuster
    this.#replicaRemovals = new ReplicaRemovals({ ...parts, environment })
    this.adminHandlers = new AdminHandlers({
      ...parts,
      replicaRemovals: this.#replicaRemovals,
      replicaAdjuster,
      clock,
      random,
      groupConfigBounds: settings,
      brokersExpectedToRegister: this.expectedBrokers,
    })
    this.brokerHandlers = new BrokerHandlers({
      ...parts,
      replicaAdjuster,
      autoFinalize: settings.autoFinalize,
    })
    this.autoJoiner = new AutoJoiner({
      ...parts,
      environment,
      settings,
      own: { nodeId, directoryId, url, isNewcomer: false },
      initialVoters: this.#initialVoters,
      configured: options.configuredVoters,
    })
    this.quorumHandlers = new QuorumHandlers({
      ...parts,
      autoJoiner: this.autoJoiner,
      lineageGuard: this.lineageGuard,
      directoryId,
      url,
      clock,
    })
  }

  /**
   * Whether this node has a vote, or else why not. A newcomer is a data directory that cannot have lost a vote without a record in the
   * metadata, so it may get one without an operator.
   */
  get ownVote(): OwnVote {
    const { nodeId, directoryId, isNewcomer, configuredVoters } = this.#options
    return ownVoteOf({
      nodeId,
      directoryId,
      isNewcomer: isNewcomer(),
      image: this.controller.image,
      isCaughtUp: this.driver.isCaughtUp,
      initialVoters: this.#initialVoters,
      configuredCount: configuredVoters.length,
      uptimeMs: this.#uptimeMs,
    })
  }

  get #uptimeMs(): number {
    return this.#options.environment.clock.monotonicMs() - this.#startedAtMs
  }

  /**
   * Starts Raft, and a survey that asks the other controllers what they have committed. This node supports no candidate until the survey
   * has ended.
   */
  start(): void {
    const { nodeId, configuredVoters, settings, checkpoint } = this.#options
    this.controller.onImage((image) => {
      if (!isSoleVoter(image, nodeId)) checkpoint.update(lastPositionOf(this.controller.lineage))
    })
    this.peers.start()
    const others = [...new Set([...this.driver.voterSet.ids, ...configuredVoters])].filter(
      (id) => id !== nodeId,
    )
    this.lineageGuard.survey(others, (id) => this.#querySummary(id), settings.electionTimeoutMs / 2)
    this.driver.start()
  }

  /** Resigns leadership. Resolves when no write is in flight. */
  async stop(): Promise<void> {
    this.quorumHandlers.stop()
    // Not awaited: a task may wait for a peer, and the node closes those connections only after its roles.
    this.#options.tasks.cancel()
    this.#replicaRemovals.stop()
    const stopped = this.driver.stop()
    const written = this.controller.stop()
    this.peers.stop()
    await stopped
    await written
    await this.#options.checkpoint.close()
  }

  /** Asks another controller for the lineage and the last committed entry of its log. */
  async #querySummary(peerId: NodeId): Promise<LogSummary | undefined> {
    const { connectPeer, directoryId, configuredVoters: voters, settings } = this.#options
    const connection = await connectPeer(peerId, this.peers.urlOf(peerId))
    const timeoutMs = settings.electionTimeoutMs
    return (await connection.request(quorumProbe, { directoryId, voters }, { timeoutMs })).body.summary
  }

  #createRaftNode(config: RaftConfig): RaftNode {
    const { environment, nodeId, directoryId, configuredVoters, formation, storedLog } = this.#options
    const { position } = this.#options.checkpoint
    const lineage = extendLineage(this.controller.lineage, storedLog.entries, environment.cpu)
    // The checkpoint gives the initial commit index, but only if the log still has that entry. The log may have been replaced since, by a
    // forced recovery or by a release up to 0.4.0, which did not maintain the checkpoint.
    const isInLog =
      position !== null && position.term > lineage.base.term && !lacksPosition(lineage, position)
    return new RaftNode({
      id: nodeId,
      directoryId,
      bootstrapNodeIds: configuredVoters,
      voters: formation.voters.map((voter) => ({ id: voter.nodeId, directoryId: voter.directoryId })),
      hardState: storedLog.hardState,
      snapshot: storedLog.loadedSnapshot?.snapshot ?? null,
      entries: storedLog.entries,
      commitIndex: isInLog ? position.index : 0,
      mayLead: (candidate, last) => this.lineageGuard.mayLead(candidate, last),
      config,
      random: environment.random,
      nowMs: environment.clock.monotonicMs(),
    })
  }
}

function toRaftConfig(settings: ControllerSettings): RaftConfig {
  const { electionTimeoutMs, quorumHeartbeatIntervalMs, bytesBetweenSnapshots } = settings
  return {
    ...RAFT_DEFAULTS,
    electionTimeoutMs,
    heartbeatIntervalMs: quorumHeartbeatIntervalMs,
    idleHeartbeatIntervalMs: chooseIdleHeartbeatIntervalMs(quorumHeartbeatIntervalMs, electionTimeoutMs),
    // Fencing a broker with many replicas produces the largest batches, which must fit into one entry.
    entryMaxBytes: ENTRY_ABSOLUTE_MAX_BYTES,
    appendMaxBytes: APPEND_ABSOLUTE_MAX_BYTES,
    // The entries kept after a snapshot are limited to about bytesBetweenSnapshots, or a small value would not shrink the log.
    trailingEntries: Math.min(
      RAFT_DEFAULTS.trailingEntries,
      Math.floor(bytesBetweenSnapshots / TYPICAL_ENTRY_BYTES),
    ),
  }
}
