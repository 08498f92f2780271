// Detaches ArrayBuffers, which makes all their views empty. Node 20 has no `transfer`.

type Detachable = ArrayBufferLike & { transfer?(byteLength?: number): ArrayBuffer }

/** Moves the memory to a new ArrayBuffer without a copy. Returns null if the runtime cannot. */
export function moveMemory(buffer: Detachable): ArrayBufferLike | null {
  try {
    const moved = buffer.transfer?.() ?? structuredClone(buffer, { transfer: [buffer as ArrayBuffer] })
    return buffer.byteLength === 0 ? moved : null
  } catch {
    // Test runners remove `structuredClone`, or replace it by one that cannot transfer.
    return null
  }
}

/** Frees the memory now, so that the next allocation gets it. V8 would first let up to 64 MiB of dead buffers pile up. */
export function freeMemory(buffer: Detachable): void {
  // Without `transfer`, a new owner that dies young is the quickest way.
  if (buffer.transfer === undefined) moveMemory(buffer)
  else buffer.transfer(0)
}

/** Frees a socket read that nobody else has seen, unless it shares its buffer. */
export function freeSocketRead(read: Uint8Array): void {
  const buffer: Detachable = read.buffer
  if (read.length > 0 && read.length === buffer.byteLength) buffer.transfer?.(0)
}
