// How the results and the progress of jobs are stored (ADR 91). A worker appends them to a separate topic with a key index, under a key
// that identifies the job. This file defines that key, the headers of the records, and the checks of that topic.
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import type { TopicId } from '../../../model/ids.ts'
import { hasKeyIndex } from '../../../model/keys.ts'
import type { JobAddress } from '../../admin/queues/job-calls.ts'
import { jobName } from '../../admin/queues/queue-text.ts'
import { type Call, fetchMetadata, fetchTopic } from '../../cluster/call.ts'
import { STATE_CAN_EXPIRE } from '../../cluster/topic-warnings.ts'
import type { AbortOptions } from '../../common/abort.ts'
import type { Option } from '../../common/options.ts'
import type { RecordStream, RecordsOptions } from '../common/record-stream.ts'

/** The id with which every result is appended. An id is unique within its key, so each job can store only one result. */
export const RESULT_ID = 'result'

/** Marks the result of a job that has an id. Its value is `until-finished` or `plain`, after the way the job was sent. */
export const ID_KIND_HEADER = 'vltava-job-id-kind'

/** A `Topic` that holds results. It has text keys and `keyIndex: true`, and is not compacted. */
export interface ResultsTopic<Result, ResultInput = Result> {
  /** The name of the topic. */
  readonly name: string
  /** Workers write with it. */
  readonly append: (
    key: string,
    values: readonly ResultInput[],
    options: AbortOptions & { readonly id?: string; readonly headers: Readonly<Record<string, string>> },
  ) => Promise<unknown>
  /** `result()` reads with it. */
  readonly records: (
    options: Pick<RecordsOptions<string>, 'keys' | 'from' | 'follow' | 'signal'> & {
      readonly consumer: object
    },
  ) => RecordStream<Result, unknown>
}

export const RESULTS_OPTION: Option<ResultsTopic<unknown>> = {
  allowed: 'a topic from client.topic()',
  check: (value) => typeof (value as Partial<ResultsTopic<unknown>> | null)?.append === 'function',
}

export interface JobIdentity extends JobAddress {
  readonly topicId: TopicId
  readonly timestampMs: number
}

/**
 * The key of a job's results. The offset alone would not do, because offsets are used again. The topic id tells jobs apart after the topic
 * was recreated, and the timestamp does so after an unclean election.
 */
export function jobKey(queue: string, job: JobIdentity): string {
  return `${queue}/${jobName(job)}/${job.topicId}/${job.timestampMs}`
}

/** @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION, TOPIC_AUTHORIZATION_FAILED, KEY_INDEX_REQUIRED */
export async function describeResultsTopic(
  call: Call,
  name: string,
): Promise<{ readonly isCompacted: boolean }> {
  const remedy = 'Results need a topic that was created with { keyIndex: true }.'
  const [topic] = (await fetchMetadata(call, [name])).topics
  const isVisible = topic?.error === null
  if (!isVisible) {
    // This waits for a topic that is just being created.
    await fetchTopic(call, name).catch((thrown: unknown) => {
      const cause = toVltavaError(thrown)
      if (cause.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw cause
      throw new VltavaError(cause.code, `There is no topic "${name}". ${remedy}`, { cause, retriable: false })
    })
    return await describeResultsTopic(call, name)
  }
  const configs = new Map(topic.configs.map((config) => [config.name, config.value]))
  if (!hasKeyIndex(configs))
    throw new VltavaError('KEY_INDEX_REQUIRED', `Topic "${name}" has no key index. ${remedy}`)
  // Results are meant to expire, so the usual warning about an indexed topic with a retention limit does not apply.
  call.context.warnings.suppress(STATE_CAN_EXPIRE, name)
  return { isCompacted: configs.get('cleanup.policy')?.includes('compact') === true }
}
