// The option `settings` of the functions that start nodes in this process.
import { customOption, type Option } from '../client/common/options.ts'
import { isNodeSetting, NODE_SETTING_NAMES } from '../core/metadata/settings/node-settings.ts'
import { VltavaError } from '../model/errors.ts'
import { nearestSetting } from './setting-names.ts'

/** Accepts any object. `checkSettingNames` validates the names, and `readConfig` the values. */
export function nodeSettingsOption<Settings extends object>(fallback: Settings): Option<Settings> {
  return customOption<Settings>({
    fallback,
    allowed: 'an object of settings by name',
    check: (value) => typeof value === 'object' && value !== null,
  })
}

/**
 * @param call the calling function, for error messages
 * @param reservedReason says why the user may not give a setting; null if they may
 * @throws VltavaError INVALID_ARGUMENT for an unknown or reserved setting
 */
export function checkSettingNames(
  call: string,
  settings: object,
  reservedReason: (name: string) => string | null,
): void {
  for (const name of Object.keys(settings)) {
    const problem = isNodeSetting(name) ? reservedReason(name) : unknownSettingProblem(name, reservedReason)
    if (problem !== null) throw new VltavaError('INVALID_ARGUMENT', `${call}: settings: ${problem}.`)
  }
}

function unknownSettingProblem(name: string, reservedReason: (name: string) => string | null): string {
  const meant = nearestSetting(name)
  if (meant !== null) return `there is no setting "${name}" (did you mean ${meant}?)`
  const allowed = NODE_SETTING_NAMES.filter((known) => reservedReason(known) === null)
  return `there is no setting "${name}"; there are ${allowed.join(', ')}`
}
