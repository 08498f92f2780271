// `admin.createTopic`. With `ifNotExists`, it compares a topic that it finds with its options, and leaves that topic as it is. The call
// then fails if the topic deletes records that the caller asked to keep. Any other difference loses nothing, and is logged.
import { operand } from '../../base/display.ts'
import { createTopic } from '../../formats/protocol/topics.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { INT32_MAX } from '../../model/id-schemas.ts'
import type { TopicId } from '../../model/ids.ts'
import { addKeyIndexCommand } from '../../model/key-check.ts'
import { hasKeyIndex, KEY_INDEX } from '../../model/keys.ts'
import { WAIT_FOR_QUEUES, waitForQueuesCommand, waitsForQueues } from '../../model/queues/queue-policy.ts'
import { type Call, CONTROLLER, fetchTopic } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type PartitionView, replicationFactorOf, type TopicView } from '../cluster/cluster-view.ts'
import { withPlainNumbers } from '../common/config-text.ts'
import {
  booleanOption,
  customOption,
  integerOption,
  type OptionsInput,
  requireObject,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import { startCall, TIMEOUT_OPTIONS, type TimeoutOptions, unlessCallEnded } from './admin-call.ts'
import { fetchConfigs } from './config-calls.ts'
import { awaitPropagation } from './metadata-freshness.ts'

const INT32_MIN = -(2 ** 31)

const isConfigMap = (value: unknown): boolean =>
  typeof value === 'object' &&
  value !== null &&
  Object.values(value).every((text) => typeof text === 'string')

export const CREATE_TOPIC_OPTIONS = {
  /** The number of partitions, 1 to 10,000. Default 1. */
  partitions: integerOption({ min: INT32_MIN, max: INT32_MAX, fallback: 1 }),
  /**
   * Replicas per partition, at most one per broker. Default (null): the cluster's `default.replication.factor`. If that is not set: 3,
   * or the number of brokers if there are fewer.
   */
  replicationFactor: customOption<number | null>({
    fallback: null,
    allowed: `an integer from ${INT32_MIN} to ${INT32_MAX}, or null`,
    check: (value) =>
      value === null ||
      (Number.isInteger(value) && (value as number) >= INT32_MIN && (value as number) <= INT32_MAX),
  }),
  /** Asynchronous replicas per partition, in addition to the replication factor. Default 0. */
  observers: integerOption({ min: 0, max: INT32_MAX, fallback: 0 }),
  /**
   * Makes retention wait for the topic's queues, so that it deletes no unfinished job. Sets `retention.wait.for.queues`, and excludes
   * compaction. With `ifNotExists`, an existing topic without that config fails with INVALID_CONFIG. Default false.
   */
  queue: booleanOption(false),
  /**
   * Indexes keys and ids, for `get`, `update`, `ifVersion` and `id`. Sets `key.index`, which cannot be turned off, and excludes tiering and
   * added partitions. With `ifNotExists`, an existing topic without the index fails with INVALID_CONFIG. Default false.
   */
  keyIndex: booleanOption(false),
  /** Returns an existing topic of this name as it is. Fails with INVALID_CONFIG if it deletes records that `configs` would keep. Default false. */
  ifNotExists: booleanOption(false),
  /** Topic configs by their Kafka names, such as `{ 'segment.bytes': '67108864' }`. Default: none. */
  configs: customOption<Readonly<Record<string, string>>>({
    fallback: {},
    allowed: 'an object of text values',
    check: isConfigMap,
  }),
  ...TIMEOUT_OPTIONS,
} as const

const CREATE_TOPIC_SIGNATURE = { call: 'createTopic', required: ['name'] } as const

/** The options of `admin.createTopic`. Only `name` is required. */
export type CreateTopicOptions = OptionsInput<typeof CREATE_TOPIC_OPTIONS> & {
  /** The name of the topic: 1 to 249 of the characters a-z A-Z 0-9 . _ and -. */
  readonly name: string
}

export function resolveCreateTopic(input: CreateTopicOptions) {
  const { name, ...rest } = requireObject(input, CREATE_TOPIC_SIGNATURE)
  if (typeof name !== 'string') {
    throw new VltavaError('INVALID_ARGUMENT', `createTopic: the name must be text, got ${showValue(name)}.`)
  }
  const topic = { name, ...resolveOptions(CREATE_TOPIC_OPTIONS, rest, CREATE_TOPIC_SIGNATURE) }
  const configs = { ...topic.configs }
  for (const [option, config] of [
    ['queue', WAIT_FOR_QUEUES],
    ['keyIndex', KEY_INDEX],
  ] as const) {
    if (!topic[option]) continue
    if (config in configs)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `createTopic: the option ${option} already sets "${config}". Remove it from the configs.`,
      )
    configs[config] = 'true'
  }
  return { ...topic, configs }
}

/** The result of `admin.createTopic`. With `ifNotExists`, it may describe a topic that already existed. */
export interface CreatedTopic {
  /** The id of the topic. */
  readonly topicId: TopicId
  /** The number of partitions. */
  readonly partitions: number
  /** Replicas per partition, not counting observers. */
  readonly replicationFactor: number
}

type NewTopic = Omit<ReturnType<typeof resolveCreateTopic>, keyof TimeoutOptions>

export async function createOrCheckTopic(
  context: ClientContext,
  options: CreateTopicOptions,
): Promise<CreatedTopic> {
  const { timeoutMs, signal, ...topic } = resolveCreateTopic(options)
  const call = startCall(context, { timeoutMs, signal }, 'createTopic')
  // If a response was lost, the retry of a creation that was applied gets TOPIC_ALREADY_EXISTS. The last argument of `run` names that code,
  // so that the error then says that this call may have created the topic.
  return await call.run(
    () => requestTopicCreation(call, topic, (existing) => checkExistingTopic(call, options, existing)),
    'TOPIC_ALREADY_EXISTS',
  )
}

/**
 * Creates a topic, and waits until the brokers know it. With `ifNotExists`, it returns an existing topic after calling `onExisting`.
 *
 * `queue` says that the topic's retention must wait until its queues have finished the records, and `keyIndex` that it must have a key
 * index. The caller has already added the matching configs to `topic.configs`. An existing topic that lacks one of those is an error.
 */
export async function requestTopicCreation(
  call: Call,
  { queue, keyIndex, ...topic }: NewTopic,
  onExisting?: (existing: TopicView) => Promise<void>,
): Promise<CreatedTopic> {
  const configs = Object.entries(withPlainNumbers(topic.configs)).map(([name, value]) => ({ name, value }))
  try {
    const response = await call.send(createTopic, { ...topic, configs, isAutomatic: false }, CONTROLLER)
    const { metadataOffset, topicId, partitions, replicationFactor } = response
    call.context.metadata.invalidateTopic(topic.name)
    await awaitPropagation(call, metadataOffset, { awaitLeadersOf: topic.name })
    return { topicId, partitions, replicationFactor }
  } catch (error) {
    if (!(topic.ifNotExists && toVltavaError(error).code === 'TOPIC_ALREADY_EXISTS')) throw error
    const { topic: existing } = await fetchTopic(call, topic.name)
    const { topicId, partitions } = existing
    if (queue && !waitsForQueues(existing.configs))
      throw new VltavaError(
        'INVALID_CONFIG',
        `Topic ${topic.name} exists already, and its retention does not wait for queues. To change that, run: ${waitForQueuesCommand(topic.name)}`,
      )
    if (keyIndex && !hasKeyIndex(existing.configs))
      throw new VltavaError(
        'INVALID_CONFIG',
        `Topic ${topic.name} exists already without a key index. To add one, run: ${addKeyIndexCommand(topic.name)}`,
      )
    await onExisting?.(existing)
    const [first] = partitions
    const replicationFactor = first === undefined ? 0 : replicationFactorOf(first)
    return { topicId, partitions: partitions.length, replicationFactor }
  }
}

const TOPIC_DIFFERS_EVENT = 'topic-differs'
const NOT_COMPARED_EVENT = 'topic-configs-not-compared'
export const DIFFERENCE_EVENTS: readonly string[] = [TOPIC_DIFFERS_EVENT, NOT_COMPARED_EVENT]

/** A comparison that can only lead to a warning must not hold up the application. */
const WARNING_TIMEOUT_MS = 2_000

type Configs = Readonly<Record<string, string | undefined>>

/**
 * Compares only the options that the caller has passed, because a default expresses no wish. It first refuses a topic that would lose
 * records, and then warns of the other differences. If records may be lost, the lookup of the topic's configs gets the call's whole time,
 * and must succeed unless ACLs forbid it. Otherwise it is brief and optional.
 * @throws VltavaError INVALID_CONFIG if the topic deletes records that the options would keep
 */
async function checkExistingTopic(call: Call, wanted: CreateTopicOptions, topic: TopicView): Promise<void> {
  const { name, signal } = wanted
  const configs = withPlainNumbers(wanted.configs ?? {})
  // `topic.configs` has only the topic's overrides, and `allConfigs` adds the cluster's default policy. `expiresRecords` says whether
  // retention deletes records by age or size, and is undefined if the broker did not report it.
  const policy = topic.allConfigs.get('cleanup.policy') ?? 'delete'
  const mayLoseRecords =
    asksToKeep(configs) && (topic.expiresRecords !== false || hasPolicy(policy, 'compact'))
  const onFailure = (thrown: unknown): null => {
    // This rethrows if the call was aborted or the client was closed.
    const error = unlessCallEnded(thrown)
    // The usual ACLs of a producer do not allow describing configs.
    if (mayLoseRecords && error.code !== 'TOPIC_AUTHORIZATION_FAILED') throw error
    const detail = `The configs of topic ${name} could not be compared, and may differ. ${error.message}`
    call.context.environment.log.info(NOT_COMPARED_EVENT, { topic: name, detail })
    return null
  }
  const lookupCall = mayLoseRecords
    ? call
    : startCall(call.context, { timeoutMs: WARNING_TIMEOUT_MS, signal }, 'createTopic')
  const described =
    Object.keys(configs).length === 0
      ? null
      : await fetchConfigs(lookupCall, { resource: 'topic', name }).catch(onFailure)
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

function layoutDifferences(
  wanted: CreateTopicOptions,
  partitions: readonly PartitionView[],
): readonly string[] {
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

/** A config of the existing topic, as `describeConfigs` returns it. */
interface ExistingConfig {
  readonly name: string
  readonly value: string
  readonly isDefault: boolean
}

const POLICY = 'cleanup.policy'
const LIMITS = ['retention.ms', 'retention.bytes'] as const

/** Whether the configs say anything about which records a topic keeps. */
function asksToKeep(wanted: Configs): boolean {
  return [POLICY, ...LIMITS].some((name) => wanted[name] !== undefined)
}

/** Whether the configs ask that retention deletes nothing. */
function asksForNoLimit(wanted: Configs): boolean {
  if (wanted[POLICY] !== undefined && !hasPolicy(wanted[POLICY], 'delete')) return true
  return (
    limitOf(wanted['retention.ms'] ?? '0') === Infinity && limitOf(wanted['retention.bytes']) === Infinity
  )
}

/**
 * The configs with which the existing topic deletes more than was asked for, each with a value that would keep those records. A config that
 * the call leaves out expresses no wish. A call that has created a topic is therefore never refused by that topic, whatever defaults the
 * cluster has.
 */
export function unwantedDeletions(
  wanted: Configs,
  existing: readonly ExistingConfig[],
): readonly (ExistingConfig & { readonly needed: string })[] {
  const policy = existing.find(({ name }) => name === POLICY)
  if (policy === undefined || !asksToKeep(wanted)) return []
  const deletes = hasPolicy(policy.value, 'delete')
  const wantsDeletion = hasPolicy(wanted[POLICY] ?? 'delete', 'delete')
  const limits = existing.flatMap((config) => {
    if (!deletes || !LIMITS.some((name) => name === config.name)) return []
    // "Forever" also rules out a size limit, unless a new topic would get that limit from the cluster too.
    const isRuledOut = !wantsDeletion || (asksForNoLimit(wanted) && !config.isDefault)
    const needed = isRuledOut ? '-1' : wanted[config.name]
    return needed !== undefined && limitOf(config.value) < limitOf(needed) ? { ...config, needed } : []
  })
  const acceptsCompaction =
    wanted[POLICY] === undefined ? policy.isDefault : hasPolicy(wanted[POLICY], 'compact')
  if (acceptsCompaction || !hasPolicy(policy.value, 'compact')) return limits
  // Adding `delete` would put limits into effect that the topic ignores so far, so such a topic needs the empty policy.
  return [{ ...policy, needed: deletes ? 'delete' : '' }, ...limits]
}

function hasPolicy(policies: string, policy: 'delete' | 'compact'): boolean {
  return policies.toLowerCase().includes(policy)
}

function limitOf(value = '-1'): number {
  const limit = Number(value)
  return limit < 0 || limit >= Number.MAX_SAFE_INTEGER ? Infinity : limit
}
