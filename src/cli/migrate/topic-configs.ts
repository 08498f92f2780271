// Decides which configs a topic gets on the target of a migration. While MirrorMaker copies, a few configs are relaxed so that every record
// arrives unchanged. `vltava migrate switch` then sets them to the source's values.
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { ConfigValues, DescribedConfigs } from '../kafka-client/admin-calls.ts'
import type { PartitionPair } from './comparison.ts'

const NO_LIMIT = '9223372036854775807'

/** With the source's values, the target would replace the timestamps, or refuse old records and recompressed ones. */
export const CONFIGS_DURING_COPY: ConfigValues = {
  'message.timestamp.type': 'CreateTime',
  'message.timestamp.before.max.ms': NO_LIMIT,
  'message.timestamp.after.max.ms': NO_LIMIT,
  'max.message.bytes': String(BATCH_ABSOLUTE_MAX_BYTES),
}

/** These decide which records a topic keeps. They are set on the topic, so that no default of the target applies. */
const RETENTION_CONFIGS = {
  delete: ['retention.ms', 'retention.bytes'],
  compact: ['delete.retention.ms', 'min.compaction.lag.ms'],
} as const

/** These carry over even if the topic only inherits them from its brokers. */
const INHERITED_CONFIG =
  /^(compression\..*|max\.compaction\.lag\.ms|min\.cleanable\.dirty\.ratio|segment\.(ms|bytes)|min\.insync\.replicas)$/

const DROPPED_CONFIGS: readonly (readonly [RegExp, reason: string])[] = [
  [/\.replication\.throttled\.replicas$/, "they name the source's brokers"],
  [/^flush\./, 'Vltava syncs every record to disk by default, and these values would weaken that'],
  [/^(remote|local\.retention)\./, "tiering depends on the target's own object store"],
]

/** Before Kafka 3.6, this one config set both timestamp bounds. */
const OLD_TIMESTAMP_BOUND = 'message.timestamp.difference.max.ms'

export function cleanupPolicies(configs: DescribedConfigs): readonly ('delete' | 'compact')[] {
  const policy = configs.get('cleanup.policy')?.value ?? 'delete'
  return (['compact', 'delete'] as const).filter((name) => policy.includes(name))
}

export function retentionOf(configs: DescribedConfigs, nowMs: number): PartitionPair['retention'] {
  if (!cleanupPolicies(configs).includes('delete')) return null
  const limit = (name: string): number => limitOf(configs.get(name)?.value ?? '-1')
  return { expiredBeforeMs: nowMs - limit('retention.ms'), bytes: limit('retention.bytes') }
}

function limitOf(value: string): number {
  return Number(value) < 0 || Number(value) >= Number.MAX_SAFE_INTEGER ? Infinity : Number(value)
}

/** Whether a topic would lose or alter records without this config. */
export function isEssential(name: string): boolean {
  const { compact, delete: deletion } = RETENTION_CONFIGS
  return ['cleanup.policy', ...compact, ...deletion, ...Object.keys(CONFIGS_DURING_COPY)].includes(name)
}

interface PlannedConfigs {
  readonly configs: ConfigValues
  /** The values that replace those of CONFIGS_DURING_COPY. */
  readonly afterSwitch: ConfigValues
  readonly dropped: readonly { readonly name: string; readonly reason: string }[]
}

export function planConfigs(source: DescribedConfigs): PlannedConfigs {
  const pinned = ['cleanup.policy', ...cleanupPolicies(source).flatMap((policy) => RETENTION_CONFIGS[policy])]
  const configs: Record<string, string> = {}
  const dropped: { name: string; reason: string }[] = []
  for (const [name, { value, origin }] of source) {
    const isInherited = origin === 'broker' && INHERITED_CONFIG.test(name)
    if (name === OLD_TIMESTAMP_BOUND || !(origin === 'topic' || isInherited || pinned.includes(name)))
      continue
    const reason = DROPPED_CONFIGS.find(([pattern]) => pattern.test(name))?.[1]
    if (reason === undefined) configs[name] = value
    else dropped.push({ name, reason })
  }
  const oldBound = source.get(OLD_TIMESTAMP_BOUND)?.value ?? NO_LIMIT
  const afterSwitch = Object.entries(CONFIGS_DURING_COPY).map(([name, duringCopy]) => {
    const value = source.get(name)?.value ?? duringCopy
    return [name, value === NO_LIMIT ? oldBound : value] as const
  })
  return {
    configs: { ...configs, ...CONFIGS_DURING_COPY },
    afterSwitch: Object.fromEntries(afterSwitch),
    dropped,
  }
}

/** The configs with which the target would delete records that the source keeps, each with the value that it needs. */
export function weakerRetention(source: DescribedConfigs, target: DescribedConfigs): ConfigValues {
  const policies = cleanupPolicies(source)
  const names: string[] = policies
    .flatMap((policy) => RETENTION_CONFIGS[policy])
    .filter(
      (name) =>
        source.has(name) && limitOf(target.get(name)?.value ?? '0') < limitOf(source.get(name)!.value),
    )
  if (cleanupPolicies(target).join() !== policies.join()) names.unshift('cleanup.policy')
  return Object.fromEntries(names.map((name) => [name, source.get(name)?.value ?? 'delete']))
}

/** Ignores the differences in spelling between the two sides. */
export function isSameValue(a: string, b: string | undefined): boolean {
  const canonical = (value: string): string =>
    /^-?[\d.]+$/.test(value)
      ? String(Math.min(Number(value), Number.MAX_SAFE_INTEGER))
      : value
          .toLowerCase()
          .split(/\s*,\s*/)
          .sort()
          .join()
  return b !== undefined && canonical(a) === canonical(b)
}

export function formatConfigs(configs: ConfigValues): string {
  return Object.entries(configs)
    .map(([name, value]) => `${name}=${value}`)
    .join(' ')
}
