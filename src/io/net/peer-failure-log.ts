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
  readonly #loggedErrorCodes = new Map<NodeId | string, string>()

  constructor(log: Log) {
    this.#log = log
  }

  /**
   * Logs a permanent handshake failure once. Ignores transient errors, such as a node being down.
   * @param peer a node's id, or a client's host
   */
  onHandshakeFailed(peer: NodeId | string, error: unknown, fields: LogFields): void {
    if (!(error instanceof VltavaError)) return
    const { code, message } = tlsFailureCause(error) ?? error
    if (!PERMANENT_ERRORS.has(code) || this.#loggedErrorCodes.get(peer) === code) return
    const [oldest] = this.#loggedErrorCodes.keys()
    if (this.#loggedErrorCodes.size >= PEERS_MAX && oldest !== undefined)
      this.#loggedErrorCodes.delete(oldest)
    this.#loggedErrorCodes.set(peer, code)
    const event = code === 'AUTHENTICATION_FAILED' ? 'peer-proof-wrong' : 'peer-refused'
    this.#log.warn(typeof peer === 'string' ? 'client-refused' : event, { ...fields, code, reason: message })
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
