// Waits for the result of a job: `topic.result()`, `topic.resultKey()` and `job.result()`.
// A worker stores each result in a results topic, under a key that identifies the job. A wait "follows" that key, which means that it keeps
// a fetch open for it. A job can also end without a result, so the wait polls the job's queue at the same time.
// A worker stores the result before it acknowledges the job. If the job has an id, the wait therefore also waits for the job's end, so that
// the caller can send that id again. An id is "plain" if it was sent without `unique` and without a delay.
// The result of a job with any other id is marked `until-finished`. A send with `unique` may reuse an id once its job has ended. A replay
// is the copy by which a job's dead letter is delivered again.
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import { checkGroupId } from '../../../model/group-names.ts'
import { JOB_HEADER } from '../../../model/keys.ts'
import { REQUESTS_IN_FLIGHT_MAX } from '../../../model/limits.ts'
import type { DeadLetterInfo } from '../../../model/queues/dead-letter-format.ts'
import { isUnfinished } from '../../../model/queues/jobs.ts'
import { attemptWithin, unlessCallEnded } from '../../admin/admin-call.ts'
import type { JobAddress } from '../../admin/queues/job-calls.ts'
import { jobName } from '../../admin/queues/queue-text.ts'
import { Call } from '../../cluster/call.ts'
import { CallAbort } from '../../common/abort.ts'
import { type OptionsInput, type ResolvedOptions, resolveOptions } from '../../common/options.ts'
import { toMs } from '../../common/unit-options.ts'
import { describeThrown } from '../../groups/dead-letter-producer.ts'
import { isOutage } from '../../groups/outages.ts'
import { isErasedResult } from '../../keys/erasures.ts'
import { isDelayedPart, toJobId } from './delayed-receipt.ts'
import { describeResultsTopic, ID_KIND_HEADER, type JobIdentity, jobKey } from './job-result-format.ts'
import { RESULT_KEY_OPTIONS, RESULT_OPTIONS, requireJob, requireReceiptOf } from './job-result-options.ts'
import { fetchStatus, findJob, type JobId, type JobQuery, type JobStatus, pinJob } from './job-status.ts'
import {
  findAftermath,
  identifyJob,
  type JobClient,
  type JobWait,
  type PollOptions,
  poll,
  unavailableError,
  untilEnded,
} from './job-tracker.ts'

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

interface JobRequest {
  readonly client: JobClient
  readonly topic: string
  readonly job: unknown
  readonly options: object
}

/** A result that was read. It is wrapped in an object, because the result itself can be null. */
interface Found {
  readonly value: unknown
  /** How the job was sent with its id: `plain` or `until-finished`. Undefined without an id, or if the result has no such mark. */
  readonly idKind: string | undefined
}

type ReadResult = (options: { readonly follow: boolean }) => Promise<Found | null>

/** `topic.resultKey()`: the key under which the job's result is stored. */
export async function findResultKey(request: JobRequest): Promise<string> {
  const job = delayedJobId(request) ?? requireJob(request.job, request.topic, 'resultKey')
  const given = request.options as OptionsInput<typeof RESULT_KEY_OPTIONS>
  const options = resolveOptions(RESULT_KEY_OPTIONS, given, { call: 'resultKey', required: ['queue'] })
  const identity = await runWait(request, options, 'resultKey', async (wait) =>
    identifyJob(wait, 'offset' in job || 'timerId' in job ? job : await untilPublished(wait, job)),
  )
  return jobKey(options.queue, identity)
}

/** null unless the request has the receipt of a delayed send. */
function delayedJobId({ client, topic, job }: JobRequest): JobId | null {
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

/** `topic.result()`: resolves to the result as soon as it is read, and the job's id, if any, has had time to become free. */
export async function waitForResult(request: JobRequest): Promise<unknown> {
  const named = requireJob(request.job, request.topic, 'result')
  const given = request.options as OptionsInput<typeof RESULT_OPTIONS>
  const options = resolveOptions(RESULT_OPTIONS, given, { call: 'result', required: ['queue', 'results'] })
  const { value } = await runWait(request, options, 'result', async (wait) => {
    await poll(wait, (call) => describeResultsTopic(call, options.results.name))
    const job = await identifyJob(wait, named)
    const read = createResultReader(wait, job, options)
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

/**
 * Warns if ACLs hide whether the job has ended. The call still returns the result, but the caller's next send with that id may be skipped
 * as a duplicate.
 */
function warnIfHidden({ client, topic, queue }: JobWait, outcome: true | VltavaError): void {
  if (outcome === true || !outcome.code.endsWith('_AUTHORIZATION_FAILED')) return
  const detail = `result() cannot wait until the job's id is free, so the next send with that id may be skipped as a duplicate. Add an ACL for describe on group "${queue}" and on the topic. ${outcome.message}`
  client.context.warnings.warn('job-state-hidden', topic, detail)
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
  return poll(wait, step, { isImminent: true })
}

/** `job.result()`: waits until the job has ended, and then returns its result, or throws why there is none. */
export async function waitForJob(
  request: Pick<JobRequest, 'client' | 'topic'>,
  resolveJob: () => Promise<JobQuery['job']>,
  options: ResolvedOptions<typeof RESULT_OPTIONS>,
): Promise<unknown> {
  const { value } = await runWait(request, options, 'job.result', async (wait) => {
    await poll(wait, (call) => describeResultsTopic(call, options.results.name))
    const named = await resolveJob()
    const first = await untilStatus(wait, named, ({ state }) => state !== 'delayed')
    // A result can outlive the record of its job.
    const address =
      first.receipt ?? ('offset' in named && typeof named.timestampMs === 'number' ? named : null)
    if (address === null) throw noResultError(first)
    const read = createResultReader(wait, await identifyJob(wait, address), options)
    const untilFinished = (options?: PollOptions): Promise<JobStatus> =>
      untilStatus(wait, address, ({ state }) => !isUnfinished(state), options)
    const last = isUnfinished(first.state)
      ? await Promise.race([
          untilFinished(),
          followKey(wait, read).then(() => untilFinished({ isImminent: true })),
        ])
      : first
    const { found } = await poll(wait, async () => ({ found: await read({ follow: false }) }))
    if (found === null) throw noResultError(last)
    return found
  })
  return value
}

function untilStatus(
  wait: JobWait,
  named: JobQuery['job'],
  isDone: (status: JobStatus) => boolean,
  options?: PollOptions,
): Promise<JobStatus> {
  let job = named
  const step = async (call: Call): Promise<JobStatus | null> => {
    const found = await wait.client.jobCalls.run(call, () => findJob(call, { ...wait, job }))
    job = pinJob(job, found)
    wait.onWaiting(`Its state is "${found.status.state}".`)
    return isDone(found.status) ? found.status : null
  }
  return poll(wait, step, options)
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

async function runWait<T extends object>(
  { client, topic }: Pick<JobRequest, 'client' | 'topic'>,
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
  const outcome = await attemptWithin(whole, timeoutMs, (call, signal) =>
    call.abort.step(() => run({ client, topic, queue, call, signal, onWaiting })),
  ).finally(() => client.jobWaits.count--)
  if (!(outcome instanceof VltavaError)) return outcome
  if (outcome.code !== 'REQUEST_TIMED_OUT') throw outcome
  const detail = `${method}: waited ${timeoutMs} ms for the job. This timeout does not cancel it. ${reason}`
  throw new VltavaError(outcome.code, detail)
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

function failedError(letter: DeadLetterInfo): VltavaError {
  const { name, message } = letter.error
  const detail = `Job ${jobName(letter)} failed in attempt ${letter.attempts}, and is a dead letter: ${name === null ? '' : `${name}: `}${message}`
  return new VltavaError('JOB_FAILED', detail, { cause: letter.error })
}
