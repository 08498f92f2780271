import { checkGroupId } from '../../../model/group-names.ts'
import { startCall } from '../../admin/admin-call.ts'
import { isJobAddress, type JobAddress } from '../../admin/queues/job-calls.ts'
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
import {
  CALL_OPTIONS,
  checkOptions,
  type GetOptions,
  ID_OPTION,
  invalidArgument,
  TIMEOUT_DEFAULT_MS,
} from '../keys/key-options.ts'
import type { TopicKeys } from '../keys/topic-keys.ts'
import { isDelayedPart, toJobId } from './delayed-receipt.ts'
import { cancelJob } from './job-cancellation.ts'
import { QUEUE_OPTION, RESULT_OPTIONS, type ResultOptions } from './job-result-options.ts'
import { waitForJob } from './job-result-wait.ts'
import { findJob, type JobQuery, type JobStatus } from './job-status.ts'
import type { JobClient } from './job-tracker.ts'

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
  readonly #client: JobClient
  readonly #keys: TopicKeys
  readonly #queue: string
  readonly #job: JobQuery['job']
  /** Not yet encoded, because a codec may be async. */
  readonly #key: unknown

  /** Internal; use `topic.job()`. */
  constructor(client: JobClient, keys: TopicKeys, options: JobOptions<unknown>) {
    const { topic } = keys.format
    const { queue, id, key, receipt } = resolveOptions(JOB_OPTIONS, options, {
      call: 'job',
      required: ['queue'],
    })
    if ((id === undefined) === (receipt === null) || (receipt !== null && key !== null))
      throw invalidArgument('job', 'give either "id", with "key" if the job has one, or "receipt"')
    if (receipt !== null && receipt.topic !== topic)
      throw invalidArgument('job', `the receipt is of topic ${showValue(receipt.topic)}, not "${topic}"`)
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
    const request = { client: this.#client, topic: this.#job.topic }
    return (await waitForJob(
      request,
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
