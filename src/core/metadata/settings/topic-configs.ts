// Every topic config, with Kafka's names, and Kafka's defaults where those are safe. Validation and documentation are generated from this
// table.
//
// A row can have these marks:
// - `inert`: the config is stored and reported, but changes nothing.
// - `isHidden`: Kafka keeps the config internal or has removed it, so it is listed only for the topics that set it.
// - `acceptsLower`: a value below `min` is accepted, and stands for `min`.

import { VltavaError } from '../../../model/errors.ts'
import { INT32_MAX } from '../../../model/id-schemas.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, MAX_MESSAGE_BYTES_DEFAULT } from '../../../model/limits.ts'
import { INERT_TOPIC_SETTINGS } from './inert-topic-configs.ts'
import { allowedValues, canonicalValue, NO_LIMIT, type TopicSetting } from './topic-config-values.ts'

const DAY_MS = 86_400_000
/** Smaller segments would exhaust the file descriptors, because each needs three files. */
export const SEGMENT_MIN_BYTES = 16 * 1024
const COMPRESSION_TYPES = ['producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'] as const
const TIMESTAMP_TYPES = ['CreateTime', 'LogAppendTime'] as const
const TIMESTAMP_BOUND = { type: 'integer', unit: 'ms', min: 0, max: NO_LIMIT, default: NO_LIMIT } as const
const OFF_BY_DEFAULT = { type: 'choice', values: ['true', 'false'], default: 'false' } as const
/** The value of `local.retention.*` that stands for the limit of the whole log. */
const AS_WHOLE_LOG = -2
const LOCAL_RETENTION = { type: 'integer', min: AS_WHOLE_LOG, max: NO_LIMIT, default: AS_WHOLE_LOG } as const

export const TOPIC_SETTINGS = {
  'min.insync.replicas': {
    type: 'integer',
    unit: 'replicas',
    min: 1,
    max: INT32_MAX,
    default: 2,
    doc: 'The number of in-sync replicas, including the leader, that must have an acks=all record before it is acknowledged. A topic with fewer replicas than this needs all of them.',
  },
  'max.message.bytes': {
    type: 'integer',
    unit: 'bytes',
    min: 0,
    max: INT32_MAX,
    default: MAX_MESSAGE_BYTES_DEFAULT,
    doc: 'The largest record batch that is accepted, measured after compression. A value above 8 MiB acts as 8 MiB. With `key.index`, the default is 4 MiB, unless the topic is a queue.',
  },
  'cleanup.policy': {
    type: 'choice',
    values: ['delete', 'compact', 'compact,delete', ''],
    default: 'delete',
    doc:
      '`delete` removes old segments by `retention.ms` and `retention.bytes`; `compact` keeps the latest record of ' +
      'each key; `compact,delete` does both. An empty value keeps every record.',
  },
  'retention.ms': {
    type: 'integer',
    unit: 'ms',
    min: -1,
    max: NO_LIMIT,
    default: -1,
    doc: 'With `delete`: records are deleted this long after their timestamp or their arrival, whichever is later. -1 means no limit. With `key.index`, only a queue takes the default of the cluster.',
  },
  'retention.bytes': {
    type: 'integer',
    unit: 'bytes',
    min: -1,
    acceptsLower: true,
    max: NO_LIMIT,
    default: -1,
    doc: 'With `delete`: the oldest segments of a partition are deleted as long as the remaining ones hold at least this many bytes. -1 means no limit. With `key.index`, only a queue takes the default of the cluster.',
  },
  'retention.wait.for.queues': {
    ...OFF_BY_DEFAULT,
    doc: 'Whether `retention.ms` and `retention.bytes` stop at the first record that a queue of the topic has not finished. While the topic has no queue, they delete nothing. It cannot be combined with `compact`.',
  },
  'key.index': {
    ...OFF_BY_DEFAULT,
    doc: 'Whether every replica indexes the keys and ids of the records, for `get`, `ifVersion` and `id`. An existing topic gets it after a check of its keys, and it cannot be turned off. Such a topic cannot be tiered or get more partitions.',
  },
  'segment.bytes': {
    type: 'integer',
    unit: 'bytes',
    // The minimum of Kafka before 4.0.
    min: 14,
    max: INT32_MAX,
    default: 1024 ** 3,
    doc: "A new segment starts before the active one would exceed this size. Kafka's minimum is 1 MiB. Smaller values are meant for experiments, because each segment needs three files. A value below 16 KiB acts as 16 KiB.",
  },
  'segment.ms': {
    type: 'integer',
    unit: 'ms',
    min: 1,
    max: NO_LIMIT,
    default: 7 * DAY_MS,
    doc: 'A new segment starts when the first record of the active one reaches this age, so that retention and compaction can process it.',
  },
  'index.interval.bytes': {
    type: 'integer',
    unit: 'bytes',
    min: 0,
    max: INT32_MAX,
    default: 4096,
    doc: 'The bytes of batches between two entries of the offset index. 0 indexes every batch. A change applies when a broker next starts.',
  },
  'file.delete.delay.ms': {
    type: 'integer',
    unit: 'ms',
    min: 0,
    max: NO_LIMIT,
    default: 60_000,
    doc: 'How long the files of a removed segment or partition stay on disk under another name.',
  },
  'flush.messages': {
    type: 'integer',
    unit: 'records',
    min: 1,
    max: NO_LIMIT,
    default: 1,
    doc: 'With 1, a replica counts a record as replicated only after it has fsynced it. With a larger value, it fsyncs after this many records and counts records once they are written, as Kafka does. Replication alone then protects them.',
  },
  'unclean.leader.election.enable': {
    type: 'choice',
    values: ['true', 'false'],
    default: 'false',
    doc:
      'Whether the live replica with the most recent log is elected when no member of the ISR or the ELR is alive. With ' +
      '`false` the partition waits, offline. With `true` records can be lost.',
  },
  'flush.ms': {
    type: 'integer',
    unit: 'ms',
    min: 0,
    max: NO_LIMIT,
    default: NO_LIMIT,
    doc: 'With `flush.messages` above 1: the longest time a record waits for an fsync.',
  },
  'min.cleanable.dirty.ratio': {
    type: 'ratio',
    default: 0.5,
    doc: 'With `compact`: the share of a log that must be new since the last compaction before the next one begins.',
  },
  'min.compaction.lag.ms': {
    type: 'integer',
    unit: 'ms',
    min: 0,
    max: NO_LIMIT,
    default: 0,
    doc: 'With `compact`: the shortest time that a record stays uncompacted. With `key.index`, both the minimum and the default are 10 minutes.',
  },
  'max.compaction.lag.ms': {
    type: 'integer',
    unit: 'ms',
    min: 1,
    max: NO_LIMIT,
    default: NO_LIMIT,
    doc: 'With `compact`: a record of this age is due for compaction, whatever the dirty ratio is. If it is in the active segment, the next retention check rolls that first.',
  },
  'delete.retention.ms': {
    type: 'integer',
    unit: 'ms',
    min: 0,
    max: NO_LIMIT,
    default: DAY_MS,
    doc: 'With `compact`: how long a tombstone (a key with a null value) stays after it was compacted.',
  },
  'compression.type': {
    type: 'choice',
    values: COMPRESSION_TYPES,
    default: 'producer',
    doc: 'The codec that batches are stored with. `producer` stores each batch as it arrives.',
  },
  'compression.gzip.level': {
    type: 'integer',
    unit: 'count',
    min: -1,
    max: 9,
    except: 0,
    default: -1,
    doc: 'With `compression.type=gzip`: the level at which the broker compresses. -1 is the default of zlib.',
  },
  'compression.lz4.level': {
    type: 'integer',
    unit: 'count',
    min: 1,
    max: 17,
    default: 9,
    inert: 'hint',
    doc: 'The LZ4 compressor of the broker has one level.',
  },
  'compression.zstd.level': {
    type: 'integer',
    unit: 'count',
    min: -131_072,
    max: 22,
    default: 3,
    doc: 'With `compression.type=zstd`: the level at which the broker compresses. With the package `zstd-napi`, 6 at most takes effect.',
  },
  'message.timestamp.type': {
    type: 'choice',
    values: TIMESTAMP_TYPES,
    default: 'CreateTime',
    doc: "`CreateTime` keeps the producer's timestamps. `LogAppendTime` replaces them with the time of the leader.",
  },
  'message.timestamp.before.max.ms': {
    ...TIMESTAMP_BOUND,
    doc: "With `CreateTime`: a record is refused if its timestamp is more than this before the leader's time.",
  },
  'message.timestamp.after.max.ms': {
    ...TIMESTAMP_BOUND,
    doc: "With `CreateTime`: a record is refused if its timestamp is more than this after the leader's time.",
  },
  'message.timestamp.difference.max.ms': {
    ...TIMESTAMP_BOUND,
    isHidden: true,
    doc: 'A config of Kafka before 4.0. It stands in for `message.timestamp.before.max.ms` and `message.timestamp.after.max.ms` where those set no limit.',
  },
  'errors.deadletterqueue.group.enable': {
    type: 'choice',
    values: ['true', 'false'],
    default: 'false',
    doc: "Whether the group config `errors.deadletterqueue.topic.name` may name this topic. A native worker's dead-letter topic does not need it.",
  },
  'remote.storage.enable': {
    ...OFF_BY_DEFAULT,
    doc: 'Whether the topic is tiered: leaders upload its records to the object store at `remote.storage.url`. A compacted topic cannot be tiered.',
  },
  'local.retention.ms': {
    ...LOCAL_RETENTION,
    unit: 'ms',
    doc: 'With tiering: an uploaded segment leaves the disk when its latest record is older than this. -1 means no limit, and -2 the value of `retention.ms`.',
  },
  'local.retention.bytes': {
    ...LOCAL_RETENTION,
    unit: 'bytes',
    doc: 'With tiering: uploaded segments leave the disk as long as the remaining ones hold at least this many bytes. -1 means no limit, and -2 the value of `retention.bytes`.',
  },
  'remote.log.copy.disable': {
    ...OFF_BY_DEFAULT,
    doc: 'With tiering: pauses the uploads. Uploaded records stay readable, and newer ones stay on disk.',
  },
  'remote.log.delete.on.disable': {
    ...OFF_BY_DEFAULT,
    doc: 'Must be `true` to turn tiering off, which deletes the records that are only in the object store.',
  },
  ...INERT_TOPIC_SETTINGS,
} as const satisfies Readonly<Record<string, TopicSetting>>

export type TopicSettingName = keyof typeof TOPIC_SETTINGS

export interface TopicConfig {
  /** min.insync.replicas as configured, not yet capped at the replication factor. */
  readonly minInsyncReplicas: number
  /** The limit in effect: max.message.bytes, capped at the largest batch that clients read. */
  readonly maxMessageBytes: number
  readonly cleanupDeletes: boolean
  readonly cleanupCompacts: boolean
  /** retention.ms; null means no limit. */
  readonly retentionMs: number | null
  /** retention.bytes; null means no limit. */
  readonly retentionBytes: number | null
  readonly retentionWaitsForQueues: boolean
  readonly hasKeyIndex: boolean
  readonly segmentBytes: number
  readonly segmentMs: number
  readonly indexIntervalBytes: number
  readonly fileDeleteDelayMs: number
  readonly flushMessages: number
  /** flush.ms; null means no limit. */
  readonly flushMs: number | null
  readonly uncleanLeaderElection: boolean
  readonly minCleanableDirtyRatio: number
  readonly minCompactionLagMs: number
  /** max.compaction.lag.ms; null means no limit. */
  readonly maxCompactionLagMs: number | null
  readonly deleteRetentionMs: number
  readonly compressionType: (typeof COMPRESSION_TYPES)[number]
  /** -1 means the default level of zlib. */
  readonly gzipLevel: number
  readonly zstdLevel: number
  readonly timestampType: (typeof TIMESTAMP_TYPES)[number]
  /** message.timestamp.before.max.ms; null means no limit. */
  readonly timestampBeforeMaxMs: number | null
  /** message.timestamp.after.max.ms; null means no limit. */
  readonly timestampAfterMaxMs: number | null
}

export type ConfigMap = ReadonlyMap<string, string>

export interface ConfigEntry {
  readonly name: string
  readonly value: string
}

export function toConfigList(configs: ConfigMap): readonly ConfigEntry[] {
  return [...configs].map(([name, value]) => ({ name, value }))
}

export function toConfigMap(configs: readonly ConfigEntry[]): ConfigMap {
  return new Map(configs.map(({ name, value }) => [name, value]))
}

/** The value of a config that a topic's stored configs lack. `default-retention.ts` explains why that of retention.ms is not its default. */
export function valueIfMissing(name: TopicSettingName): string {
  return String(name === 'retention.ms' ? 7 * DAY_MS : TOPIC_SETTINGS[name].default)
}

/** Parses a topic's already validated configs, filling in defaults. */
export function topicConfigOf(configs: ConfigMap): TopicConfig {
  const text = (name: TopicSettingName): string => configs.get(name) ?? valueIfMissing(name)
  const value = (name: TopicSettingName): number => Number(text(name))
  const limit = (name: TopicSettingName): number | null => limitOf(value(name))
  const timestampDifferenceMaxMs = limit('message.timestamp.difference.max.ms')
  const policies = text('cleanup.policy').split(',')
  return {
    minInsyncReplicas: value('min.insync.replicas'),
    maxMessageBytes: Math.min(value('max.message.bytes'), BATCH_ABSOLUTE_MAX_BYTES),
    cleanupDeletes: policies.includes('delete'),
    cleanupCompacts: policies.includes('compact'),
    retentionMs: limit('retention.ms'),
    retentionBytes: limit('retention.bytes'),
    retentionWaitsForQueues: text('retention.wait.for.queues') === 'true',
    hasKeyIndex: text('key.index') === 'true',
    segmentBytes: Math.max(value('segment.bytes'), SEGMENT_MIN_BYTES),
    segmentMs: value('segment.ms'),
    indexIntervalBytes: value('index.interval.bytes'),
    fileDeleteDelayMs: value('file.delete.delay.ms'),
    flushMessages: value('flush.messages'),
    flushMs: limit('flush.ms'),
    uncleanLeaderElection: text('unclean.leader.election.enable') === 'true',
    minCleanableDirtyRatio: value('min.cleanable.dirty.ratio'),
    minCompactionLagMs: value('min.compaction.lag.ms'),
    maxCompactionLagMs: limit('max.compaction.lag.ms'),
    deleteRetentionMs: value('delete.retention.ms'),
    compressionType: text('compression.type') as TopicConfig['compressionType'],
    gzipLevel: value('compression.gzip.level'),
    zstdLevel: value('compression.zstd.level'),
    timestampType: text('message.timestamp.type') as TopicConfig['timestampType'],
    timestampBeforeMaxMs: limit('message.timestamp.before.max.ms') ?? timestampDifferenceMaxMs,
    timestampAfterMaxMs: limit('message.timestamp.after.max.ms') ?? timestampDifferenceMaxMs,
  }
}

/** Whether retention deletes records by their age or by the size of the log. */
export function expiresRecords(configs: ConfigMap): boolean {
  const { cleanupDeletes, retentionMs, retentionBytes } = topicConfigOf(configs)
  return cleanupDeletes && (retentionMs ?? retentionBytes) !== null
}

export function isTiered(configs: ConfigMap): boolean {
  return configs.get('remote.storage.enable') === 'true'
}

export function isUploadEnabled(configs: ConfigMap): boolean {
  return isTiered(configs) && configs.get('remote.log.copy.disable') !== 'true'
}

/** The limits for the part of a tiered log that is on disk. */
export function localRetentionOf(configs: ConfigMap): Pick<TopicConfig, 'retentionMs' | 'retentionBytes'> {
  const limit = (name: 'retention.ms' | 'retention.bytes'): number | null => {
    const local = Number(configs.get(`local.${name}`) ?? AS_WHOLE_LOG)
    return limitOf(local === AS_WHOLE_LOG ? Number(configs.get(name) ?? valueIfMissing(name)) : local)
  }
  return { retentionMs: limit('retention.ms'), retentionBytes: limit('retention.bytes') }
}

function limitOf(value: number): number | null {
  return value < 0 || value === NO_LIMIT ? null : value
}

export function flushMessagesOf(configs: ConfigMap): number {
  const text = configs.get('flush.messages')
  return text === undefined ? TOPIC_SETTINGS['flush.messages'].default : Number(text)
}

/** Caps min.insync.replicas at the replication factor; otherwise the partition could never be written to. */
export function effectiveMinInsyncReplicas(config: TopicConfig, replicationFactor: number): number {
  return Math.min(config.minInsyncReplicas, replicationFactor)
}

/** Validates user-supplied topic configs and returns their canonical values. */
export function checkTopicConfigs(configs: readonly ConfigEntry[]): ReadonlyMap<TopicSettingName, string> {
  const checked = new Map<TopicSettingName, string>()
  for (const { name, value } of configs) {
    const known = knownTopicSetting(name)
    if (checked.has(known)) throw new VltavaError('INVALID_CONFIG', `${name} is set twice; set it once.`)
    checked.set(known, checkTopicConfigValue(known, value))
  }
  return checked
}

export function isTopicSetting(name: string): name is TopicSettingName {
  return Object.hasOwn(TOPIC_SETTINGS, name)
}

/** The row of a config; null if there is no config of that name. */
export function topicSettingOf(name: string): TopicSetting | null {
  return isTopicSetting(name) ? TOPIC_SETTINGS[name] : null
}

export function knownTopicSetting(name: string): TopicSettingName {
  if (isTopicSetting(name)) return name
  const implemented = Object.keys(TOPIC_SETTINGS).filter((known) => {
    const { inert, isHidden } = topicSettingOf(known)!
    return inert === undefined && !isHidden
  })
  throw new VltavaError(
    'INVALID_CONFIG',
    `Unknown topic setting ${JSON.stringify(name.slice(0, 200))}. Known are ${implemented.join(', ')}.`,
  )
}

/**
 * Validates one value and returns its canonical form.
 * @throws VltavaError INVALID_CONFIG for an unknown name, or a value that is not allowed
 */
export function checkTopicConfigValue(name: string, value: string): string {
  const setting: TopicSetting = TOPIC_SETTINGS[knownTopicSetting(name)]
  const checked = canonicalValue(setting, value)
  if (checked !== null) return checked
  const reason = setting.inert === 'missing-feature' ? ` ${setting.doc}` : ''
  throw new VltavaError(
    'INVALID_CONFIG',
    `${name} must be ${allowedValues(setting)}, got ${JSON.stringify(value.slice(0, 60))}.${reason}`,
  )
}
