/** The most bytes passed to one call of `String.fromCharCode`, because JavaScript engines limit the number of arguments. */
const STEP_BYTES = 4096

/** A string with one character for each byte, so that bytes can be the key of a Map. Such strings sort as their bytes do. */
export function toByteString(bytes: Uint8Array): string {
  if (bytes.length <= STEP_BYTES) return Reflect.apply(String.fromCharCode, null, bytes) as string
  let text = ''
  for (let at = 0; at < bytes.length; at += STEP_BYTES)
    text += toByteString(bytes.subarray(at, at + STEP_BYTES))
  return text
}

export function fromByteString(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0))
}
