// Regex subscriptions. Kafka specifies RE2, which runs in linear time; a RegExp could stall the broker for hours.
import type { RE2JS } from 're2js'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { TopicName } from '../../model/ids.ts'
import { TOPIC_PATTERN_SIZE_MAX, TOPIC_PATTERNS_CACHED_MAX } from '../../model/limits.ts'

type Topics = ClusterImage['topicIds']

interface Pattern {
  readonly program: RE2JS
  testedTopics: Topics
  matches: ReadonlySet<TopicName>
}

/**
 * Matches topic names against subscription regexes. An empty regex matches no topic. For any other, call `loadRegexEngine` first;
 * an invalid one throws INVALID_REGULAR_EXPRESSION.
 */
export class TopicPatterns {
  /** LRU cache, most recently used last. */
  readonly #cache = new Map<string, Pattern>()
  #engine: typeof RE2JS | null = null

  /** RE2 is loaded lazily: most brokers never see a regex subscription. */
  async load(): Promise<void> {
    this.#engine ??= (await import('re2js')).RE2JS
  }

  matching(regex: string, topics: Topics): Iterable<TopicName> {
    if (regex === '') return []
    const pattern = this.#find(regex)
    const { program, testedTopics, matches } = pattern
    if (testedTopics === topics) return matches
    pattern.matches = new Set(
      [...topics.keys()].filter((name) =>
        testedTopics.has(name) ? matches.has(name) : isMatch(program, name),
      ),
    )
    pattern.testedTopics = topics
    // Frees the DFA state cache, which can take megabytes.
    program.reset()
    return pattern.matches
  }

  notMatching(regex: string, names: readonly TopicName[]): readonly TopicName[] {
    if (regex === '') return names
    const { program, matches } = this.#find(regex)
    return names.filter((name) => !matches.has(name) && !isMatch(program, name))
  }

  #find(regex: string): Pattern {
    const pattern: Pattern = this.#cache.get(regex) ?? {
      program: compile(this.#engine!, regex),
      testedTopics: new Map(),
      matches: new Set(),
    }
    this.#cache.delete(regex)
    if (this.#cache.size >= TOPIC_PATTERNS_CACHED_MAX) this.#cache.delete(this.#cache.keys().next().value!)
    this.#cache.set(regex, pattern)
    return pattern
  }
}

function isMatch(program: RE2JS, name: TopicName): boolean {
  return name !== OFFSETS_TOPIC && program.testExact(name)
}

function compile(engine: typeof RE2JS, regex: string): RE2JS {
  try {
    const program = regex.length > TOPIC_PATTERN_SIZE_MAX ? null : engine.compile(regex)
    if (program !== null && program.programSize() <= TOPIC_PATTERN_SIZE_MAX) return program
  } catch (cause) {
    throw new VltavaError(
      'INVALID_REGULAR_EXPRESSION',
      `A pattern of topics must have the syntax of RE2: ${String(cause)}`,
      { cause },
    )
  }
  const detail = `A pattern of topics may have about ${TOPIC_PATTERN_SIZE_MAX} characters, with counted repetitions written out. Shorten it, or name the topics.`
  throw new VltavaError('INVALID_REGULAR_EXPRESSION', detail)
}
