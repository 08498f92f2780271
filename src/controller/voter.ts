// Wires up one running member of the controller quorum. Despite its name, a `Voter` may also be a learner, which follows the log without a
// vote. Its parts are:
// - The `RaftNode` decides, the `RaftDriver` carries out its writes and messages, and `RaftPeers` connects to the other controllers.
// - The `Controller` applies the committed entries to the metadata.
// - `AutoJoiner` gives learners their vote. `ReplicaAdjuster` brings topics to their replication factor, and `ReplicaRemovals` checks that
//   a reassignment removes no last intact copy. `StaticDefaultsAdopter` stores the topic defaults on which the brokers agree.
// - `LineageGuard` and `BrokerConflicts` protect against a controller that was started on an old copy of its disk. They compare the lineage
//   of its log, which names the last entry of each recent term, with what other controllers and brokers have seen.
import { isSoleVoter } from '../core/metadata/cluster-image.ts'
import { brokersExpectedToRegister, type PlacementContext } from '../core/metadata/decisions/decide-topics.ts'
import type { DecisionContext } from '../core/metadata/decisions/decision.ts'
import { chooseIdleHeartbeatIntervalMs, RAFT_DEFAULTS, type RaftConfig } from '../core/raft/config.ts'
import { APPEND_ABSOLUTE_MAX_BYTES, ENTRY_ABSOLUTE_MAX_BYTES } from '../core/raft/messages.ts'
import { RaftNode } from '../core/raft/raft-node.ts'
import type { AnyApi } from '../formats/protocol/api.ts'
import { quorumProbe } from '../formats/protocol/peer/quorum.ts'
import type { Call, Handler } from '../io/net/router.ts'
import type { MetadataCheckpoint } from '../io/storage/directory/directory-identity.ts'
import type { NodeId } from '../model/ids.ts'
import { extendLineage, type LogSummary, lacksPosition, lastPositionOf } from '../model/metadata-lineage.ts'
import { AutoJoiner, type OwnVote, ownVoteOf } from './auto-joiner.ts'
import { Controller } from './controller.ts'
import type { ControllerSettings, VoterContext } from './controller-context.ts'
import { BrokerConflicts, LineageGuard } from './lineage-guard.ts'
import { RaftDriver } from './raft-driver.ts'
import type { RaftLogStore, StoredLog } from './raft-log-store.ts'
import { RaftPeers } from './raft-peers.ts'
import { ReplicaAdjuster } from './replica-adjuster.ts'
import { ReplicaRemovals } from './replica-removals.ts'
import { StaticDefaultsAdopter } from './static-defaults-adopter.ts'

/** The leader steps down if a commit waits for its disk alone for longer than this many election timeouts. */
const DISK_STALL_ELECTION_TIMEOUTS = 5

const TYPICAL_ENTRY_BYTES = 1_024

/** Registers a handler that needs a running member of the quorum. While there is none, the request fails with NOT_CONTROLLER. */
export type HandleWithVoter = <A extends AnyApi>(
  api: A,
  handler: (voter: Voter, call: Call<A>) => ReturnType<Handler<A>>,
) => void

export class Voter {
  readonly context: VoterContext
  readonly peers: RaftPeers
  readonly controller: Controller
  readonly driver: RaftDriver
  readonly lineageGuard: LineageGuard
  readonly brokerConflicts: BrokerConflicts
  readonly replicaAdjuster: ReplicaAdjuster
  readonly replicaRemovals: ReplicaRemovals
  readonly staticDefaults: StaticDefaultsAdopter
  readonly autoJoiner: AutoJoiner
  readonly #checkpoint: MetadataCheckpoint
  readonly #startedAtMs: number
  readonly #isNewCluster: boolean

  /**
   * @param storedLog what `store` had on its disk at the start
   * @param checkpoint a file that names the last committed entry which this node has applied
   */
  constructor(
    context: VoterContext,
    store: RaftLogStore,
    storedLog: StoredLog,
    checkpoint: MetadataCheckpoint,
  ) {
    this.context = context
    this.#checkpoint = checkpoint
    this.#startedAtMs = context.clock.monotonicMs()
    this.#isNewCluster = storedLog.loadedSnapshot === null && storedLog.entries.length === 0
    this.peers = new RaftPeers(context, {
      summaryFor: (message, receiver) => this.lineageGuard.summaryFor(message, receiver),
      urlInMetadata: (id) => this.controller.urlOf(id),
      metadataVersion: () => this.controller.metadataVersion,
      onPeerConnected: (peer) => this.driver.onPeerConnected(peer),
      onPeerDisconnected: (peer) => this.driver.onPeerDisconnected(peer),
    })
    const snapshots = { loaded: storedLog.loadedSnapshot, files: store.snapshots }
    this.controller = new Controller(context, this.peers, () => this.driver, snapshots)
    this.driver = new RaftDriver({
      ...context,
      node: this.#createRaftNode(storedLog),
      store,
      peers: this.peers,
      stateMachine: this.controller,
      diskStallMs: context.settings.electionTimeoutMs * DISK_STALL_ELECTION_TIMEOUTS,
    })
    const quorum = { ...context, controller: this.controller, driver: this.driver }
    this.lineageGuard = new LineageGuard(quorum)
    this.brokerConflicts = new BrokerConflicts(quorum)
    this.replicaAdjuster = new ReplicaAdjuster(quorum)
    this.replicaRemovals = new ReplicaRemovals(quorum)
    this.staticDefaults = new StaticDefaultsAdopter(quorum)
    this.autoJoiner = new AutoJoiner(quorum)
  }

  /** Whether this node has a vote, or else why not. */
  get ownVote(): OwnVote {
    return ownVoteOf({
      ...this.context,
      image: this.controller.image,
      isCaughtUp: this.driver.isCaughtUp,
      configuredCount: this.context.configuredVoters.length,
      uptimeMs: this.#uptimeMs,
    })
  }

  /** Adds what a decision needs to place replicas, such as the voters that have never registered as brokers and may still do so. */
  placementContext(context: DecisionContext): PlacementContext {
    const start = { uptimeMs: this.#uptimeMs, isNewCluster: this.#isNewCluster }
    return {
      ...context,
      random: this.context.random,
      expectedBrokers: brokersExpectedToRegister(context.image, start),
    }
  }

  get #uptimeMs(): number {
    return this.context.clock.monotonicMs() - this.#startedAtMs
  }

  /**
   * Starts Raft, and a survey that asks the other controllers what they have committed. This node supports no candidate until the survey
   * has ended.
   */
  start(): void {
    const { nodeId, configuredVoters, settings } = this.context
    this.controller.onImage((image) => {
      if (!isSoleVoter(image, nodeId)) this.#checkpoint.update(lastPositionOf(this.controller.lineage))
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
    // Not awaited: a task may wait for a peer, and the node closes those connections only after its roles.
    this.context.tasks.cancel()
    this.replicaRemovals.stop()
    const stopped = this.driver.stop()
    const written = this.controller.stop()
    this.peers.stop()
    await stopped
    await written
    await this.#checkpoint.close()
  }

  /** Asks another controller for the lineage and the last committed entry of its log. */
  async #querySummary(peerId: NodeId): Promise<LogSummary | undefined> {
    const { connectPeer, directoryId, configuredVoters: voters, settings } = this.context
    const connection = await connectPeer(peerId, this.peers.urlOf(peerId))
    const timeoutMs = settings.electionTimeoutMs
    return (await connection.request(quorumProbe, { directoryId, voters }, { timeoutMs })).body.summary
  }

  #createRaftNode(storedLog: StoredLog): RaftNode {
    const { nodeId, directoryId, configuredVoters, formation, settings, cpu, random, clock } = this.context
    const { position } = this.#checkpoint
    const lineage = extendLineage(this.controller.lineage, storedLog.entries, cpu)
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
      config: toRaftConfig(settings),
      random,
      nowMs: clock.monotonicMs(),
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
