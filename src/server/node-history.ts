// Keeps a node from serving old data after its cluster was recovered without it (ADR 68). A forced recovery restarts the cluster from one
// node, often a standby, and begins a new history. Every node that still has the old history is then superseded: whatever it acknowledged
// would be lost. A node of the new history refuses it in the handshake, and the old node stores that refusal in a marker file. A standby
// is a node without a vote that copies the whole cluster.
//
// While a controller starts, it asks the cluster's standbys whether one of them was recovered. If so, the start fails, unless the recovered
// cluster lists the node as a standby, in which case it rejoins. While a node runs, it exits when it is refused.

import { settledWithin } from '../base/async/waiting.ts'
import { SnapshotFiles } from '../controller/metadata-snapshots.ts'
import type { StoredLog } from '../controller/raft-log-store.ts'
import { openStoredMetadata, storedStandbysOf } from '../controller/stored-metadata.ts'
import {
  decideRejoin,
  type Rejoin,
  standbyAddressesOf,
  voterAddressesOf,
  votersForStandby,
} from '../core/metadata/recovery/decide-rejoin.ts'
import { HistoryGate, type PeerHistory } from '../io/net/history-gate.ts'
import { type StoredRefusal, SupersededMarker } from '../io/storage/directory/directory-identity.ts'
import { joinPath } from '../io/storage/files/file-system.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeId } from '../model/ids.ts'
import type { NodeFinding } from '../model/problems.ts'
import type { NodeAddress, Refusal } from '../model/recovery.ts'
import { askForRecovery } from './later-recovery.ts'
import { type NodeContext, newestImageOf } from './node-context.ts'

/** A stuck disk must not keep a superseded node running. */
const MARKER_WRITE_TIMEOUT_MS = 5_000
/** How long a connection from a node of a later recovery is reported as a problem. Such a node dials its old voters every few seconds. */
const LATER_CALLER_REPORT_MS = 60_000

export class NodeHistory {
  /** Compares the histories of two nodes in their handshake. */
  readonly gate: HistoryGate
  readonly #context: NodeContext
  readonly #configuredPeers: readonly NodeAddress[]
  readonly #onMayRejoin: (rejoin: Rejoin) => void
  readonly #marker: SupersededMarker
  #ending: Promise<void> | undefined
  #laterCaller: { readonly nodeId: NodeId; readonly atMs: number } | null = null

  /** @param onMayRejoin called just before the start fails. The caller may then start again, and begin with `rejoinAsStandby`. */
  constructor(context: NodeContext, onMayRejoin: (rejoin: Rejoin) => void) {
    const { environment, directory, config, roles } = context
    this.#context = context
    this.#configuredPeers = config.peers ?? []
    this.#onMayRejoin = onMayRejoin
    this.#marker = new SupersededMarker({ ...environment, fileSystem: directory.fileSystem }, directory.path)
    this.gate = new HistoryGate({
      own: () => this.#own,
      adopt: (recoveryId) => directory.adoptRecovery(recoveryId),
      onSuperseded: (refusal) =>
        (this.#ending ??= this.#store(refusal).then(() => environment.process.fail(refusal.reason, null))),
      onLaterCaller: ({ nodeId }) => {
        this.#laterCaller = { nodeId, atMs: environment.clock.monotonicMs() }
      },
      votersForStandby: (nodeId) => {
        const image = newestImageOf(roles)
        return image && votersForStandby(image, nodeId, this.#configuredPeers)
      },
    })
    directory.onClusterJoined = () => this.gate.closeOtherHistories()
  }

  /**
   * Warns if a node of a later recovery has connected to this node. An incoming connection alone must not stop this node. But if its disk
   * is older than the recovered standby, it does not know that standby and cannot ask it, so the operator has to decide.
   */
  get problems(): readonly NodeFinding[] {
    const { environment, nodeId } = this.#context
    const caller = this.#laterCaller
    if (caller === null || environment.clock.monotonicMs() - caller.atMs > LATER_CALLER_REPORT_MS) return []
    return [
      {
        code: 'metadata-conflict',
        severity: 'warning',
        message: `Node ${caller.nodeId} serves a recovery of this cluster, and node ${nodeId} still serves the history from before it`,
        advice:
          `If node ${caller.nodeId} is only a copy for a test, stop it. Otherwise stop node ${nodeId}, because whatever it acknowledges is ` +
          `lost. Add node ${caller.nodeId} to its controller.quorum.voters, and start it again.`,
      },
    ]
  }

  /**
   * Refuses to start on a superseded directory. Call before the node listens. A node that was refused asks the others again first, because
   * it may have been made a standby since.
   * @throws VltavaError INVALID_REQUEST if a recovery of the directory was interrupted, INCONSISTENT_CLUSTER_ID if it was superseded
   */
  async checkDirectory(): Promise<void> {
    const { environment, directory } = this.#context
    if (directory.recovery?.stage === 'unfinished')
      throw new VltavaError(
        'INVALID_REQUEST',
        `The recovery of ${directory.path} was interrupted. Run \`vltava cluster recover --data-dir DIR --yes\` again, with the same options.`,
      )
    const stored = await this.#marker.read(this.#own.recoveryId)
    if (stored === null) return
    const metadata = await openStoredMetadata({ ...environment, fileSystem: directory.fileSystem }, directory)
    const standbys = metadata === null ? [] : standbyAddressesOf(metadata.image, [])
    await this.#ask([...this.#configuredPeers, ...standbys, ...(stored.by ? [stored.by] : [])], stored)
    throw new VltavaError('INCONSISTENT_CLUSTER_ID', stored.reason)
  }

  /**
   * Asks the standbys whether one of them was recovered. Call before the controller takes part in an election: no broker serves without an
   * elected controller.
   * @throws VltavaError INCONSISTENT_CLUSTER_ID if a standby belongs to a later recovery
   */
  askStandbys(storedLog: StoredLog): Promise<void> {
    const { nodeId: ownId } = this.#context
    const standbys = storedStandbysOf(storedLog)
    // A node that is a standby itself also asks the voters: its metadata may be old, and the recovery may have been made on a voter.
    if (!standbys.some(({ nodeId }) => nodeId === ownId)) return this.#ask(standbys, null)
    const image = storedLog.loadedSnapshot?.image
    const voters = image === undefined ? [] : voterAddressesOf(image, this.#configuredPeers)
    return this.#ask([...standbys, ...voters, ...this.#configuredPeers], null)
  }

  /**
   * The voters that this node was told when it rejoined as a standby, and that its configuration lacks. A controller needs them only until
   * it has a snapshot of the recovered metadata, which lists the current voters.
   */
  async unlistedVoters(): Promise<readonly NodeAddress[]> {
    const { environment, directory, nodeId: ownId } = this.#context
    const unlisted = (directory.recovery?.voters ?? []).filter(
      ({ nodeId }) => nodeId !== ownId && !this.#configuredPeers.some((peer) => peer.nodeId === nodeId),
    )
    const path = joinPath(directory.path, 'metadata')
    if (unlisted.length === 0 || !(await directory.fileSystem.exists(path))) return unlisted
    return (await new SnapshotFiles(environment, path).list()).length === 0 ? unlisted : []
  }

  get #own(): PeerHistory {
    const { nodeId, directory } = this.#context
    return { nodeId, clusterId: directory.clusterId, recoveryId: directory.recovery?.recoveryId ?? null }
  }

  /**
   * Asks these nodes for a later recovery. Resolves if none counts; otherwise stores the refusal and throws it. If the answer has voters,
   * the node is offered to rejoin as a standby, and `onMayRejoin` is called first.
   * @param stored the refusal in the marker file, if any
   */
  async #ask(nodes: readonly NodeAddress[], stored: StoredRefusal | null): Promise<void> {
    const { isSecretGenerated, nodeId: ownId } = this.#context
    // A node that has made up its own cluster secret cannot authenticate with any other node, so it has nobody to ask.
    if (isSecretGenerated) return
    // As for every connection between nodes, a configured address wins over an advertised one.
    const byId = new Map(
      nodes.map((node) => [
        node.nodeId,
        this.#configuredPeers.find(({ nodeId }) => nodeId === node.nodeId) ?? node,
      ]),
    )
    byId.delete(ownId)
    const own = this.#own
    const answers = await Promise.all(
      [...byId.values()].map((node) => askForRecovery(this.#context, own, node)),
    )
    // Only answers about the latest recovery count, and none older than the one that has refused this node before. If two recoveries are
    // equally late, the answer has no voters, so the node joins neither.
    const answer = decideRejoin(
      answers.filter((one) => one !== null),
      stored?.recoveryId ?? null,
    )
    if (answer === null) return
    // The refusal is stored before a rejoin too. After a crash in the middle of that, it tells the next start whom to ask.
    const isStored = await this.#store(answer)
    if (isStored && answer.voters !== null) this.#onMayRejoin({ ...answer, voters: answer.voters })
    throw new VltavaError('INCONSISTENT_CLUSTER_ID', answer.reason)
  }

  /** Resolves to whether the marker file was written in time. */
  async #store(refusal: Refusal): Promise<boolean> {
    const { clock, log } = this.#context.environment
    let isStored = false
    const written = this.#marker.write(this.#own.recoveryId, refusal).then(
      () => {
        isStored = true
      },
      (error: unknown) => log.error('refusal-not-stored', { error, advice: 'keep this node stopped' }),
    )
    await settledWithin(clock, [written], MARKER_WRITE_TIMEOUT_MS)
    return isStored
  }
}
