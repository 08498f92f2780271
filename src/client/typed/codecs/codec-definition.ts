// Looks inside `json`, `text` and `msgpack`, for the places where it matters that a schema's output is not what is stored.

import { andThen } from '../../../base/async/maybe-async.ts'
import type { TopicWarnings } from '../../common/topic-warnings.ts'
import type { AnyCodec } from './contextual-codec.ts'
import { type CodecDefinition, type StandardSchema, withSchema } from './standard-schema.ts'
import type { TopicFormat } from './topic-codecs.ts'
import { isSameValue } from './value-fingerprint.ts'

const KEY_WARNING = 'key-schema-changes-key'

/** null for any other codec, also for one that replaces a function of these. */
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
      // Such an output fails as a key, so it cannot find the wrong records.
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
