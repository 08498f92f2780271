// The interface of the pool of buffers into which a node receives large messages (ADR 110). Reusing them saves garbage collections, but is
// only safe once nobody reads a buffer any more. So the pool reuses a buffer only after three reports:
// - `handOver`: the receiver of the message needs nothing of it any more, except record batches that a log has yet to write.
// - `onWritten`: logs have written all of those batches.
// - `endLoan`: every loan has ended. A loan is a view that stays valid after the write, such as an entry in a log's cache.
// If a report never comes, the buffer is left to the garbage collector. So error paths, and readers that keep their views, need no code.
import { concatBytes } from './bytes.ts'

/** The pool ignores a report about a view whose buffer it does not own. */
export interface ReceiveBuffers {
  /** Reports that only `batchesBytes` bytes of batches in the view's message are still needed, each batch until a log has written it. */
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

/** An implementation that pools nothing, for nodes without sockets. */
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
