import { concatBytes } from './bytes.ts'

/**
 * The buffers in which a node receives large messages (ADR 110). A buffer is reused only after three reports: its message was
 * handed over, all its batches were written, and every loan has ended. Without any one of them it is left to the garbage
 * collector, so error paths and readers that keep their views need no code. Views of other buffers are ignored.
 */
export interface ReceiveBuffers {
  /** Reports that only this many bytes of batches in the view's message are still needed, each until a log has written it. */
  handOver(view: Uint8Array, batchesBytes: number): void
  /** Reports that a log has written the batches. After this turn of the event loop, only loans of them are valid. */
  onWritten(batches: Uint8Array): void
  /** Joins unwritten batches in a buffer of about their size. The result takes their place: do not use the parts again. */
  move(parts: readonly Uint8Array[]): Uint8Array
  /** Returns a view of the same bytes that stays valid until that very object is passed to `endLoan`. */
  lend(view: Uint8Array): Uint8Array
  /** Like `lend`, but for a copy in a buffer of about its size. */
  lendCopy(view: Uint8Array): Uint8Array
  endLoan(view: Uint8Array): void
  isPooled(view: Uint8Array): boolean
  /** Takes over a buffer from elsewhere that nobody uses any more, and reuses or frees it. */
  adopt(buffer: ArrayBufferLike): void
}

/** For nodes without sockets. */
export const UNPOOLED_BUFFERS: ReceiveBuffers = {
  handOver: () => {},
  onWritten: () => {},
  move: (parts) => (parts.length === 1 ? new Uint8Array(parts[0]!) : concatBytes(parts)),
  lend: (view) => view,
  lendCopy: (view) => new Uint8Array(view),
  endLoan: () => {},
  isPooled: () => false,
  adopt: () => {},
}
