// Findings for `vltava cluster health`: the topics that would lose records, or refuse writes, after the loss of one broker although nobody
// asked for that (ADR 66). Such a topic has fewer replicas than it should have, or a min.insync.replicas that needs all of them. The
// settings that ask new topics for more replicas than there are brokers are reported too.
//
// Observers, the replicas that never join the ISR, are not counted. FAULT_TOLERANT_COUNT is 3. A topic `growsAutomatically` if the
// controller adds its replicas as brokers join, as it does for the internal topics and the workers' dead-letter and retry topics.

import { groupBy } from '../../base/collections.ts'
import {
  type ClusterImage,
  mayTakeReplicas,
  ordinaryBrokers,
  type PartitionImage,
  type TopicImage,
} from '../../core/metadata/cluster-image.ts'
import {
  assuredReplicationFactor,
  expectedReplicationFactor,
  factorFromSetting,
  growsAutomatically,
  reachableReplicationFactor,
} from '../../core/metadata/replication-factor.ts'
import { topicConfigOf } from '../../core/metadata/settings/topic-configs.ts'
import { defaultReplicationFactor, topicDefaultsOf } from '../../core/metadata/settings/topic-defaults.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import { FAULT_TOLERANT_COUNT } from '../../model/limits.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import type { InternalTopicFactors } from '../../model/topic-replication.ts'

/** The names in one finding. Its texts must stay below PROBLEM_TEXT_MAX_CHARACTERS. */
const NAMES_MAX_CHARACTERS = 1_500

interface Shortage {
  readonly topic: TopicImage
  /** The replicas of the partition that has the fewest. */
  readonly actual: number
  /** The factor that was requested for the topic, or else the configured one. */
  readonly expected: number
  /** The most replicas that every partition can get. */
  readonly reachable: number
}

export function replicaProblems(
  image: ClusterImage,
  internalFactors: InternalTopicFactors,
): readonly NodeFinding[] {
  const nodeCount = new Set([
    ...ordinaryBrokers(image).map(({ brokerId }) => brokerId),
    ...image.voters.map(({ nodeId }) => nodeId),
  ]).size
  const shortages: Shortage[] = []
  const ofMinIsr: NodeFinding[] = []
  for (const topic of image.topics.values()) {
    // During a reassignment, the assured factor is the lower of those before and after it.
    const actual = lowest(topic, assuredReplicationFactor)
    const expected = expectedReplicationFactor(image, topic, internalFactors)
    if (actual < expected) {
      const reachable = lowest(topic, (partition) => reachableReplicationFactor(image, partition))
      shortages.push({ topic, actual, expected, reachable })
    }
    if (actual >= FAULT_TOLERANT_COUNT) ofMinIsr.push(...minIsrFindings(topic, actual))
  }
  // The cluster has enough nodes to survive a failure, but too few of them can take replicas of these topics.
  const lackingBrokers = shortages.filter(
    ({ expected, reachable }) =>
      nodeCount >= FAULT_TOLERANT_COUNT && reachable < Math.min(expected, FAULT_TOLERANT_COUNT),
  )
  return [
    ...tooFewReplicas(shortages),
    ...tooFewBrokers(lackingBrokers, nodeCount),
    ...unmetSettings(image, internalFactors),
    ...ofMinIsr,
  ]
}

/** The settings that ask new topics for more replicas than there are brokers. That of an internal topic counts until it exists. */
function unmetSettings(
  image: ClusterImage,
  { offsets, transactions, timers }: InternalTopicFactors,
): readonly NodeFinding[] {
  const ifMissing = (topic: string, factor: number): number => (image.topicIds.has(topic) ? 0 : factor)
  const settings = [
    [
      'default.replication.factor',
      defaultReplicationFactor(topicDefaultsOf(image)) ?? 0,
      'new topics that take the default',
    ],
    ['offsets.topic.replication.factor', ifMissing(OFFSETS_TOPIC, offsets), 'groups and queues'],
    ['transaction.state.log.replication.factor', ifMissing(TRANSACTIONS_TOPIC, transactions), 'transactions'],
    ['timer.topic.replication.factor', ifMissing(TIMERS_TOPIC, timers), 'delayed records'],
  ] as const
  const count = [...image.brokers.values()].filter(mayTakeReplicas).length
  return settings
    .filter(([, factor]) => factor > count)
    .map(([setting, factor, users]) => {
      // `factorFromSetting` returns the factor as it is, except after `vltava cluster recover`, when it caps it at the number of brokers.
      const isRefused = factorFromSetting(image, factor) > count
      return {
        code: 'too-few-brokers',
        message: `${setting} is ${factor}, but only ${count === 1 ? '1 broker' : `${count} brokers`} can take replicas, so ${users} ${isRefused ? 'are refused' : `get only ${replicasText(count)}`}`,
        advice: isRefused
          ? `Add a broker or uncordon one, or lower ${setting}.`
          : 'The cluster has been smaller since its recovery. Go back to its old nodes with "vltava cluster move-to", or add brokers. This check then names the topics that still lack replicas.',
        command: 'broker list',
      }
    })
}

function lowest({ partitions }: TopicImage, factorOf: (partition: PartitionImage) => number): number {
  return partitions.reduce(
    (least, partition) => Math.min(least, factorOf(partition)),
    Number.POSITIVE_INFINITY,
  )
}

function tooFewReplicas(shortages: readonly Shortage[]): readonly NodeFinding[] {
  // Suggest a command only where more replicas are possible. If the owner asked for a factor, all of it must be reachable: a smaller number
  // in the command would replace that request.
  const fixable = shortages.filter(
    ({ topic, actual, expected, reachable }) => reachable >= (isRequested(topic) ? expected : actual + 1),
  )
  const kinds = groupBy(
    fixable,
    (one) => `${one.actual} ${one.expected} ${factorArgument(one)} ${adviceFor(one.topic)}`,
  )
  return [...kinds.values()].flatMap((ofKind) => {
    const first = ofKind[0]!
    const whose = isRequested(first.topic) ? 'that were asked for' : 'of the default'
    return chunksOfNames(ofKind).map((topics) => ({
      code: 'too-few-replicas',
      topics,
      message: `${subject(topics)} ${replicasText(first.actual)} instead of the ${first.expected} ${whose}`,
      advice: adviceFor(first.topic),
      command: `topic alter ${topics.map(topicArgument).join(' ')} --replication-factor ${factorArgument(first)} --wait`,
    }))
  })
}

function tooFewBrokers(shortages: readonly Shortage[], nodes: number): readonly NodeFinding[] {
  return [...groupBy(shortages, ({ reachable }) => reachable)].flatMap(([reachable, ofKind]) =>
    chunksOfNames(ofKind).map((topics) => ({
      code: 'too-few-brokers',
      topics,
      message: `${subject(topics)} brokers for only ${replicasText(reachable)}, although the cluster has ${nodes} nodes`,
      advice:
        `The loss of one broker ${reachable === 1 ? 'loses their records' : 'stops their writes, unless min.insync.replicas is 1'}. ` +
        'Add a broker, or uncordon one; a broker with an observer of the partition does not count. If the cluster is being shrunk, ' +
        'finish the decommission.',
      command: 'broker list',
    })),
  )
}

function minIsrFindings({ name, configs }: TopicImage, actual: number): readonly NodeFinding[] {
  // The built-in default is below 3, and most topics have no other.
  if (!configs.has('min.insync.replicas')) return []
  const { minInsyncReplicas } = topicConfigOf(configs)
  if (minInsyncReplicas < actual) return []
  return [
    {
      code: 'min-isr-equals-replicas',
      topics: [name],
      message: `Topic ${name} has ${replicasText(actual)} and min.insync.replicas ${minInsyncReplicas}`,
      advice:
        'The loss of one broker stops its writes with acks=all. Lower min.insync.replicas, or raise the replication factor above it.',
      command: `topic alter ${topicArgument(name)} --config min.insync.replicas=${actual - 1}`,
    },
  ]
}

function isRequested({ replication }: TopicImage): boolean {
  return (replication?.requested ?? null) !== null
}

/**
 * The value for --replication-factor in the suggested command. A number is recorded as the owner's choice, so this is `default` where only
 * a small cluster or a broker setting dictates the factor.
 */
function factorArgument({ topic, expected, reachable }: Shortage): string {
  if (isRequested(topic)) return String(expected)
  return growsAutomatically(topic) || reachable < expected || expected < FAULT_TOLERANT_COUNT
    ? 'default'
    : String(expected)
}

function adviceFor(topic: TopicImage): string {
  if ((topic.replication?.target ?? null) !== null)
    return 'The controller is adding replicas. The command waits for that, and says what holds it up.'
  if (growsAutomatically(topic))
    return 'The controller adds replicas by itself while the brokers are up. The command waits for that, and says what holds it up.'
  if (isRequested(topic))
    return 'The cluster was smaller for a time, or the change was cancelled. Add the replicas.'
  return (
    'The cluster was smaller when they were made, or the metadata does not record why they have so few. Add replicas. ' +
    'If fewer are intended, give that number to the same command, which records it.'
  )
}

function chunksOfNames(shortages: readonly Shortage[]): readonly (readonly string[])[] {
  const chunks: string[][] = []
  let free = 0
  for (const name of shortages.map(({ topic }) => topic.name).sort()) {
    const characters = topicArgument(name).length + ', '.length
    if (characters > free) {
      chunks.push([])
      free = NAMES_MAX_CHARACTERS
    }
    chunks.at(-1)!.push(name)
    free -= characters
  }
  return chunks
}

/** Topic names need no quotes, but one that begins with a dash would read as an option. */
function topicArgument(name: string): string {
  return name.startsWith('-') ? `--topic=${name}` : name
}

function subject(topics: readonly string[]): string {
  return topics.length === 1 ? `Topic ${topics[0]} has` : `Topics ${topics.join(', ')} have`
}

function replicasText(count: number): string {
  return count === 1 ? '1 replica' : `${count} replicas`
}
