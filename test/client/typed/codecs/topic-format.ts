import type { Clock } from '../../../../src/base/clock.ts'
import { withStoredForm } from '../../../../src/client/typed/codecs/stored-form.ts'
import type { TopicFormat } from '../../../../src/client/typed/codecs/topic-codecs.ts'
import { type Codec, text } from '../../../../src/index.ts'

/** The schemas of the tests read this clock, which stands still while a value is encoded. */
export const time = { nowMs: 1_800_000_000_000 }

/** The codecs that a typed topic uses for this codec of values. */
export function formatOf(value: Codec<unknown, never>): TopicFormat {
  const format = { topic: 't', value, key: text(), tombstones: true } as TopicFormat
  return withStoredForm(format, { wallMs: () => time.nowMs } as Clock)
}

export const bytesOf = (encoded: unknown): Uint8Array => Buffer.from(encoded as string)
