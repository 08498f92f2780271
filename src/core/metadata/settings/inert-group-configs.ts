// Kafka's group configs that change nothing here, and so are called *inert*. Nearly all belong to streams groups, a `missing-feature`. The
// others are a `hint`, which tunes a part of Kafka that works differently here. They are validated within Kafka's default bounds and
// stored, so that tools which copy or declare them work.
import { INT32_MAX } from '../../../model/id-schemas.ts'
import { NO_LIMIT, type TopicSetting } from './topic-config-values.ts'

interface TextConfig extends Pick<TopicSetting, 'doc' | 'inert' | 'isHidden'> {
  readonly type: 'text'
  readonly isList?: true
  readonly pattern: {
    readonly regex: RegExp
    /** A further check of a value that matches. */
    readonly accepts?: (value: string) => boolean
    readonly meaning: string
  }
  readonly default: string
}

export type GroupConfigSpec = TopicSetting | TextConfig

type Value<Spec> = Spec extends unknown ? Omit<Spec, 'doc' | 'inert'> : never
type Values = Readonly<Record<string, Value<GroupConfigSpec>>>

const duration = (fallback: number, min: number, max: number): Value<TopicSetting> => ({
  type: 'integer',
  unit: 'ms',
  default: fallback,
  min,
  max,
})
const count = (fallback: number, min: number, max: number): Value<TopicSetting> => ({
  type: 'integer',
  unit: 'count',
  default: fallback,
  min,
  max,
})

const OFFLOAD = { type: 'choice', values: ['false', 'true'], default: 'true', isHidden: true } as const
const OFFLOAD_HINT = {
  ...OFFLOAD,
  inert: 'hint',
  doc: 'Stored, but has no effect: the coordinator has no background threads.',
} as const

const STREAMS_GROUP_VALUES: Values = {
  'streams.session.timeout.ms': duration(45_000, 45_000, 60_000),
  'streams.heartbeat.interval.ms': duration(5_000, 5_000, 15_000),
  'streams.assignment.interval.ms': duration(1_000, 0, 15_000),
  'streams.assignor.offload.enable': OFFLOAD,
  'streams.num.standby.replicas': count(0, 0, 2),
  'streams.initial.rebalance.delay.ms': duration(3_000, 0, INT32_MAX),
  'streams.task.offset.interval.ms': { ...duration(60_000, 15_000, INT32_MAX), isHidden: true },
  'streams.num.warmup.replicas': { ...count(2, 0, 20), isHidden: true },
  'streams.acceptable.recovery.lag': { ...count(10_000, 0, NO_LIMIT), isHidden: true },
  'streams.rack.aware.assignment.tags': {
    type: 'text',
    isList: true,
    default: '',
    pattern: { regex: /^\P{Cc}*$/u, meaning: 'a list of tag keys' },
  },
  'streams.assignor.name': { type: 'choice', values: ['sticky'], default: 'sticky' },
}

function ofMissingFeature(feature: string, values: Values): Readonly<Record<string, GroupConfigSpec>> {
  const doc = `Stored, but has no effect: Vltava has no ${feature}.`
  return Object.fromEntries(
    Object.entries(values).map(([name, value]) => [name, { ...value, inert: 'missing-feature', doc }]),
  )
}

export const INERT_GROUP_CONFIGS: Readonly<Record<string, GroupConfigSpec>> = {
  'consumer.assignor.offload.enable': OFFLOAD_HINT,
  'share.assignor.offload.enable': OFFLOAD_HINT,
  ...ofMissingFeature('streams groups', STREAMS_GROUP_VALUES),
}
