// The options that define what a typed topic holds.
import { booleanOption, type Option, type ResolvedOptions } from '../../common/options.ts'
import type { AnyCodec, Codec } from './codec.ts'
import { text } from './schema-codecs.ts'

/** The codecs of a typed topic. They determine the types of its keys and values. */
export interface TopicCodecs<Value, Key, ValueInput, KeyInput, Tombstones extends boolean> {
  /** The codec of values, such as `json(Order)`. */
  readonly value: Codec<Value, ValueInput>
  /** The codec of keys. Default `text()`. */
  readonly key?: Codec<Key, KeyInput> | undefined
  /**
   * Whether the topic has tombstones, the records without a value that delete a key from a compacted topic. They are sent and read
   * as `null`, which joins the type of values. Default false: sending `null` and reading a tombstone are errors.
   */
  readonly tombstones?: Tombstones | undefined
}

/** Adds `null` to the type of values if the topic has tombstones. */
export type WithTombstones<Value, Tombstones extends boolean> = true extends Tombstones ? Value | null : Value

const CODEC_OPTION: Option<Codec<unknown>> = {
  allowed:
    'a codec such as json(schema), text() or bytes(), or an object with the functions encode and decode',
  check: (value) => {
    const codec = value as Partial<Codec<unknown>> | null | undefined
    // A Zod schema has methods of these names too, but they do not convert to bytes.
    return (
      typeof codec?.encode === 'function' && typeof codec.decode === 'function' && !('~standard' in codec)
    )
  },
}

// The key codec is created on use: test sandboxes may lack TextDecoder when this module loads.
const KEY_CODEC_OPTION: Option<Codec<unknown> | null> = { ...CODEC_OPTION, fallback: { value: null } }

export const CODEC_OPTIONS = {
  value: CODEC_OPTION,
  key: KEY_CODEC_OPTION,
  tombstones: booleanOption(false),
} as const

export interface TopicFormat {
  readonly topic: string
  readonly value: AnyCodec
  readonly key: AnyCodec
  readonly tombstones: boolean
}

export function topicFormat(
  topic: string,
  { value, key, tombstones }: ResolvedOptions<typeof CODEC_OPTIONS>,
): TopicFormat {
  return { topic, value, key: key ?? (text() as Codec<unknown>), tombstones }
}
