// Every group config of Kafka. An implemented one overrides the coordinator's setting of the same name with the prefix `group.`.
import { VltavaError } from '../../model/errors.ts'
import { GROUP_CONFIG_VALUE_MAX_CHARACTERS } from '../../model/limits.ts'
import { type GroupConfigSpec, INERT_GROUP_CONFIGS } from './inert-group-configs.ts'
import { type ComponentSettings, NODE_SETTINGS } from './node-settings.ts'
import { allowedValues, canonicalValue } from './topic-config-values.ts'
import type { ConfigMap } from './topic-configs.ts'

const CONSUMER_GROUP_CONFIGS = {
  'consumer.session.timeout.ms': {
    field: 'sessionTimeoutMs',
    bounds: ['groupSessionTimeoutMinMs', 'groupSessionTimeoutMaxMs'],
    doc: 'A member without a heartbeat for this long is removed. Members of a classic group choose their own timeout.',
  },
  'consumer.heartbeat.interval.ms': {
    field: 'heartbeatIntervalMs',
    bounds: ['groupHeartbeatIntervalMinMs', 'groupHeartbeatIntervalMaxMs'],
    doc: 'How often a member sends a heartbeat; at least three times per session timeout. Members of a classic group choose their own interval.',
  },
  'consumer.assignment.interval.ms': {
    field: 'assignmentIntervalMs',
    bounds: ['groupAssignmentIntervalMinMs', 'groupAssignmentIntervalMaxMs'],
    doc: 'The shortest time between two assignments. Members that join or leave meanwhile share one rebalance. It does not apply to a classic group.',
  },
} as const

type ConsumerGroupConfigName = keyof typeof CONSUMER_GROUP_CONFIGS
type ConsumerGroupConfig = (typeof CONSUMER_GROUP_CONFIGS)[ConsumerGroupConfigName]

export type GroupConfigBounds = Pick<ComponentSettings<'controller'>, ConsumerGroupConfig['bounds'][number]>

const CONSUMER_GROUP_CONFIG_NAMES = Object.keys(CONSUMER_GROUP_CONFIGS) as readonly ConsumerGroupConfigName[]

/** The implemented configs have the range of their node setting here; `groupConfigSpec` narrows it to the configured bounds. */
export const GROUP_CONFIGS: Readonly<Record<string, GroupConfigSpec>> = {
  ...Object.fromEntries(
    CONSUMER_GROUP_CONFIG_NAMES.map((name): [string, GroupConfigSpec] => {
      const { min, max, fallback } = NODE_SETTINGS[`group.${name}`]
      const { doc } = CONSUMER_GROUP_CONFIGS[name]
      return [name, { type: 'integer', unit: 'ms', min, max, default: fallback, doc }]
    }),
  ),
  ...INERT_GROUP_CONFIGS,
}

function isConsumerGroupConfig(name: string): name is ConsumerGroupConfigName {
  return Object.hasOwn(CONSUMER_GROUP_CONFIGS, name)
}

/** The node setting that applies while the group config is unset; null if there is none. */
export function nodeSettingOfGroupConfig(name: string): `group.${ConsumerGroupConfigName}` | null {
  return isConsumerGroupConfig(name) ? `group.${name}` : null
}

/** @throws VltavaError INVALID_CONFIG for an unknown name */
export function groupConfigSpec(name: string, bounds: GroupConfigBounds): GroupConfigSpec {
  const spec = Object.hasOwn(GROUP_CONFIGS, name) ? GROUP_CONFIGS[name] : undefined
  if (spec === undefined)
    throw new VltavaError(
      'INVALID_CONFIG',
      `Unknown group config ${JSON.stringify(name.slice(0, 200))}. Consumer groups have ${CONSUMER_GROUP_CONFIG_NAMES.join(', ')}.`,
    )
  if (spec.type !== 'integer' || !isConsumerGroupConfig(name)) return spec
  const [min, max] = CONSUMER_GROUP_CONFIGS[name].bounds
  return { ...spec, min: bounds[min], max: bounds[max] }
}

export function allowedGroupConfigValues(spec: GroupConfigSpec): string {
  if (spec.type !== 'text') return allowedValues(spec)
  return `${spec.pattern.meaning}, in at most ${GROUP_CONFIG_VALUE_MAX_CHARACTERS} characters`
}

/**
 * Validates one value and returns its canonical form.
 * @throws VltavaError INVALID_CONFIG for an unknown name, or a value that is not allowed
 */
export function checkGroupConfigValue(name: string, given: string, bounds: GroupConfigBounds): string {
  const spec = groupConfigSpec(name, bounds)
  const value = given.trim()
  const checked = spec.type === 'text' ? spec.pattern.regex.exec(value)?.[0] : canonicalValue(spec, value)
  if (typeof checked === 'string' && checked.length <= GROUP_CONFIG_VALUE_MAX_CHARACTERS) return checked
  const remedy = isConsumerGroupConfig(name)
    ? ` The controllers' settings ${['min', 'max'].map((end) => name.replace('consumer', `group.consumer.${end}`)).join(' and ')} define the range.`
    : ''
  throw new VltavaError(
    'INVALID_CONFIG',
    `${name} must be ${allowedGroupConfigValues(spec)}, got ${JSON.stringify(given.slice(0, 60))}.${remedy}`,
  )
}

/** The coordinator's settings for one group. `configs` is undefined for a group that has none. */
export function withGroupConfigs(
  settings: ComponentSettings<'groups'>,
  configs: ConfigMap | undefined,
): ComponentSettings<'groups'> {
  if (configs === undefined) return settings
  const overridden = { ...settings }
  for (const name of CONSUMER_GROUP_CONFIG_NAMES) {
    const value = configs.get(name)
    if (value !== undefined) overridden[CONSUMER_GROUP_CONFIGS[name].field] = Number(value)
  }
  return overridden
}
