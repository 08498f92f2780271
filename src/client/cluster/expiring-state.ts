// Retention makes a quiet key read as absent, and no response can show that. So those who read state get a warning.
import type { Log } from '../../base/log.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import type { ClientContext } from './client-context.ts'
import type { TopicView } from './cluster-view.ts'

/** Bounds the memory of a client that uses ever new topics. */
const WARNED_TOPICS_MAX = 1_000

export function logExpiringState(log: Log, topic: string): void {
  const detail = `Retention deletes old records of topic ${topic}, so a quiet key becomes absent. To keep them, run: vltava config alter --topic ${topic} --set retention.ms=-1 --set retention.bytes=-1`
  log.warn('state-can-expire', { topic, detail })
}

/** Warns once for each indexed topic of a client. */
export function warnIfStateExpires(
  context: ClientContext,
  { name, configs, expiresRecords }: TopicView,
): void {
  if (expiresRecords && hasKeyIndex(configs) && noteExpiringState(context, name))
    logExpiringState(context.environment.log, name)
}

/** Suppresses later warnings about the topic, and returns whether one was still due. */
export function noteExpiringState({ topicsWithExpiringState: known }: ClientContext, topic: string): boolean {
  if (known.has(topic) || known.size >= WARNED_TOPICS_MAX) return false
  known.add(topic)
  return true
}
