/** Converts between the values in a history and record payloads. */
export interface ValueCodec {
  readonly encode: (value: string) => string | Uint8Array
  /**
   * The inverse of `encode`. For corrupt bytes it returns a value that was never sent, which the checker reports as a phantom.
   */
  readonly decode: (bytes: Uint8Array) => string
}

export const textCodec: ValueCodec = {
  encode: (value) => value,
  decode: (bytes) => new TextDecoder().decode(bytes),
}
