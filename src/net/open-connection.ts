// The dialing side of the handshake (net/handshake.ts has the accepting side and the steps).
import type { Clock } from '../base/clock.ts'
import type { Mac } from '../base/cpu.ts'
import type { Log } from '../base/log.ts'
import type { Random } from '../base/random.ts'
import { VltavaError } from '../model/errors.ts'
import type { ClusterId, IncarnationId, NodeId } from '../model/ids.ts'
import type { RequestOf, ResponseOf } from '../protocol/api.ts'
import { authenticate, CLIENT_ID_DEFAULT, hello } from '../protocol/hello.ts'
import { logIn } from '../protocol/security/login.ts'
import { checkClusterId } from './cluster-id-check.ts'
import { Connection } from './connection.ts'
import { checkClusterSecret, freshNonce, type ProofTranscript, proofOf, WRONG_PROOF } from './peer-proof.ts'
import type { Router } from './router.ts'
import type { Transport } from './transport.ts'

type PeerClaim = NonNullable<RequestOf<typeof hello>['peer']>

export type HelloResponse = ResponseOf<typeof hello>

/** With these a node can speak as a peer. */
export interface PeerCredentials {
  readonly nodeId: NodeId
  readonly incarnationId: IncarnationId
  /** The node that must be at the other end. */
  readonly expectedNodeId: NodeId
  /** At least CLUSTER_SECRET_MIN_BYTES. */
  readonly secret: Uint8Array
  readonly mac: Mac
  /** Draws the nonce; cryptographically strong outside of tests. */
  readonly random: Random
}

/** Logs a client in after its hello. @param leftMs the time that the handshake has left */
export type LogIn = (connection: Connection, leftMs: () => number) => Promise<void>

export interface OpenOptions {
  readonly transport: Transport
  /** ws://host:port or wss://host:port. */
  readonly url: string
  /** Serves the one-way messages and requests of the other end. */
  readonly router: Router
  readonly clock: Clock
  readonly log: Log
  readonly software: string
  readonly clientId?: string
  /** null: unknown. */
  readonly clusterId: ClusterId | null
  /** null: connects as a client. */
  readonly asPeer: PeerCredentials | null
  /** Default: the client is anonymous, or has a certificate. */
  readonly logIn?: LogIn | undefined
  /** Milliseconds until the handshake must be complete. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal
}

export interface OpenedConnection {
  readonly connection: Connection
  readonly server: HelloResponse
}

/**
 * Dials and says hello. A peer also proves the cluster secret and checks the proof of the other end.
 * @throws VltavaError CONNECTION_FAILED (nothing listens, no answer in time, no Vltava node); INCONSISTENT_CLUSTER_ID;
 *   INVALID_REQUEST (another node than expected); AUTHENTICATION_FAILED (one side lacks the secret); INVALID_ARGUMENT (a bad URL or a
 *   short secret); the errors of the login
 */
export async function openConnection(options: OpenOptions): Promise<OpenedConnection> {
  const { transport, url, router, clock, log, asPeer, timeoutMs, signal } = options
  if (asPeer !== null) checkClusterSecret(asPeer.secret)
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const channel = await transport.connect(url, {
    timeoutMs,
    isPeer: asPeer !== null,
    ...(signal === undefined ? {} : { signal }),
  })
  const connection = new Connection({ channel, router, clock, log, side: 'dialed' })
  const onAbort = (): void => connection.abort('NORMAL', 'the caller gave up')
  signal?.addEventListener('abort', onAbort)
  try {
    if (signal?.aborted === true) onAbort()
    const server = await greet({ options, connection, deadlineMs })
    connection.handshakeEnded()
    return { connection, server }
  } catch (error) {
    const isWrongProof = error instanceof VltavaError && error.code === 'AUTHENTICATION_FAILED'
    connection.close('REFUSED', isWrongProof ? WRONG_PROOF : 'the handshake failed')
    throw handshakeError(error, options)
  } finally {
    signal?.removeEventListener('abort', onAbort)
  }
}

async function greet(greeting: {
  readonly options: OpenOptions
  readonly connection: Connection
  readonly deadlineMs: number
}): Promise<HelloResponse> {
  const { options, connection, deadlineMs } = greeting
  const { clock, software, clusterId, asPeer, url, clientId = CLIENT_ID_DEFAULT } = options
  const remainingMs = (): number => Math.max(0, deadlineMs - clock.monotonicMs())
  const claim = asPeer === null ? null : claimOf(asPeer)
  const request = { software, clusterId, peer: claim, logsIn: options.logIn !== undefined, clientId }
  const { body: server } = await connection.request(hello, request, { timeoutMs: remainingMs() })
  const caller = asPeer === null ? 'This client' : `Node ${asPeer.nodeId}`
  const place = `node ${server.nodeId} at ${url}`
  checkClusterId({ name: caller, clusterId }, { name: place, clusterId: server.clusterId })
  connection.learnVersions(new Map(server.apiVersions.map(({ key, version }) => [key, version])))
  // A client has no use for a node without a broker, and says so itself.
  if (options.logIn !== undefined && server.isBroker) {
    const detail = `Node ${server.nodeId} at ${url} runs a release without logins. Upgrade it, or connect without a login.`
    if (!connection.knows(logIn)) throw new VltavaError('SASL_AUTHENTICATION_FAILED', detail)
    await options.logIn(connection, remainingMs)
  }
  if (asPeer === null || claim === null) return server
  const transcript = verifiedTranscript({ options, asPeer, claim, server })
  // Before authenticate is answered: the first notes of the other end may arrive in the same read as that answer.
  const { nodeId, incarnationId } = transcript.acceptor
  connection.proveIdentity({ nodeId, incarnationId })
  const { mac, secret } = asPeer
  const proof = { mac: proofOf({ mac, secret, prover: 'dialer', transcript }) }
  await connection.request(authenticate, proof, { timeoutMs: remainingMs() })
  return server
}

function claimOf(asPeer: PeerCredentials): PeerClaim {
  const { nodeId, incarnationId, expectedNodeId, random } = asPeer
  return { nodeId, incarnationId, expectedNodeId, nonce: freshNonce(random) }
}

function verifiedTranscript(input: {
  readonly options: OpenOptions
  readonly asPeer: PeerCredentials
  readonly claim: PeerClaim
  readonly server: HelloResponse
}): ProofTranscript {
  const { options, asPeer, claim, server } = input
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
  if (proof === null || !mac.equal(proof.mac, proofOf({ mac, secret, prover: 'acceptor', transcript }))) {
    const detail = `Node ${nodeId} at ${options.url} does not have the cluster secret of node ${claim.nodeId}.`
    throw new VltavaError('AUTHENTICATION_FAILED', detail)
  }
  return transcript
}

/** No request except the handshake was sent, so every failure half way means that no connection was made. */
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
