// Moves or frees the memory of an ArrayBuffer at once, without waiting for the garbage collector. Both detach the buffer, which makes all
// its views empty. So a view that was kept by mistake can never show other data. Node 20 has no `ArrayBuffer.prototype.transfer`, and gets
// `structuredClone` instead.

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
  // Without `transfer`, move the memory to a new ArrayBuffer that nobody references. The next minor GC frees it.
  if (buffer.transfer === undefined) moveMemory(buffer)
  else buffer.transfer(0)
}

/** Frees the buffer of one socket read, unless that buffer has other bytes too. The caller must not have passed the read on. */
export function freeSocketRead(read: Uint8Array): void {
  const buffer: Detachable = read.buffer
  if (read.length > 0 && read.length === buffer.byteLength) buffer.transfer?.(0)
}
