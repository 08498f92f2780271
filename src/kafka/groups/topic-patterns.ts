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
  sortedMatches: readonly TopicName[]
}

/**
 * Matches topic names against subscription regexes. Call `loadRegexEngine` first. An invalid regex
 * throws INVALID_REGULAR_EXPRESSION.
 */
export class TopicPatterns {
  /** LRU cache, most recently used last. */
  readonly #cache = new Map<string, CachedTopicRegex>()
  #regexEngine: typeof RE2JS | null = null

  /** RE2 is loaded lazily: most brokers never see a regex subscription. */
  async loadRegexEngine(): Promise<void> {
    this.#regexEngine ??= (await import('re2js')).RE2JS
  }

  /** The matches, sorted. Each topic is tested once, however many members and groups have the regex. */
  matching(regex: string, topics: TopicIdsByName): readonly TopicName[] {
    const pattern = this.#getOrCompile(regex)
    const { program, testedTopics, matches } = pattern
    if (testedTopics === topics) return pattern.sortedMatches
    pattern.matches = new Set(
      [...topics.keys()].filter((name) =>
        testedTopics.has(name) ? matches.has(name) : isMatch(program, name),
      ),
    )
    pattern.sortedMatches = [...pattern.matches].sort()
    pattern.testedTopics = topics
    // Frees the DFA state cache, which can take megabytes.
    program.reset()
    return pattern.sortedMatches
  }

  /** Also tests names of topics that do not exist. */
  matcher(regex: string): (name: TopicName) => boolean {
    const { program, matches } = this.#getOrCompile(regex)
    return (name) => matches.has(name) || isMatch(program, name)
  }

  #getOrCompile(regex: string): CachedTopicRegex {
    const pattern: CachedTopicRegex = this.#cache.get(regex) ?? {
      program: compile(this.#regexEngine!, regex),
      testedTopics: new Map(),
      matches: new Set(),
      sortedMatches: [],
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
