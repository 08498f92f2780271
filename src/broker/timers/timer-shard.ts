// The timers of one partition of the timer topic, during one leadership. The shard builds the index from the log, and connects its parts:
// the writer appends what clients produce, the dispatcher publishes due timers, and the upkeep does background writes.
//
// A *timer* is a record that waits here until it is due, and is then published to its *target* topic. A *schedule* is a timer that repeats.
// The index is in memory, and has one table of timers for each target. A timer is *blocked* if it is due but could not be published, for
// example because its target did not take it.

import { isOfDeletedUser } from '../../core/timers/schedules.ts'
import { decodeSchedule, idOf, storedDoneUntilMs } from '../../core/timers/stored-timer.ts'
import { TimerIndex } from '../../core/timers/timer-index.ts'
import { CANCELLED, type IndexedTimer, TimerSelection } from '../../core/timers/timer-table.ts'
import { DETAIL_MAX_CHARACTERS, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import type { countTimers, listTimers } from '../../formats/protocol/timers.ts'
import { forEachBatch, RecordCursor } from '../../formats/record/batch-reader.ts'
import type { LeaderAppendResult } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { TIMER_LISTED_KEY_MAX_BYTES, TIMER_TARGETS_PER_PARTITION_MAX } from '../../model/limits.ts'
import { isBeingCreated } from '../../model/object-storage/restore-state.ts'
import type { TransactionMarker } from '../../model/transactions.ts'
import type { Shard } from '../coordinator-runtime/coordinator-shards.ts'
import type { Replay, ShardLoader } from '../coordinator-runtime/shard-loader.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { TimerContext } from './timer-context.ts'
import { TimerDispatcher } from './timer-dispatcher.ts'
import { TimerLog } from './timer-log.ts'
import { TimerUpkeep } from './timer-upkeep.ts'
import { TimerWriter } from './timer-writer.ts'

export type TargetCount = ResponseOf<typeof countTimers>['targets'][number]

interface Loaded {
  readonly log: TimerLog
  readonly dispatcher: TimerDispatcher
  readonly upkeep: TimerUpkeep
}

export class TimerShard implements Shard {
  readonly writer: TimerWriter
  readonly role: LeaderRole
  readonly #context: TimerContext
  readonly #loader: ShardLoader
  readonly #reload: () => void
  /** Only transaction markers are appended during the load. They are applied after it, which is harmless if the load has read them too. */
  readonly #markersDuringLoad: { readonly marker: TransactionMarker; readonly endOffset: number }[] = []
  #loaded: Loaded | null = null

  /** @param reload called when a write fails: the index then has records that the log lacks, and their offsets are used again. */
  constructor(context: TimerContext, loader: ShardLoader, reload: () => void) {
    this.#reload = reload
    this.#context = context
    this.#loader = loader
    this.role = loader.role
    this.writer = new TimerWriter(context, loader)
  }

  /** The shard must be loaded. */
  get log(): TimerLog {
    return this.#loaded!.log
  }

  get sizeBytes(): number {
    return this.#loaded?.log.index.sizeBytes ?? 0
  }

  async load(): Promise<void> {
    const { cpu, random } = this.#context.environment
    const seed = (): [number, number] => [random.u32() | 0, random.u32() | 0]
    const newReplay = (): Replay & { readonly index: TimerIndex } => {
      const index = new TimerIndex(cpu, [seed(), seed(), seed()])
      return { index, addBatch: (batch) => void index.addBatch(batch), flush: () => {} }
    }
    // The shard before a reload may have left appends in the queue. If the disk has failed, the load reports that.
    await this.role.log.flush().catch(() => {})
    await this.#loader.load(newReplay, ({ index }) => this.#install(index))
    this.#loaded?.upkeep.wake()
  }

  onMarker(marker: TransactionMarker, { endOffset, written }: LeaderAppendResult): void {
    written.catch(this.#reload)
    this.#applyMarker(marker, endOffset)
  }

  onMetadataChanged(): void {
    this.writer.wake()
    this.#loaded?.dispatcher.onMetadataChanged()
    this.#loaded?.upkeep.wake()
  }

  /** Counts the pending timers of each target. It leaves out deleted targets, and returns nothing while the shard is loading. */
  count(): TargetCount[] {
    if (this.#loaded === null) return []
    const { log, dispatcher } = this.#loaded
    const { topics } = this.#context.newestImage()
    const counts = [...log.index.tables].flatMap(
      ([topicId, { size, cancelledCount, blockedCount, firstDueMs }]) => {
        const topic = topics.get(topicId)?.name
        const reason = blockedCount === 0 ? null : dispatcher.blockedReason(topicId)
        const blockedReason = reason?.slice(0, DETAIL_MAX_CHARACTERS) ?? null
        const schedules = log.index.schedules.get(topicId)?.timers.size
        return topic === undefined || size === cancelledCount
          ? []
          : {
              topic,
              pending: size - cancelledCount,
              blocked: blockedCount,
              blockedReason,
              nextDueMs: firstDueMs,
              schedules,
            }
      },
    )
    // Transactions that were open at the same time can exceed the limit a little.
    return counts.slice(0, TIMER_TARGETS_PER_PARTITION_MAX)
  }

  /** The shard must be loaded. */
  async list(
    request: RequestOf<typeof listTimers>,
    mayRead: (topic: string) => boolean,
  ): Promise<ResponseOf<typeof listTimers>> {
    const { cpu } = this.#context.environment
    const { log } = this.#loaded!
    const { topics } = this.#context.newestImage()
    const topicIds = [...log.index.tables.keys()].filter((topicId) => {
      const name = topics.get(topicId)?.name
      return name !== undefined && (request.topic === null || name === request.topic) && mayRead(name)
    })
    const entries = this.#select(log.index, topicIds, request)
    // The index has no record contents, so they are read from the log. The read stops at a size limit, and `count` says how many of the
    // entries it has covered. The next page begins after the last of those.
    const { timers, unreadable, count } = await log
      .readTimers(entries.slice(0, request.limit))
      .catch((error: unknown) => {
        throw log.hasEnded ? new VltavaError('NOT_COORDINATOR') : error
      })
    if (unreadable.length > 0) throw new VltavaError('STORAGE_ERROR', unreadable[0]!.error.message)
    const last = count < entries.length ? entries[count - 1]! : null
    const listed = timers
      .filter(({ timer }) => !isOfDeletedUser(timer, this.#context.newestImage(), cpu))
      .map(({ entry, timer }) => ({
        topic: topics.get(entry.topicId)!.name,
        id: cpu.decodeUtf8(idOf(timer)),
        dueMs: timer.dueMs,
        partition: timer.partition,
        key: timer.key?.subarray(0, TIMER_LISTED_KEY_MAX_BYTES) ?? null,
        valueBytes: timer.value?.length ?? null,
        schedule: timer.schedule && decodeSchedule(timer.schedule.definition, cpu),
      }))
    const next = last && { dueMs: last.dueMs, offset: last.offset }
    // `endsWithUser` tells the client that this broker ends the schedules of a user that is deleted.
    if (request.principal === undefined) return { timers: listed, next }
    return {
      timers: listed.filter(({ schedule }) => schedule?.principal === request.principal),
      next,
      endsWithUser: true,
    }
  }

  /**
   * Stores the timers of a topic that a restore is about to create. Once the topic exists, a late request could bring back a timer that was
   * published or cancelled, so it is refused. The shard must be loaded.
   */
  restoreTimers(topicId: TopicId, payload: Uint8Array): Promise<void> {
    const { topics, restores } = this.#context.newestImage()
    if (topics.has(topicId) || !isBeingCreated(restores, topicId))
      throw new VltavaError(
        'UNKNOWN_TOPIC_ID',
        `No restore is about to create a topic with the id ${topicId}.`,
      )
    const { log } = this.#loaded!
    // This function says which limit, on memory or on the number of targets, refuses a timer; null if none does. Its last argument is
    // whether the record is a schedule, and only for a schedule is `storedDoneUntilMs` not null.
    const shortageFor = this.writer.admission(log.index)
    const batches: Uint8Array[] = []
    // The log keeps the batches, but the payload's buffer is reused.
    forEachBatch(payload, (at, sizeBytes) =>
      batches.push(new Uint8Array(payload.subarray(at, at + sizeBytes))),
    )
    for (const batch of batches)
      for (const cursor = new RecordCursor(batch); cursor.next(); ) {
        const shortage = shortageFor(
          topicId,
          idOf({ storedKey: cursor.key()! }),
          storedDoneUntilMs(cursor) !== null,
        )
        if (shortage !== null)
          throw new VltavaError('POLICY_VIOLATION', `They cannot be stored: ${shortage}.`)
      }
    return log.commitCopies(batches)
  }

  /** Selects one more than the limit, to know whether another page follows. */
  #select(
    index: TimerIndex,
    topicIds: readonly TopicId[],
    { id, after, limit, schedulesOnly }: RequestOf<typeof listTimers>,
  ): readonly IndexedTimer[] {
    const selection = new TimerSelection({ limit: limit + 1, after })
    const encodedId = id === null ? null : this.#context.environment.cpu.encodeUtf8(id)
    for (const topicId of topicIds) {
      const table = schedulesOnly ? index.schedules.get(topicId)?.timers : index.tables.get(topicId)
      if (table === undefined) continue
      const found = encodedId && index.find(topicId, encodedId)
      if (encodedId === null) table.select(selection)
      else if (
        found !== null &&
        (found.flags & CANCELLED) === 0 &&
        table.get(found) !== null &&
        selection.wants(found.dueMs, found.offset)
      )
        selection.add(found)
    }
    return selection.earliest()
  }

  #install(index: TimerIndex): void {
    index.endOffset = Math.max(index.endOffset, this.role.log.logEndOffset)
    const log = new TimerLog(this.#context.environment, this.#loader, index, (written, readyMs) => {
      written.catch(this.#reload)
      dispatcher.wake(readyMs)
      this.#wakeUpkeepIfNeeded()
    })
    const dispatcher = new TimerDispatcher(this.#context, log)
    this.#loaded = { log, dispatcher, upkeep: new TimerUpkeep(this.#context, log) }
    for (const { marker, endOffset } of this.#markersDuringLoad.splice(0))
      this.#applyMarker(marker, endOffset)
    dispatcher.start()
    this.writer.start(log)
  }

  #applyMarker(marker: TransactionMarker, endOffset: number): void {
    if (this.#loaded === null) {
      this.#markersDuringLoad.push({ marker, endOffset })
      return
    }
    const { log, dispatcher } = this.#loaded
    log.index.endOffset = endOffset
    dispatcher.wake(log.index.addMarker(marker))
    this.writer.wake()
    this.#wakeUpkeepIfNeeded()
  }

  /** The upkeep splits scattered batches: large ones whose timers are due at very different times. */
  #wakeUpkeepIfNeeded(): void {
    if (this.#loaded!.log.index.scatteredBatches.length > 0) this.#loaded!.upkeep.wake()
  }
}
