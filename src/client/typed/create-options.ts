// The options of `topic.create()`, and their translation into topic configs.
import { VltavaError } from '../../model/errors.ts'
import { CREATE_TOPIC_OPTIONS, type CreateTopicOptions } from '../admin/create-topic.ts'
import { SIGNAL_OPTION } from '../common/abort.ts'
import { booleanOption, type Option, type OptionsInput, resolveOptions } from '../common/options.ts'
import { durationOption, sizeOption, toBytes, toMs } from '../common/unit-options.ts'

function orForever<T>(option: Option<T>): Option<T | 'forever'> {
  const check = (value: unknown): boolean => value === 'forever' || option.check(value)
  return { ...option, allowed: `${option.allowed}, or "forever"`, check }
}

const CREATE_OPTIONS = {
  /** The number of partitions, which is the most `consume()` workers that a group can use. 1 to 10,000, default 1. */
  partitions: CREATE_TOPIC_OPTIONS.partitions,
  /** Replicas per partition, at most one per broker. Default: 3, or the number of brokers if there are fewer. */
  replicationFactor: CREATE_TOPIC_OPTIONS.replicationFactor,
  /** How long records are kept, such as `'7d'` or `'forever'`. Sets `retention.ms`; `'forever'` also lifts the cluster's default size limit. Default: no limit, unless the cluster has one. */
  retention: orForever(durationOption({ min: 1, fallback: null })),
  /** How much data each partition keeps, such as `'10GiB'`. Sets `retention.bytes`. Default: no limit. */
  retentionSize: sizeOption({ min: 1, fallback: null }),
  /**
   * Keeps only the last record of each key. Sets `cleanup.policy` to `compact`, or to `compact,delete` together with a retention
   * limit. Default false.
   */
  compact: booleanOption(false),
  /**
   * Makes retention wait for the topic's queues, so that it deletes no unfinished job. Sets `retention.wait.for.queues`, and excludes
   * compaction. With `ifNotExists`, an existing topic without that config fails with INVALID_CONFIG. Default false.
   */
  queue: CREATE_TOPIC_OPTIONS.queue,
  /**
   * Indexes keys and ids, for `get`, `update`, `ifVersion` and `id`. Sets `key.index`, which cannot be turned off, and excludes tiering and
   * added partitions. With `ifNotExists`, an existing topic without the index fails with INVALID_CONFIG. Default false.
   */
  keyIndex: CREATE_TOPIC_OPTIONS.keyIndex,
  /** Other topic configs by their Kafka names, such as `{ 'min.insync.replicas': '2' }`. Default: none. */
  configs: CREATE_TOPIC_OPTIONS.configs,
  /** Accepts an existing topic of this name, and leaves it as it is. Fails with INVALID_CONFIG if it deletes records that the other options would keep. Default false. */
  ifNotExists: booleanOption(false),
  /** Timeout including retries. `'100ms'` to `'5m'`, default `'30s'`. */
  timeout: durationOption({ min: '100ms', max: '5m', fallback: '30s' }),
  /** Aborts the call, which then rejects with ABORTED. Default: none. */
  signal: SIGNAL_OPTION,
} as const

/** The options of `topic.create()`. All are optional. */
export type TopicCreateOptions = OptionsInput<typeof CREATE_OPTIONS>

export function toCreateTopicOptions(name: string, given: TopicCreateOptions): CreateTopicOptions {
  const { retention, retentionSize, compact, configs, timeout, partitions, ...same } = resolveOptions(
    CREATE_OPTIONS,
    given,
    'create',
  )
  if (compact && same.queue)
    throw new VltavaError(
      'INVALID_ARGUMENT',
      'create: queue and compact exclude each other, because compaction deletes unfinished jobs. Remove one of them.',
    )
  const derived: Record<string, string> = {}
  if (retention !== null) derived['retention.ms'] = retention === 'forever' ? '-1' : String(toMs(retention))
  if (retentionSize !== null) derived['retention.bytes'] = String(toBytes(retentionSize))
  const deletes = (retention !== null && retention !== 'forever') || retentionSize !== null
  if (compact) derived['cleanup.policy'] = deletes ? 'compact,delete' : 'compact'
  const repeated = Object.keys(derived).find((config) => config in configs)
  if (repeated !== undefined)
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `create: another option already sets "${repeated}". Remove it from configs.`,
    )
  // The policy `delete` also brings the cluster's default age limit, which would remove old keys although the caller set only a size limit.
  if (compact && deletes) derived['retention.ms'] ??= '-1'
  // The cluster's default size limit would delete what the caller asks to keep.
  if (retention === 'forever' && !compact) derived['retention.bytes'] ??= '-1'
  // Only a count that the caller has passed is compared with that of an existing topic.
  const layout = given.partitions === undefined ? {} : { partitions }
  return { name, ...same, ...layout, configs: { ...derived, ...configs }, timeoutMs: toMs(timeout) }
}
