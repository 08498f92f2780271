// Passes the topic configs of a Kafka request to the controller, which may be of an older release during an upgrade.
import type { ConfigChange } from '../../core/metadata/decisions/decide-alter-configs.ts'
import {
  isIgnoredByOlderNodes,
  isUnknownToOlderNodes,
} from '../../core/metadata/settings/older-topic-configs.ts'
import {
  CONFIG_VALUE_MAX_CHARACTERS,
  canonicalValue,
} from '../../core/metadata/settings/topic-config-values.ts'
import {
  checkTopicConfigValue,
  isTopicSetting,
  topicSettingOf,
} from '../../core/metadata/settings/topic-configs.ts'
import { VltavaError } from '../../model/errors.ts'

/** The limits of the native requests on a config's name and on the number of changes. Longer input is invalid, even once truncated. */
export const CONFIG_NAME_MAX_CHARACTERS = 200
const CHANGES_MAX = 100

/**
 * Fits the changes into a native request. Invalid ones are passed on too, so that the controller logs the refusal and keeps the
 * topic from being auto-created. Deletions of unknown configs are dropped.
 */
export function toTopicConfigChanges<Change extends ConfigChange>(changes: readonly Change[]): Change[] {
  return changes
    .filter(({ name, value }) => value !== null || isTopicSetting(name))
    .slice(0, CHANGES_MAX)
    .map((change) => {
      const { name, value } = change
      if (value === null) return change
      const setting = topicSettingOf(name)
      const canonical = setting && canonicalValue(setting, value)
      return {
        ...change,
        name: name.slice(0, CONFIG_NAME_MAX_CHARACTERS),
        value: canonical ?? value.slice(0, CONFIG_VALUE_MAX_CHARACTERS),
      }
    })
}

/**
 * Sends the changes. If an older controller refuses a config name that it does not know, sends them again without the newer configs. Kafka
 * Streams and the reassignment tool always send such configs, with values that ask for nothing. A value that would have an effect is not
 * dropped, but fails with UNSUPPORTED_VERSION.
 */
export async function withOlderControllerFallback<Change extends ConfigChange, Result>(
  changes: readonly Change[],
  send: (changes: readonly Change[]) => Promise<Result>,
): Promise<Result> {
  try {
    return await send(changes)
  } catch (thrown) {
    const message = thrown instanceof VltavaError ? thrown.message : ''
    if (!isTopicSetting(/^Unknown topic setting "([^"]+)"/.exec(message)?.[1] ?? '')) throw thrown
  }
  const newer = changes.filter(({ name }) => isUnknownToOlderNodes(name))
  for (const { name, value } of newer) {
    if (value !== null && isIgnoredByOlderNodes(name, checkTopicConfigValue(name, value)))
      throw new VltavaError(
        'UNSUPPORTED_VERSION',
        `${name}=${value} needs a newer release on every node. The active controller is not upgraded yet.`,
      )
  }
  return send(changes.filter((change) => !newer.includes(change)))
}
