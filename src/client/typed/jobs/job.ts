// The handle of one job, which `topic.job()` returns. It finds the job's status with job-status.ts, waits for its result with
// job-result-wait.ts, and cancels it.

import { cancelDelayedJob, cancelQueueJobs } from '../../../formats/protocol/queue-jobs.ts'
import { VltavaError } from '../../../model/errors.ts'
import { checkGroupId } from '../../../model/group-names.ts'
import { cancelWithoutQueueError, isUnfinished } from '../../../model/queues/jobs.ts'
import { startCall } from '../../admin/admin-call.ts'
import { atJobLeader, isJobAddress, type JobAddress } from '../../admin/queues/job-calls.ts'
import type { Call } from '../../cluster/call.ts'
import {
  customOption,
  type OptionsInput,
  refuseOptions,
  requireObject,
  resolveOptions,
  showValue,
} from '../../common/options.ts'
import { toMs } from '../../common/unit-options.ts'
import type { AppendReceipt } from '../../keys/append-api.ts'
import type { TopicClient } from '../common/topic-client.ts'
import {
  CALL_OPTIONS,
  checkOptions,
  type GetOptions,
  ID_OPTION,
  invalidArgument,
  TIMEOUT_DEFAULT_MS,
} from '../keys/key-options.ts'
import type { TopicKeys } from '../keys/topic-keys.ts'
import { RESULT_OPTIONS, type ResultOptions, waitForJob } from './job-result-wait.ts'
import {
  type FoundJob,
  fetchStatus,
  findJob,
  isDelayedPart,
  type JobId,
  type JobQuery,
  type JobStatus,
  needsCancellation,
  pinJob,
  QUEUE_OPTION,
  toJobId,
} from './job-status.ts'

/** The options of `topic.job()`. Give `queue`, and either `id` or `receipt`. */
export interface JobOptions<Key = string> {
  /** The name of the queue, as given to `work()`. */
  readonly queue: string
  /** Names the latest job with this id. It needs the key index. */
  readonly id?: string | undefined
  /** The key with which the job was sent, because an id is scoped to its key. Default: no key. */
  readonly key?: Key | null | undefined
  /** What `send` returned, also after JSON. It names that one job, even after the job's id was used again. */
  readonly receipt?: JobAddress | undefined
}

/** The options of `job.status()` and `job.cancel()`. All are optional. */
export type JobCallOptions = Pick<GetOptions, 'timeout' | 'signal'>

type Receipt = JobAddress & Pick<AppendReceipt, 'delayed'>

const JOB_OPTIONS = {
  queue: QUEUE_OPTION,
  id: ID_OPTION,
  key: customOption<unknown>({ fallback: null, allowed: 'a key', check: () => true }),
  receipt: customOption<Receipt | null>({
    fallback: null,
    allowed: 'what an awaited send returned (a delayed send needs an id for that)',
    check: (value) => isJobAddress(value) || isDelayedPart(Object(value).delayed),
  }),
} as const

/**
 * One job in one queue, created by `topic.job()`. It holds no state, so any process can create it.
 * @example
 * ```ts
 * import { createClient, text } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const reminders = client.topic('reminders', { value: text() })
 * await reminders.create({ queue: true, keyIndex: true, ifNotExists: true })
 * await reminders.send('ada', { id: 'cart-7', unique: 'until-finished', delay: '1h' })
 * const { state } = await reminders.job({ queue: 'senders', id: 'cart-7' }).cancel()
 * console.log(state)
 * ```
 */
export class Job {
  readonly #client: TopicClient
  readonly #keys: TopicKeys
  readonly #queue: string
  readonly #job: JobQuery['job']
  /** Not yet encoded, because a codec may be async. */
  readonly #key: unknown

  /** Internal; use `topic.job()`. */
  constructor(keys: TopicKeys, options: JobOptions<unknown>) {
    const { client } = keys
    const { topic } = keys.format
    const { queue, id, key, receipt } = resolveOptions(JOB_OPTIONS, options, {
      call: 'job',
      required: ['queue'],
    })
    if ((id === undefined) === (receipt === null) || (receipt !== null && key !== null))
      throw invalidArgument('job', 'give either "id", with "key" if the job has one, or "receipt"')
    if (receipt !== null && receipt.topic !== topic)
      throw invalidArgument('job', `the receipt is of topic ${showValue(receipt.topic)}, not "${topic}"`)
    // The job is named by an id, or else by the offset in its receipt. The receipt of a delayed send has an id instead of an offset.
    const named = receipt?.delayed ?? (id === undefined ? null : { id })
    this.#client = client
    this.#keys = keys
    this.#queue = checkGroupId(queue)
    this.#key = key
    this.#job = named === null ? receipt! : toJobId(client.context, topic, named, 'job')
  }

  /**
   * Returns what the queue knows about the job. For a dead letter that was replayed, that is the state of the replay.
   * @throws VltavaError KEY_INDEX_REQUIRED for an id; GROUP_ID_NOT_FOUND if the topic has only other queues;
   * GROUP_AUTHORIZATION_FAILED, TOPIC_AUTHORIZATION_FAILED, INVALID_ARGUMENT, ABORTED, CLOSED, or the last
   * error after `timeout`
   */
  async status(options: JobCallOptions = {}): Promise<JobStatus> {
    const call = this.#startCall(options, 'job.status')
    const query = await this.#query(options)
    return (await this.#client.jobCalls.run(call, () => findJob(call, query))).status
  }

  /**
   * Cancels the job. One that waits never starts. A running one has its `signal` aborted, and is not retried. A delayed one is
   * cancelled for every queue.
   * @returns the status once the cancellation is stored. Its state is not `cancelled` if the job had ended, or is unknown. An id is
   * unknown without the `key` that it was sent with; the client then logs `job-not-found`.
   * @throws VltavaError as `status` does; GROUP_ID_NOT_FOUND if the queue does not exist and the job is not delayed; POLICY_VIOLATION beyond 20,000 scattered cancellations in the backlog of a partition
   */
  async cancel(options: JobCallOptions = {}): Promise<JobStatus> {
    return await this.#startCall(options, 'job.cancel').run(async (call) => {
      const query = await this.#query(options)
      return await this.#client.jobCalls.run(call, () => cancelJob(call, query))
    })
  }

  /**
   * Waits until the job has ended, and returns what its handler returned. The queue's workers need the option `results`.
   * @throws VltavaError JOB_FAILED, JOB_CANCELLED; RESULT_UNAVAILABLE if the job is unknown or its result has expired; otherwise as
   * `status` and `topic.result` do
   */
  async result<Result>(options: Omit<ResultOptions<Result>, 'queue'>): Promise<Result> {
    const signature = { call: 'job.result', required: ['results'] } as const
    const { queue = this.#queue, ...rest } = requireObject(options, signature) as OptionsInput<
      typeof RESULT_OPTIONS
    >
    if (queue !== this.#queue) refuseOptions({ queue }, signature.call, 'Give it to topic.job().')
    const given = { ...rest, queue }
    return (await waitForJob(
      this.#client,
      this.#job.topic,
      async () => (await this.#query(options)).job,
      resolveOptions(RESULT_OPTIONS, given, signature),
    )) as Result
  }

  #startCall(options: JobCallOptions, method: string): Call {
    checkOptions(CALL_OPTIONS, options, method)
    const { timeout = TIMEOUT_DEFAULT_MS, signal } = options
    return startCall(this.#client.context, { timeoutMs: Math.ceil(toMs(timeout)), signal }, method)
  }

  async #query(options: JobCallOptions): Promise<JobQuery> {
    const keys = this.#keys
    const job =
      this.#key === null
        ? this.#job
        : { ...this.#job, key: await keys.keyBytesOf(this.#key, keys.limitsOf(options, 'job')) }
    return { client: this.#client, queue: this.#queue, job }
  }
}

/**
 * Finds where the job is now, and cancels it there:
 * - A delayed job is a timer until it is published. Only for a timer does `findJob` return a `sendId`, which tells this send from others
 *   with the same job id.
 * - Any other job is a record of its queue. If it became a dead letter and was replayed, it also has copies in the queue's retry topic.
 *   These are its *replays*, and each unfinished one is cancelled too.
 *
 * Each request names one offset or one send, so a repeated request cannot hit a later job with the same id. The attempt returns an error,
 * instead of throwing it, to be tried again.
 */
function cancelJob(call: Call, named: JobQuery): Promise<JobStatus> {
  let query = named
  let cancelledCount = 0
  return call.retry(async () => {
    const found = await findJob(call, query)
    const { status, location, sendId } = found
    if (status.state === 'unknown' && status.receipt === null) warnIfUnknownId(call, named.job)
    query = { ...query, job: pinJob(query.job, found) }
    if (sendId === null) {
      const { otherReplays = [] } = found
      if (status.receipt === null || !(needsCancellation(status.state) || otherReplays.length > 0))
        return status
      cancelledCount += await cancelRecord(call, query.queue, found)
      for (const replay of otherReplays)
        cancelledCount += await cancelRecord(call, query.queue, await fetchStatus(call, query.queue, replay))
      const after = (await findJob(call, { ...query, job: status.receipt })).status
      if (isUnfinished(after.state))
        return new VltavaError('REQUEST_TIMED_OUT', 'The job has another replay, which is not cancelled yet.')
      // Many other cancellations may have pushed this one out of the queue's history already.
      return cancelledCount > 0 && after.state === 'unknown' ? { ...after, state: 'cancelled' } : after
    }
    // The job is still a timer.
    const { key, id } = query.job as JobId
    const { isCancelled } = await atJobLeader(call, query.queue, location, (send, { topicId }) =>
      send(cancelDelayedJob, { topicId, key, id, sendId }),
    )
    return isCancelled
      ? { ...status, state: 'cancelled', attempt: 0, dueMs: null }
      : new VltavaError(
          'REQUEST_TIMED_OUT',
          'The job is due, and can be cancelled once its topic has taken it. "vltava timer list" shows what blocks it.',
        )
  })
}

/**
 * A job that was sent with a key is found only with that key. A caller who left it out would not see from the status `unknown` that the job
 * will still run.
 */
function warnIfUnknownId({ context }: Call, job: JobQuery['job']): void {
  if ('offset' in job || job.send !== undefined) return
  const id = JSON.stringify(context.environment.cpu.decodeUtf8(job.id))
  const detail = `cancel() found no job with the id ${id} and ${job.key === null ? 'no' : 'the given'} key, so it cancelled nothing. An id is scoped to its key: pass job() the key with which the job was sent, if any.`
  context.warnings.warn('job-not-found', job.topic, detail)
}

/** Resolves to 1 if this call has cancelled the record, and otherwise to 0. */
async function cancelRecord(
  call: Call,
  queue: string,
  { status, location, hasQueue }: FoundJob,
): Promise<number> {
  const { offset } = location
  if (offset === null || !needsCancellation(status.state)) return 0
  if (!hasQueue) throw cancelWithoutQueueError(queue)
  const range = { firstOffset: offset, lastOffset: offset, includesBackoff: true, includesActive: true }
  const { cancelledCount } = await atJobLeader(call, queue, location, (send, id) =>
    send(cancelQueueJobs, { ...id, ...range }),
  )
  return cancelledCount
}
