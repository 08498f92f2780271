// A controller's outgoing Raft connections, to the other voters and to learners, which follow the log without a vote. Raft tolerates
// message loss, so messages that cannot be sent soon are dropped.
import type { Timer } from '../base/clock.ts'
import { type Message, raftMessageSchema } from '../core/raft/messages.ts'
import { raftMessage } from '../formats/protocol/peer/quorum.ts'
import { backoffMs } from '../io/net/backoff.ts'
import type { Connection } from '../io/net/connection.ts'
import { toVltavaError } from '../model/errors.ts'
import type { IncarnationId, NodeId } from '../model/ids.ts'
import type { LogSummary } from '../model/metadata-lineage.ts'
import type { VoterContext } from './controller-context.ts'

/** Maximum messages queued per disconnected peer; enough for the first election at startup. */
const QUEUED_MESSAGES_MAX = 32
/** Messages are dropped while a connection's send buffer exceeds this. The leader detects the gap and resends. */
const SEND_BUFFER_MAX_BYTES = 16 * 1024 * 1024
/** Maximum number of peer connections and of advertised URLs; far above any real quorum size. */
const PEERS_MAX = 64
/** These messages carry the sender's URL, because the receiver may not know it yet. */
const MESSAGES_WITH_URL: ReadonlySet<Message['type']> = new Set(['join', 'pre-vote', 'vote'])
/** Messages that deliver metadata or its commit index, and so require a compatible metadata version. */
const LOG_REPLICATION_MESSAGE_TYPES: ReadonlySet<Message['type']> = new Set([
  'append',
  'heartbeat',
  'snapshot',
])

interface PeerConnection {
  readonly nodeId: NodeId
  /** Null while connecting or backing off. */
  connection: Connection | null
  /** Failures since the last successful connect. A closed connection counts as one. */
  failedAttempts: number
  reconnectTimer: Timer | null
  readonly queuedMessages: Message[]
  /** The highest metadata version that the peer supports, negotiated per connection; null until first connected. */
  metadataVersion: number | null
  hasWarnedVersionTooOld: boolean
}

/** How the connections reach the rest of the quorum member, which is built after them. voter.ts wires these callbacks. */
interface Member {
  readonly urlInMetadata: (nodeId: NodeId) => string | null
  /** The metadata version that a peer must support to receive the log. */
  readonly metadataVersion: () => number
  /** The summary of this node's log that goes with a message, if any. By it the receiver detects that their histories differ. */
  readonly summaryFor: (message: Message, receiver: IncarnationId | undefined) => LogSummary | undefined
  readonly onPeerConnected: (nodeId: NodeId) => void
  readonly onPeerDisconnected: (nodeId: NodeId) => void
}

export class RaftPeers {
  readonly #context: VoterContext
  readonly #member: Member
  readonly #peerConnections = new Map<NodeId, PeerConnection>()
  #alwaysReconnectedPeers: ReadonlySet<NodeId> = new Set()
  readonly #advertisedUrls = new Map<NodeId, string>()
  #stopped = false

  constructor(context: VoterContext, member: Member) {
    this.#context = context
    this.#member = member
  }

  start(): void {
    this.setVoters(this.#context.initialVoters)
  }

  /**
   * Keeps reconnecting to these voters, and to the configured controllers, which may know the current voters. A connection to any other
   * node is reopened only while messages are queued for it.
   */
  setVoters(voterIds: readonly NodeId[]): void {
    const { configuredVoters, nodeId: own } = this.#context
    this.#alwaysReconnectedPeers = new Set(
      [...voterIds, ...configuredVoters].filter((nodeId) => nodeId !== own),
    )
    if (this.#stopped) return
    for (const nodeId of this.#alwaysReconnectedPeers)
      if (!this.#peerConnections.has(nodeId)) this.#addPeer(nodeId)
  }

  recordUrl(nodeId: NodeId, url: string): void {
    if (!this.#advertisedUrls.has(nodeId) && this.#advertisedUrls.size >= PEERS_MAX) return
    this.#advertisedUrls.set(nodeId, url)
  }

  /** The URL that the node last advertised, else the one in the metadata; null means to use the configured address. */
  urlOf(nodeId: NodeId): string | null {
    return this.#advertisedUrls.get(nodeId) ?? this.#member.urlInMetadata(nodeId)
  }

  metadataVersionOf(nodeId: NodeId): number | null {
    return this.#peerConnections.get(nodeId)?.metadataVersion ?? null
  }

  /** Stops reconnecting. Open connections stay open, since `connectPeer` shares them with other components. */
  stop(): void {
    this.#stopped = true
    for (const peer of this.#peerConnections.values()) {
      peer.reconnectTimer?.cancel()
      peer.connection = null
    }
  }

  send(message: Message): void {
    if (this.#stopped) return
    const peer = this.#peerConnections.get(message.to) ?? this.#addPeer(message.to)
    if (peer === null) return
    if (peer.connection !== null) {
      this.#transmit(peer, peer.connection, message)
      return
    }
    if (peer.queuedMessages.length >= QUEUED_MESSAGES_MAX) peer.queuedMessages.shift()
    peer.queuedMessages.push(message)
  }

  /**
   * Whether this incarnation (process run) of the node seems gone: the connection closed or was refused, or it leads to another
   * incarnation. It is false if no attempt to connect has ended yet.
   */
  isDown(nodeId: NodeId, incarnationId: IncarnationId): boolean {
    const peer = this.#peerConnections.get(nodeId)
    if (peer === undefined) return false
    if (peer.connection === null) return peer.failedAttempts > 0
    const incarnation = peer.connection.identity?.incarnationId
    return incarnation !== undefined && incarnation !== incarnationId
  }

  #addPeer(nodeId: NodeId): PeerConnection | null {
    if (this.#peerConnections.size >= PEERS_MAX) return null
    const peer: PeerConnection = {
      nodeId,
      connection: null,
      failedAttempts: 0,
      reconnectTimer: null,
      queuedMessages: [],
      metadataVersion: null,
      hasWarnedVersionTooOld: false,
    }
    this.#peerConnections.set(nodeId, peer)
    this.#connect(peer)
    return peer
  }

  #connect(peer: PeerConnection): void {
    this.#context.connectPeer(peer.nodeId, this.urlOf(peer.nodeId)).then(
      (connection) => this.#onConnected(peer, connection),
      (thrown: unknown) => {
        const { code, message } = toVltavaError(thrown)
        const attempt = peer.failedAttempts + 1
        const { log } = this.#context
        log.debug('voter-unreachable', { voterId: peer.nodeId, attempt, code, reason: message })
        this.#scheduleReconnect(peer)
      },
    )
  }

  #onConnected(peer: PeerConnection, connection: Connection): void {
    if (this.#stopped) return
    if (!connection.isOpen) {
      this.#scheduleReconnect(peer)
      return
    }
    peer.connection = connection
    peer.failedAttempts = 0
    peer.metadataVersion = connection.versionFor(raftMessage)
    peer.hasWarnedVersionTooOld = false
    connection.onClose(() => {
      if (this.#stopped) return
      peer.connection = null
      this.#member.onPeerDisconnected(peer.nodeId)
      this.#scheduleReconnect(peer)
    })
    for (const message of peer.queuedMessages.splice(0)) this.#transmit(peer, connection, message)
    this.#member.onPeerConnected(peer.nodeId)
  }

  #scheduleReconnect(peer: PeerConnection): void {
    if (this.#stopped) return
    peer.failedAttempts++
    const { clock, random } = this.#context
    const delayMs = backoffMs({ attempt: peer.failedAttempts, random })
    peer.reconnectTimer = clock.setTimer(delayMs, () => {
      if (this.#alwaysReconnectedPeers.has(peer.nodeId) || peer.queuedMessages.length > 0) this.#connect(peer)
      else this.#peerConnections.delete(peer.nodeId)
    })
  }

  #transmit(peer: PeerConnection, connection: Connection, message: Message): void {
    if (connection.bufferedBytes > SEND_BUFFER_MAX_BYTES) return
    // Unknown metadata records would crash the peer, so withhold the log until it is upgraded.
    const neededVersion = this.#member.metadataVersion()
    const readVersion = peer.metadataVersion ?? neededVersion
    if (LOG_REPLICATION_MESSAGE_TYPES.has(message.type) && readVersion < neededVersion) {
      this.#warnPeerVersionTooOld(peer, neededVersion)
      return
    }
    try {
      const { directoryId, url, isNewcomer } = this.#context
      connection.notify(raftMessage, {
        message: raftMessageSchema.encode(message),
        directoryId,
        url: MESSAGES_WITH_URL.has(message.type) ? url : null,
        isNewcomer,
        summary: this.#member.summaryFor(message, connection.identity?.incarnationId),
      })
    } catch (thrown) {
      const { code, message: reason } = toVltavaError(thrown)
      this.#context.log.warn('raft-message-not-sent', { to: message.to, code, reason })
    }
  }

  #warnPeerVersionTooOld(peer: PeerConnection, neededVersion: number): void {
    if (peer.hasWarnedVersionTooOld) return
    peer.hasWarnedVersionTooOld = true
    this.#context.log.warn('node-too-old', {
      nodeId: peer.nodeId,
      reason: `it reads metadata up to version ${peer.metadataVersion}, this cluster has written version ${neededVersion}`,
      advice: 'start it with the release of the other nodes',
    })
  }
}
