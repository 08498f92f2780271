// Opens a connection to a node, and performs the dialing side of the handshake. A client sends `hello`, and then authenticates if it has
// credentials. A peer (another node) sends `hello` with a claim of its identity, verifies the other node's proof of the cluster secret, and
// then sends its own proof. handshake.ts has the accepting side.
import type { Clock } from '../../base/clock.ts'
import type { Mac } from '../../base/cpu.ts'
import type { Log } from '../../base/log.ts'
import type { Random } from '../../base/random.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { authenticate, CLIENT_ID_DEFAULT, hello } from '../../formats/protocol/hello.ts'
import { encodeFrame, FRAME_KIND } from '../../formats/protocol/wire/frame.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import { Connection, type PeerIdentity, type RequestChannel } from './connection.ts'
import { subprotocolsOffering } from './early-hello.ts'
import { CLUSTER_REMEDY, checkClusterId, checkServerRelease } from './handshake-checks.ts'
import type { AskToRejoin, HistoryGate } from './history-gate.ts'
import {
  checkClusterSecret,
  computeProof,
  freshNonce,
  type ProofTranscript,
  WRONG_SECRET_CLOSE_REASON,
} from './peer-proof.ts'
import { FIRST_CORRELATION_ID } from './request-table.ts'
import type { Router } from './router.ts'
import type { Transport } from './transport.ts'

export type PeerIdentityClaim = NonNullable<RequestOf<typeof hello>['peer']>

export type HelloResponse = ResponseOf<typeof hello>

export interface PeerCredentials extends PeerIdentity {
  /** The handshake fails if a different node responds. */
  readonly expectedNodeId: NodeId
  /** At least CLUSTER_SECRET_MIN_BYTES long. */
  readonly secret: Uint8Array
  readonly mac: Mac
  /** Generates the nonce; cryptographically strong outside of tests. */
  readonly random: Random
  /** Keeps nodes from before a forced recovery apart from the recovered cluster. Without it, no recovery is stated or checked. */
  readonly history?: HistoryGate | undefined
}

/** Authenticates a client after its hello. `remainingMs` returns the time until the handshake deadline. */
export type LogIn = (connection: RequestChannel, remainingMs: () => number) => Promise<void>

export interface OpenOptions {
  readonly transport: Transport
  readonly url: string
  readonly router: Router
  readonly clock: Clock
  readonly log: Log
  readonly software: string
  readonly clientId?: string
  /** null if the cluster id is not known yet. */
  readonly clusterId: ClusterId | null
  /** null to connect as a client. */
  readonly asPeer: PeerCredentials | null
  /** Omit for anonymous clients and those that authenticate by TLS certificate. */
  readonly logIn?: LogIn | undefined
  /** Timeout for connecting and the whole handshake. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal
}

export interface OpenedConnection {
  readonly connection: Connection
  readonly helloResponse: HelloResponse
}

/**
 * Connects and performs the handshake. A peer also exchanges proofs of the cluster secret.
 * @throws VltavaError CONNECTION_FAILED (unreachable, timeout, not a Vltava node); INCONSISTENT_CLUSTER_ID; INVALID_REQUEST
 * (unexpected node id); AUTHENTICATION_FAILED (wrong secret); INVALID_ARGUMENT (bad URL or short secret); UNSUPPORTED_VERSION (the node
 * is too old); errors of `logIn`
 */
export async function openConnection(options: OpenOptions): Promise<OpenedConnection> {
  const { transport, url, router, clock, log, asPeer, timeoutMs, signal } = options
  if (asPeer !== null) checkClusterSecret(asPeer.secret)
  const startedAtMs = clock.monotonicMs()
  const channel = await transport.connect(url, {
    timeoutMs,
    isPeer: asPeer !== null,
    subprotocols: asPeer === null ? subprotocolsOffering(encodeClientHello(options)) : undefined,
    ...(signal === undefined ? {} : { signal }),
  })
  // On a slow link, a peer gets three times as long as connecting took. Its handshake needs as many round trips again, and no setting
  // raises its timeout.
  const slowLinkMs = asPeer === null ? 0 : 3 * (clock.monotonicMs() - startedAtMs)
  const deadlineMs = startedAtMs + Math.max(timeoutMs, slowLinkMs)
  const connection = new Connection({ channel, router, clock, log, side: 'dialed' })
  const onAbort = (): void => connection.abort('NORMAL', 'the caller gave up')
  signal?.addEventListener('abort', onAbort)
  try {
    if (signal?.aborted === true) onAbort()
    const helloResponse = await performHandshake(options, connection, deadlineMs)
    connection.handshakeCompleted()
    return { connection, helloResponse }
  } catch (error) {
    const isWrongProof = error instanceof VltavaError && error.code === 'AUTHENTICATION_FAILED'
    connection.close('REFUSED', isWrongProof ? WRONG_SECRET_CLOSE_REASON : 'the handshake failed')
    throw handshakeError(error, options)
  } finally {
    signal?.removeEventListener('abort', onAbort)
  }
}

function helloRequest(options: OpenOptions, peer: PeerIdentityClaim | null): RequestOf<typeof hello> {
  const { software, clusterId, clientId = CLIENT_ID_DEFAULT } = options
  return { software, clusterId, peer, logsIn: options.logIn !== undefined, clientId }
}

/** Encodes a client's hello exactly as the connection would, so that it can go with the WebSocket upgrade request (early-hello.ts). */
function encodeClientHello(options: OpenOptions): Uint8Array {
  return encodeFrame({
    kind: FRAME_KIND.request,
    apiKey: hello.key,
    apiVersion: hello.version,
    correlationId: FIRST_CORRELATION_ID,
    errorCode: 0,
    body: hello.request.encode(helloRequest(options, null)),
  })[0]!
}

/**
 * Between the two proofs, `history.checkDialed` compares the forced recoveries that the two nodes know, and throws if they must stay apart.
 */
async function performHandshake(
  options: OpenOptions,
  connection: Connection,
  deadlineMs: number,
): Promise<HelloResponse> {
  const { clock, clusterId, asPeer, url } = options
  const remainingMs = (): number => Math.max(0, deadlineMs - clock.monotonicMs())
  const claim = asPeer === null ? null : createPeerIdentityClaim(asPeer)
  const request = helloRequest(options, claim)
  const { body: server } = await connection.request(hello, request, { timeoutMs: remainingMs() })
  const caller = asPeer === null ? 'This client' : `Node ${asPeer.nodeId}`
  const remote = `node ${server.nodeId} at ${url}`
  checkClusterId({ claimantName: caller, clusterId }, { claimantName: remote, clusterId: server.clusterId })
  connection.setRemoteVersions(new Map(server.apiVersions.map(({ key, version }) => [key, version])))
  if (asPeer === null || claim === null) {
    checkServerRelease(server, url, CLUSTER_REMEDY)
    // Skip authentication on a controller-only node: the client rejects such a node with its own error.
    if (server.isBroker) await options.logIn?.(connection, remainingMs)
    return server
  }
  const transcript = verifyServerProof(options, asPeer, claim, server)
  const recoveryId = server.proof?.recoveryId ?? null
  const { mac, secret } = asPeer
  const proof = { mac: computeProof({ mac, secret, prover: 'dialer', transcript }) }
  const askToRejoin: AskToRejoin = async () => {
    const asking = { ...proof, asksToRejoin: true }
    return (await connection.request(authenticate, asking, { timeoutMs: remainingMs() })).body.voters ?? null
  }
  await asPeer.history?.checkDialed(connection, { ...transcript.acceptor, recoveryId, url }, askToRejoin)
  // This comes after the check of the history, because a node of any release can prove that this one was superseded.
  checkServerRelease(server, url, CLUSTER_REMEDY)
  // Accept peer requests now: the first ones may arrive in the same read as the authenticate response.
  const { nodeId, incarnationId } = transcript.acceptor
  connection.admitPeer({ nodeId, incarnationId })
  await connection.request(authenticate, proof, { timeoutMs: remainingMs() })
  return server
}

function createPeerIdentityClaim(asPeer: PeerCredentials): PeerIdentityClaim {
  const { nodeId, incarnationId, expectedNodeId, random } = asPeer
  const recoveryId = asPeer.history?.recoveryId
  return { nodeId, incarnationId, expectedNodeId, nonce: freshNonce(random), recoveryId }
}

function verifyServerProof(
  options: OpenOptions,
  asPeer: PeerCredentials,
  claim: PeerIdentityClaim,
  server: HelloResponse,
): ProofTranscript {
  const { mac, secret } = asPeer
  const { nodeId, incarnationId, clusterId, proof } = server
  if (nodeId !== claim.expectedNodeId) {
    const detail = `Expected node ${claim.expectedNodeId} at ${options.url}, but node ${nodeId} answered.`
    throw new VltavaError('INVALID_REQUEST', detail)
  }
  const transcript = {
    dialer: {
      nodeId: claim.nodeId,
      incarnationId: claim.incarnationId,
      clusterId: options.clusterId,
      nonce: claim.nonce,
    },
    acceptor: { nodeId, incarnationId, clusterId, nonce: proof?.nonce ?? new Uint8Array(0) },
  }
  if (
    proof === null ||
    !mac.equal(proof.mac, computeProof({ mac, secret, prover: 'acceptor', transcript }))
  ) {
    const detail = `Node ${nodeId} at ${options.url} does not have the cluster secret of node ${claim.nodeId}.`
    throw new VltavaError('AUTHENTICATION_FAILED', detail)
  }
  return transcript
}

/** Only handshake requests were sent, so a timeout or lost connection is reported as a definite failure to connect. */
function handshakeError(error: unknown, options: OpenOptions): unknown {
  if (!(error instanceof VltavaError)) return error
  const { url, timeoutMs } = options
  switch (error.code) {
    case 'REQUEST_TIMED_OUT':
      return new VltavaError(
        'CONNECTION_FAILED',
        `${url} accepted the connection but did not answer the hello${options.logIn ? ' and the login' : ''} within ${timeoutMs} ms.`,
        { cause: error },
      )
    case 'CONNECTION_LOST':
    case 'PROTOCOL_VIOLATION':
      return new VltavaError('CONNECTION_FAILED', `No connection to ${url}: ${error.message}`, {
        cause: error,
      })
    default:
      return error
  }
}
