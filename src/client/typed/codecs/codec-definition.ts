// Finds out from which format and schema a built-in codec (`json`, `text` or `msgpack`) was made.
import type { AnyCodec } from './contextual-codec.ts'
import type { CodecDefinition } from './standard-schema.ts'

/** Returns null unless the codec is a built-in one, with neither of its two functions replaced. */
export function definitionOf({ encode, decode }: AnyCodec): CodecDefinition | null {
  const [first, second] = [encode, decode].map(
    (one) => (one as { '~definition'?: CodecDefinition })['~definition'],
  )
  return first === second ? (first ?? null) : null
}
