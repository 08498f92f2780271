// A fast path around `ws`, the WebSocket library. It delivers the messages of a socket read directly if the read consists of whole binary
// frames, as nearly all small ones do. That skips two streams and three event emitters. Any other read goes to ws, which still handles
// fragments, control frames and protocol errors (ADR 78).
import type { Readable } from 'node:stream'
import { FrameHeaderParser } from './frame-header-parser.ts'
import {
  FIN_AND_BINARY_OPCODE,
  frameHeaderBytes,
  framePayloadBytes,
  LENGTH_OF_16_BITS,
  MASK_BIT,
} from './ws-frame-header.ts'
import { toggleMask } from './ws-mask.ts'

interface WholeFrameHandlers {
  /** True for a server, which accepts only masked frames; a client accepts only unmasked ones. */
  readonly isMasked: boolean
  /** Whether ws is open, and holds no part of a frame or message. */
  readonly isBetweenMessages: () => boolean
  readonly onMessage: (message: Buffer) => void
  /** Called after the messages of a read, for which the socket emits no 'data' event. */
  readonly onRead: () => void
}

/** Wraps `push`, through which a socket passes on what it has read. If a runtime does not call it, ws gets all frames. */
export function readWholeFramesDirectly(socket: Readable, handlers: WholeFrameHandlers): void {
  const { isMasked, isBetweenMessages, onMessage, onRead } = handlers
  const push = socket.push.bind(socket)
  // Unmask the reads that go to ws here, because ws skips its slower unmasking for a key of zeros. That is not possible if bytes have
  // arrived with the handshake, because they may end within a frame.
  const unmasker =
    isMasked && socket.readableLength === 0 ? new FrameHeaderParser({ removesMasks: true }) : null
  socket.push = (chunk: Buffer | null): boolean => {
    if (chunk === null) return push(null)
    // A read must not overtake buffered ones, or pass a paused socket.
    const isNext = socket.readableFlowing === true && socket.readableLength === 0 && isBetweenMessages()
    if (!isNext || !hasOnlyWholeFrames(chunk, isMasked)) {
      unmasker?.read(chunk)
      return push(chunk)
    }
    for (let position = 0; position < chunk.length; ) {
      const start = position + frameHeaderBytes(chunk, position)
      position = start + framePayloadBytes(chunk, position)
      if (isMasked) toggleMask(chunk, start, position)
      onMessage(chunk.subarray(start, position))
    }
    onRead()
    return true
  }
}

function hasOnlyWholeFrames(chunk: Buffer, isMasked: boolean): boolean {
  let position = 0
  // Four bytes include a length of 16 bits.
  while (position + 4 <= chunk.length) {
    const second = chunk[position + 1]!
    if (chunk[position] !== FIN_AND_BINARY_OPCODE || (second & MASK_BIT) !== (isMasked ? MASK_BIT : 0))
      return false
    if ((second & ~MASK_BIT) > LENGTH_OF_16_BITS) return false
    position += frameHeaderBytes(chunk, position) + framePayloadBytes(chunk, position)
  }
  return position === chunk.length
}
