// Applies quotas and connection limits to the clients of the native protocol. The router calls `admit` before each request's handler, and
// `recordResponse` with its response. Each connection gets a `NativeThrottler`, which delays its requests while it is over a quota.
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { hello } from '../../formats/protocol/hello.ts'
import { FRAME_KIND } from '../../formats/protocol/wire/frame.ts'
import type { Connection } from '../../io/net/connection.ts'
import type { MeteredCall, MeteredResponse, QuotaEnforcer } from '../../io/net/router.ts'
import type { VltavaError } from '../../model/errors.ts'
import { remoteIp } from '../common/remote-ip.ts'
import { NativeThrottler } from './native-throttler.ts'
import type { QuotaManager } from './quota-manager.ts'

interface ClientState {
  readonly principal: string
  readonly throttler: NativeThrottler
}

export class NativeQuotas implements QuotaEnforcer {
  readonly #quotas: QuotaManager
  readonly #clients = new WeakMap<Connection, ClientState>()

  constructor(quotas: QuotaManager) {
    this.#quotas = quotas
  }

  admit(call: MeteredCall, serve: (body: unknown) => void): void {
    if (call.quota === 'exempt') {
      serve(call.body)
      return
    }
    const client = this.#clientState(call)
    if (client === null) return
    if (this.#quotas.isOn) client.throttler.submit(call, serve)
    else serve(call.body)
  }

  /** Returns the throttle time. Connection limits are checked here too, so that a rejection can replace the login response. */
  recordResponse(call: MeteredCall, response: MeteredResponse): number {
    // Only another node gets a proof of the cluster secret in response to its hello, and quotas do not apply to nodes.
    const claimsToBePeer = call.api === hello && (response.body as ResponseOf<typeof hello>).proof !== null
    if (claimsToBePeer) return 0
    const client = this.#clientState(call)
    return client !== null && this.#quotas.isOn
      ? client.throttler.recordResponse(call, response.payload, response.scannedBytes)
      : 0
  }

  /**
   * Finds the connection's throttler. For a new connection or a new principal, it checks the connection limits, and creates one. Returns
   * null if the connection is closed or was rejected.
   */
  #clientState(call: MeteredCall): ClientState | null {
    const { connection } = call
    const { principal } = connection.login
    const known = this.#clients.get(connection)
    if (known?.principal === principal) return known
    if (!connection.isOpen) return null
    const quotas = this.#quotas
    const ip = remoteIp(connection)
    const error =
      (known === undefined
        ? quotas.connectionLimits.add(connection, ip, () => connection.close('DISK_STALLED'))
        : null) ?? quotas.connectionLimits.addForUser(connection, ip, connection.login)
    if (error !== null) return reject(call, error)
    const client = {
      principal,
      throttler: new NativeThrottler(quotas, quotas.newAccount(principal, connection.clientId)),
    }
    this.#clients.set(connection, client)
    return client
  }
}

function reject({ connection, frame }: MeteredCall, error: VltavaError): null {
  if (frame.kind === FRAME_KIND.request) connection.respondError(frame, error)
  connection.close('REFUSED', error.message)
  return null
}
