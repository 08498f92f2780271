// Defines and validates the configs that can be set for a single group or queue, which include all of Kafka's. There are three kinds: those
// here, which override a setting of the coordinator, further configs of queues (share-group-configs.ts), and inert ones, which Kafka has
// and which are only stored.
import { VltavaError } from '../../../model/errors.ts'
import { GROUP_CONFIG_VALUE_MAX_CHARACTERS } from '../../../model/limits.ts'
import { type GroupConfigSpec, INERT_GROUP_CONFIGS } from './inert-group-configs.ts'
import { type ComponentSettings, NODE_SETTINGS } from './node-settings.ts'
import { SHARE_GROUP_CONFIGS } from './share-group-configs.ts'
import { allowedValues, canonicalValue } from './topic-config-values.ts'
import type { ConfigMap } from './topic-configs.ts'

/**
 * Each overrides the coordinator's setting of the same name with the prefix `group.`. `field` is that setting's name in the code, and
 * `bounds` names the controller's settings for its minimum and maximum.
 */
const OVERRIDING_CONFIGS = {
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
  'share.session.timeout.ms': {
    field: 'shareSessionTimeoutMs',
    bounds: ['shareSessionTimeoutMinMs', 'shareSessionTimeoutMaxMs'],
    doc: 'A member of a share group without a heartbeat for this long is removed.',
  },
  'share.heartbeat.interval.ms': {
    field: 'shareHeartbeatIntervalMs',
    bounds: ['shareHeartbeatIntervalMinMs', 'shareHeartbeatIntervalMaxMs'],
    doc: 'How often a member of a share group sends a heartbeat; at least three times per session timeout.',
  },
  'share.assignment.interval.ms': {
    field: 'shareAssignmentIntervalMs',
    bounds: ['shareAssignmentIntervalMinMs', 'shareAssignmentIntervalMaxMs'],
    doc: 'The shortest time between two assignments of the Kafka clients in a share group.',
  },
  'share.record.lock.duration.ms': {
    field: 'shareLockDurationMs',
    bounds: ['shareLockDurationMinMs', 'shareLockDurationMaxMs'],
    doc: 'How long a member of a share group holds a record without renewing its lock.',
  },
  'share.delivery.count.limit': {
    field: 'shareDeliveryCountLimit',
    bounds: ['shareDeliveryCountLimitMin', 'shareDeliveryCountLimitMax'],
    doc: 'How often a share group delivers a record at most.',
  },
  'share.partition.max.record.locks': {
    field: 'shareLocksMax',
    bounds: ['shareLockLimitMin', 'shareLockLimitMax'],
    doc: 'The most records of one partition that the members of a share group may hold at once.',
  },
} as const

type OverridingConfigName = keyof typeof OVERRIDING_CONFIGS
type OverridingConfig = (typeof OVERRIDING_CONFIGS)[OverridingConfigName]

export type GroupConfigBounds = Pick<ComponentSettings<'controller'>, OverridingConfig['bounds'][number]>

const OVERRIDING_CONFIG_NAMES = Object.keys(OVERRIDING_CONFIGS) as readonly OverridingConfigName[]

/** The overriding configs have the range of their node setting here; `groupConfigSpec` narrows it to the configured bounds. */
export const GROUP_CONFIGS: Readonly<Record<string, GroupConfigSpec>> = {
  ...Object.fromEntries(
    OVERRIDING_CONFIG_NAMES.map((name): [string, GroupConfigSpec] => {
      const unit = name.endsWith('.ms') ? 'ms' : 'count'
      const { min, max, fallback } = NODE_SETTINGS[`group.${name}`]
      const { doc } = OVERRIDING_CONFIGS[name]
      return [name, { type: 'integer', unit, min, max, default: fallback, doc }]
    }),
  ),
  ...SHARE_GROUP_CONFIGS,
  ...INERT_GROUP_CONFIGS,
}

function isOverridingConfig(name: string): name is OverridingConfigName {
  return Object.hasOwn(OVERRIDING_CONFIGS, name)
}

/** The node setting that applies while the group config is unset; null if there is none. */
export function nodeSettingOfGroupConfig(name: string): `group.${OverridingConfigName}` | null {
  return isOverridingConfig(name) ? `group.${name}` : null
}

/**
 * @param bounds null where the controllers' settings are not known
 * @throws VltavaError INVALID_CONFIG for an unknown name
 */
export function groupConfigSpec(name: string, bounds: GroupConfigBounds | null): GroupConfigSpec {
  const spec = Object.hasOwn(GROUP_CONFIGS, name) ? GROUP_CONFIGS[name] : undefined
  if (spec === undefined)
    throw new VltavaError(
      'INVALID_CONFIG',
      `Unknown group config ${JSON.stringify(name.slice(0, 200))}. Consumer groups have ${OVERRIDING_CONFIG_NAMES.filter((known) => known.startsWith('consumer.')).join(', ')}. To list all, run: vltava config describe --group NAME`,
    )
  if (bounds === null || spec.type !== 'integer' || !isOverridingConfig(name)) return spec
  const [min, max] = OVERRIDING_CONFIGS[name].bounds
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
export function checkGroupConfigValue(name: string, given: string, bounds: GroupConfigBounds | null): string {
  const spec = groupConfigSpec(name, bounds)
  const value = given.trim()
  const checked = spec.type === 'text' ? spec.pattern.regex.exec(value)?.[0] : canonicalValue(spec, value)
  const isAccepted = spec.type !== 'text' || spec.pattern.accepts?.(value) !== false
  if (isAccepted && typeof checked === 'string' && checked.length <= GROUP_CONFIG_VALUE_MAX_CHARACTERS)
    return checked
  const remedy = isOverridingConfig(name)
    ? ` The controllers' settings ${['min', 'max'].map((end) => `group.${name.replace('.', `.${end}.`)}`).join(' and ')} define the range.`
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
  for (const name of OVERRIDING_CONFIG_NAMES) {
    const value = configs.get(name)
    if (value !== undefined) overridden[OVERRIDING_CONFIGS[name].field] = Number(value)
  }
  return overridden
}
