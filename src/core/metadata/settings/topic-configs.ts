// Every topic config, with Kafka's names, and Kafka's defaults where those are safe. A new config is a row of TOPIC_SETTINGS, from which
// its validation and its documentation follow, and a field in `topicConfigOf`. If the cluster can have a default for it, it also has a row
// in DEFAULT_NAMES.
//
// In a row, `inert` marks a config that is stored and reported but changes nothing: a `hint` tunes a part of Kafka that works differently
// here, and a `missing-feature` belongs to a feature that Vltava lacks. An `isHidden` config is listed only for the topics that set it.
// With `acceptsLower`, a value below `min` stands for `min`. `except` is a value within the range that is refused. NO_LIMIT stands for
// Kafka's Long.MAX_VALUE.
import { VltavaError } from '../../../model/errors.ts'
import { INT32_MAX } from '../../../model/id-schemas.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, MAX_MESSAGE_BYTES_DEFAULT } from '../../../model/limits.ts'
import { allowedValues, canonicalValue, NO_LIMIT, type TopicSetting } from './config-values.ts'

const DAY_MS = 86_400_000
/** Smaller segments would exhaust the file descriptors, because each needs three files. */
const SEGMENT_MIN_BYTES = 16 * 1024
const COMPRESSION_TYPES = ['producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'] as const
const TIMESTAMP_TYPES = ['CreateTime', 'LogAppendTime'] as const
const TIMESTAMP_BOUND = { type: 'integer', unit: 'ms', min: 0, max: NO_LIMIT, default: NO_LIMIT } as const
const OFF_BY_DEFAULT = { type: 'choice', values: ['true', 'false'], default: 'false' } as const
/** The value of `local.retention.*` that stands for the limit of the whole log. */
const AS_WHOLE_LOG = -2
const LOCAL_RETENTION = { type: 'integer', min: AS_WHOLE_LOG, max: NO_LIMIT, default: AS_WHOLE_LOG } as const

/** kafka-reassign-partitions sets these configs, and later removes them. */
const THROTTLED_REPLICAS = {
  type: 'replicas',
  default: '',
  inert: 'hint',
  doc: 'The throttle always applies to the replicas that a reassignment adds.',
} as const

const COPY_LAG = {
  type: 'integer',
  min: -1,
  max: NO_LIMIT,
  inert: 'hint',
  doc: 'The broker settings `remote.log.object.bytes` and `remote.log.upload.interval.ms` decide when records are uploaded.',
} as const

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
    ...OFF_BY_DEFAULT,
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
    ...OFF_BY_DEFAULT,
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

  // Kafka's configs that are stored and reported, but change nothing here.
  'segment.index.bytes': {
    type: 'integer',
    unit: 'bytes',
    min: 0,
    max: INT32_MAX,
    default: 10 * 1024 ** 2,
    inert: 'hint',
    doc: 'An index grows with its segment.',
  },
  'segment.jitter.ms': {
    type: 'integer',
    unit: 'ms',
    min: 0,
    max: NO_LIMIT,
    default: 0,
    inert: 'hint',
    doc: 'Segments roll without a random delay.',
  },
  preallocate: { ...OFF_BY_DEFAULT, inert: 'hint', doc: 'A segment file grows with its records.' },
  'leader.replication.throttled.replicas': THROTTLED_REPLICAS,
  'follower.replication.throttled.replicas': THROTTLED_REPLICAS,
  'internal.segment.bytes': {
    type: 'integer',
    unit: 'bytes',
    min: 0,
    acceptsLower: true,
    max: INT32_MAX,
    default: 0,
    inert: 'hint',
    isHidden: true,
    doc: "Kafka's own tests use it for small segments, which `segment.bytes` allows here.",
  },
  'message.format.version': {
    type: 'release',
    default: '3.0-IV1',
    inert: 'hint',
    isHidden: true,
    doc: 'A config of Kafka before 4.0. Batches always have format 2.',
  },
  'message.downconversion.enable': {
    type: 'choice',
    values: ['true', 'false'],
    default: 'true',
    inert: 'hint',
    isHidden: true,
    doc: 'A config of Kafka before 4.0. Batches are never converted to an older format.',
  },
  'max.decompressed.message.bytes': {
    type: 'integer',
    unit: 'bytes',
    min: 1,
    max: INT32_MAX - 8,
    default: INT32_MAX - 8,
    inert: 'missing-feature',
    doc: 'The limit on decompressed records is the same for all topics.',
  },
  'remote.copy.lag.ms': { ...COPY_LAG, unit: 'ms', default: 0 },
  'remote.copy.lag.bytes': { ...COPY_LAG, unit: 'bytes', default: -1 },
} as const satisfies Readonly<Record<string, TopicSetting>>

export type TopicSettingName = keyof typeof TOPIC_SETTINGS

/** What a default applies to: a topic config, or the replication factor of new topics. */
export type DefaultTarget = TopicSettingName | 'replication.factor'

/** The broker settings that are the defaults of topic configs, in order of precedence. Kafka calls them synonyms. */
export const DEFAULT_NAMES = {
  'replication.factor': ['default.replication.factor'],
  'min.insync.replicas': ['min.insync.replicas'],
  'unclean.leader.election.enable': ['unclean.leader.election.enable'],
  'max.message.bytes': ['message.max.bytes'],
  'cleanup.policy': ['log.cleanup.policy'],
  'retention.ms': ['log.retention.ms', 'log.retention.minutes', 'log.retention.hours'],
  'retention.bytes': ['log.retention.bytes'],
  'segment.bytes': ['log.segment.bytes'],
  'segment.ms': ['log.roll.ms', 'log.roll.hours'],
  'index.interval.bytes': ['log.index.interval.bytes'],
  'file.delete.delay.ms': ['log.segment.delete.delay.ms'],
  'flush.messages': ['log.flush.interval.messages'],
  'flush.ms': ['log.flush.interval.ms', 'log.flush.scheduler.interval.ms'],
  'min.cleanable.dirty.ratio': ['log.cleaner.min.cleanable.ratio'],
  'min.compaction.lag.ms': ['log.cleaner.min.compaction.lag.ms'],
  'max.compaction.lag.ms': ['log.cleaner.max.compaction.lag.ms'],
  'delete.retention.ms': ['log.cleaner.delete.retention.ms'],
  'compression.type': ['compression.type'],
  'compression.gzip.level': ['compression.gzip.level'],
  'compression.lz4.level': ['compression.lz4.level'],
  'compression.zstd.level': ['compression.zstd.level'],
  'message.timestamp.type': ['log.message.timestamp.type'],
  'message.timestamp.before.max.ms': ['log.message.timestamp.before.max.ms'],
  'message.timestamp.after.max.ms': ['log.message.timestamp.after.max.ms'],
  'segment.index.bytes': ['log.index.size.max.bytes'],
  'segment.jitter.ms': ['log.roll.jitter.ms', 'log.roll.jitter.hours'],
  preallocate: ['log.preallocate'],
  'max.decompressed.message.bytes': ['max.decompressed.message.bytes'],
  'local.retention.ms': ['log.local.retention.ms'],
  'local.retention.bytes': ['log.local.retention.bytes'],
  'remote.copy.lag.ms': ['log.remote.copy.lag.ms'],
  'remote.copy.lag.bytes': ['log.remote.copy.lag.bytes'],
} as const satisfies Partial<Record<DefaultTarget, readonly string[]>>

/** Parses a topic's already validated configs, filling in defaults. A limit that is null means no limit. */
export function topicConfigOf(configs: ConfigMap) {
  const text = (name: TopicSettingName): string => configs.get(name) ?? valueIfMissing(name)
  const value = (name: TopicSettingName): number => Number(text(name))
  const limit = (name: TopicSettingName): number | null => limitOf(value(name))
  const timestampDifferenceMaxMs = limit('message.timestamp.difference.max.ms')
  const policies = text('cleanup.policy').split(',')
  return {
    /** As configured, not yet capped at the replication factor. */
    minInsyncReplicas: value('min.insync.replicas'),
    /** The limit in effect, which is capped at the largest batch that clients read. */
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
    compressionType: text('compression.type') as (typeof COMPRESSION_TYPES)[number],
    /** -1 means the default level of zlib. */
    gzipLevel: value('compression.gzip.level'),
    zstdLevel: value('compression.zstd.level'),
    timestampType: text('message.timestamp.type') as (typeof TIMESTAMP_TYPES)[number],
    timestampBeforeMaxMs: limit('message.timestamp.before.max.ms') ?? timestampDifferenceMaxMs,
    timestampAfterMaxMs: limit('message.timestamp.after.max.ms') ?? timestampDifferenceMaxMs,
  }
}

export type TopicConfig = Readonly<ReturnType<typeof topicConfigOf>>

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

export function isSameConfigs(a: ConfigMap, b: ConfigMap): boolean {
  return a === b || (a.size === b.size && [...a].every(([name, value]) => b.get(name) === value))
}

/** The value of a config that a topic's stored configs lack. topic-defaults.ts explains why that of retention.ms is not its default. */
export function valueIfMissing(name: TopicSettingName): string {
  // A missing retention.ms means seven days, because topics from release 0.6.0 or earlier keep that retention. Other topics get the
  // default, no limit, from a value that the controller stores on them.
  return String(name === 'retention.ms' ? 7 * DAY_MS : TOPIC_SETTINGS[name].default)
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
export function localRetentionOf(configs: ConfigMap) {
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

function knownTopicSetting(name: string): TopicSettingName {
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
