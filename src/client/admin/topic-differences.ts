// Compares the topic that `createTopic` with `ifNotExists` has found with the options of the call, which leaves that topic as it is. The
// call fails if the topic deletes records that the caller asked to keep. Any other difference loses nothing, and is logged.

import { operand } from '../../base/printable.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Call } from '../cluster/call.ts'
import { replicationFactorOf, type TopicView } from '../cluster/cluster-view.ts'
import { withPlainNumbers } from '../common/config-text.ts'
import { showValue } from '../common/options.ts'
import { startCall, unlessCallEnded } from './admin-call.ts'
import type { CreateTopicOptions } from './admin-options.ts'
import { fetchConfigs } from './config-calls.ts'
import {
  asksForNoLimit,
  asksToKeep,
  type ExistingConfig,
  hasPolicy,
  unwantedDeletions,
} from './unwanted-deletions.ts'

const TOPIC_DIFFERS_EVENT = 'topic-differs'
const NOT_COMPARED_EVENT = 'topic-configs-not-compared'
export const DIFFERENCE_EVENTS: readonly string[] = [TOPIC_DIFFERS_EVENT, NOT_COMPARED_EVENT]

/** A comparison that can only lead to a warning must not hold up the application. */
const WARNING_TIMEOUT_MS = 2_000

type Configs = Readonly<Record<string, string | undefined>>
type PartitionReplicas = TopicView['partitions']

/**
 * Compares only the options that the caller has passed, because a default expresses no wish.
 * @throws VltavaError INVALID_CONFIG if the topic deletes records that the options would keep
 */
export async function checkExistingTopic(
  call: Call,
  wanted: CreateTopicOptions,
  topic: TopicView,
): Promise<void> {
  const { name, signal } = wanted
  const configs = withPlainNumbers(wanted.configs ?? {})
  const policy = topic.allConfigs.get('cleanup.policy') ?? 'delete'
  const mayLose = asksToKeep(configs) && (topic.expiresRecords !== false || hasPolicy(policy, 'compact'))
  const onFailure = (thrown: unknown): null => {
    const error = unlessCallEnded(thrown)
    // The usual ACLs of a producer do not allow describing configs.
    if (mayLose && error.code !== 'TOPIC_AUTHORIZATION_FAILED') throw error
    const detail = `The configs of topic ${name} could not be compared, and may differ. ${error.message}`
    call.context.environment.log.info(NOT_COMPARED_EVENT, { topic: name, detail })
    return null
  }
  const lookup = mayLose
    ? call
    : startCall(call.context, { timeoutMs: WARNING_TIMEOUT_MS, signal }, 'createTopic')
  const described =
    Object.keys(configs).length === 0
      ? null
      : await fetchConfigs(lookup, { resource: 'topic', name }).catch(onFailure)
  // Without a description, the metadata still tells the topic's policy, and whether it has any limit.
  if (described === null && topic.expiresRecords && asksForNoLimit(configs))
    throw new VltavaError(
      'INVALID_CONFIG',
      `Topic ${name} exists already, and its retention deletes records that you asked to keep. Ask for less, or have its owner run: ${alterCommand(name, ['retention.ms=-1', 'retention.bytes=-1'])}`,
    )
  const known = described ?? [
    { name: 'cleanup.policy', value: policy, isDefault: !topic.configs.has('cleanup.policy') },
  ]
  refuseDeletions(name, configs, known)
  const actual = described && Object.fromEntries(described.map((config) => [config.name, config.value]))
  const differences = [
    ...layoutDifferences(wanted, topic.partitions),
    ...(actual === null ? [] : configDifferences(configs, actual)),
  ]
  if (differences.length === 0) return
  const detail = `Topic ${name} exists already and stays as it is, although it has ${differences.join('; ')}. To change the topic, use "vltava topic alter".`
  call.context.warnings.warn(TOPIC_DIFFERS_EVENT, name, detail)
}

function refuseDeletions(topic: string, wanted: Configs, existing: readonly ExistingConfig[]): void {
  const deletions = unwantedDeletions(wanted, existing)
  if (deletions.length === 0) return
  const causes = deletions.map(({ name, value }) => `${name}=${value}`).join(' and ')
  const changes = deletions.map(({ name, needed }) => `${name}=${needed}`)
  throw new VltavaError(
    'INVALID_CONFIG',
    `Topic ${topic} exists already, and with ${causes} it deletes records that you asked to keep. Ask for its retention and cleanup policy, or run: ${alterCommand(topic, changes)}`,
  )
}

function alterCommand(topic: string, changes: readonly string[]): string {
  return `vltava topic alter ${operand(topic)} ${changes.map((change) => `--config ${change}`).join(' ')}`
}

function layoutDifferences(wanted: CreateTopicOptions, partitions: PartitionReplicas): readonly string[] {
  const counts = [
    ['a partition count', wanted.partitions, [partitions.length]],
    ['a replication factor', wanted.replicationFactor, partitions.map(replicationFactorOf)],
    ['an observer count', wanted.observers, partitions.map(({ observers }) => observers.length)],
  ] as const
  // An operator may have given some partitions other replicas, so one partition with the wanted count suffices.
  return counts.flatMap(([what, count, actual]) =>
    count === undefined || count === null || actual.includes(count)
      ? []
      : [`${what} of ${Math.min(...actual)} instead of ${count}`],
  )
}

function configDifferences(wanted: Configs, actual: Configs): readonly string[] {
  return Object.entries(wanted).flatMap(([name, value]) => {
    if (!Object.hasOwn(actual, name)) return `no config ${showValue(name)}`
    return normalize(value) === normalize(actual[name])
      ? []
      : `${name} ${showValue(actual[name])} instead of ${showValue(value)}`
  })
}

/** Makes the spellings of one value equal, such as "delete, compact" and "compact,delete", or "0.50" and "0.5". */
function normalize(value: Configs[string]): string {
  const items = (value ?? '').split(',')
  const plain = items.map((item) => item.trim().toLowerCase())
  return plain
    .map((item) => (/^-?[\d.]+$/.test(item) ? String(Number(item)) : item))
    .sort()
    .join()
}
