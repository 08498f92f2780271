// Regex subscriptions. Kafka specifies RE2, which runs in linear time; a RegExp could stall the broker for hours.
import type { RE2JS } from 're2js'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { TopicName } from '../../model/ids.ts'
import { TOPIC_PATTERN_SIZE_MAX, TOPIC_PATTERNS_CACHED_MAX } from '../../model/limits.ts'

type TopicIdsByName = ClusterImage['topicIds']

interface CachedTopicRegex {
  readonly program: RE2JS
  testedTopics: TopicIdsByName
  matches: ReadonlySet<TopicName>
}

/**
 * Matches topic names against subscription regexes. An empty regex matches no topic. For any other, call `loadRegexEngine` first;
 * an invalid one throws INVALID_REGULAR_EXPRESSION.
 */
export class TopicPatterns {
  /** LRU cache, most recently used last. */
  readonly #cache = new Map<string, CachedTopicRegex>()
  #regexEngine: typeof RE2JS | null = null

  /** RE2 is loaded lazily: most brokers never see a regex subscription. */
  async loadRegexEngine(): Promise<void> {
    this.#regexEngine ??= (await import('re2js')).RE2JS
  }

  matching(regex: string, topics: TopicIdsByName): Iterable<TopicName> {
    if (regex === '') return []
    const pattern = this.#getOrCompile(regex)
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
    const { program, matches } = this.#getOrCompile(regex)
    return names.filter((name) => !matches.has(name) && !isMatch(program, name))
  }

  #getOrCompile(regex: string): CachedTopicRegex {
    const pattern: CachedTopicRegex = this.#cache.get(regex) ?? {
      program: compile(this.#regexEngine!, regex),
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
