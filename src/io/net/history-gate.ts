// A forced recovery (`vltava cluster recover`) starts a new history of a cluster under the same cluster id. Each node knows the id of the
// last recovery that it belongs to. This gate keeps the nodes from before a recovery apart from those of the recovered cluster.
//
// In the handshake, both nodes state their recovery id. A node that dials a node of a later recovery (`checkDialed`) adopts that id if it
// has not joined a cluster yet. Otherwise it learns that it is superseded, and stops. It may rejoin if the recovered cluster lists it as a
// *standby*, a node that copies all partitions and the metadata, but is no replica and has no vote. A node that is dialed (`refusalOf`) at
// most refuses the caller.
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import {
  compareHistories,
  generationOf,
  type NodeAddress,
  type NodeHistory,
  type Refusal,
} from '../../model/recovery.ts'
import type { Connection } from './connection.ts'

export interface PeerHistory extends NodeHistory {
  readonly nodeId: NodeId
}

/**
 * Finishes the handshake with a node of a later recovery. Resolves to the voters of its cluster if that lists this node as a standby.
 * Otherwise it resolves to null, or rejects with the refusal.
 */
export type AskToRejoin = () => Promise<readonly NodeAddress[] | null>

interface HistoryGateOptions {
  readonly own: () => PeerHistory
  /** Durably stores the recovery id, unless the node has joined a cluster or a later recovery meanwhile. */
  readonly adopt: (recoveryId: string) => Promise<void>
  /** Must end the node, and keep it from starting again: with other old nodes, it could serve clients a second history. */
  readonly onSuperseded: (refusal: Refusal, askToRejoin: AskToRejoin) => Promise<void> | void
  /**
   * Called when a node of a later recovery has dialed this node, and has proved the cluster secret. That caller may belong to a mere copy
   * of the cluster, so this node does not stop.
   */
  readonly onLaterCaller?: (peer: PeerHistory) => void
  /** The voters of this node's cluster; null if it does not list the given node as a standby. Default: null. */
  readonly votersForStandby?: (nodeId: NodeId) => readonly NodeAddress[] | null
}

export class HistoryGate {
  readonly #options: HistoryGateOptions
  /** The connections that opened before this node joined a cluster, and that its choice of a history can invalidate. */
  readonly #earlyConnections = new Map<Connection, NodeHistory>()
  #firstClusterMember: PeerHistory | null = null

  constructor(options: HistoryGateOptions) {
    this.#options = options
  }

  get recoveryId(): string | undefined {
    return this.#options.own().recoveryId ?? undefined
  }

  /** The first node that has dialed this one as a member of a cluster, and has proved the cluster secret. */
  get firstClusterMember(): PeerHistory | null {
    return this.#firstClusterMember
  }

  onCallerAdmitted(peer: PeerHistory): void {
    if (peer.clusterId !== null) this.#firstClusterMember ??= peer
  }

  onCallerRefused(peer: PeerHistory): void {
    const { own, onLaterCaller } = this.#options
    if (compareHistories(own(), peer) === 'superseded') onLaterCaller?.(peer)
  }

  /** Call for every handshake with another node, as soon as that node has stated its history. */
  track(connection: Connection, peer: PeerHistory): void {
    const own = this.#options.own()
    if (own.clusterId !== null || peer.nodeId === own.nodeId) return
    this.#earlyConnections.set(connection, peer)
    connection.onClose(() => this.#earlyConnections.delete(connection))
  }

  /** Why a node that has dialed this one must be refused; null if it may connect. */
  refusalOf(peer: PeerHistory): VltavaError | null {
    const own = this.#options.own()
    const relation = compareHistories(own, peer)
    return relation === 'compatible' || relation === 'adopt' ? null : historyMismatchError(own, peer)
  }

  /** For a refused caller that has proved the cluster secret: the voters through which it may rejoin, or null if it may not. */
  votersForOldNode(peer: PeerHistory): readonly NodeAddress[] | null {
    const { own, votersForStandby } = this.#options
    return compareHistories(peer, own()) === 'superseded' ? (votersForStandby?.(peer.nodeId) ?? null) : null
  }

  /**
   * Checks a node that this node has dialed, and that has proved the cluster secret. Only a dialed node can make this node change its
   * history or stop. So a recovered copy of the cluster that dials in from another address disturbs nobody.
   * @throws VltavaError INCONSISTENT_CLUSTER_ID
   */
  async checkDialed(
    connection: Connection,
    peer: PeerHistory & NodeAddress,
    askToRejoin: AskToRejoin,
  ): Promise<void> {
    const { own, adopt, onSuperseded } = this.#options
    this.track(connection, peer)
    if (compareHistories(own(), peer) === 'adopt') {
      await adopt(peer.recoveryId!)
      this.closeOtherHistories()
    }
    const relation = compareHistories(own(), peer)
    if (relation === 'compatible') return
    const error = historyMismatchError(own(), peer)
    const by = { nodeId: peer.nodeId, url: peer.url }
    if (relation === 'superseded')
      await onSuperseded({ recoveryId: peer.recoveryId!, by, reason: error.message }, askToRejoin)
    // The dialed node is the old one. Finish the handshake, because that node can report the recovery only once this node has proved the
    // cluster secret.
    else if (compareHistories(peer, own()) === 'superseded') await askToRejoin().catch(() => null)
    throw error
  }

  /**
   * Closes the connections from before this node joined a cluster, if their peers stated another recovery id. Call it when the node has
   * joined. A peer that had no history yet must reconnect too, or it might choose a different history.
   */
  closeOtherHistories(): void {
    const { clusterId, recoveryId } = this.#options.own()
    for (const [connection, peer] of [...this.#earlyConnections])
      if (peer.recoveryId !== recoveryId) connection.close('REFUSED', 'the cluster was recovered')
    if (clusterId !== null) this.#earlyConnections.clear()
  }
}

/** The text is the same on both ends. */
function historyMismatchError(one: PeerHistory, other: PeerHistory): VltavaError {
  const [old, recovered] =
    generationOf(one.recoveryId) < generationOf(other.recoveryId) ? [one, other] : [other, one]
  const detail =
    generationOf(old.recoveryId) === generationOf(recovered.recoveryId)
      ? `Nodes ${old.nodeId} and ${recovered.nodeId} come from separate recoveries of one cluster (${old.recoveryId} and ` +
        `${recovered.recoveryId}), which cannot be merged. Keep one of them, and give the other an empty data directory.`
      : `The cluster was recovered (recovery ${recovered.recoveryId}, which node ${recovered.nodeId} serves), and the data directory of ` +
        `node ${old.nodeId} is from before that. Its data is untouched. To bring it back as a standby, which needs the controller role, run \`vltava standby add ${old.nodeId}\` ` +
        `on the recovered cluster, unless it is a standby there already, and start node ${old.nodeId} again. To bring it back as an ` +
        `ordinary node with its logs, stop it and run ` +
        `\`vltava cluster recover --data-dir DIR --join ${recovered.recoveryId}\`. If the recovery ` +
        `was a mistake, stop node ${recovered.nodeId} and the other nodes of the recovered cluster instead, and delete the file DIR/superseded ` +
        `of node ${old.nodeId}.`
  return new VltavaError('INCONSISTENT_CLUSTER_ID', detail)
}
