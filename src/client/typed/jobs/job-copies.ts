// Finds the copies of one failed job: its dead letter, and its "replays", which are the records that a replay of that dead letter has put
// into the queue's retry topic. The leaders of those topics do the search, so that the client's cost does not grow with the failures of
// other jobs.
//
// A *queue* is a share group, so its name is a group id, and a *job* is one of its records. A job is identified by its topic, partition,
// offset and timestamp. A letter's `source` names the job that failed. A letter is *pending* until an operator replays or skips it.
import { findJobCopies } from '../../../formats/protocol/queue-jobs.ts'
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import { type DeadLetterInfo, retryTopicName } from '../../../model/queues/dead-letter-format.ts'
import type { JobAddress } from '../../admin/queues/job-calls.ts'
import { jobName } from '../../admin/queues/queue-text.ts'
import { toLeader } from '../../cluster/call.ts'
import {
  clusterCall,
  type DeadLetter,
  type DeadLetterCall,
  type DeadLetterHost,
  fetchStableOffsets,
  findTopic,
  startLetterCall,
  startScan,
} from '../../dead-letters/letter-scan.ts'
import { requireAllLetters } from '../../dead-letters/replay-result.ts'
import { requireComplete, TRANSACTION_WAIT_MS } from '../../reads/transaction-wait.ts'

const CALL_NAME = 'the search for a job'

export type TimedAddress = JobAddress & { readonly timestampMs: number }

interface JobSearch {
  readonly client: DeadLetterHost
  readonly queue: string
  readonly signal: AbortSignal
}

interface SearchedRange {
  readonly topic: string
  readonly partition: PartitionIndex
  readonly from: Offset
  readonly to: Offset
}

/** The job's dead letter, unless it was replayed or skipped. */
export async function findLetter(
  search: JobSearch,
  job: TimedAddress,
  topic: string,
): Promise<DeadLetterInfo | null> {
  const call = startLetterCall(search.client, search.signal, CALL_NAME)
  for await (const { source, isPending } of lettersOfJob(call, { ...search, job, topic }))
    if (isPending) return source
  return null
}

/**
 * Yields the job's letters in a dead-letter topic. A job has several if its replays have failed too.
 * @param query `all` also searches the part of the topic that replays have passed
 */
export async function* lettersOfJob(
  call: DeadLetterCall,
  query: {
    readonly queue: string
    readonly job: TimedAddress
    readonly topic: string
    readonly all?: boolean
  },
): AsyncGenerator<DeadLetter> {
  const { queue, job, topic, all } = query
  // The scan fixes the end offset of each partition, and has the `committedOffset` up to which replays have handled its letters.
  const scan = await startScan(call, await findTopic(call, topic), TRANSACTION_WAIT_MS)
  for (const scanned of scan.partitions) {
    const { partition, committedOffset, logStartOffset, endOffset } = scanned
    const from = all ? logStartOffset : Math.max(committedOffset, logStartOffset)
    const copies = await fetchCopies(call, queue, job, { topic, partition, from, to: endOffset })
    // Read only the offsets that the leader has found. The scan tells whether a letter is still pending.
    for (const { offset } of copies)
      for await (const { letters } of scan.pages(scanned, { from: offset, to: offset + 1 }))
        yield* letters.filter(({ source }) => isCopyOf(source, queue, job))
  }
  // Throws TRANSACTION_STILL_OPEN if an open transaction has hidden letters from the scan.
  requireAllLetters(scan.heldBack)
}

/** The job's records in the retry topic of its queue, the oldest first. */
export async function findReplays(search: JobSearch, job: TimedAddress): Promise<TimedAddress[]> {
  const call = startLetterCall(search.client, search.signal, CALL_NAME)
  const topic = retryTopicName(job.topic, search.queue)
  const { logs, blocked } = await fetchStableOffsets(call, await findTopic(call, topic), TRANSACTION_WAIT_MS)
  // Throws TRANSACTION_STILL_OPEN if a transaction that outlasted the wait hides records.
  requireComplete(blocked)
  const found = await Promise.all(
    Array.from(logs, ([partition, { logStartOffset: from, lastStableOffset: to }]) =>
      fetchCopies(call, search.queue, job, { topic, partition, from, to }),
    ),
  )
  return found.flat().toSorted((a, b) => a.timestampMs - b.timestampMs)
}

async function fetchCopies(
  call: DeadLetterCall,
  groupId: string,
  job: TimedAddress,
  { topic, partition, from, to }: SearchedRange,
): Promise<TimedAddress[]> {
  const copies: TimedAddress[] = []
  for (let fromOffset = from; fromOffset < to; ) {
    const request = { groupId, partition, job, fromOffset, endOffset: to }
    const page = await clusterCall(call).exchange(
      toLeader(topic, partition),
      ({ send, target: { topicId } }) => send(findJobCopies, { ...request, topicId }),
    )
    copies.push(...page.copies.map((copy) => ({ topic, partition, ...copy })))
    fromOffset = page.nextOffset
  }
  return copies
}

function isCopyOf(source: DeadLetterInfo | null, queue: string, job: TimedAddress): boolean {
  return source?.group === queue && source.timestampMs === job.timestampMs && jobName(source) === jobName(job)
}
