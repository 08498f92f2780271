// The supported topic configs, with Kafka's names, and Kafka's defaults where those are safe. Validation and documentation are
// generated from this table.
import { unreachable } from '../../base/assert.ts'
import { splitList } from '../../base/text-list.ts'
import { VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, MAX_MESSAGE_BYTES_DEFAULT, REPLICAS_MAX } from '../../model/limits.ts'
import { describeAllowedRange, parseBoundedInteger } from './node-settings.ts'

interface SettingBase {
  readonly doc: string
}

interface IntegerSetting extends SettingBase {
  readonly type: 'integer'
  readonly unit: 'replicas' | 'bytes' | 'ms' | 'records'
  /** `min` and `max` are inclusive. */
  readonly min: number
  readonly max: number
  readonly default: number
}

interface RatioSetting extends SettingBase {
  readonly type: 'ratio'
  readonly default: number
}

interface ChoiceSetting extends SettingBase {
  readonly type: 'choice'
  readonly values: readonly string[]
  readonly default: string
}

export type TopicSetting = IntegerSetting | RatioSetting | ChoiceSetting

const DAY_MS = 86_400_000
const NO_LIMIT = Number.MAX_SAFE_INTEGER

export const TOPIC_SETTINGS = {
  'min.insync.replicas': {
    type: 'integer',
    unit: 'replicas',
    min: 1,
    max: REPLICAS_MAX,
    default: 2,
    doc: 'The number of in-sync replicas, including the leader, that must have an acks=all record before it is acknowledged. A topic with fewer replicas than this needs all of them.',
  },
  'max.message.bytes': {
    type: 'integer',
    unit: 'bytes',
    min: 1024,
    max: BATCH_ABSOLUTE_MAX_BYTES,
    default: MAX_MESSAGE_BYTES_DEFAULT,
    doc: 'The largest record batch that is accepted, measured after compression.',
  },
  'cleanup.policy': {
    type: 'choice',
    values: ['delete', 'compact', 'compact,delete'],
    default: 'delete',
    doc:
      '`delete` removes old segments by `retention.ms` and `retention.bytes`; `compact` keeps the latest record of ' +
      'each key; `compact,delete` does both.',
  },
  'retention.ms': {
    type: 'integer',
    unit: 'ms',
    min: -1,
    max: Number.MAX_SAFE_INTEGER,
    default: 7 * DAY_MS,
    doc: 'With `delete`: a segment is deleted when its latest record is older than this. -1 means no limit.',
  },
  'retention.bytes': {
    type: 'integer',
    unit: 'bytes',
    min: -1,
    max: Number.MAX_SAFE_INTEGER,
    default: -1,
    doc: 'With `delete`: the oldest segments of a partition are deleted as long as the remaining ones hold at least this many bytes. -1 means no limit.',
  },
  'segment.bytes': {
    type: 'integer',
    unit: 'bytes',
    min: 16 * 1024,
    max: 2 ** 31 - 1,
    default: 1024 ** 3,
    doc: "A new segment starts before the active one would exceed this size. Kafka's minimum is 1 MiB. Smaller values are meant for experiments, because each segment needs three files.",
  },
  'segment.ms': {
    type: 'integer',
    unit: 'ms',
    min: 1,
    max: Number.MAX_SAFE_INTEGER,
    default: 7 * DAY_MS,
    doc: 'A new segment starts when the first record of the active one reaches this age, so that retention and compaction can process it.',
  },
  'index.interval.bytes': {
    type: 'integer',
    unit: 'bytes',
    min: 0,
    max: 2 ** 31 - 1,
    default: 4096,
    doc: 'The bytes of batches between two entries of the offset index. 0 indexes every batch. A change applies when a broker next starts.',
  },
  'file.delete.delay.ms': {
    type: 'integer',
    unit: 'ms',
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    default: 60_000,
    doc: 'How long the files of a removed segment or partition stay on disk under another name.',
  },
  'flush.messages': {
    type: 'integer',
    unit: 'records',
    min: 1,
    max: Number.MAX_SAFE_INTEGER,
    default: 1,
    doc: 'With 1, a replica counts a record as replicated only after it has fsynced it. With a larger value, it fsyncs after this many records and counts records once they are written, as Kafka does. Replication alone then protects them.',
  },
  'unclean.leader.election.enable': {
    type: 'choice',
    values: ['true', 'false'],
    default: 'false',
    doc:
      'Whether a replica that may lack acknowledged records is elected when no member of the ISR or the ELR is alive. With ' +
      '`false` the partition waits, offline. With `true` records can be lost.',
  },
  'flush.ms': {
    type: 'integer',
    unit: 'ms',
    min: 1,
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
    max: Number.MAX_SAFE_INTEGER,
    default: 0,
    doc: 'With `compact`: the shortest time that a record stays uncompacted.',
  },
  'max.compaction.lag.ms': {
    type: 'integer',
    unit: 'ms',
    min: 1,
    max: NO_LIMIT,
    default: NO_LIMIT,
    doc: 'With `compact`: a record waits for compaction no longer than this, whatever the dirty ratio is.',
  },
  'delete.retention.ms': {
    type: 'integer',
    unit: 'ms',
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    default: DAY_MS,
    doc: 'With `compact`: how long a tombstone (a key with a null value) stays after it was compacted.',
  },
} as const satisfies Readonly<Record<string, TopicSetting>>

export type TopicSettingName = keyof typeof TOPIC_SETTINGS

export interface TopicConfig {
  /** min.insync.replicas as configured, not yet capped at the replication factor. */
  readonly minInsyncReplicas: number
  readonly maxMessageBytes: number
  readonly cleanupDeletes: boolean
  readonly cleanupCompacts: boolean
  /** retention.ms; null means no limit. */
  readonly retentionMs: number | null
  /** retention.bytes; null means no limit. */
  readonly retentionBytes: number | null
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

/** Parses a topic's already validated configs, filling in defaults. */
export function topicConfigOf(configs: ConfigMap): TopicConfig {
  const text = (name: TopicSettingName): string => configs.get(name) ?? String(TOPIC_SETTINGS[name].default)
  const value = (name: TopicSettingName): number => Number(text(name))
  const limit = (name: TopicSettingName): number | null => {
    const number = value(name)
    return number < 0 || number === NO_LIMIT ? null : number
  }
  const policies = text('cleanup.policy').split(',')
  return {
    minInsyncReplicas: value('min.insync.replicas'),
    maxMessageBytes: value('max.message.bytes'),
    cleanupDeletes: policies.includes('delete'),
    cleanupCompacts: policies.includes('compact'),
    retentionMs: limit('retention.ms'),
    retentionBytes: limit('retention.bytes'),
    segmentBytes: value('segment.bytes'),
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
  }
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
    checked.set(known, checkedValue(known, value))
  }
  return checked
}

export function knownTopicSetting(name: string): TopicSettingName {
  if (Object.hasOwn(TOPIC_SETTINGS, name)) return name as TopicSettingName
  throw new VltavaError(
    'INVALID_CONFIG',
    `Unknown topic setting ${JSON.stringify(name)}. Known are ${Object.keys(TOPIC_SETTINGS).join(', ')}.`,
  )
}

function checkedValue(name: TopicSettingName, value: string): string {
  const setting: TopicSetting = TOPIC_SETTINGS[name]
  const checked = parsedValue(setting, value)
  if (checked !== null) return checked
  throw new VltavaError(
    'INVALID_CONFIG',
    `${name} must be ${allowedValues(setting)}, got ${JSON.stringify(value.slice(0, 60))}.`,
  )
}

/** Returns the canonical form of the value, or null if it is invalid. */
function parsedValue(setting: TopicSetting, given: string): string | null {
  const value = given.trim()
  switch (setting.type) {
    case 'integer': {
      const number = parseBoundedInteger(setting, value)
      return number === null ? null : String(number)
    }
    case 'ratio': {
      const number = /^(\d(\.\d{0,15})?|\.\d{1,15})$/.test(value) ? Number(value) : Number.NaN
      return number >= 0 && number <= 1 ? String(number) : null
    }
    case 'choice': {
      // Lists are order-insensitive and case-insensitive.
      const normal = splitList(value.toLowerCase()).toSorted().join(',')
      return setting.values.includes(normal) ? normal : null
    }
    default:
      return unreachable(setting)
  }
}

export function allowedValues(setting: TopicSetting): string {
  switch (setting.type) {
    case 'integer':
      return describeAllowedRange(setting)
    case 'ratio':
      return 'a number from 0 to 1'
    case 'choice':
      return `one of ${setting.values.map((value) => JSON.stringify(value)).join(', ')}`
    default:
      return unreachable(setting)
  }
}
