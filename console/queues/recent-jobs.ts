// Finds the jobs that a queue has ended or failed last. Every outcome is the one that the leader of its partition reports.
import { attemptWithin, startCall } from '../../src/client/admin/admin-call.ts'
import { fetchJob } from '../../src/client/admin/queues/job-calls.ts'
import { fetchQueue, retrySources } from '../../src/client/admin/queues/queue-description.ts'
import type { JobAddress, JobPreview, JobStatus } from '../../src/client/browser.ts'
import type { Call } from '../../src/client/cluster/call.ts'
import type { ClientContext } from '../../src/client/cluster/client-context.ts'
import type { TopicPartition } from '../../src/client/common/records.ts'
import { fetchStatuses } from '../../src/client/typed/jobs/job-status.ts'
import { VltavaError } from '../../src/model/errors.ts'
import { plural } from '../ui/format.ts'
import {
  afterRead,
  choosePartitions,
  isUnread,
  type OffsetPage,
  observe,
  type PartitionMemory,
  RECENT_JOBS_MAX,
  recentPages,
} from './recent-partitions.ts'

const TIMEOUT_MS = 10_000
/** A partition without a leader must not use up the time of the others. */
const PARTITION_TIMEOUT_MS = 3_000
/** A broker serves 32 lookups at once, and those of applications matter more. */
const CONCURRENT_REQUESTS_MAX = 6

export interface RecentJob extends JobAddress, Pick<JobStatus, 'state' | 'attempt' | 'lastError'> {
  readonly timestampMs: number
  /** Whether it is the copy of a dead letter in a retry topic. */
  readonly isReplay: boolean
  /** null without `read` on the topic, and undefined if it could not be read. */
  readonly preview?: JobPreview | null
}

export interface RecentJobs {
  /** Newest first, by the timestamps of their records. */
  readonly jobs: readonly RecentJob[]
  /** Why jobs may be missing, in sentences. */
  readonly warnings: readonly string[]
  /** Whether a leader reached its limit of bytes, so that polls are costly. */
  readonly hasLargeRecords: boolean
  /** Whether the list is short although a partition has earlier offsets, as after many aborted or erased records. */
  readonly mayLackOlder: boolean
  readonly poll: number
  readonly memories: ReadonlyMap<string, PartitionMemory>
}

interface PartitionJobs {
  /** Newest first. */
  readonly jobs: readonly RecentJob[]
  readonly hasLargeRecords: boolean
  /** Whether offsets between the pages that were read are left out. */
  readonly hasGap: boolean
}

/** One poll sends a request to the coordinator, up to two for each page of a chosen partition, and one for each job that it lists. */
export async function loadRecentJobs(
  context: ClientContext,
  queue: string,
  last: RecentJobs | null,
): Promise<RecentJobs> {
  const call = startCall(context, { timeoutMs: TIMEOUT_MS }, 'recent jobs')
  const { response } = await fetchQueue(call, queue)
  const poll = last === null ? 0 : last.poll + 1
  const partitions = response.topics.flatMap(({ topic, partitions: all }) =>
    all.flatMap(({ partition, status }) => {
      if (!status?.endOffset) return []
      const name = `${topic}/${partition}`
      return { name, topic, partition, status, memory: observe(last?.memories.get(name), status, poll) }
    }),
  )
  const chosen = choosePartitions(partitions)
  const retryTopics = retrySources(queue, response)
  const results = await attemptAll(call, chosen, (part, one) =>
    readPartition(part, queue, { ...one, isReplay: retryTopics.has(one.topic) }, recentPages(one.status)),
  )
  const found: RecentJob[] = []
  const failures: string[] = []
  let [hasLargeRecords, hasGap] = [false, false]
  for (const [i, one] of chosen.entries()) {
    const result = results[i]!
    if (result instanceof VltavaError) {
      failures.push(`${one.name}: ${result.message}`)
      one.memory = afterRead(one.memory, poll, 'failed')
      continue
    }
    found.push(...result.jobs)
    hasLargeRecords ||= result.hasLargeRecords
    hasGap ||= result.hasGap
    one.memory = afterRead(one.memory, poll, result.jobs[0]?.timestampMs ?? null)
  }
  const unreadCount = partitions.filter((one) => !chosen.includes(one) && isUnread(one.memory)).length
  const warnings = [
    response.hidesTopics && 'ACLs hide topics of this queue, so their jobs are left out.',
    failures.length > 0 && `The jobs of ${plural(failures.length, 'partition')} are left out. ${failures[0]}`,
    unreadCount > 0 &&
      `Each refresh reads ${chosen.length} partitions, so newer jobs in ${plural(unreadCount, 'other partition')} may be missing.`,
    hasGap &&
      'Too many jobs are running or waiting to look at all of them, so newer outcomes may be missing.',
    hasLargeRecords &&
      'A broker could not read all recent jobs at once, as happens with large records. This list may lack some, and is refreshed once a minute.',
  ].filter((text) => typeof text === 'string')
  const newest = found.sort(newestFirst).slice(0, RECENT_JOBS_MAX)
  const jobs = await withPreviews(call.renewed(PARTITION_TIMEOUT_MS), queue, newest)
  const memories = new Map(partitions.map(({ name, memory }) => [name, memory]))
  const mayLackOlder =
    found.length < RECENT_JOBS_MAX && chosen.some((one) => recentPages(one.status).at(-1)![0] !== 0)
  return { jobs, warnings, hasLargeRecords, mayLackOlder, poll, memories }
}

/** Reads the pages until it has enough jobs with an outcome. Pages of large records are costly, so after one it reads only the last. */
async function readPartition(
  call: Call,
  queue: string,
  partition: TopicPartition & Pick<RecentJob, 'isReplay'>,
  pages: readonly OffsetPage[],
): Promise<PartitionJobs> {
  const jobs: RecentJob[] = []
  let [hasLargeRecords, hasGap] = [false, false]
  for (const [i, offsets] of pages.entries()) {
    if (jobs.length >= RECENT_JOBS_MAX) break
    if (hasLargeRecords && i < pages.length - 1) continue
    const page = await readPage(call, queue, partition, offsets)
    jobs.push(...withOutcome(page.statuses, partition.isReplay))
    hasLargeRecords ||= page.hasLargeRecords
    hasGap ||= i > 0 && pages[i - 1]![0] !== offsets.at(-1)! + 1
  }
  return { jobs: jobs.sort(newestFirst), hasLargeRecords, hasGap }
}

/** A leader stops after a few megabytes. It reads the oldest offsets first, so a second request gets as many of the newest. */
async function readPage(
  call: Call,
  queue: string,
  partition: TopicPartition,
  offsets: OffsetPage,
): Promise<{ readonly statuses: readonly JobStatus[]; readonly hasLargeRecords: boolean }> {
  const oldest = await fetchStatuses(call, queue, partition, null, offsets)
  if (oldest.length === offsets.length) return { statuses: oldest, hasLargeRecords: false }
  const rest = offsets.slice(Math.max(oldest.length, offsets.length - oldest.length))
  const newest = await fetchStatuses(call, queue, partition, null, rest)
  return { statuses: [...oldest, ...newest], hasLargeRecords: true }
}

/** An offset without a receipt has no job: it is a transaction marker, or its record was aborted, erased or deleted. */
function withOutcome(statuses: readonly JobStatus[], isReplay: boolean): RecentJob[] {
  return statuses.flatMap(({ receipt, state, attempt, lastError }) =>
    receipt === null || state === 'waiting' || state === 'active'
      ? []
      : { ...receipt, state, attempt, lastError, isReplay },
  )
}

/** Most workers accept the tombstone of an erasure without running their handler, and the queue cannot tell that from a success. */
export function isAcceptedTombstone({ state, preview }: RecentJob): boolean {
  return state === 'succeeded' && preview?.value === null
}

function newestFirst(a: RecentJob, b: RecentJob): number {
  return b.timestampMs - a.timestampMs || b.offset - a.offset || a.partition - b.partition
}

async function withPreviews(call: Call, queue: string, jobs: readonly RecentJob[]): Promise<RecentJob[]> {
  const details = await attemptAll(call, jobs, (part, job) => fetchJob(part, queue, job))
  return jobs.flatMap((job, i) => {
    const detail = details[i]!
    if (detail instanceof VltavaError) return job
    // The record was erased or deleted a moment ago, and its error may quote it.
    return detail.timestampMs === null ? [] : { ...job, preview: detail.preview }
  })
}

async function attemptAll<Item, Result>(
  call: Call,
  items: readonly Item[],
  attempt: (part: Call, item: Item) => Promise<Result>,
): Promise<readonly (Result | VltavaError)[]> {
  const results: (Result | VltavaError)[] = []
  const remaining = items.entries()
  const work = async (): Promise<void> => {
    for (const [i, item] of remaining)
      results[i] = call.isExpired
        ? new VltavaError('REQUEST_TIMED_OUT', 'Other partitions took too long.')
        : await attemptWithin(call, PARTITION_TIMEOUT_MS, (part) => attempt(part, item))
  }
  await Promise.all(Array.from({ length: CONCURRENT_REQUESTS_MAX }, work))
  return results
}
