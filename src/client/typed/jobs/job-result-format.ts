// How results and progress are stored: the key of a job, the headers of its records, and what their topic must be (ADR 91).
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import type { TopicId } from '../../../model/ids.ts'
import { hasKeyIndex } from '../../../model/keys.ts'
import { jobName } from '../../admin/queues/job-text.ts'
import type { JobAddress } from '../../admin/queues/job-types.ts'
import type { Call } from '../../cluster/call.ts'
import { STATE_CAN_EXPIRE } from '../../cluster/expiring-state.ts'
import { fetchMetadata, fetchTopic } from '../../cluster/routes.ts'
import type { AbortOptions } from '../../common/abort.ts'
import type { Option } from '../../common/options.ts'
import type { RecordStream, RecordsOptions } from '../common/record-stream.ts'

/** An id is scoped to its key, so this one admits one result for each job. */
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

/** Offsets are used again: the topic id differs after the topic was recreated, and the timestamp after an unclean election. */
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
  if (topic?.error !== null) {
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
  // Results are meant to expire.
  call.context.warnings.suppress(STATE_CAN_EXPIRE, name)
  return { isCompacted: configs.get('cleanup.policy')?.includes('compact') === true }
}
