// Passes the topic configs of a Kafka request to the controller.
import type { ConfigChange } from '../../core/metadata/decisions/decide-configs.ts'
import { CONFIG_VALUE_MAX_CHARACTERS, canonicalValue } from '../../core/metadata/settings/config-values.ts'
import { isTopicSetting, topicSettingOf } from '../../core/metadata/settings/topic-configs.ts'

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
