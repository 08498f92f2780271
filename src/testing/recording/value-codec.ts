/** Converts between the values in a history and record payloads. */
export interface ValueCodec {
  readonly encode: (value: string) => string | Uint8Array
  /** The inverse of `encode`. Corrupt bytes must decode to a value that was never sent, so that the checker reports them. */
  readonly decode: (bytes: Uint8Array) => string
}

export const textCodec: ValueCodec = {
  encode: (value) => value,
  decode: (bytes) => new TextDecoder().decode(bytes),
}
