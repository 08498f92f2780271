// Waits for the result of a job: `topic.result()`, `topic.resultKey()` and `job.result()`.
//
// A worker stores each result in a results topic, under a key that identifies the job. A wait *follows* that key, which means that it keeps
// a fetch open for it. A job can also end without a result, so the wait tracks the job by polling at the same time: from the timer of a
// delayed job, through its queue, to its dead letter. If that letter is replayed, it goes on with the *replay*, which is the job's copy in
// the retry topic.
//
// A worker stores the result before it acknowledges the job. If the job has an id, the wait therefore also waits for the job's end, so that
// the caller can send that id again. An id is *plain* if it was sent without `unique` and without a delay. The result of a job with any
// other id is marked `until-finished`. A send with `unique` may reuse an id once its job has ended.

import { isDate } from '../../../base/type-checks.ts'
import type { Duration } from '../../../base/units.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import { checkGroupId } from '../../../model/group-names.ts'
import { JOB_HEADER } from '../../../model/keys.ts'
import { REQUESTS_IN_FLIGHT_MAX } from '../../../model/limits.ts'
import { type DeadLetterInfo, retryTopicName } from '../../../model/queues/dead-letter-format.ts'
import { isUnfinished, type JobState } from '../../../model/queues/jobs.ts'
import { PUBLISHED_TIMER_HEADERS } from '../../../model/timers.ts'
import { attemptWithin, unlessCallEnded } from '../../admin/admin-call.ts'
import {
  fetchJob,
  isJobAddress,
  isQueueMissing,
  type JobAddress,
  topicIdOf,
} from '../../admin/queues/job-calls.ts'
import { fetchQueue } from '../../admin/queues/queue-description.ts'
import { JOB_STATE_TEXTS, jobName } from '../../admin/queues/queue-text.ts'
import { Call, fetchTopic } from '../../cluster/call.ts'
import { type AbortOptions, CallAbort, SIGNAL_OPTION } from '../../common/abort.ts'
import {
  callbackOption,
  isNonNegativeInteger,
  type ResolvedOptions,
  resolveOptions,
  showValue,
} from '../../common/options.ts'
import { durationOption, toMs } from '../../common/unit-options.ts'
import { describeThrown } from '../../groups/dead-letter-producer.ts'
import { isOutage } from '../../groups/outages.ts'
import { isErasedResult } from '../../keys/erasures.ts'
import { bytes, type Codec } from '../codecs/codec.ts'
import { RecordStream } from '../common/record-stream.ts'
import type { TopicClient } from '../common/topic-client.ts'
import { findLetter, findReplays } from './job-copies.ts'
import {
  describeResultsTopic,
  ID_KIND_HEADER,
  type JobIdentity,
  jobKey,
  RESULTS_OPTION,
  type ResultsTopic,
} from './job-result-format.ts'
import {
  fetchStatus,
  findJob,
  isDelayedPart,
  type JobId,
  type JobQuery,
  type JobStatus,
  pinJob,
  QUEUE_OPTION,
  toJobId,
} from './job-status.ts'

/**
 * The most waits that follow their key at once. Each keeps a fetch waiting at the broker, and a connection that is full of those would hold
 * up the client's other requests. Further waits only poll.
 */
const FOLLOWING_WAITS_MAX = REQUESTS_IN_FLIGHT_MAX / 2

/**
 * How long a result waits for the end of a job with a plain id. Such an id is rarely sent again with `unique`, so a worker that died before
 * its acknowledgement must not hold up the result for longer.
 */
const PLAIN_ID_WAIT_MAX_MS = 2_000

/**
 * The pause between polls doubles from this minimum to the maximum below. A result arrives through a fetch of its own, so the pauses delay
 * only the news that there is none.
 */
const POLL_MIN_MS = 100
const POLL_MAX_MS = 3_000
/** The first pause for a step that is expected to succeed within a few round trips. */
const IMMINENT_POLL_MIN_MS = 2
/** With many waits, each polls less often, so that a client makes about 200 polls a second. */
const POLL_SPACING_MS = 5

const ENDED_STATES: ReadonlySet<JobState> = new Set(['finished', 'deleted', 'no-record'])

/** Names a delayed job, or one run of a schedule: the first record that a timer publishes from a given time on. */
export interface DelayedJob {
  /** What the delayed `send` returned, or the id of the schedule. */
  readonly timerId: string
  /** The job's `at`, or an earlier time by the brokers' clock. A `Date`, or milliseconds since 1970. The topic is searched from there. */
  readonly since: Date | number
}

/** The options of `topic.resultKey()`. Only `queue` is required. */
export interface ResultKeyOptions extends AbortOptions {
  /** The name of the queue, as given to `work()`. */
  readonly queue: string
  /** How long to wait. The job goes on afterwards. `'1ms'` to `'24h'`, default `'30s'`. */
  readonly timeout?: Duration | undefined
}

/** The options of `topic.result()`. `queue` and `results` are required. */
export interface ResultOptions<Result> extends ResultKeyOptions {
  /** The topic that the queue's workers have as `results`. */
  readonly results: ResultsTopic<Result, never>
  /** Called for each progress record before the result, from the first. It is not awaited, and its errors are logged. Default: none. */
  readonly onProgress?: ((value: Result) => unknown) | null | undefined
}

const RESULT_KEY_OPTIONS = {
  queue: QUEUE_OPTION,
  timeout: durationOption({ min: '1ms', max: '24h', fallback: '30s' }),
  signal: SIGNAL_OPTION,
} as const

export const RESULT_OPTIONS = {
  ...RESULT_KEY_OPTIONS,
  results: RESULTS_OPTION,
  onProgress: callbackOption<(value: unknown) => unknown>(),
} as const

interface JobWait {
  readonly client: TopicClient
  readonly topic: string
  readonly queue: string
  /** Its signal is `signal`, which aborts when the wait ends. */
  readonly call: Call
  readonly signal: AbortSignal
  /** Gets the latest reason to keep waiting, for the message of a timeout. */
  readonly onWaiting: (reason: string) => void
}

/** A result that was read. It is wrapped in an object, because the result itself can be null. */
interface Found {
  readonly value: unknown
  /** How the job was sent with its id: `plain` or `until-finished`. Undefined without an id, or if the result has no such mark. */
  readonly idKind: string | undefined
}

type ReadResult = (options: { readonly follow: boolean }) => Promise<Found | null>

/** `topic.result()`: resolves to the result as soon as it is read, and the job's id, if any, has had time to become free. */
export async function waitForResult(
  client: TopicClient,
  topic: string,
  receipt: unknown,
  given: object,
): Promise<unknown> {
  const named = requireJob(receipt, topic, 'result')
  const options = resolveOptions(RESULT_OPTIONS, given, { call: 'result', required: ['queue', 'results'] })
  const { value } = await runWait(client, topic, options, 'result', async (wait) => {
    await poll(wait, (call) => describeResultsTopic(call, options.results.name))
    const job = await identifyJob(wait, named)
    const read = createResultReader(wait, job, options)
    // `followKey` usually wins. `resultAtEnd` polls the job, and ends the wait if the job ends without a result.
    const found = await Promise.race([followKey(wait, read), resultAtEnd(wait, job, read)])
    if (found.idKind === 'until-finished') warnIfHidden(wait, await untilIdIsFree(wait, job))
    // Release 0.5.0 stored no such mark in a result. The caller's receipt then shows whether the job has an id, because only the
    // receipt of an append or of a send with an id has the field `duplicate`.
    else if (found.idKind !== undefined || 'duplicate' in named)
      await attemptWithin(
        wait.call,
        Math.min(PLAIN_ID_WAIT_MAX_MS, wait.call.remainingMs / 2),
        (call, signal) => untilIdIsFree({ ...wait, call, signal }, job),
      )
    return found
  })
  return value
}

/** `job.result()`: waits until the job has ended, and then returns its result, or throws why there is none. */
export async function waitForJob(
  client: TopicClient,
  topic: string,
  resolveJob: () => Promise<JobQuery['job']>,
  options: ResolvedOptions<typeof RESULT_OPTIONS>,
): Promise<unknown> {
  const { value } = await runWait(client, topic, options, 'job.result', async (wait) => {
    await poll(wait, (call) => describeResultsTopic(call, options.results.name))
    const named = await resolveJob()
    const first = await untilStatus(wait, named, ({ state }) => state !== 'delayed')
    // A result can outlive the record of its job.
    const address =
      first.receipt ?? ('offset' in named && typeof named.timestampMs === 'number' ? named : null)
    if (address === null) throw noResultError(first)
    const read = createResultReader(wait, await identifyJob(wait, address), options)
    const untilFinished = (firstPauseMs?: number): Promise<JobStatus> =>
      untilStatus(wait, address, ({ state }) => !isUnfinished(state), firstPauseMs)
    const last = isUnfinished(first.state)
      ? await Promise.race([
          untilFinished(),
          followKey(wait, read).then(() => untilFinished(IMMINENT_POLL_MIN_MS)),
        ])
      : first
    const { found } = await poll(wait, async () => ({ found: await read({ follow: false }) }))
    if (found === null) throw noResultError(last)
    return found
  })
  return value
}

/** `topic.resultKey()`: the key under which the job's result is stored. */
export async function findResultKey(
  client: TopicClient,
  topic: string,
  receipt: unknown,
  given: object,
): Promise<string> {
  const job = delayedJobId(client, topic, receipt) ?? requireJob(receipt, topic, 'resultKey')
  const options = resolveOptions(RESULT_KEY_OPTIONS, given, { call: 'resultKey', required: ['queue'] })
  const identity = await runWait(client, topic, options, 'resultKey', async (wait) =>
    identifyJob(wait, 'offset' in job || 'timerId' in job ? job : await untilPublished(wait, job)),
  )
  return jobKey(options.queue, identity)
}

/** null unless `job` is the receipt of a delayed send. */
function delayedJobId(client: TopicClient, topic: string, job: unknown): JobId | null {
  const receipt = Object(job)
  if (!isDelayedPart(receipt.delayed)) return null
  requireReceiptOf(topic, receipt, 'resultKey')
  return toJobId(client.context, topic, receipt.delayed, 'resultKey')
}

async function untilPublished(wait: JobWait, job: JobId): Promise<JobAddress> {
  const status = await untilStatus(wait, job, ({ state }) => state !== 'delayed')
  if (status.receipt === null) throw noResultError(status)
  return status.receipt
}

function requireJob(job: unknown, topic: string, method: string): JobAddress | DelayedJob {
  const invalid = (detail: string): VltavaError => new VltavaError('INVALID_ARGUMENT', `${method}: ${detail}`)
  if (isJobAddress(job) && Number.isSafeInteger(job.timestampMs ?? 0)) {
    requireReceiptOf(topic, job, method)
    return job
  }
  if (Object(job).delayed !== undefined)
    throw invalid('the job is delayed, so it has no offset yet. Use job({ queue, receipt }).result().')
  const { timerId, since } = (job ?? {}) as Partial<DelayedJob>
  const sinceMs = isDate(since) || typeof since === 'number' ? new Date(since).getTime() : Number.NaN
  if (typeof timerId === 'string' && isNonNegativeInteger(sinceMs)) return { timerId, since: sinceMs }
  const advice =
    typeof job === 'string' || timerId !== undefined
      ? 'A timer id can name several jobs, so give the due time as since.'
      : 'Await the send first; with acks: 0 it has no offset.'
  throw invalid(`needs a receipt, or { timerId, since } for a delayed job, got ${showValue(job)}. ${advice}`)
}

function requireReceiptOf(topic: string, receipt: { readonly topic?: unknown }, method: string): void {
  if (receipt.topic === topic) return
  const detail = `${method}: the receipt is of topic ${showValue(receipt.topic)}, not "${topic}". Call it on the topic that the job was sent to.`
  throw new VltavaError('INVALID_ARGUMENT', detail)
}

/** Runs a wait under its timeout and signal. When it ends, `wait.signal` aborts, which stops the polls and fetches that lost a race. */
async function runWait<T extends object>(
  client: TopicClient,
  topic: string,
  options: ResolvedOptions<typeof RESULT_KEY_OPTIONS>,
  method: string,
  run: (wait: JobWait) => Promise<T>,
): Promise<T> {
  const { context } = client
  const queue = checkGroupId(options.queue)
  const timeoutMs = toMs(options.timeout)
  const whole = new Call(context, timeoutMs, new CallAbort(context.abortListeners, options.signal, method))
  let reason = 'Its state is not known yet.'
  const onWaiting = (latest: string): void => {
    reason = latest
  }
  client.jobWaits.count++
  // `attemptWithin` gives the wait a call and a signal of its own. It returns a failure or a timeout, and throws only if the caller has
  // aborted or the client was closed. `unlessCallEnded`, further down, treats a caught error in the same way.
  const outcome = await attemptWithin(whole, timeoutMs, (call, signal) =>
    call.abort.step(() => run({ client, topic, queue, call, signal, onWaiting })),
  ).finally(() => client.jobWaits.count--)
  if (!(outcome instanceof VltavaError)) return outcome
  if (outcome.code !== 'REQUEST_TIMED_OUT') throw outcome
  const detail = `${method}: waited ${timeoutMs} ms for the job. This timeout does not cancel it. ${reason}`
  throw new VltavaError(outcome.code, detail)
}

/** Repeats the step until it returns something other than null. It waits out an outage. */
async function poll<T>(
  wait: JobWait,
  step: (call: Call) => Promise<T | null>,
  firstPauseMs: number = POLL_MIN_MS,
): Promise<T> {
  for (let pauseMs = firstPauseMs; ; pauseMs = Math.min(2 * pauseMs, POLL_MAX_MS)) {
    try {
      const result = await step(wait.call.renewed(wait.client.context.settings.requestTimeoutMs))
      if (result !== null) return result
    } catch (thrown) {
      const error = toVltavaError(thrown)
      // A job may be sent before the first worker of its topic starts.
      if (!isOutage(wait.client.context, error) && !isQueueMissing(error)) throw error
      wait.onWaiting(error.message)
    }
    await (pauseMs < POLL_MIN_MS ? wait.call.pause(pauseMs) : pause(wait, pauseMs))
  }
}

function pause({ client, call }: JobWait, minMs: number): Promise<void> {
  const spreadMs = 2 * POLL_SPACING_MS * client.jobWaits.count
  return call.pause(minMs + client.context.environment.random.below(spreadMs + 1))
}

/**
 * Completes the job's address with the topic id and timestamp, which the key of its result needs. For a delayed job, this waits until the
 * job is published.
 */
async function identifyJob(wait: JobWait, job: JobAddress | DelayedJob): Promise<JobIdentity> {
  const address = 'offset' in job ? job : await findDelayedJob(wait, job)
  const { topic, partition, offset } = address
  return await poll(wait, async (call) => {
    const topicId = topicIdOf(address) ?? (await fetchTopic(call, topic)).topic.topicId
    const timestampMs = address.timestampMs ?? (await fetchTimestamp(wait, call, address))
    return timestampMs === null ? null : { topic, topicId, partition, offset, timestampMs }
  })
}

async function fetchTimestamp(wait: JobWait, call: Call, job: JobAddress): Promise<number | null> {
  const { state, timestampMs } = await fetchJob(call, wait.queue, job)
  if (timestampMs === null && ENDED_STATES.has(state))
    throw unavailableError(job, `${JOB_STATE_TEXTS[state]} Only its receipt can still find a result.`)
  wait.onWaiting(JOB_STATE_TEXTS[state])
  return timestampMs
}

function findDelayedJob(wait: JobWait, { timerId, since }: DelayedJob): Promise<JobAddress> {
  const { client, topic, signal } = wait
  let searchedDueMs: number | null = null
  return poll(wait, async () => {
    // The timer comes first: once it is gone, its record is in the topic, or it was cancelled.
    const [timer] = (await client.admin.timers.list({ topic, timerId, signal })).timers
    // The topic was already searched while the timer had this due time, and the timer is still pending, so a search would find nothing new.
    if (timer?.dueMs === searchedDueMs) return null
    let first: (JobAddress & { readonly timestampMs: number }) | null = null
    for await (const { partition, offset, timestampMs, headers } of scanTopic(wait, new Date(since))) {
      const isEarlier = timestampMs >= Number(since) && timestampMs < (first?.timestampMs ?? Infinity)
      if (isEarlier && headers[PUBLISHED_TIMER_HEADERS.id] === timerId)
        first = { topic, partition, offset, timestampMs }
    }
    if (first !== null) return first
    if (timer === undefined)
      throw new VltavaError(
        'RESULT_UNAVAILABLE',
        `Timer ${JSON.stringify(timerId)} is not pending, and "${topic}" has no record of it since ${new Date(since).toISOString()}. It was cancelled or published earlier, or its record has expired.`,
      )
    searchedDueMs = timer.dueMs
    wait.onWaiting(`It is due at ${new Date(timer.dueMs).toISOString()}.`)
    return null
  })
}

/** Reads the job's topic to its current end, because no broker can search it for the record of a timer. */
function scanTopic({ client, topic, signal }: JobWait, from: Date): RecordStream<unknown> {
  const codec = bytes() as Codec<unknown>
  return new RecordStream(
    { topic, key: codec, value: codec, tombstones: true },
    { from, follow: false, signal, consumer: { autoOffsetReset: 'earliest' } },
    client.createConsumer,
  )
}

function createResultReader(
  { client, signal, queue, call }: JobWait,
  job: JobIdentity,
  { results, onProgress }: ResolvedOptions<typeof RESULT_OPTIONS>,
): ReadResult {
  const { log } = client.context.environment
  const key = jobKey(queue, job)
  const report = async (value: unknown): Promise<unknown> => await onProgress?.(value)
  // Workers store results without transactions, so an open transaction of another writer must not hide a result.
  const consumer = { isolation: 'read_uncommitted', autoOffsetReset: 'earliest' } as const
  let reportedOffset = -1
  return async ({ follow }) => {
    const records = results.records({ keys: [key], from: 'beginning', follow, signal, consumer })
    let isChecked = false
    for await (const { value, offset, headers, raw } of records) {
      // The brokers remove the result of an erased job only a little later.
      if (!isChecked && (await isErasedResult(call.renewed(client.context.settings.requestTimeoutMs), raw)))
        throw unavailableError(job, 'Its key was erased.')
      isChecked = true
      if (headers[JOB_HEADER] === 'result') return { value, idKind: headers[ID_KIND_HEADER] }
      if (offset <= reportedOffset) continue
      reportedOffset = offset
      report(value).catch((thrown: unknown) =>
        log.warn('on-progress-failed', { key, error: describeThrown(thrown) }),
      )
    }
    return null
  }
}

function followKey(wait: JobWait, read: ReadResult): Promise<Found> {
  const { jobWaits } = wait.client
  return poll(wait, async () => {
    if (jobWaits.followingCount >= FOLLOWING_WAITS_MAX) return null
    jobWaits.followingCount++
    return await read({ follow: true }).finally(() => jobWaits.followingCount--)
  })
}

/**
 * Waits until the job and its replays have ended, and then returns the result, or throws why there is none. A result is committed before
 * its job ends, so only a read that begins after the end proves that there is none.
 */
async function resultAtEnd(wait: JobWait, job: JobIdentity, read: ReadResult): Promise<Found> {
  const followed = new Set<string>()
  let ending = untilEnded(wait, job)
  for (;;) {
    const reason = await ending.catch(toVltavaError)
    wait.call.abort.throwIfAborted()
    wait.onWaiting('It has left the queue, but its result or its dead letter has not been read yet.')
    const { found } = await poll(wait, async () => ({ found: await read({ follow: false }) }))
    if (found !== null) return found
    if (reason instanceof VltavaError) throw reason
    const { letter, replay } = await findAftermath(wait, job, followed).catch((thrown: unknown) => {
      const { message } = unlessCallEnded(thrown)
      throw unavailableError(job, `Its dead letters or replays cannot be read. ${message}`)
    })
    if (replay === null) throw letter === null ? unavailableError(job, reason) : failedError(letter)
    followed.add(jobName(replay))
    ending = untilEnded(wait, replay)
  }
}

/** Resolves once the queue will not deliver this record again, with the reason that it may have no result. */
async function untilEnded(wait: JobWait, job: JobAddress): Promise<string> {
  await pause(wait, POLL_MIN_MS)
  return await poll(wait, async (call) => {
    try {
      const { state } = await fetchJob(call, wait.queue, job)
      if (state === 'finished')
        return 'It is finished: its result has expired, its worker stores none in that topic, or it was discarded, cancelled or skipped.'
      if (ENDED_STATES.has(state)) return JOB_STATE_TEXTS[state]
      wait.onWaiting(JOB_STATE_TEXTS[state])
    } catch (thrown) {
      if (toVltavaError(thrown).code !== 'OFFSET_OUT_OF_RANGE') throw thrown
      throw unavailableError(job, 'Its topic was recreated or restored, or has lost the record.')
    }
    return null
  })
}

/** What became of a job that ended without a result. */
interface Aftermath {
  /** A copy in the retry topic that the caller has not followed yet. */
  readonly replay: JobAddress | null
  /** A dead letter that is neither replayed nor skipped. */
  readonly letter: DeadLetterInfo | null
}

/** @param followed the names of the replays that have ended */
function findAftermath(wait: JobWait, job: JobIdentity, followed: ReadonlySet<string>): Promise<Aftermath> {
  const { topic, queue: group } = wait
  const retryTopic = retryTopicName(topic, group)
  const findReplay = async (): Promise<JobAddress | null> =>
    (await findReplays(wait, job)).find((replay) => !followed.has(jobName(replay))) ?? null
  return poll<Aftermath>(wait, async (call) => {
    const { topics, hidesTopics } = (await fetchQueue(call, group)).response
    const deadLetterTopic = topics.find((one) => one.topic === topic)?.policy.deadLetterTopic ?? null
    // Look for the letter first and for replays second. Then a letter that is being replayed is found in at least one of the two places.
    const letter = deadLetterTopic === null ? null : await findLetter(wait, job, deadLetterTopic)
    // With `hidesTopics`, ACLs hide some of the queue's topics from this client, and the retry topic may be one of them.
    const mayHaveReplays =
      topics.some((one) => one.topic === retryTopic) || (hidesTopics && deadLetterTopic !== null)
    try {
      return { letter, replay: mayHaveReplays ? await findReplay() : null }
    } catch (thrown) {
      if (letter === null || toVltavaError(thrown).retriable) throw thrown
      return { letter, replay: null }
    }
  })
}

function untilStatus(
  wait: JobWait,
  named: JobQuery['job'],
  isDone: (status: JobStatus) => boolean,
  firstPauseMs?: number,
): Promise<JobStatus> {
  let job = named
  const step = async (call: Call): Promise<JobStatus | null> => {
    // `jobCalls` limits the client's lookups in flight. An id can be reused, so `pinJob` makes later polls name the very job found here.
    const found = await wait.client.jobCalls.run(call, () => findJob(call, { ...wait, job }))
    job = pinJob(job, found)
    wait.onWaiting(`Its state is "${found.status.state}".`)
    return isDone(found.status) ? found.status : null
  }
  return poll(wait, step, firstPauseMs)
}

/**
 * Polls until the job has ended. A worker acknowledges a job just after it has stored the result, so the first polls follow each other
 * closely.
 * @returns the error if the job's state cannot be read
 */
function untilIdIsFree(wait: JobWait, job: JobAddress): Promise<true | VltavaError> {
  const step = async (call: Call): Promise<true | VltavaError | null> => {
    wait.onWaiting(
      'Its result is stored, but its id stays taken until a worker of the queue has finished it.',
    )
    try {
      const { status, hasQueue } = await wait.client.jobCalls.run(call, () =>
        fetchStatus(call, wait.queue, job),
      )
      return hasQueue && isUnfinished(status.state) ? null : true
    } catch (thrown) {
      const error = unlessCallEnded(thrown)
      // Waiting would not help if the queue is deleted, the cluster has no reusable ids, or ACLs hide the job's state.
      if (isOutage(wait.client.context, error)) throw error
      return error
    }
  }
  return poll(wait, step, IMMINENT_POLL_MIN_MS)
}

/**
 * Warns if ACLs hide whether the job has ended. The call still returns the result, but the caller's next send with that id may be skipped
 * as a duplicate.
 */
function warnIfHidden({ client, topic, queue }: JobWait, outcome: true | VltavaError): void {
  if (outcome === true || !outcome.code.endsWith('_AUTHORIZATION_FAILED')) return
  const detail = `result() cannot wait until the job's id is free, so the next send with that id may be skipped as a duplicate. Add an ACL for describe on group "${queue}" and on the topic. ${outcome.message}`
  client.context.warnings.warn('job-state-hidden', topic, detail)
}

function noResultError({ state, id, receipt, attempt, lastError }: JobStatus): VltavaError {
  const name = id === null ? receipt && jobName(receipt) : JSON.stringify(id)
  const subject = name === null ? 'The job' : `Job ${name}`
  if (state === 'cancelled') return new VltavaError('JOB_CANCELLED', `${subject} was cancelled.`)
  if (state === 'failed')
    return new VltavaError(
      'JOB_FAILED',
      `${subject} failed in attempt ${attempt}${lastError === null ? '.' : `: ${lastError}`}`,
    )
  const reason =
    state === 'succeeded'
      ? 'has succeeded, but its result has expired, or its worker stores none in that topic'
      : 'is unknown: it was never sent, was sent with another key, has expired, or its outcome is forgotten'
  return new VltavaError('RESULT_UNAVAILABLE', `${subject} ${reason}.`)
}

function failedError(letter: DeadLetterInfo): VltavaError {
  const { name, message } = letter.error
  const detail = `Job ${jobName(letter)} failed in attempt ${letter.attempts}, and is a dead letter: ${name === null ? '' : `${name}: `}${message}`
  return new VltavaError('JOB_FAILED', detail, { cause: letter.error })
}

function unavailableError(job: JobAddress, reason: string): VltavaError {
  const detail = `Job ${jobName(job)} has no result, and whether it succeeded is unknown. ${reason}`
  return new VltavaError('RESULT_UNAVAILABLE', detail)
}
