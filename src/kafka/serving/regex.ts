// biome-ignore-all lint/style/noRestrictedImports: Kafka's protocol prescribes RE2 for patterns.
// Compiles the regular expressions that Kafka clients send. Kafka specifies RE2, which runs in linear time, whereas a JavaScript RegExp
// could stall the broker for hours.
import type { RE2JS } from 're2js'
import { VltavaError } from '../../model/errors.ts'
import { TOPIC_PATTERN_SIZE_MAX } from '../../model/limits.ts'

export type Regex = RE2JS
export type RegexEngine = typeof RE2JS

/** RE2 is loaded lazily: most brokers never see a pattern. */
export async function loadRegexEngine(): Promise<RegexEngine> {
  return (await import('re2js')).RE2JS
}

export function compileRegex(
  engine: RegexEngine,
  regex: string,
  subject: 'topics' | 'transactional ids',
): Regex {
  try {
    const program = regex.length > TOPIC_PATTERN_SIZE_MAX ? null : engine.compile(regex)
    if (program !== null && program.programSize() <= TOPIC_PATTERN_SIZE_MAX) return program
  } catch (cause) {
    throw new VltavaError(
      'INVALID_REGULAR_EXPRESSION',
      `A pattern of ${subject} must have the syntax of RE2: ${String(cause)}`,
      { cause },
    )
  }
  const detail = `A pattern of ${subject} may have about ${TOPIC_PATTERN_SIZE_MAX} characters, with counted repetitions written out. Shorten it, or name the ${subject}.`
  throw new VltavaError('INVALID_REGULAR_EXPRESSION', detail)
}
