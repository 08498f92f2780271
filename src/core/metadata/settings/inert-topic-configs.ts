// The topic configs of Kafka that are stored and reported, but change nothing here. They are rows of TOPIC_SETTINGS.
//
// A `hint` tunes a part of Kafka that works differently here, and a `missing-feature` config belongs to a feature that Vltava lacks. A
// config with `isHidden` is listed only for the topics that set it. With `acceptsLower`, a value below `min` stands for `min`.
import { INT32_MAX } from '../../../model/id-schemas.ts'
import { NO_LIMIT, type TopicSetting } from './topic-config-values.ts'

const BOOLEAN = { type: 'choice', values: ['true', 'false'] } as const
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

export const INERT_TOPIC_SETTINGS = {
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
  preallocate: { ...BOOLEAN, default: 'false', inert: 'hint', doc: 'A segment file grows with its records.' },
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
    ...BOOLEAN,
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
