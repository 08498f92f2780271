// Checks for built-in types that also accept values of another realm. Jest, Vitest's vmThreads and jsdom give the code under test
// other constructors than Node's own modules use, so that `instanceof` is false for a Buffer or for an error of node:fs.

function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value)
}

export function isError(value: unknown): value is Error {
  return (
    value instanceof Error || tagOf(value) === '[object Error]' || tagOf(value) === '[object DOMException]'
  )
}

/** True for a Buffer too. */
export function isUint8Array(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array || (ArrayBuffer.isView(value) && tagOf(value) === '[object Uint8Array]')
}

/** The same bytes, uncopied, for a library that checks them with `instanceof`. */
export function inThisRealm(bytes: Uint8Array): Uint8Array {
  const isForeign = !((bytes as unknown) instanceof Uint8Array) && ArrayBuffer.isView(bytes)
  return isForeign ? new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength) : bytes
}

export function isArrayBuffer(value: unknown): value is ArrayBuffer {
  return value instanceof ArrayBuffer || tagOf(value) === '[object ArrayBuffer]'
}
