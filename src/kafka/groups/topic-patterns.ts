// Resolves the regular expressions with which Kafka's consumers subscribe to topics (KIP-848), and caches their matches.
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { TopicName } from '../../model/ids.ts'
import { TOPIC_PATTERNS_CACHED_MAX } from '../../model/limits.ts'
import { isCoordinatorTopic } from '../../model/topic-name.ts'
import { compileRegex, loadRegexEngine, type Regex, type RegexEngine } from '../serving/regex.ts'

type TopicIdsByName = ClusterImage['topicIds']

interface CachedTopicRegex {
  readonly program: Regex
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
  #regexEngine: RegexEngine | null = null

  async loadRegexEngine(): Promise<void> {
    this.#regexEngine ??= await loadRegexEngine()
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
      program: compileRegex(this.#regexEngine!, regex, 'topics'),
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

function isMatch(program: Regex, name: TopicName): boolean {
  return !isCoordinatorTopic(name) && program.testExact(name)
}
