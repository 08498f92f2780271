// Names and creates the two topics that a worker needs for failed records. A record that has failed its last attempt goes to the
// dead-letter topic. By default, a replay copies dead letters to the retry topic, which only this worker's group reads.
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import { deadLetterTopicName, retryTopicName } from '../../../model/queues/dead-letter-format.ts'
import { WAIT_FOR_QUEUES } from '../../../model/queues/queue-policy.ts'
import { checkTopicName } from '../../../model/topic-name.ts'
import { startCall } from '../../admin/admin-call.ts'
import { requestTopicCreation, resolveCreateTopic } from '../../admin/create-topic.ts'
import { Call, fetchMetadata, fetchTopic } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'

const CONFIGS = {
  // Nobody has processed these records, so the cluster's default limits must not delete them.
  'retention.ms': '-1',
  'retention.bytes': '-1',
  // Compaction would keep only the last failure of each key.
  'cleanup.policy': 'delete',
  // Any record of the source must fit, even after its limit is raised.
  'max.message.bytes': String(BATCH_ABSOLUTE_MAX_BYTES),
} as const

export interface FailureTopics {
  /** The method that starts the worker, for error messages. */
  readonly call: string
  readonly source: string
  readonly deadLetter: string
  readonly retry: string
}

/** @param option the option `deadLetter`. */
export function resolveFailureTopics(
  call: string,
  topic: string,
  group: string,
  option: boolean | string,
): FailureTopics | null {
  if (option === false) return null
  const deadLetter = option === true ? deadLetterTopicName(topic, group) : checkTopicName(option)
  const retry = retryTopicName(topic, group)
  if (deadLetter !== topic && deadLetter !== retry) return { call, source: topic, deadLetter, retry }
  const detail = `${call}: the worker reads "${deadLetter}", so it would get its own dead letters. Give deadLetter another name.`
  throw new VltavaError('INVALID_ARGUMENT', detail)
}

/** Existing topics are left as they are, so a worker needs neither a controller nor the permission to create them. */
export async function createFailureTopics(
  context: ClientContext,
  failureTopics: FailureTopics | null,
  options: {
    readonly signal: AbortSignal
    readonly requestTimeoutMs?: number
    readonly waitForTopics?: boolean
    readonly isQueue?: boolean
  },
): Promise<void> {
  if (failureTopics === null) return
  const { call, source } = failureTopics
  const { signal, requestTimeoutMs, waitForTopics = false, isQueue = false } = options
  const names = [failureTopics.deadLetter, failureTopics.retry]
  const lookup = new Call(context, requestTimeoutMs)
  const { topics } = await fetchMetadata(lookup, names)
  const missing = names.filter((name) => !topics.some((one) => one.name === name && one.error === null))
  if (missing.length === 0) return
  // A misspelled source must not leave topics behind, so this throws if the source does not exist.
  if (!waitForTopics) await fetchTopic(lookup, source)
  const creation = startCall(context, { signal }, call)
  const create = async (name: string): Promise<void> => {
    try {
      // The retention of a queue's retry topic waits for the queue, so that it deletes no replayed job that is unfinished.
      const waitsForQueue = isQueue && name === failureTopics.retry
      const configs = waitsForQueue ? { ...CONFIGS, [WAIT_FOR_QUEUES]: 'true' } : CONFIGS
      await requestTopicCreation(creation, resolveCreateTopic({ name, configs, ifNotExists: true }))
      // The permission to create a topic does not include the permission to use it.
      await fetchTopic(creation, name)
    } catch (thrown) {
      const cause = toVltavaError(thrown)
      const detail =
        cause.code === 'TOPIC_AUTHORIZATION_FAILED'
          ? `${call}: the option deadLetter needs ACLs for write on "${failureTopics.deadLetter}" and read on "${failureTopics.retry}", and for create on each that does not exist.`
          : `${call}: the option deadLetter needs the topic "${name}", and the worker could not create it.`
      throw new VltavaError(cause.code, `${detail} ${cause.message}`, { cause, definite: cause.definite })
    }
  }
  await creation.run(async () => {
    // An error is `definite` if the call certainly changed nothing. `run` can tell that only once both creations have ended.
    for (const result of await Promise.allSettled(missing.map(create)))
      if (result.status === 'rejected') throw result.reason
  })
}
