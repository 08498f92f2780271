// Finds single dead letters, whether or not they are pending: by their position, or by the job that failed.
import { attemptWithin, startCall } from '../../src/client/admin/admin-call.ts'
import { jobName, parseJobName } from '../../src/client/admin/queues/queue-text.ts'
import type { DeadLetter, DeadLetterPosition } from '../../src/client/browser.ts'
import { Client } from '../../src/client/client.ts'
import {
  type DeadLetterCall,
  findTopic,
  startLetterCall,
  startScan,
} from '../../src/client/dead-letters/letter-scan.ts'
import { requireAllLetters } from '../../src/client/dead-letters/replay-result.ts'
import { lettersOfJob, type TimedAddress } from '../../src/client/typed/jobs/job-copies.ts'
import { VltavaError } from '../../src/model/errors.ts'
import { parseReplayedRecord } from '../../src/model/queues/dead-letter-format.ts'

/** A leader's first search for a job reads its whole partition of the dead-letter topic. */
const LOOKUP_TIMEOUT_MS = 30_000
/** A job gets another letter each time that its replay fails. */
const JOB_LETTERS_MAX = 100

export interface FailedJob extends TimedAddress {
  readonly queue: string
  /** Whether it is the copy of a dead letter in the queue's retry topic. */
  readonly isReplay: boolean
}

/** The query parameters with which the view of a dead-letter topic shows only the letters of this job. */
export function failedJobToQuery(job: FailedJob): Readonly<Record<string, string>> {
  return {
    queue: job.queue,
    [job.isReplay ? 'replayed-job' : 'job']: jobName(job),
    sent: String(job.timestampMs),
  }
}

export function failedJobFromQuery(query: URLSearchParams): FailedJob | null {
  const address = parseJobName(query.get('job') ?? query.get('replayed-job') ?? '')
  const [queue, timestampMs] = [query.get('queue'), Number(query.get('sent') ?? Number.NaN)]
  if (address === null || !queue || !Number.isSafeInteger(timestampMs)) return null
  return { ...address, timestampMs, queue, isReplay: !query.has('job') }
}

/** Returns the result, or why there is none. */
export function attemptLetterCall<Result>(
  client: Client,
  timeoutMs: number,
  read: (call: DeadLetterCall) => Promise<Result>,
): Promise<Result | VltavaError> {
  const context = Client.contextOf(client)
  const name = 'the search for dead letters'
  return attemptWithin(startCall(context, {}, name), timeoutMs, (_, signal) =>
    read(
      startLetterCall(
        { context, admin: client.admin, read: (options) => client.read(options) },
        signal,
        name,
      ),
    ),
  )
}

async function lookUp<Result>(
  client: Client,
  read: (call: DeadLetterCall) => Promise<Result>,
): Promise<Result> {
  const result = await attemptLetterCall(client, LOOKUP_TIMEOUT_MS, read)
  if (result instanceof VltavaError) throw result
  return result
}

export function findLetterAt(
  client: Client,
  topic: string,
  { partition, offset }: DeadLetterPosition,
): Promise<DeadLetter | undefined> {
  return lookUp(client, async (call) => {
    const scan = await startScan(call, await findTopic(call, topic))
    const scanned = scan.partitions[partition]
    if (scanned === undefined) return undefined
    if (offset >= scanned.endOffset && scanned.isHeldBack) requireAllLetters(scan.heldBack)
    const range = { from: offset, to: Math.min(offset + 1, scanned.endOffset) }
    for await (const { letters } of scan.pages(scanned, range)) return letters[0]
    return undefined
  })
}

/** Returns the latest letters of the job, the newest first. */
export function findJobLetters(
  client: Client,
  topic: string,
  failed: FailedJob,
): Promise<readonly DeadLetter[]> {
  return lookUp(client, async (call) => {
    const job = await originalOf(call, failed)
    const letters: DeadLetter[] = []
    for await (const letter of lettersOfJob(call, { queue: failed.queue, job, topic, all: true })) {
      letters.push(letter)
      letters.sort((a, b) => b.timestampMs - a.timestampMs || b.offset - a.offset).splice(JOB_LETTERS_MAX)
    }
    return letters
  })
}

/** The letter of a replay that has failed names the job that failed first. */
async function originalOf({ read, abort }: DeadLetterCall, job: FailedJob): Promise<TimedAddress> {
  const { topic, partition, offset, timestampMs, isReplay } = job
  if (!isReplay) return job
  const [record] = (await abort.step(() => read({ topic, partition, from: offset, limit: 1 }))).records
  const isSame = record?.offset === offset && record.timestampMs === timestampMs
  return (isSame && parseReplayedRecord(record)) || job
}
