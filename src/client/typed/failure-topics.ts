// Creates the dead-letter and retry topics of a worker.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { Admin } from '../admin/admin.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { toMs } from '../common/unit-options.ts'
import type { ResolvedWorkerOptions } from './worker-options.ts'

const CONFIGS = {
  // Longer than a topic's default, so that a dead letter outlasts a holiday.
  'retention.ms': String(toMs('30d')),
  // Compaction would keep only the last failure of each key.
  'cleanup.policy': 'delete',
  // Any record of the source must fit, even after its limit is raised.
  'max.message.bytes': String(BATCH_ABSOLUTE_MAX_BYTES),
} as const

/** Existing topics are left as they are, so a worker needs neither a controller nor the permission to create them. */
export async function createFailureTopics(
  { context: { calls }, admin }: { readonly context: ClientContext; readonly admin: Admin },
  { topic, failureTopics, consumer }: ResolvedWorkerOptions,
  signal: AbortSignal,
): Promise<void> {
  if (failureTopics === null) return
  const names = [failureTopics.deadLetter, failureTopics.retry]
  const deadlineMs = calls.deadlineMs(consumer.requestTimeoutMs)
  const { topics } = await calls.metadata(names, deadlineMs)
  const missing = names.filter((name) => !topics.some((one) => one.name === name && one.error === null))
  // A misspelled source must not leave topics behind.
  if (missing.length > 0 && !consumer.waitForTopics) await calls.topic(topic, deadlineMs)
  const create = async (name: string): Promise<void> => {
    try {
      await admin.createTopic({ name, configs: CONFIGS, ifNotExists: true, signal })
      // The permission to create a topic does not include the permission to use it.
      await calls.topic(name, deadlineMs)
    } catch (thrown) {
      const cause = toVltavaError(thrown)
      const detail =
        cause.code === 'TOPIC_AUTHORIZATION_FAILED'
          ? `consume: the option deadLetter needs ACLs for write on "${failureTopics.deadLetter}" and read on "${failureTopics.retry}", and for create on each that does not exist.`
          : `consume: the option deadLetter needs the topic "${name}", and the worker could not create it.`
      throw new VltavaError(cause.code, `${detail} ${cause.message}`, { cause })
    }
  }
  await Promise.all(missing.map(create))
}
