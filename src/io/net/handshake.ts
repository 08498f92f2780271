// The accepting side of the handshake (open-connection.ts has the dialing side). A client only sends hello, and perhaps logs in
// afterwards. A peer, which is another node, and the acceptor prove to each other that they know the cluster secret:
//
// 1. The dialer sends hello. A peer adds a claim: its identity, the node id that it expects, and a nonce.
// 2. The acceptor responds with its own nonce and proof, which is a MAC over both identities and nonces (peer-proof.ts).
// 3. The dialer verifies that proof and sends its own in `authenticate`. Both ends are then authenticated.
//
// A peer's *history* names the last forced recovery (`vltava cluster recover`) that it took part in. A peer from the other side of a
// recovery is refused (history-gate.ts).

import { setTimerAfterIo } from '../../base/async/deadlines.ts'
import type { Clock } from '../../base/clock.ts'
import type { Mac } from '../../base/cpu.ts'
import type { Log, LogFields } from '../../base/log.ts'
import type { Random } from '../../base/random.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { authenticate, hello } from '../../formats/protocol/hello.ts'
import { APIS } from '../../formats/protocol/wire/api-table.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import { HELLO_TIMEOUT_MS } from '../../model/limits.ts'
import { generationOf } from '../../model/recovery.ts'
import { Connection, type PeerIdentity } from './connection.ts'
import { checkCallerRelease, checkClusterId } from './handshake-checks.ts'
import type { HistoryGate, PeerHistory } from './history-gate.ts'
import type { HelloResponse, PeerIdentityClaim } from './open-connection.ts'
import {
  checkClusterSecret,
  computeProof,
  freshNonce,
  type ProofTranscript,
  WRONG_SECRET_CLOSE_REASON,
} from './peer-proof.ts'
import type { Call, HandlerOptions, Router } from './router.ts'
import { tlsFailureCause } from './tls.ts'
import type { Channel } from './transport.ts'

/** A step of the handshake needs no permission, is never throttled, and ends the connection if it fails. */
export const HANDSHAKE_STEP: HandlerOptions = { closeAfterError: 'REFUSED', quota: 'exempt' }

/** Checks each client's hello request. A client whose hello says that it will authenticate is served only once it has done so. */
export interface ClientAdmission {
  readonly needsLogin: boolean
  /** @throws VltavaError if authentication is required, but the client's hello says that it will not authenticate */
  checkHello(connection: Connection, logsIn: boolean): void
}

interface AcceptorOptions extends PeerIdentity {
  /** Decides which clients must authenticate. Default: every client is anonymous. */
  readonly admission?: ClientAdmission
  readonly router: Router
  readonly clock: Clock
  readonly log: Log
  /** Generates the nonces; cryptographically strong outside of tests. */
  readonly random: Random
  readonly mac: Mac
  readonly isBroker: boolean
  readonly isController: boolean
  /** Software name and version, for the remote end's logs; at most 100 characters. */
  readonly software: string
  /** Returns null before the cluster is formed. */
  readonly clusterId: () => ClusterId | null
  /**
   * The cluster secret, at least CLUSTER_SECRET_MIN_BYTES long; null rejects all peers. A standalone node generates one at each
   * startup.
   */
  readonly secret: Uint8Array | null
  /** No other node can have a generated secret, so the error for a peer asks for a configured one. */
  readonly isSecretGenerated?: boolean
  /** Keeps nodes from before a forced recovery apart from the recovered cluster. Without it, no recovery is stated or checked. */
  readonly history?: HistoryGate
}

/** A node-to-node handshake in which the connecting node has yet to prove the cluster secret. */
interface PendingClaim extends ProofTranscript {
  readonly history: PeerHistory
  readonly software: string
}

export type Acceptor = (channel: Channel, listenerName?: string | null) => Connection

/** Registers hello and authenticate. The acceptor closes connections whose handshake takes longer than HELLO_TIMEOUT_MS. */
export function registerHandshake(options: AcceptorOptions): Acceptor {
  const { router, clock, log, secret, nodeId } = options
  if (secret !== null) checkClusterSecret(secret)
  const claims = new WeakMap<Connection, PendingClaim>()
  const failureLog = new PeerFailureLog(log)
  const logFailure = ({ remoteAddress }: Connection, claimedNodeId: NodeId, error: unknown): void =>
    failureLog.onHandshakeFailed(claimedNodeId, error, { remoteAddress, claimedNodeId })
  const onHello = (call: Call<typeof hello>): HelloResponse => {
    try {
      const response = handleHello(options, claims, call)
      // A node from the other side of a forced recovery is only logged here, and refused in `authenticate`. It needs this node's proof
      // before it believes the reason.
      const peer = claims.get(call.connection)?.history
      if (peer !== undefined) logFailure(call.connection, peer.nodeId, options.history?.refusalOf(peer))
      return response
    } catch (error) {
      const { connection, body } = call
      if (body.peer !== null) logFailure(connection, body.peer.nodeId, error)
      else if (error instanceof VltavaError && error.code === 'UNSUPPORTED_VERSION')
        failureLog.onClientRefused(connection.remoteAddress, body.clientId, error)
      throw error
    }
  }
  const onAuthenticate = (call: Call<typeof authenticate>): ResponseOf<typeof authenticate> => {
    const claim = claims.get(call.connection)
    try {
      const response = verifyClusterSecretProof(options, claims, call)
      if (claim !== undefined) failureLog.onHandshakeSucceeded(claim.dialer.nodeId)
      return response
    } catch (error) {
      if (claim !== undefined) logFailure(call.connection, claim.dialer.nodeId, error)
      throw error
    }
  }
  router.handle(hello, (call) => ({ body: onHello(call) }), HANDSHAKE_STEP)
  router.handle(authenticate, (call) => ({ body: onAuthenticate(call) }), HANDSHAKE_STEP)
  return (channel, listenerName = null) => {
    const connection = new Connection({ channel, router, clock, log, side: 'accepted', listenerName })
    const timer = setTimerAfterIo(clock, HELLO_TIMEOUT_MS, () => {
      if (!connection.isAdmitted) connection.close('HELLO_TIMEOUT')
    })
    connection.onClose(({ reason }) => {
      timer.cancel()
      const claim = claims.get(connection)
      if (claim !== undefined && reason === WRONG_SECRET_CLOSE_REASON)
        logFailure(connection, claim.dialer.nodeId, wrongSecretError(claim.dialer.nodeId, nodeId))
    })
    connection.receiveEarlyHello()
    return connection
  }
}

function handleHello(
  options: AcceptorOptions,
  claims: WeakMap<Connection, PendingClaim>,
  call: Call<typeof hello>,
): HelloResponse {
  const { connection, body: request } = call
  if (connection.handshakeStage !== 'new') {
    throw new VltavaError('INVALID_REQUEST', 'A connection says hello once.')
  }
  const clusterId = options.clusterId()
  // `peer` is null for a client, and so is `proof` below. Only a client that will not log in is admitted at once.
  const { peer } = request
  connection.clientId = request.clientId
  const caller = `${peer === null ? 'the client' : `node ${peer.nodeId}`} at ${connection.remoteAddress}`
  checkClusterId(
    { claimantName: `Node ${options.nodeId}`, clusterId },
    { claimantName: caller, clusterId: request.clusterId },
  )
  if (peer === null) checkCallerRelease(request.software, null)
  const proof = peer === null ? null : handlePeerIdentityClaim(options, request, peer, clusterId)
  if (proof === null) options.admission?.checkHello(connection, request.logsIn)
  if (proof !== null || request.logsIn) connection.awaitAuthentication()
  else connection.admit()
  if (peer !== null && proof !== null) {
    const history = { nodeId: peer.nodeId, clusterId: request.clusterId, recoveryId: peer.recoveryId ?? null }
    claims.set(connection, { ...proof.transcript, history, software: request.software })
    options.history?.track(connection, history)
  }
  const recoveryId = options.history?.recoveryId
  return {
    // Do not reveal the version to unauthenticated clients (SEC-37).
    software: options.admission?.needsLogin && !connection.isAdmitted ? 'vltava' : options.software,
    clusterId,
    nodeId: options.nodeId,
    incarnationId: options.incarnationId,
    isBroker: options.isBroker,
    isController: options.isController,
    recoveryCount: generationOf(recoveryId ?? null),
    proof: proof === null ? null : { nonce: proof.transcript.acceptor.nonce, mac: proof.mac, recoveryId },
    apiVersions: APIS.map(({ key, version }) => ({ key, version })),
  }
}

function handlePeerIdentityClaim(
  options: AcceptorOptions,
  request: RequestOf<typeof hello>,
  claim: PeerIdentityClaim,
  clusterId: ClusterId | null,
): { readonly transcript: ProofTranscript; readonly mac: Uint8Array } {
  const { nodeId, incarnationId, mac, secret } = options
  if (claim.expectedNodeId !== nodeId) {
    const detail = `The caller expected node ${claim.expectedNodeId} at this address, but this is node ${nodeId}.`
    throw new VltavaError('INVALID_REQUEST', detail)
  }
  if (claim.nodeId === nodeId && claim.incarnationId !== incarnationId) {
    const detail = `The caller says it is node ${nodeId}, and so does this node. Each node needs an id of its own.`
    throw new VltavaError('INVALID_REQUEST', detail)
  }
  if (secret === null || (options.isSecretGenerated === true && claim.nodeId !== nodeId)) {
    const detail = `Node ${nodeId} has no cluster secret, so it takes no peers. Start it with --cluster-secret-file.`
    throw new VltavaError('AUTHENTICATION_FAILED', detail)
  }
  const transcript = {
    dialer: {
      nodeId: claim.nodeId,
      incarnationId: claim.incarnationId,
      clusterId: request.clusterId,
      // Copy the nonce: it is needed for the next handshake step, after the request buffer is released.
      nonce: new Uint8Array(claim.nonce),
    },
    acceptor: { nodeId, incarnationId, clusterId, nonce: freshNonce(options.random) },
  }
  return { transcript, mac: computeProof({ mac, secret, prover: 'acceptor', transcript }) }
}

function verifyClusterSecretProof(
  options: AcceptorOptions,
  claims: WeakMap<Connection, PendingClaim>,
  { connection, body }: Call<typeof authenticate>,
): ResponseOf<typeof authenticate> {
  const transcript = claims.get(connection)
  // Allow only one authentication attempt per hello.
  claims.delete(connection)
  if (transcript === undefined || options.secret === null) {
    throw new VltavaError(
      'INVALID_REQUEST',
      'A proof without a claim: only a hello that claims a node id has one.',
    )
  }
  const { mac, secret } = options
  if (!mac.equal(body.mac, computeProof({ mac, secret, prover: 'dialer', transcript }))) {
    throw wrongSecretError(transcript.dialer.nodeId, options.nodeId)
  }
  const refusal = options.history?.refusalOf(transcript.history)
  if (refusal) {
    options.history?.onCallerRefused(transcript.history)
    const voters = body.asksToRejoin ? options.history?.votersForOldNode(transcript.history) : null
    // Tell a node that asks to rejoin where the voters are. The connection stays unadmitted, so it serves nothing else.
    if (voters) return { voters }
    throw refusal
  }
  const { nodeId, incarnationId } = transcript.dialer
  // A node is refused for its release only here, so that it has first learnt from the hello whether its cluster was recovered without it.
  checkCallerRelease(transcript.software, nodeId)
  options.history?.onCallerAdmitted(transcript.history)
  connection.admitPeer({ nodeId, incarnationId })
  return {}
}

function wrongSecretError(dialer: NodeId, acceptor: NodeId): VltavaError {
  const detail = `Node ${dialer} does not have the cluster secret of node ${acceptor}.`
  return new VltavaError('AUTHENTICATION_FAILED', detail)
}

/** The most peers to track, since an unauthenticated caller can claim any node id. */
const PEERS_MAX = 100

const PERMANENT_ERRORS: ReadonlySet<string> = new Set([
  'AUTHENTICATION_FAILED',
  'INCONSISTENT_CLUSTER_ID',
  'INVALID_REQUEST',
  'INVALID_ARGUMENT',
  'TLS_FAILED',
  'UNSUPPORTED_VERSION',
])

/**
 * Logs peer handshakes that fail permanently: wrong secret, wrong cluster, duplicate node id, too old a release. Nodes retry several times
 * a second, so a peer's error is logged only if its code differs from the last one. It also logs the clients that are too old.
 */
export class PeerFailureLog {
  readonly #log: Log
  readonly #loggedErrorCodes = new Map<NodeId, string>()
  readonly #loggedClients = new Set<string>()

  constructor(log: Log) {
    this.#log = log
  }

  /** Logs a permanent handshake failure once. Ignores transient errors, such as a node being down. */
  onHandshakeFailed(peer: NodeId, error: unknown, fields: LogFields): void {
    if (!(error instanceof VltavaError)) return
    const { code, message } = tlsFailureCause(error) ?? error
    if (!PERMANENT_ERRORS.has(code) || this.#loggedErrorCodes.get(peer) === code) return
    const [oldest] = this.#loggedErrorCodes.keys()
    if (this.#loggedErrorCodes.size >= PEERS_MAX && oldest !== undefined)
      this.#loggedErrorCodes.delete(oldest)
    this.#loggedErrorCodes.set(peer, code)
    const event = code === 'AUTHENTICATION_FAILED' ? 'peer-proof-wrong' : 'peer-refused'
    this.#log.warn(event, { ...fields, code, reason: message })
  }

  /**
   * Logs once for each host and client id that a client is too old. The operator may not know that it still runs, and it shows the refusal
   * only after its timeouts. No entry is forgotten, because a caller that changes its id could then fill the log.
   */
  onClientRefused(remoteAddress: string, clientId: string, { code, message }: VltavaError): void {
    const key = `${remoteAddress.replace(/:\d+$/, '')} ${clientId}`
    if (this.#loggedClients.size >= PEERS_MAX || this.#loggedClients.has(key)) return
    this.#loggedClients.add(key)
    this.#log.warn('client-refused', { remoteAddress, clientId, code, reason: message })
  }

  onHandshakeSucceeded(peer: NodeId): void {
    this.#loggedErrorCodes.delete(peer)
  }
}
