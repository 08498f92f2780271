// Cross-realm type checks. In test sandboxes (Jest, vmThreads, jsdom), `instanceof` fails for Node's own objects.

export function toStringTag(value: unknown): string {
  return Object.prototype.toString.call(value)
}

export function isError(value: unknown): value is Error {
  return (
    value instanceof Error ||
    toStringTag(value) === '[object Error]' ||
    toStringTag(value) === '[object DOMException]'
  )
}

/** True for a Buffer too. */
export function isUint8Array(value: unknown): value is Uint8Array {
  return (
    value instanceof Uint8Array || (ArrayBuffer.isView(value) && toStringTag(value) === '[object Uint8Array]')
  )
}

/** Returns a view that is a Uint8Array of this realm, for libraries that check with `instanceof`. */
export function inThisRealm(bytes: Uint8Array): Uint8Array {
  const isForeign = !((bytes as unknown) instanceof Uint8Array) && ArrayBuffer.isView(bytes)
  return isForeign ? new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength) : bytes
}

export function isArrayBuffer(value: unknown): value is ArrayBuffer {
  return value instanceof ArrayBuffer || toStringTag(value) === '[object ArrayBuffer]'
}

/** True for an invalid Date too. */
export function isDate(value: unknown): value is Date {
  return toStringTag(value) === '[object Date]'
}

export function isRegExp(value: unknown): value is RegExp {
  return toStringTag(value) === '[object RegExp]'
}
