// Retention makes a quiet key read as absent, and no response can show that. So those who read state get a warning.
import { hasKeyIndex } from '../../model/keys.ts'
import type { TopicWarnings } from '../common/topic-warnings.ts'
import type { TopicView } from './cluster-view.ts'

export const STATE_CAN_EXPIRE = 'state-can-expire'

/** @param isState by default, a topic is taken to hold state if it is indexed */
export function warnIfStateExpires(
  warnings: TopicWarnings,
  { name, configs, expiresRecords }: TopicView,
  isState: boolean = hasKeyIndex(configs),
): void {
  if (!expiresRecords || !isState) return
  const detail = `Retention deletes old records of topic ${name}, so a quiet key becomes absent. To keep them, run: vltava config alter --topic ${name} --set retention.ms=-1 --set retention.bytes=-1`
  warnings.warn(STATE_CAN_EXPIRE, name, detail)
}
