// The polling steps with which a wait for a result (job-result-wait.ts) tracks its job: from the timer of a delayed job, through its queue,
// to its dead letter. If that letter is replayed, the wait goes on with the "replay", which is the job's copy in the retry topic.
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import { type DeadLetterInfo, retryTopicName } from '../../../model/queues/dead-letter-format.ts'
import type { JobState } from '../../../model/queues/job-states.ts'
import { PUBLISHED_TIMER_HEADERS } from '../../../model/timers/timer-headers.ts'
import { fetchJob, isQueueMissing, type JobAddress, topicIdOf } from '../../admin/queues/job-calls.ts'
import { fetchQueue } from '../../admin/queues/queue-description.ts'
import { JOB_STATE_TEXTS, jobName } from '../../admin/queues/queue-text.ts'
import { type Call, fetchTopic } from '../../cluster/call.ts'
import type { Consumer } from '../../consumer/consumer.ts'
import type { ConsumerOptions } from '../../consumer/consumer-options.ts'
import type { DeadLetterHost } from '../../dead-letters/letter-scan.ts'
import { isOutage } from '../../groups/outages.ts'
import type { JobCallLanes } from './job-call-lanes.ts'
import { findLetter, findReplays } from './job-copies.ts'
import type { JobIdentity } from './job-result-format.ts'
import type { DelayedJob } from './job-result-options.ts'
import { scanTopic } from './job-scan.ts'

/**
 * The pause between polls doubles from this minimum to the maximum below. A result arrives through a fetch of its own, so the pauses delay
 * only the news that there is none.
 */
const POLL_MIN_MS = 100
const POLL_MAX_MS = 3_000
const IMMINENT_POLL_MIN_MS = 2
/** With many waits, each polls less often, so that a client makes about 200 polls a second. */
const POLL_SPACING_MS = 5

const ENDED_STATES: ReadonlySet<JobState> = new Set(['finished', 'deleted', 'no-record'])

/** What a wait for a job needs of its client. */
export interface JobClient extends DeadLetterHost {
  readonly jobCalls: JobCallLanes
  /** The number of waits in progress, and how many of them keep a fetch open for their result. */
  readonly jobWaits: { count: number; followingCount: number }
  readonly createConsumer: (options: ConsumerOptions) => Consumer
}

export interface JobWait {
  readonly client: JobClient
  readonly topic: string
  readonly queue: string
  /** Its signal is `signal`, which aborts when the wait ends. */
  readonly call: Call
  readonly signal: AbortSignal
  /** Gets the latest reason to keep waiting, for the message of a timeout. */
  readonly onWaiting: (reason: string) => void
}

export interface PollOptions {
  /** Whether the step is expected to succeed within a few round trips. */
  readonly isImminent?: boolean
}

/** Repeats the step until it returns something other than null. It waits out an outage. */
export async function poll<T>(
  wait: JobWait,
  step: (call: Call) => Promise<T | null>,
  { isImminent = false }: PollOptions = {},
): Promise<T> {
  for (
    let pauseMs = isImminent ? IMMINENT_POLL_MIN_MS : POLL_MIN_MS;
    ;
    pauseMs = Math.min(2 * pauseMs, POLL_MAX_MS)
  ) {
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
export async function identifyJob(wait: JobWait, job: JobAddress | DelayedJob): Promise<JobIdentity> {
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
    for await (const { partition, offset, timestampMs, headers } of scanTopic(wait, topic, new Date(since))) {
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

/** Resolves once the queue will not deliver this record again, with the reason that it may have no result. */
export async function untilEnded(wait: JobWait, job: JobAddress): Promise<string> {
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
export interface Aftermath {
  /** A copy in the retry topic that the caller has not followed yet. */
  readonly replay: JobAddress | null
  /** A dead letter that is neither replayed nor skipped. */
  readonly letter: DeadLetterInfo | null
}

/** @param followed the names of the replays that have ended */
export function findAftermath(
  wait: JobWait,
  job: JobIdentity,
  followed: ReadonlySet<string>,
): Promise<Aftermath> {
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

export function unavailableError(job: JobAddress, reason: string): VltavaError {
  const detail = `Job ${jobName(job)} has no result, and whether it succeeded is unknown. ${reason}`
  return new VltavaError('RESULT_UNAVAILABLE', detail)
}
