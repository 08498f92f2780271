// Reads a dead-letter topic up to the end offsets that it had when the scan began, and tells which letters are *pending*: neither replayed
// nor skipped yet. A *replay* is an operator's call that copies letters to a topic from which they are handled again.
//
// Replays store their progress as committed offsets of *progress groups*: one for the whole dead-letter topic, and one for each *source*
// (the topic and group that a letter failed in). A letter is pending unless it is before the offset of either group, or has a *mark*, which
// records a single letter that was done out of order. Marks are stored in the metadata of the committed offsets of the topic's progress
// group. Each has its letter's leader epoch, so it does not hide another letter that gets the same offset after the log has lost records.

import { InterruptibleSleep } from '../../base/async/waiting.ts'
import { fetchPositions } from '../../formats/protocol/groups.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex } from '../../model/ids.ts'
import { hasKeyIndex, isErasure } from '../../model/keys.ts'
import { DEAD_LETTER_SOURCES_MAX } from '../../model/limits.ts'
import {
  type DeadLetterInfo,
  parseDeadLetter,
  sourceProgressGroup,
  topicProgressGroup,
} from '../../model/queues/dead-letter-format.ts'
import type { Admin } from '../admin/admin.ts'
import { Call, fetchTopic } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { Coordinator } from '../cluster/coordinator.ts'
import { endOffsetQueries, fetchOffsets, type PartitionOffsets } from '../cluster/partition-offsets.ts'
import { CallAbort } from '../common/abort.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { cachingTopicLookup, findErasedCopies, type TopicLookup } from '../keys/erasures.ts'
import { type BlockedPartition, findBlockedPartitions } from '../reads/transaction-wait.ts'
import type { ReadResult } from '../session/one-shot-reader.ts'
import type { ReadOptions } from '../session/read-options.ts'
import type { DeadLetterPosition, Selection } from './dead-letter-options.ts'

/** A replay commits one transaction for each page. */
const PAGE_RECORDS = 500
/** The least that a read can ask for. It returns its first batch whatever the size. */
const ONE_LETTER_READ_BYTES = 1024

const MARKS_PREFIX = 'done:'

/** A record of a dead-letter topic. Its `topic`, `partition`, `offset` and `timestampMs` are those in that topic. */
export interface DeadLetter extends ConsumerRecord {
  /** Where the record came from and why it failed; null for a record that has no dead-letter headers. */
  readonly source: DeadLetterInfo | null
  /** Whether the letter is yet to be replayed or skipped. */
  readonly isPending: boolean
}

/** The parts of the client that dead-letter calls use. */
export interface DeadLetterHost {
  readonly context: ClientContext
  readonly admin: Admin
  readonly read: (options: ReadOptions) => Promise<ReadResult>
}

export interface DeadLetterCall extends DeadLetterHost {
  readonly abort: CallAbort
}

export function startLetterCall(
  { context, admin, read }: DeadLetterHost,
  signal: AbortSignal | null,
  name: string,
): DeadLetterCall {
  return { context, admin, read, abort: new CallAbort(context.abortListeners, signal, name) }
}

/**
 * The marks of one partition, with the leader epoch of each letter. An operator can replay or skip a single letter while an earlier one of
 * the same source is still pending, and no committed offset can express that.
 */
type LetterMarks = ReadonlyMap<Offset, LeaderEpoch>

export interface ScannedPartition {
  readonly partition: PartitionIndex
  readonly logStartOffset: Offset
  /** The committed offset of the topic's progress group; 0 if it has none. */
  readonly committedOffset: Offset
  readonly marks: LetterMarks
  /** The last stable offset. */
  readonly endOffset: Offset
  /** Whether an open transaction hides records that were stored before the scan began. */
  readonly isHeldBack: boolean
}

/** Part of the results of dead-letter calls. */
export interface MaybeHeldBack {
  /** Where open transactions begin in the dead-letter topic. The letters after these positions are left out. Absent if there are none. */
  readonly heldBackAt?: readonly DeadLetterPosition[]
}

export interface LetterPage {
  readonly letters: readonly DeadLetter[]
  readonly nextOffset: Offset
  /** The number of offsets before this page's letters that were deleted while they were pending. */
  readonly expired: number
}

type CommittedOffsets = ReadonlyMap<PartitionIndex, ProgressOffset>

export interface ProgressOffset {
  readonly offset: Offset
  readonly metadata?: string | undefined
}

/**
 * Begins a scan. It fetches the progress before the end offsets, so that a concurrent replay cannot appear to be beyond the end.
 * A replay commits its progress in transactions, and this function does not wait for the offsets of a transaction that is still open. A new
 * replay misses no progress by that. All replays of a topic share one transactional id, and each but a dry run takes that id before it
 * scans, which completes the previous replay's last transaction in every partition.
 * @param waitMs how long to wait for open transactions that hide letters in the dead-letter topic
 */
export async function startScan(call: DeadLetterCall, topic: TopicView, waitMs = 0): Promise<LetterScan> {
  const group = topicProgressGroup(topic.name)
  const committed = await fetchCommittedOffsets(call, topic, group)
  const { logs, blocked } = await fetchStableOffsets(call, topic, waitMs)
  const heldBack = new Set(blocked.map(({ partition }) => partition))
  const partitions = topic.partitions.map(({ partition }): ScannedPartition => {
    const { logStartOffset, lastStableOffset: endOffset, logEndOffset } = logs.get(partition)!
    const { offset: committedOffset = 0, metadata } = committed.get(partition) ?? {}
    const progress = { committedOffset, marks: decodeMarks(metadata) }
    if (committedOffset <= logEndOffset)
      return { partition, logStartOffset, ...progress, endOffset, isHeldBack: heldBack.has(partition) }
    const detail = `Replay has reached offset ${committedOffset} in partition ${partition} of "${topic.name}", but the log lost records and ends at ${logEndOffset}. Choose where to continue: vltava group reset ${group} --topic ${topic.name}/${partition} --to beginning`
    throw new VltavaError('LOG_TRUNCATED', detail)
  })
  return new LetterScan(call, topic, partitions)
}

export class LetterScan {
  readonly partitions: readonly ScannedPartition[]
  /** Whether the dead-letter topic, or the source topic of a letter so far, has a key index. If so, unread letters may be erased too. */
  hasIndexedTopic = false
  readonly #lookUp: TopicLookup
  readonly #call: DeadLetterCall
  readonly #topic: TopicView
  readonly #sourceOffsets = new Map<string, CommittedOffsets>()

  constructor(call: DeadLetterCall, topic: TopicView, partitions: readonly ScannedPartition[]) {
    this.#call = call
    this.#topic = topic
    this.partitions = partitions
    this.#lookUp = cachingTopicLookup(topic)
  }

  get heldBack(): MaybeHeldBack {
    const heldBackAt = this.partitions
      .filter(({ isHeldBack }) => isHeldBack)
      .map(({ partition, endOffset }) => ({ partition, offset: endOffset }))
    return heldBackAt.length === 0 ? {} : { heldBackAt }
  }

  /**
   * Reads from `from` up to `to`. Offsets that were deleted, before the scan or during it, give a page without letters. Erased letters are
   * left out. With a `selection`, only the selected letters are checked for that, so that an unavailable source topic does not hold up the
   * letters of other sources.
   */
  async *pages(
    scanned: ScannedPartition,
    { from, to, selection }: { readonly from: Offset; readonly to: Offset; readonly selection?: Selection },
  ): AsyncGenerator<LetterPage> {
    const { partition, committedOffset, logStartOffset, marks } = scanned
    let startOffset = logStartOffset
    for (let offset = from; offset < to; ) {
      if (offset < startOffset) {
        const nextOffset = Math.min(startOffset, to)
        yield {
          letters: [],
          nextOffset,
          expired: countUnmarked(marks, Math.max(offset, committedOffset), nextOffset),
        }
        offset = nextOffset
        continue
      }
      const page = await this.#read(partition, offset, to - offset === 1)
      if (typeof page === 'number') {
        startOffset = page
        continue
      }
      const letters: DeadLetter[] = []
      const records = page.records.filter((record) => record.offset < to)
      const isWanted = (record: ConsumerRecord): boolean =>
        selection === undefined || isSelected(parseDeadLetter(record), selection)
      const erased = await this.findErased(records.filter(isWanted))
      // The topic's own erasure markers are left out too. But if a handler has failed on a marker, the dead letter of that is kept.
      for (const record of records)
        if (!erased.has(record) && !(isErasure(record) && parseDeadLetter(record) === null))
          letters.push(await this.#toLetter(record, scanned))
      // This may pass `to`, so that the progress does not stop before the marker of the last letter's transaction.
      offset = page.records[records.length]?.offset ?? page.nextOffset
      yield { letters, nextOffset: offset, expired: 0 }
    }
  }

  /**
   * Returns the records whose key was erased. Erasing a key appends a marker to its topic, but the brokers remove the copies in dead-letter
   * topics only later. Without those, a scan already sees the topic as it will be then.
   * @throws VltavaError if a source topic with a key index is unavailable
   */
  findErased(records: readonly ConsumerRecord[]): Promise<ReadonlySet<ConsumerRecord>> {
    return findErasedCopies(clusterCall(this.#call), records, async (...query) => {
      const topic = await this.#lookUp(...query)
      this.hasIndexedTopic ||= topic !== null && hasKeyIndex(topic.allConfigs)
      return topic
    })
  }

  /** Returns a page that makes progress, or the new log start offset if retention has deleted `from`. */
  async #read(
    partition: PartitionIndex,
    from: Offset,
    wantsOneLetter: boolean,
  ): Promise<ReadResult | Offset> {
    const { abort, read } = this.#call
    const { name: topic } = this.#topic
    try {
      const size = wantsOneLetter ? { maxBytes: ONE_LETTER_READ_BYTES } : {}
      const page = await abort.step(() => read({ topic, partition, from, limit: PAGE_RECORDS, ...size }))
      if (page.nextOffset > from) return page
    } catch (thrown) {
      if (toVltavaError(thrown).code !== 'OFFSET_OUT_OF_RANGE') throw thrown
      const { logStartOffset } = (await fetchLogOffsets(this.#call, this.#topic)).get(partition)!
      if (logStartOffset > from) return logStartOffset
    }
    const detail = `Partition ${partition} of "${topic}" lost its records from offset ${from} while they were being read. Try again.`
    throw new VltavaError('LOG_TRUNCATED', detail)
  }

  async #toLetter(record: ConsumerRecord, { committedOffset, marks }: ScannedPartition): Promise<DeadLetter> {
    const { topic, partition, offset, leaderEpoch, timestampMs, key, value, headers } = record
    const source = parseDeadLetter(record)
    const isPending =
      offset >= committedOffset &&
      marks.get(offset) !== leaderEpoch &&
      (source === null || offset >= ((await this.#offsetsOfSource(source)).get(partition)?.offset ?? 0))
    return { topic, partition, offset, leaderEpoch, timestampMs, key, value, headers, source, isPending }
  }

  async #offsetsOfSource(source: DeadLetterInfo): Promise<CommittedOffsets> {
    const group = sourceProgressGroup(this.#topic.name, source)
    const known = this.#sourceOffsets.get(group)
    if (known !== undefined) return known
    if (this.#sourceOffsets.size >= DEAD_LETTER_SOURCES_MAX) {
      const detail = `The pending letters of "${this.#topic.name}" name more than ${DEAD_LETTER_SOURCES_MAX} pairs of source topic and group. Replay or skip them in several runs.`
      throw new VltavaError('POLICY_VIOLATION', detail)
    }
    const offsets = await fetchCommittedOffsets(this.#call, this.#topic, group)
    this.#sourceOffsets.set(group, offsets)
    return offsets
  }
}

/** A null `topic` or `group` matches any. A record that is no dead letter is in every selection, so that no filter hides it. */
export function isSelected(source: DeadLetterInfo | null, { topic, group }: Selection): boolean {
  return (
    source === null || ((topic ?? source.topic) === source.topic && (group ?? source.group) === source.group)
  )
}

/** Begins one step of the call, with the client's default timeout. */
export function clusterCall({ context, abort }: DeadLetterCall): Call {
  return new Call(context, undefined, abort)
}

export async function findTopic(call: DeadLetterCall, name: string): Promise<TopicView> {
  return (await fetchTopic(clusterCall(call), name)).topic
}

/** Waits for the transactions that are open now. `blocked` has the partitions in which one stays open. */
export async function fetchStableOffsets(
  call: DeadLetterCall,
  topic: TopicView,
  waitMs: number,
): Promise<{
  readonly logs: ReadonlyMap<PartitionIndex, PartitionOffsets>
  readonly blocked: readonly BlockedPartition[]
}> {
  const { clock } = call.context.environment
  let logs: ReadonlyMap<PartitionIndex, PartitionOffsets> = new Map()
  const blocked = await findBlockedPartitions({
    topic: topic.name,
    timeoutMs: waitMs,
    clock,
    async lookUp() {
      logs = await fetchLogOffsets(call, topic)
      return logs
    },
    sleep: (delayMs) => call.abort.step(() => new InterruptibleSleep(clock).sleep(delayMs)),
  })
  return { logs, blocked }
}

function fetchLogOffsets(
  call: DeadLetterCall,
  topic: TopicView,
): Promise<ReadonlyMap<PartitionIndex, PartitionOffsets>> {
  return fetchOffsets(clusterCall(call), topic.name, {
    queriesFor: () => endOffsetQueries(topic),
    isolation: 'read_uncommitted',
  })
}

async function fetchCommittedOffsets(
  call: DeadLetterCall,
  { topicId, partitions }: TopicView,
  groupId: string,
): Promise<CommittedOffsets> {
  const request = {
    groupId,
    topics: [{ topicId, partitions: partitions.map(({ partition }) => partition) }],
    requireStable: false,
  }
  const coordinator = new Coordinator(call.context, groupId, { create: false })
  try {
    const body = await clusterCall(call).send(fetchPositions, request, coordinator)
    return new Map(body.positions.map((one) => [one.partition, one]))
  } catch (thrown) {
    if (toVltavaError(thrown).code === 'GROUP_ID_NOT_FOUND') return new Map()
    throw thrown
  } finally {
    coordinator.close()
  }
}

/** Writes each mark as the distance from the previous one: "done:17@2,1,5" marks the offsets 17, 18 and 23 of leader epoch 2. */
export function encodeMarks(marks: LetterMarks): string | undefined {
  const sorted = [...marks].sort(([a], [b]) => a - b)
  const entries = sorted.map(([offset, epoch], i) => {
    const [previousOffset = 0, previousEpoch] = sorted[i - 1] ?? []
    return `${offset - previousOffset}${epoch === previousEpoch ? '' : `@${epoch}`}`
  })
  return entries.length === 0 ? undefined : MARKS_PREFIX + entries.join(',')
}

/** Other metadata, as from a Kafka tool that has reset the group, marks nothing. */
export function decodeMarks(metadata: string | undefined): LetterMarks {
  const marks = new Map<Offset, LeaderEpoch>()
  if (!metadata?.startsWith(MARKS_PREFIX)) return marks
  let [offset, epoch] = [0, -1]
  for (const entry of metadata.slice(MARKS_PREFIX.length).split(',')) {
    const match = /^(\d+)(?:@(-?\d+))?$/.exec(entry)
    if (match === null) return new Map()
    offset += Number(match[1])
    epoch = Number(match[2] ?? epoch)
    marks.set(offset, epoch)
  }
  return marks
}

/** The offset after the last mark; 0 if there is none. */
export function marksEndOffset(marks: LetterMarks): Offset {
  return Math.max(-1, ...marks.keys()) + 1
}

export function countUnmarked(marks: LetterMarks, from: Offset, to: Offset): number {
  return Math.max(0, to - from) - [...marks.keys()].filter((offset) => offset >= from && offset < to).length
}
