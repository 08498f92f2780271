// Warns an application that reads a topic as state (by key, or as a table) if the topic's retention deletes records. A key that has not
// been written for a while then reads as absent, and no response can show that it once existed.
import { hasKeyIndex } from '../../model/keys.ts'
import type { TopicWarnings } from '../common/topic-warnings.ts'
import type { TopicView } from './cluster-view.ts'

export const STATE_CAN_EXPIRE = 'state-can-expire'

/** @param isTable a table reads state even from a topic without a key index */
export function warnIfStateExpires(
  warnings: TopicWarnings,
  { name, configs, expiresRecords }: TopicView,
  isTable = false,
): void {
  if (!expiresRecords || !(isTable || hasKeyIndex(configs))) return
  const detail = `Retention deletes old records of topic ${name}, so a quiet key becomes absent. To keep them, run: vltava config alter --topic ${name} --set retention.ms=-1 --set retention.bytes=-1`
  warnings.warn(STATE_CAN_EXPIRE, name, detail)
}
