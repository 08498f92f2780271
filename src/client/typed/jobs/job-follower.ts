// `topic.followJobs()`: reads the jobs of one key, and polls the states of those that are unfinished (ADR 107).

import { mayBeUnawaited } from '../../../base/async/promises.ts'
import { InterruptibleSleep } from '../../../base/async/waiting.ts'
import { groupBy } from '../../../base/collections.ts'
import { toVltavaError } from '../../../model/errors.ts'
import { checkGroupId } from '../../../model/group-names.ts'
import { ID_HEADER } from '../../../model/keys.ts'
import { isUnfinished } from '../../../model/queues/jobs.ts'
import { startCall } from '../../admin/admin-call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { type AbortOptions, SIGNAL_OPTION } from '../../common/abort.ts'
import { customOption, resolveOptions } from '../../common/options.ts'
import { isOutage } from '../../groups/outages.ts'
import type { TypedRecord } from '../codecs/record-decoder.ts'
import type { RecordStream, RecordsOptions } from '../common/record-stream.ts'
import type { TopicKeys } from '../keys/topic-keys.ts'
import { fetchStatuses, type JobStatus, QUEUE_OPTION } from './job-status.ts'

const POLL_INTERVAL_MS = 1_000
/** The most unfinished jobs that one call polls. It reads later jobs only once some of them have ended. */
const UNFINISHED_JOBS_MAX = 1_000

/** The options of `topic.followJobs()`. `queue` and `key` are required. */
export interface FollowJobsOptions<Key = string> extends AbortOptions {
  /** The name of the queue, as given to `work()`. */
  readonly queue: string
  /** The key whose jobs to follow, such as the id of a user. */
  readonly key: Key
  /** Leaves out the jobs that were sent before: `'end'` or a `Date`. Default `'beginning'`. */
  readonly from?: 'beginning' | 'end' | Date | undefined
}

/** A job whose state or attempt has changed. */
export interface JobUpdate<Value> extends JobStatus {
  /** The value with which the job was sent. */
  readonly value: Value
}

const FOLLOW_OPTIONS = {
  queue: QUEUE_OPTION,
  key: { allowed: 'a key', check: (value: unknown) => value !== undefined && value !== null },
  from: customOption<RecordsOptions['from']>({
    fallback: 'beginning',
    allowed: 'what records() takes',
    check: () => true,
  }),
  signal: SIGNAL_OPTION,
} as const

interface Followed<Value> {
  readonly record: TypedRecord<Value, unknown>
  last: JobStatus | null
}

export async function* followJobs<Value, Key>(
  keys: TopicKeys,
  read: (options: RecordsOptions<Key>) => RecordStream<Value, unknown>,
  options: FollowJobsOptions<Key>,
): AsyncGenerator<JobUpdate<Value>, void> {
  const { context } = keys.client
  const { queue, from, signal } = resolveOptions(FOLLOW_OPTIONS, options, {
    call: 'followJobs',
    required: ['queue', 'key'],
  })
  checkGroupId(queue)
  const key = await keys.keyBytesOf(options.key, keys.limitsOf({}, 'followJobs'))
  const stream = read({ keys: [options.key], from, signal })
  // `collect` adds each job that the stream brings. The loop below polls these jobs, and removes those that have ended.
  const followed = new Set<Followed<Value>>()
  const sleeper = new InterruptibleSleep(context.environment.clock)
  const collect = async (): Promise<void> => {
    for await (const record of stream) {
      followed.add({ record, last: null })
      sleeper.wake()
      while (followed.size >= UNFINISHED_JOBS_MAX && !sleeper.isStopped && !signal?.aborted)
        await sleeper.sleep(POLL_INTERVAL_MS)
    }
  }
  const collecting = mayBeUnawaited(collect().finally(() => sleeper.stop()))
  try {
    while (!sleeper.isStopped) {
      try {
        yield* changesOf(context, followed, queue, key, signal)
        // A job that has arrived during this poll gets its first status without a pause.
        if ([...followed].some(({ last }) => last === null)) continue
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (error.code === 'ABORTED' || error.code === 'CLOSED') return
        if (!isOutage(context, error)) throw error
      }
      await sleeper.sleep(POLL_INTERVAL_MS)
    }
    await collecting
  } finally {
    sleeper.stop()
    await stream.close()
  }
}

/** Polls each followed job once, and yields those whose state or attempt is new. */
async function* changesOf<Value>(
  context: ClientContext,
  followed: Set<Followed<Value>>,
  queue: string,
  key: Uint8Array,
  signal: AbortSignal | null,
): AsyncGenerator<JobUpdate<Value>, void> {
  // `fetchStatuses` answers in the order of the offsets, but perhaps only for the first few, and for at least one. Each status takes its
  // job off the front of `jobs`, and the `while` loop asks again for the rest.
  for (const jobs of groupBy([...followed], ({ record }) => record.partition).values())
    while (jobs.length > 0) {
      const call = startCall(context, { signal }, 'followJobs')
      const offsets = jobs.map(({ record }) => record.offset)
      for (const status of await fetchStatuses(call, queue, jobs[0]!.record, key, offsets)) {
        const job = jobs.shift()!
        const { record, last } = job
        job.last = status
        if (!isUnfinished(status.state)) followed.delete(job)
        if (status.state !== last?.state || status.attempt !== last.attempt)
          yield { ...status, id: record.headers[ID_HEADER] ?? null, value: record.value }
      }
    }
}
