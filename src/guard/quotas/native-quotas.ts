import type { VltavaError } from '../../model/errors.ts'
import type { Connection, Outgoing } from '../../net/connection.ts'
import type { Meter, MeteredCall } from '../../net/meter.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import { hello } from '../../protocol/hello.ts'
import { FRAME_KIND } from '../../protocol/wire/frame.ts'
import { remoteIpOf } from '../common/remote-ip.ts'
import { nativeQuotaClass } from '../rules/native-table.ts'
import { NativePacer } from './native-throttler.ts'
import type { QuotaKeeper } from './quota-keeper.ts'

interface Seat {
  readonly principal: string
  readonly pacer: NativePacer
}

/** Applies the limits of connections and the quotas to native clients. */
export class NativeQuotas implements Meter {
  readonly #keeper: QuotaKeeper
  readonly #seats = new WeakMap<Connection, Seat>()

  constructor(keeper: QuotaKeeper) {
    this.#keeper = keeper
  }

  pass(call: MeteredCall, serve: (body: unknown) => void): void {
    // The caller is not known yet: it may be a peer, and strangers must not use up a budget that all logins need.
    if (nativeQuotaClass(call.api) === 'exempt') {
      serve(call.body)
      return
    }
    const seat = this.#seatOf(call)
    if (seat === null) return
    if (this.#keeper.isOn) seat.pacer.pass(call, serve)
    else serve(call.body)
  }

  /** A connection is counted before the answer to its hello and to its login, so that a refusal takes their place. */
  answered(call: MeteredCall, answer: Outgoing<unknown>): number {
    const claimsToBePeer = call.api === hello && (answer.body as ResponseOf<typeof hello>).proof !== null
    if (claimsToBePeer) return 0
    const seat = this.#seatOf(call)
    return seat !== null && this.#keeper.isOn ? seat.pacer.answered(call, answer.payload) : 0
  }

  /** @returns null for a connection that is refused and closed. */
  #seatOf(call: MeteredCall): Seat | null {
    const { connection } = call
    const { principal } = connection.login
    const known = this.#seats.get(connection)
    if (known?.principal === principal) return known
    if (!connection.isOpen) return null
    const keeper = this.#keeper
    const ip = remoteIpOf(connection)
    const refusal =
      (known === undefined ? keeper.connections.enter(connection, ip) : null) ??
      keeper.connections.enterAs(connection, ip, connection.login)
    if (refusal !== null) return refuse(call, refusal)
    const seat = {
      principal,
      pacer: new NativePacer(keeper, keeper.accountOf(principal, connection.clientId)),
    }
    this.#seats.set(connection, seat)
    return seat
  }
}

function refuse({ connection, frame }: MeteredCall, refusal: VltavaError): null {
  if (frame.kind === FRAME_KIND.request) connection.respondError(frame, refusal)
  connection.close('REFUSED', refusal.message)
  return null
}
