// Finds out from which format and schema a built-in codec (`json`, `text` or `msgpack`) was made.
// A record stores what was passed to the schema, and readers get the schema's output, which can differ. Code that must deal with that
// difference needs the two parts separately. The warning about keys that a schema changes is here too.
import { andThen } from '../../../base/async/maybe-async.ts'
import type { TopicWarnings } from '../../common/topic-warnings.ts'
import type { AnyCodec } from './contextual-codec.ts'
import { type CodecDefinition, type StandardSchema, withSchema } from './standard-schema.ts'
import type { TopicFormat } from './topic-codecs.ts'
import { isSameValue } from './value-fingerprint.ts'

const KEY_WARNING = 'key-schema-changes-key'

/** Returns null unless the codec is a built-in one, with neither of its two functions replaced. */
export function definitionOf({ encode, decode }: AnyCodec): CodecDefinition | null {
  const [first, second] = [encode, decode].map(
    (one) => (one as { '~definition'?: CodecDefinition })['~definition'],
  )
  return first === second ? (first ?? null) : null
}

/**
 * Warns of a key that reads back as another one, such as 'Ada' with a schema that lowercases. Storing the output instead would
 * separate existing keys from their records and partitions.
 */
export function withKeyWarning(topicFormat: TopicFormat, warnings: TopicWarnings): TopicFormat {
  const { topic, key } = topicFormat
  const definition = definitionOf(key)
  if (definition?.schema === undefined) return topicFormat
  const standard = definition.schema['~standard']
  const unchecked = withSchema(definition.format, undefined)
  const isOtherKey = (input: unknown, output: unknown): boolean => {
    try {
      return !isSameValue(unchecked.encode(input), unchecked.encode(output))
    } catch {
      // The output cannot be encoded. A lookup with it would throw, and so cannot silently find the wrong records.
      return false
    }
  }
  const validate: StandardSchema['~standard']['validate'] = (input) => {
    const check = (result: Awaited<ReturnType<typeof validate>>): typeof result => {
      const output = result.issues === undefined ? result.value : input
      if (
        output !== input &&
        typeof output === typeof input &&
        warnings.isDue(KEY_WARNING, topic) &&
        isOtherKey(input, output)
      )
        warnings.warn(
          KEY_WARNING,
          topic,
          'The key schema changes a key, or the order of its fields. A key is stored and looked up as it is passed, so the key that readers see does not find its records. Parse keys with the schema before you pass them.',
        )
      return result
    }
    return andThen(standard.validate(input), check)
  }
  const { encode } = withSchema(definition.format, { '~standard': { version: 1, validate } })
  return { ...topicFormat, key: { encode, decode: key.decode } }
}
