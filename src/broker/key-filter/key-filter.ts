import { toByteString } from '../../base/byte-string.ts'
import { VltavaError } from '../../model/errors.ts'

/** The distinct keys that a fetch or a read names. The broker then returns only the records with one of those keys. */
export class KeyFilter {
  readonly keys: readonly Uint8Array[]
  readonly keyStrings: ReadonlySet<string>
  /** The bytes of the batches that were opened for this request alone. They count against the client's quota. */
  scannedBytes = 0

  /** @throws VltavaError INVALID_REQUEST */
  constructor(keys: readonly Uint8Array[]) {
    if (keys.length === 0)
      throw new VltavaError(
        'INVALID_REQUEST',
        'A filter needs at least one key. Leave out "keys" to read all records.',
      )
    const unique = new Map(keys.map((key) => [toByteString(key), key]))
    this.keys = [...unique.values()]
    this.keyStrings = new Set(unique.keys())
  }
}
