// Which topics and groups a migration covers, and which names MirrorMaker cannot handle.
import { VltavaError } from '../../model/errors.ts'
import type { KafkaCluster, TopicMetadata } from '../kafka-client/kafka-cluster.ts'
import { splitCommas } from '../security/acl-options.ts'
import { UsageError } from '../terminal/terminal.ts'

export interface SelectionOptions {
  readonly topics?: readonly string[]
  readonly excludeTopics?: readonly string[]
  readonly excludeGroups?: readonly string[]
}

/** Patterns are names in which `*` stands for any text. */
export interface Selection {
  readonly topics: readonly string[]
  readonly excludedTopics: readonly string[]
  readonly excludedGroups: readonly string[]
}

/** The topics of the brokers and of MirrorMaker, which mean nothing on another cluster. */
const SYSTEM_TOPIC =
  /^(__(consumer_offsets|transaction_state|share_group_state|remote_log_metadata|vltava.*)|mm2.*\.internal|.*\.checkpoints\.internal)$/
/** MirrorMaker creates such an empty topic beside the copy of one whose name ends in "heartbeats". */
const RENAMED_TOPIC = /^(?:kafka|vltava)\.(.*heartbeats)$/

export function parseSelection({
  topics = ['*'],
  excludeTopics,
  excludeGroups,
}: SelectionOptions): Selection {
  const selection = {
    topics: splitCommas(topics),
    excludedTopics: splitCommas(excludeTopics),
    excludedGroups: splitCommas(excludeGroups),
  }
  if (Object.values(selection).flat().includes(''))
    throw new UsageError('--topics, --exclude-topics and --exclude-groups take names that are not empty')
  return { ...selection, excludedGroups: ['console-consumer-*', ...selection.excludedGroups] }
}

/**
 * Turns a pattern into a regular expression that means the same in JavaScript and in Java. It contains no comma, at which MirrorMaker would
 * split it.
 */
export function patternToRegex(pattern: string): string {
  return pattern.replace(/[^\w\u0080-\uffff-]/g, (character) => {
    if (character === '*') return '.*'
    return character === '.' ? '\\.' : `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`
  })
}

export function matcherOf(patterns: readonly string[]): (name: string) => boolean {
  const regex = new RegExp(`^(?:${patterns.map(patternToRegex).join('|')})$`, 's')
  return (name) => patterns.length > 0 && regex.test(name)
}

/** Sorted by name. A pattern that matches nothing is an error, because a typo must not make a migration look complete. */
export function selectTopics(
  cluster: Pick<KafkaCluster, 'metadata' | 'name'>,
  selection: Selection,
): TopicMetadata[] {
  const { topics } = cluster.metadata
  const all = [...topics.values()].filter(
    ({ name, isInternal }) =>
      !isInternal && !SYSTEM_TOPIC.test(name) && !topics.has(RENAMED_TOPIC.exec(name)?.[1] ?? ''),
  )
  for (const pattern of selection.topics) {
    const matches = matcherOf([pattern])
    if (all.some(({ name }) => matches(name))) continue
    const which = pattern === '*' ? '' : ` matching ${JSON.stringify(pattern)}`
    throw new UsageError(`${cluster.name} has no topic${which} that this user may describe`)
  }
  const [isIncluded, isExcluded] = [matcherOf(selection.topics), matcherOf(selection.excludedTopics)]
  const selected = all.filter(({ name }) => isIncluded(name) && !isExcluded(name))
  if (selected.length === 0) throw new UsageError('--exclude-topics: leaves no topic to migrate')
  const incomplete = selected.find(({ leaders }) => leaders.length === 0)
  if (incomplete !== undefined)
    throw new VltavaError(
      'LEADER_NOT_AVAILABLE',
      `${incomplete.name} has no partitions on ${cluster.name} yet; try again.`,
    )
  return selected.sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** The names of the selected topics that `cluster` has and `other` lacks, without those that MirrorMaker leaves behind. */
export function topicsOnlyOn(
  cluster: Pick<KafkaCluster, 'metadata'>,
  other: Pick<KafkaCluster, 'metadata'>,
  selection: Selection,
): string[] {
  const [isIncluded, isExcluded] = [matcherOf(selection.topics), matcherOf(selection.excludedTopics)]
  return [...cluster.metadata.topics.values()]
    .filter(
      ({ name, isInternal }) =>
        !isInternal && !SYSTEM_TOPIC.test(name) && name !== 'heartbeats' && !RENAMED_TOPIC.test(name),
    )
    .map(({ name }) => name)
    .filter((name) => isIncluded(name) && !isExcluded(name) && !other.metadata.topics.has(name))
    .sort()
}

/** MirrorMaker's replication policy treats these names as internal, whatever its topic filter says. */
export function isSkippedByMirrorMaker(topic: string): boolean {
  return topic.startsWith('__') || topic.startsWith('.')
}
