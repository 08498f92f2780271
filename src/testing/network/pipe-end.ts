import type { CloseReason } from '../../net/transport.ts'
import type { Party } from './party.ts'

/** A message or control frame that one end of a channel sends to the other. */
export type Sent =
  | { readonly kind: 'message'; readonly number: number; readonly bytes: Uint8Array }
  | { readonly kind: 'close'; readonly reason: CloseReason }
  | { readonly kind: 'opened' | 'ping' | 'pong' }

/** A message or control frame that arrives, or the reset of the channel. A local reset crosses no link. */
export type Arrival = Sent | { readonly kind: 'reset'; readonly isLocal: boolean }

/** An arrival in flight. */
export interface Parcel {
  readonly what: Arrival
  /** On the clock of the target. */
  arrivalMs: number
}

/** Bytes of a control frame. */
export const CONTROL_BYTES = 6

export function sizeOf(what: Arrival): number {
  return what.kind === 'message' ? what.bytes.length : CONTROL_BYTES
}

export function isLocalReset(what: Arrival | undefined): boolean {
  return what?.kind === 'reset' && what.isLocal
}

/** One end of a channel, as its pipes see it. They call its methods only in timers of its party. */
export interface PipeEnd {
  readonly party: Party
  /** Whether its socket is closed. */
  readonly isGone: boolean
  /** Whether it takes arrivals. It does so once it was started. */
  readonly isReceiving: boolean
  receive(arrival: Arrival): void
  /** Called after each read with the part of the next message that has arrived. */
  partlyReceived?(bytes: number): void
  /** Called when `bufferedBytes` is 0 again. */
  drained(): void
  /** Called when TCP gives up its retransmissions. */
  retransmitTimedOut(): void
}
