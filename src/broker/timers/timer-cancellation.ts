// Ends pending timers of one partition of the timer topic on request: a single timer by its id, or all timers of a key whose records are
// being erased. A *timer* is a record that waits there until it is due, and is then published to its target topic. It may be a *schedule*,
// which repeats, or a delayed *job* of a queue. A job has the random *send id* of the call that sent it, by which a retry of that call is
// recognized.
//
// `log.index` has an entry in memory for each pending timer, with little more than a hash of its id, its offset and its due time. The rest
// must be read from the log. The index reflects the end of the log, including records that are not committed yet.

import { toByteString } from '../../base/bytes.ts'
import { groupBy } from '../../base/collections.ts'
import { cancelled, publishesJob, refusalBy, sendIdOf } from '../../core/timers/publication.ts'
import { buildTombstones, packTimers } from '../../core/timers/stored-timer.ts'
import { CANCELLED, type IndexedTimer, KeySearch } from '../../core/timers/timer-table.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { eraseTimers } from '../../formats/protocol/peer/erasure.ts'
import type { cancelPendingTimer } from '../../formats/protocol/timers.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { TIMER_ROUND_MAX } from '../../model/limits.ts'
import { type TimerContext, toTargetTopic } from './timer-context.ts'
import type { ReadTimer, TimerLog } from './timer-log.ts'

export type TimerCancellationResponse = ResponseOf<typeof cancelPendingTimer>

/**
 * Serves `cancel-timer`. Unlike a cancellation that is produced, it reports whether it was in time.
 * That takes no clock: a publication begins with an append to this partition, so the order of the log decides which came first.
 */
export async function cancelTimerInLog(
  context: TimerContext,
  log: TimerLog,
  { topic, id, dueMs }: RequestOf<typeof cancelPendingTimer>,
): Promise<TimerCancellationResponse> {
  const topicId = context.image().topicIds.get(topic)
  if (topicId === undefined)
    throw new VltavaError('UNKNOWN_TOPIC_ID', `This broker knows no topic "${topic}".`)
  const encodedId = context.environment.cpu.encodeUtf8(id)
  let read: ReadTimer | undefined
  // The index can change during a read, so repeat the lookup. There is no await between the last one and the append.
  for (;;) {
    const entry = log.index.find(topicId, encodedId)
    // A cancelled job keeps its entry, with the flag CANCELLED, until it is due.
    const isPending = entry !== null && (entry.flags & CANCELLED) === 0
    if (!isPending || (dueMs !== null && entry.dueMs !== dueMs)) {
      // A deposed leader lacks the newest timers, and a failover could still lose what the index has seen.
      await context.leadership.confirm(log.role)
      await log.whenCommitted(log.index.endOffset)
      return { outcome: isPending ? 'replaced' : 'not-found' }
    }
    if (read?.entry.offset === entry.offset) return await endTimer(context, log, read)
    const { timers, unreadable } = await log.readTimers([entry])
    if (unreadable.length > 0) throw unreadable[0]!.error
    read = timers[0]
  }
}

/** Also ends a timer whose publication has begun, because that may fail, and would then be repeated. Appends before its first await. */
async function endTimer(
  { environment: { cpu, clock }, timerClock }: TimerContext,
  log: TimerLog,
  { entry, timer }: ReadTimer,
): Promise<TimerCancellationResponse> {
  const isPublishing = timer.job?.state === 'publishing' || log.index.isBeingPublished(entry)
  // `delayStartMs` is the current time as the controllers have confirmed it, or null if they never have.
  const timestampMs = timerClock.delayStartMs() ?? Math.max(0, Math.ceil(clock.wallMs()))
  // A delayed job keeps its send id, so that its status reports the cancellation and a retry of its send stores nothing.
  await log.commit(
    timer.job?.state === 'pending'
      ? packTimers([{ timer: cancelled(timer, sendIdOf(timer), timestampMs), timestampMs }], cpu).map(
          (builder) => builder.build(),
        )
      : [buildTombstones([timer.storedKey], timestampMs, cpu)],
  )
  // A schedule has ended even if one last run follows.
  return { outcome: isPublishing && timer.schedule === undefined ? 'too-late' : 'cancelled' }
}

/** The entries of the index that are searched in one turn of the event loop, which takes one or two milliseconds. */
const SEARCH_STEP_ENTRIES = 200_000
/** The timers of one topic that a request reads. It reports the keys of the others as remaining. */
const READ_TIMERS_MAX = 4 * TIMER_ROUND_MAX

type Request = RequestOf<typeof eraseTimers>
type Item = Request['items'][number]
export type KeyTimersResponse = ResponseOf<typeof eraseTimers>

/**
 * Serves `erase-timers`: before a key is erased, this ends the timers that would publish a record with
 * that key (ADR 117). The index has a hash of each timer's target key, so only the timers that are about to end are read from the log.
 *
 * Each item of a request names a key, and may end only timers below its offset `endBelow`, so that a late request spares newer timers. An
 * item is reported as remaining if its key may still have a timer, and the caller then repeats it.
 */
export async function endKeyTimers(
  context: TimerContext,
  log: TimerLog,
  { items }: Request,
): Promise<KeyTimersResponse> {
  // Prove first that this broker still leads, because a deposed leader lacks the newest timers.
  await context.leadership.confirm(log.role)
  const remaining = new Set<Item>()
  for (const [topicId, ofTopic] of groupBy(items, ({ topicId }) => topicId))
    for (const item of await new TopicErasure(context, log, topicId, ofTopic).run()) remaining.add(item)
  // A failover could still lose a tombstone or a transaction's marker that the index has seen.
  const { endOffset } = log.index
  await log.whenCommitted(endOffset)
  return { remaining: items.map((item) => remaining.has(item)), endOffset }
}

class TopicErasure {
  readonly #context: TimerContext
  readonly #log: TimerLog
  readonly #topicId: TopicId
  readonly #itemsByHash: ReadonlyMap<number, readonly Item[]>
  readonly #remaining = new Set<Item>()

  constructor(context: TimerContext, log: TimerLog, topicId: TopicId, items: readonly Item[]) {
    this.#context = context
    this.#log = log
    this.#topicId = topicId
    this.#itemsByHash = groupBy(items, ({ key }) => log.index.hashOfKey(key))
  }

  /** Resolves to the items that must be repeated. */
  async run(): Promise<ReadonlySet<Item>> {
    // In the order of the log, neighbours share a read.
    let unread = (await this.#search()).sort((a, b) => a.offset - b.offset)
    while (unread.length > 0) {
      // One call deals with only the first `count` entries. It leaves out timers that were replaced and compacted away.
      const { timers, unreadable, count } = await this.#log.readTimers(unread)
      for (const { entry } of unreadable) this.#repeatItemsOf(entry)
      for (const entry of unread.slice(0, count)) this.#repeatIfReplaced(entry)
      await this.#end(timers)
      unread = unread.slice(count)
    }
    // Timers that are being published make their items remain. The index may no longer have them, because a cancellation can come too late.
    for (const entry of this.#log.publishing(this.#topicId)) this.#repeatItemsOf(entry)
    return this.#remaining
  }

  /**
   * Finds the index entries that an item may end. An entry stays in place when its timer is written again, so the search misses none while
   * the index changes.
   */
  async #search(): Promise<IndexedTimer[]> {
    const { clock } = this.#context.environment
    const search = new KeySearch(this.#itemsByHash.keys())
    const found: IndexedTimer[] = []
    const visit = (entry: IndexedTimer): void => {
      if (!this.#itemsOf(entry).some((item) => this.#covers(item, entry))) return
      if (found.length < READ_TIMERS_MAX) found.push(entry)
      else this.#repeatItemsOf(entry)
    }
    // Each call of `search` goes on where the last one stopped, and returns whether entries are left.
    while (this.#log.index.tables.get(this.#topicId)?.search(search, SEARCH_STEP_ENTRIES, visit)) {
      await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
      if (this.#log.hasEnded) throw new VltavaError('NOT_COORDINATOR')
    }
    return found
  }

  /**
   * Whether the item may end the timer, which requires that the timer lies below `endBelow`. An item whose `endBelow` is null ends nothing,
   * and is reported as remaining if its key may have a timer.
   * A timer from `endBelow` on is normally newer than the erasure, and is spared. But a broker sometimes writes an old timer again at a new
   * offset, and any record below `copiedBelow` may be such a copy. So if `copiedBelow` is beyond `endBelow`, the item remains.
   */
  #covers(item: Item, { offset }: IndexedTimer): boolean {
    const { endBelow } = item
    if (endBelow !== null && offset < endBelow) return true
    if (endBelow === null || this.#log.copiedBelow > endBelow) this.#remaining.add(item)
    return false
  }

  /** If the timer was written again since the search, the record that was read is outdated, so its items remain. */
  #repeatIfReplaced(entry: IndexedTimer): void {
    const current = this.#current(entry)
    if (current === null || current.offset === entry.offset) return
    for (const item of this.#itemsOf(current)) if (this.#covers(item, current)) this.#remaining.add(item)
  }

  /**
   * Ends the timers: a pending job is stored as cancelled, and any other timer gets a tombstone. It appends before its first await, so that
   * the index is still as it was checked.
   */
  async #end(read: readonly ReadTimer[]): Promise<void> {
    const { environment, timerClock } = this.#context
    const { cpu, clock } = environment
    const timestampMs = timerClock.delayStartMs() ?? Math.max(0, Math.ceil(clock.wallMs()))
    const tombstones: Uint8Array[] = []
    const jobs: Parameters<typeof packTimers>[0][number][] = []
    for (const stored of read) {
      const { entry, timer } = stored
      if (this.#current(entry)?.offset !== entry.offset) continue
      const key = toByteString(timer.key!)
      if (!this.#itemsOf(entry).some((item) => toByteString(item.key) === key && this.#covers(item, entry)))
        continue
      // An open transaction may replace the timer by one for another key, and a tombstone would override that one too.
      if (this.#log.index.mayGetAnotherKey(entry) || this.#mayStillArrive(stored)) this.#repeatItemsOf(entry)
      // As after a cancellation, the job's send id stays, so that a retry of the send stores nothing.
      else if (timer.job?.state === 'pending')
        jobs.push({ timer: cancelled(timer, sendIdOf(timer), timestampMs), timestampMs })
      else tombstones.push(timer.storedKey)
    }
    await this.#log.commit([
      ...(tombstones.length === 0 ? [] : [buildTombstones(tombstones, timestampMs, cpu)]),
      ...packTimers(jobs, cpu).map((builder) => builder.build()),
    ])
  }

  /**
   * Whether an append of the job may be in flight, also from a deposed leader. Nothing can recall it, so the dispatcher must finish the
   * publication, which makes that append a duplicate. Before such an append, a job's timer is marked as `publishing`, and a schedule's
   * timer is written again with a timestamp at or after its due time.
   */
  #mayStillArrive({ entry, timer, timestampMs }: ReadTimer): boolean {
    const { environment, newestImage } = this.#context
    // Only a delayed job, or a schedule with `skipIfUnfinished`, publishes a job.
    if (!publishesJob(timer, environment.cpu)) return false
    const isMarked = timer.job === undefined ? timestampMs >= timer.dueMs : timer.job.state === 'publishing'
    const topic = newestImage().topics.get(entry.topicId)
    // `refusalBy` is null if the target topic would accept the record's partition, key and size.
    return isMarked && topic !== undefined && refusalBy(toTargetTopic(topic), timer, environment.cpu) === null
  }

  #current(entry: IndexedTimer): IndexedTimer | null {
    return this.#log.index.tables.get(this.#topicId)?.get(entry) ?? null
  }

  #itemsOf({ keyHash }: Pick<IndexedTimer, 'keyHash'>): readonly Item[] {
    return this.#itemsByHash.get(keyHash) ?? []
  }

  /** Reports the items of this timer's key as remaining. */
  #repeatItemsOf(entry: Pick<IndexedTimer, 'keyHash'>): void {
    for (const item of this.#itemsOf(entry)) this.#remaining.add(item)
  }
}
