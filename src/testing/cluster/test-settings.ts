// What `startCluster()` and `simulate()` both check: the seed, the real timers, and the node settings. A test may set all settings except
// those that the cluster assigns itself.
import type { NodeSettingName } from '../../core/metadata/settings/node-settings.ts'
import { hasRealTimers } from '../../io/platform/node/node-clock.ts'
import { VltavaError } from '../../model/errors.ts'
import { readConfig } from '../../server/config.ts'
import { checkSettingNames, nodeSettingsOption } from '../../server/settings-option.ts'

const CLUSTER_MANAGED_SETTINGS = [
  'node.id',
  'process.roles',
  'log.dir',
  'log.level',
  'listener.host',
  'listener.port',
  'advertised.url',
  'listeners',
  'advertised.listeners',
  'kafka.listeners',
  'kafka.advertised.listeners',
  'listener.security.protocol.map',
  'inter.broker.listener.name',
  'controller.quorum.voters',
  'cluster.secret',
  'cluster.secret.file',
] as const

/** The name of any node setting, except those that the test cluster sets itself, such as `node.id` and `log.dir`. */
export type TestSettingName = Exclude<NodeSettingName, (typeof CLUSTER_MANAGED_SETTINGS)[number]>
/** Node settings by name, such as `{ 'broker.session.timeout.ms': 1_000 }`. */
export type TestSettings = { readonly [Name in TestSettingName]?: string | number | undefined }

export const SEED_MAX = 2 ** 32 - 1

export function isIntegerBetween(value: unknown, min: number, max: number): boolean {
  return Number.isInteger(value) && (value as number) >= min && (value as number) <= max
}

export function isSeed(value: unknown): boolean {
  return isIntegerBetween(value, 0, SEED_MAX)
}

/** The `settings` option. `checkTestSettings` validates its names and values. */
export const settingsOption = nodeSettingsOption<TestSettings>({})

/**
 * @param what the calling function for error messages, such as `startCluster`
 * @throws VltavaError INVALID_ARGUMENT for an unknown or reserved setting; INVALID_CONFIG for invalid or conflicting values
 */
export function checkTestSettings(
  what: string,
  given: TestSettings,
  defaults: TestSettings = {},
): TestSettings {
  const managed: readonly string[] = CLUSTER_MANAGED_SETTINGS
  checkSettingNames(what, given, (name) =>
    managed.includes(name) ? `the cluster sets "${name}" by itself` : null,
  )
  const settings = { ...defaults, ...given }
  readConfig({ flags: settings, environment: {}, file: null })
  return settings
}

/** Throws if fake timers installed before the import hide the real ones, because the cluster would hang. */
export function checkRealTimers(call: string): void {
  if (hasRealTimers()) return
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `${call}: fake timers were enabled before Vltava was imported, and they hide the real ones. Import vltava/testing first, or enable the fake timers later.`,
  )
}
