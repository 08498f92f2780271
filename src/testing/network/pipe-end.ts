// The types between the two layers of a simulated connection. A `Pipe` simulates one direction of TCP, and carries packets to a `PipeEnd`,
// which is one end of the WebSocket.
import type { CloseReason } from '../../io/net/transport.ts'
import type { NetworkProcess } from './network-process.ts'

/** A message or control frame that one end of a channel sends to the other. */
export type Frame =
  | { readonly kind: 'message'; readonly number: number; readonly bytes: Uint8Array }
  | { readonly kind: 'close'; readonly reason: CloseReason }
  | { readonly kind: 'opened' | 'ping' | 'pong' }

/** A received frame or a connection reset. A locally caused reset is delivered even during a network partition. */
export type FrameOrReset = Frame | { readonly kind: 'reset'; readonly isLocal: boolean }

export interface Packet {
  readonly content: FrameOrReset
  /** When the packet arrives, on the receiver's clock. */
  arrivalMs: number
}

export const CONTROL_FRAME_BYTES = 6

export function wireBytes(content: FrameOrReset): number {
  return content.kind === 'message' ? content.bytes.length : CONTROL_FRAME_BYTES
}

export function isLocalReset(content: FrameOrReset | undefined): boolean {
  return content?.kind === 'reset' && content.isLocal
}

/** One end of a simulated connection, as its `Pipe`s see it. They call it only from timers of that end's process. */
export interface PipeEnd {
  readonly process: NetworkProcess
  readonly isClosed: boolean
  /** Whether this end accepts incoming frames: during the handshake, and once its handlers are set. */
  readonly isReceiving: boolean
  receive(arrival: FrameOrReset): void
  /** Called after each read with the number of bytes of the next message received so far. */
  partlyReceived?(bytes: number): void
  onSendBufferDrained(): void
  onRetransmitTimeout(): void
}
