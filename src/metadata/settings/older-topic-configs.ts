// Which topic configs the releases up to 0.2.0 lack. Their controllers refuse these, and their brokers ignore them.
import { topicSettingOf } from './topic-configs.ts'

/** Kafka's default, which the Kafka listener of 0.2.0 accepts and ignores. */
const TIMESTAMP_AFTER_KAFKA_DEFAULT = 'message.timestamp.after.max.ms=3600000'

export function isUnknownToOlderNodes(name: string): boolean {
  return (
    topicSettingOf(name)?.inert !== undefined ||
    /^(compression|message\.timestamp|errors|key|remote|local|retention\.wait)\./.test(name)
  )
}

/** Whether a canonical value asks for something that an older node does not do. */
export function isIgnoredByOlderNodes(name: string, value: string): boolean {
  const setting = topicSettingOf(name)
  if (setting === null || setting.inert !== undefined || !isUnknownToOlderNodes(name)) return false
  // The other configs of tiering have no effect without that one.
  if (/^(remote|local)\./.test(name) && name !== 'remote.storage.enable') return false
  return value !== String(setting.default) && `${name}=${value}` !== TIMESTAMP_AFTER_KAFKA_DEFAULT
}
