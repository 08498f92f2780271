import type { Log, LogFields } from '../../base/log.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { tlsFailureCause } from './tls.ts'

/** The most peers to track, since an unauthenticated caller can claim any node id. */
const PEERS_MAX = 100

/**
 * Logs peer handshakes that fail permanently: wrong secret, wrong cluster, duplicate node id, too old a release. Nodes retry several times
 * a second, so each peer and error code is logged only once.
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

const PERMANENT_ERRORS: ReadonlySet<string> = new Set([
  'AUTHENTICATION_FAILED',
  'INCONSISTENT_CLUSTER_ID',
  'INVALID_REQUEST',
  'INVALID_ARGUMENT',
  'TLS_FAILED',
  'UNSUPPORTED_VERSION',
])
