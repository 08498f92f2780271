// Handles the `append` API, which writes records with an id and an optional condition. An item is one such write: one batch whose records
// all have the same key, or none. `handleAppend` splits the request by partition, and a `PartitionAppend` then decides and appends the
// items of each.

import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { concatBytes, equalBytes } from '../../base/bytes.ts'
import { isJobBatch, itemIdOf } from '../../core/keys/index-batches.ts'
import type { KeyEntry } from '../../core/keys/key-entry.ts'
import { checkTokenPosition } from '../../core/replication/log-position.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { append } from '../../formats/protocol/keys.ts'
import { isErasureMarker, stampLogAppendTime } from '../../formats/record/batch-format.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { announceJobOutcomes } from '../queues/dead-letter-writer.ts'
import { LEADER_EPOCH_WAIT_MAX_MS } from '../requests/produce-handler.ts'
import {
  batchResult,
  blankResult,
  errorResult,
  type ItemRequest,
  type ItemResult,
  ItemSearch,
  type ItemValidator,
  validateItem,
  validateJob,
} from './append-item.ts'
import { JobIds, type JobItem } from './job-ids.ts'
import {
  INDEX_WAIT_MAX_MS,
  type KeyContext,
  LOOKUPS_IN_FLIGHT_MAX,
  logChangedError,
  requireKeyCount,
} from './key-context.ts'
import { type FoundRecord, hasKey, type IndexedReplica, isTombstone, type LatestEntry } from './key-lookup.ts'

type Request = RequestOf<typeof append>
type Response = ResponseOf<typeof append>
type PartitionRequest = Request['partitions'][number]

/** The items of a request for one partition that this broker leads. */
export interface AppendTarget {
  readonly role: LeaderRole
  readonly index: KeyIndex | null
  readonly items: readonly ItemRequest[]
  readonly payload: Uint8Array
  readonly deadlineMs: number
}

/**
 * Runs before the append to a partition, and resolves to the validator of its items. An erasure uses it to end the timers of its keys
 * before it appends their markers.
 */
type BeforeAppend = (target: AppendTarget) => Promise<ItemValidator>

export async function handleAppend(
  context: KeyContext,
  { partitions, timeoutMs }: Request,
  payload: Uint8Array,
  beforeAppend: BeforeAppend | null = null,
): Promise<Response> {
  let end = 0
  let itemCount = 0
  const payloads = partitions.map(({ items }) => {
    const start = end
    for (const { batchBytes } of items) end += batchBytes
    itemCount += items.length
    return payload.subarray(start, end)
  })
  requireKeyCount(itemCount)
  if (end !== payload.length)
    throw new VltavaError(
      'INVALID_REQUEST',
      `The payload has ${payload.length} bytes, the items name ${end}.`,
    )
  const pool = context.environment.listenerCapacity?.memoryPool
  // The accepted items are copied into one buffer.
  const heldBytes = itemCount * MEMORY_BYTES_PER_ITEM.append + payload.length
  pool?.hold(heldBytes)
  try {
    const prepared = await Promise.all(
      partitions.map((target, i) =>
        prepare(context, target, payloads[i]!, { timeoutMs, beforeAppend }).catch(toPartitionError),
      ),
    )
    // All partitions append in one step, so that they share a fetch and an fsync on each replica.
    const results = prepared.map(async (one, i) =>
      one instanceof PartitionAppend
        ? { error: null, items: counted(await one.finish(), context, partitions[i]!) }
        : { error: one, items: [] },
    )
    return { partitions: await Promise.all(results) }
  } finally {
    pool?.free(heldBytes)
  }
}

async function prepare(
  context: KeyContext,
  target: PartitionRequest,
  payload: Uint8Array,
  { timeoutMs, beforeAppend }: { readonly timeoutMs: number; readonly beforeAppend: BeforeAppend | null },
): Promise<PartitionAppend> {
  const { registry, environment } = context
  const deadlineMs = environment.clock.monotonicMs() + timeoutMs
  const key = registry.keyOf(target.topicId, target.partition)
  await registry.whenLogCreated(key, timeoutMs)
  const partition = registry.require(key)
  await partition.whenEpochKnown(target.currentLeaderEpoch, Math.min(timeoutMs, LEADER_EPOCH_WAIT_MAX_MS))
  const role = partition.requireLeader()
  if (role.isInternal || role.limits.topicName === TIMERS_TOPIC)
    throw new VltavaError('INVALID_TOPIC', 'The topic is internal, so it takes no appends.')
  role.checkEpoch(target.currentLeaderEpoch)
  const validate =
    beforeAppend === null
      ? validateItem
      : await beforeAppend({ role, index: partition.keyIndex, items: target.items, payload, deadlineMs })
  const operation = new PartitionAppend(context, role, partition.keyIndex, deadlineMs)
  await operation.prepare(target.items, payload, validate)
  return operation
}

function counted(
  items: readonly ItemResult[],
  context: KeyContext,
  { topicId }: PartitionRequest,
): readonly ItemResult[] {
  // The counters of a deleted topic must not come back.
  if (!context.registry.appliedImage.topics.has(topicId)) return items
  const counters = context.counters.topic(topicId)
  counters.produceRequests++
  if (items.some(({ error }) => error !== null)) counters.failedProduceRequests++
  for (const { outcome } of items) {
    if (outcome === 'stored') counters.storedItems++
    else if (outcome === 'duplicate') counters.duplicateItems++
    else if (outcome === 'conflict') counters.conflictingItems++
  }
  return items
}

interface Item extends JobItem {
  /** The index of the item in the request. */
  readonly position: number
}

/**
 * Decides and appends the items of one append request for one partition. An item is one batch with an id, at most one key and at most one
 * condition. It is a duplicate if the log has its original, which is a record with the same id. Items with the same key (or id, if they
 * have no key) share a scope, and are decided in order. Without a key index, all items have one scope.
 *
 * `prepare` validates the items and searches the index, which may take a while. `finish` then decides each item and appends the accepted
 * ones, with no `await` between the two. If the index has changed too much for that, it searches again for the remaining items.
 *
 * The id is checked before the condition, so that a retry finds its original. No result is reported before the record that caused it is
 * committed, because a failover could still lose it (KEY-04). A failed condition also waits until the leadership is confirmed, because the
 * condition may be true at a successor (KEY-23).
 *
 * A condition asks that the key is absent, that it has a given *version* (the offset after its latest record, with the leader epoch), or
 * that the log ends at a given offset. An item can also be a queue's job that is delayed, or whose id becomes free once the job is
 * finished. `JobIds` says whether such an id is taken.
 */
class PartitionAppend {
  readonly #context: KeyContext
  readonly #role: LeaderRole
  /**
   * The leader with its key index, which finds records by key or id; null if the topic has no index. An item's `search` is then null too.
   */
  readonly #source: IndexedReplica | null
  readonly #deadlineMs: number
  readonly #results: ItemResult[] = []
  readonly #pendingResults: Promise<void>[] = []
  /** Items that have passed their checks, by scope. They share one append, which must precede any `await`. */
  readonly #accepted = new Map<number, Item>()
  /** The errors that hold back the later items of a scope, which would otherwise overtake the client's retry. */
  readonly #blocked = new Map<number, unknown>()
  readonly #commits: Promise<void>[] = []
  readonly #failedConditions: Item[] = []
  #undecided: Item[] = []
  #jobIds: JobIds | null = null

  constructor(context: KeyContext, role: LeaderRole, index: KeyIndex | null, deadlineMs: number) {
    this.#context = context
    this.#role = role
    this.#source = index && { replica: role, index }
    this.#deadlineMs = deadlineMs
  }

  /** Validates the items, and looks them up. */
  prepare(requests: readonly ItemRequest[], payload: Uint8Array, validate: ItemValidator): Promise<void> {
    this.#undecided = this.#validate(requests, payload, validate)
    // A full disk refuses writes, but keeps a reserve for those that let a queue finish its jobs. A job is finished only once its result is
    // stored, so a batch with a job's result or progress may use that reserve (JOB-04).
    if (this.#role.isAnyDiskFull && this.#undecided.some(({ batch }) => isJobBatch(batch)))
      announceJobOutcomes(this.#context, { topicId: this.#role.topicId, partition: this.#role.partition })
    if (this.#source === null || !this.#undecided.some(({ request }) => request.job !== undefined))
      return this.#searchUndecided()
    this.#jobIds = new JobIds(this.#context, this.#role, this.#deadlineMs)
    return this.#jobIds.findTimers(this.#undecided).then(() => this.#searchUndecided())
  }

  /** Resolves to a result for each item. Unless another search is needed, the append happens before the first `await`. */
  async finish(): Promise<readonly ItemResult[]> {
    for (this.#decideSearched(); this.#undecided.length > 0; this.#decideSearched()) {
      if (this.#remainingMs > 0) await this.#searchUndecided()
      else this.#refuse(this.#undecided.splice(0), logChangedError())
    }
    this.#jobIds?.close()
    const settled = Promise.all(this.#pendingResults)
    if (this.#failedConditions.length > 0) await this.#confirmFailedConditions(settled)
    await settled
    return this.#results
  }

  /**
   * Refuses the items with a failed condition unless the leadership is confirmed. If this request has appended an item to this partition,
   * the commit of that item is the confirmation, and no extra round trip is needed. That also keeps a key's items in order: an item is not
   * refused here, and then retried, after a later item of its key was committed.
   */
  async #confirmFailedConditions(settled: Promise<unknown>): Promise<void> {
    try {
      await Promise.any(this.#commits).catch(() =>
        this.#context.leadership.confirm(this.#role, this.#remainingMs),
      )
    } catch (thrown) {
      await settled
      const unconfirmed = this.#failedConditions.filter(({ position }) => {
        const { outcome } = this.#results[position]!
        return outcome !== 'duplicate' && outcome !== 'refused'
      })
      this.#refuse(unconfirmed, thrown)
    }
  }

  get #remainingMs(): number {
    return this.#deadlineMs - this.#context.environment.clock.monotonicMs()
  }

  #validate(requests: readonly ItemRequest[], payload: Uint8Array, validate: ItemValidator): Item[] {
    const items: Item[] = []
    let end = 0
    for (const [position, request] of requests.entries()) {
      end += request.batchBytes
      const batch = payload.subarray(end - request.batchBytes, end)
      try {
        items.push({
          position,
          request,
          batch,
          id: validate(this.#context, this.#role, request, batch),
          sendId: validateJob(request, batch),
          search: null,
        })
      } catch (thrown) {
        this.#results[position] = errorResult('refused', thrown)
      }
    }
    return items
  }

  async #searchUndecided(): Promise<void> {
    try {
      if (this.#source !== null) await this.#search(this.#source, this.#undecided)
    } catch (thrown) {
      this.#refuse(this.#undecided.splice(0), thrown)
    }
  }

  async #search(source: IndexedReplica, items: readonly Item[]): Promise<void> {
    const { indexes, lookup, environment } = this.#context
    const deadlineMs = Math.min(this.#deadlineMs, environment.clock.monotonicMs() + INDEX_WAIT_MAX_MS)
    while (!source.index.isCurrent) await indexes.whenAdvanced(source.index, deadlineMs)
    // `advance` searches the index up to its end, and sets the search's `original` and `latest` (the key's latest record). Just before the
    // decision, `search.finish` covers the records that have arrived since. It returns false if that needs another `advance`.
    for (const item of items) item.search ??= new ItemSearch(source, item)
    await forEachConcurrently(items, LOOKUPS_IN_FLIGHT_MAX, (item) =>
      item.search!.advance(lookup).catch((thrown: unknown) => void this.#blocked.set(scopeOf(item), thrown)),
    )
    if (this.#jobIds !== null) await this.#jobIds.findFinished(items)
  }

  /** Decides the items in order, and appends the accepted ones. Stops at the first item that needs another search. */
  #decideSearched(): void {
    if (this.#role.hasEnded)
      this.#refuse(this.#undecided.splice(0), new VltavaError('NOT_LEADER_OR_FOLLOWER'))
    let count = 0
    for (const item of this.#undecided) {
      const scope = scopeOf(item)
      // The decision depends on the accepted items, through its scope or through the log's end, so those must be appended first.
      if (this.#accepted.has(scope) || item.request.condition === 'end-offset') this.#appendAccepted()
      if (this.#blocked.has(scope)) this.#refuse([item], this.#blocked.get(scope))
      else if (item.search?.finish() === false) break
      else if (item.request.job !== undefined && this.#jobIds !== null) this.#decideJob(item, this.#jobIds)
      else this.#decide(item)
      count++
    }
    this.#appendAccepted()
    this.#undecided.splice(0, count)
  }

  /** Decides a plain item. Unless it is a duplicate, it is refused while the transaction of the key's latest record may yet abort. */
  #decide(item: Item): void {
    const { request, search } = item
    const original = search?.original ?? null
    const latest = search?.latest ?? null
    if (original !== null)
      this.#respondOnceCommitted(item, original.offset + 1, () => this.#unerasedDuplicate(item, original))
    else if (latest?.isUnstable === true)
      this.#refuse([item], this.#context.lookup.transactionError(this.#role, latest))
    else if (this.#conditionHolds(request, latest)) this.#accepted.set(scopeOf(item), item)
    else this.#onFailedCondition(item, latest)
  }

  /**
   * Decides a job. `own` is the record that an earlier attempt of the same send has stored, and counts as success. Another job that still
   * holds the id, in the log or as a timer, makes this one a duplicate. Otherwise the job is appended, or becomes a timer if it is delayed.
   */
  #decideJob(item: Item, jobIds: JobIds): void {
    const { own, original } = item.search!
    const error = jobIds.errorOf(item)
    if (error !== undefined) this.#refuse([item], error)
    else if (own !== null)
      this.#respondOnceCommitted(item, own.offset + 1, async () => ({
        ...(await this.#duplicate(item, own)),
        outcome: 'stored',
      }))
    else if (!jobIds.isFree(item) && !jobIds.hasOwnTimer(item))
      this.#respondOnceCommitted(
        item,
        original!.offset + 1,
        async () => jobIds.idleQueueRefusal(item) ?? (await this.#unerasedDuplicate(item, original!)),
      )
    else {
      // This returns null if the job is to be appended now. Otherwise the result is that of a new timer, or of a pending one with this id.
      const pending = jobIds.decideByTimer(item)?.then((result) => {
        this.#results[item.position] = result
      })
      if (pending === undefined) this.#accepted.set(scopeOf(item), item)
      else this.#pendingResults.push(pending)
    }
  }

  #onFailedCondition(item: Item, latest: LatestEntry | null): void {
    this.#failedConditions.push(item)
    if (item.request.condition === 'end-offset') {
      const endOffset = this.#role.log.endOffsetWithQueued
      this.#respondOnceCommitted(item, endOffset, () => this.#endOffsetConflict(item, endOffset))
    } else this.#onVersionConflict(item, latest)
  }

  #conditionHolds(
    { condition, expectedOffset, expectedEpoch }: ItemRequest,
    latest: KeyEntry | null,
  ): boolean {
    if (condition === 'none') return true
    if (condition === 'absent') return versionOffsetOf(latest) === 0
    if (condition === 'end-offset') return expectedOffset === this.#role.log.endOffsetWithQueued
    // A tombstone counts, because the receipt of a deletion has its version.
    return (
      latest !== null &&
      latest.offset + 1 === expectedOffset &&
      this.#epochBefore(expectedOffset) === expectedEpoch
    )
  }

  /**
   * Reports a conflict if the expected version is, or was, in this log (the status `met`). Otherwise it reports what is wrong with that
   * version, for example that a failover has lost it. The status is `behind` if this leader cannot tell yet.
   */
  #onVersionConflict(item: Item, latest: LatestEntry | null): void {
    const { condition, expectedOffset, expectedEpoch } = item.request
    const { log, bounds, leaderEpoch, stateMachine } = this.#role
    const isInLog = expectedOffset <= log.logEndOffset && this.#epochBefore(expectedOffset) === expectedEpoch
    const state = { ...bounds, epochs: log.epochs, leaderEpoch, leader: stateMachine }
    const status =
      condition === 'absent' || isInLog
        ? 'met'
        : checkTokenPosition({ offset: expectedOffset, leaderEpoch: expectedEpoch }, state)
    if (status === 'behind')
      this.#refuse(
        [item],
        new VltavaError('REPLICA_BEHIND', 'The leader cannot tell yet whether the version is in the log.'),
      )
    else if (status !== 'met') this.#results[item.position] = blankResult(status)
    else {
      // A key can become absent again, but it never returns to a version that was replaced (KEY-05). So only after such a replacement is it
      // certain that a delayed attempt of this item will fail too.
      const isReplaced = condition === 'version' && latest !== null && latest.offset >= expectedOffset
      const conflict = this.#conflict(
        versionOffsetOf(latest),
        isReplaced && this.#isIntactFrom(expectedOffset),
      )
      this.#respondOnceCommitted(item, latest === null ? 0 : latest.offset + 1, () => conflict)
    }
  }

  /**
   * Tells a retry from a real conflict on the end offset. An earlier attempt can only be at the expected offset, so this needs no index.
   */
  async #endOffsetConflict(item: Item, endOffset: Offset): Promise<ItemResult> {
    const { expectedOffset } = item.request
    const isReadable = expectedOffset < endOffset && expectedOffset >= this.#role.log.firstReadableOffset
    if (isReadable && this.#source === null) {
      const read = await this.#context.lookup.readOffset(this.#role, expectedOffset, false)
      if (isOriginal(read, item)) return batchResult('duplicate', read.batch, 0)
    }
    return this.#conflict(endOffset, isReadable && this.#isIntactFrom(expectedOffset))
  }

  /**
   * Refuses an item whose original is erased. As a duplicate, a new write would succeed and store nothing. Storing it would let the retry
   * of the erased write bring its data back, and the id cannot tell the two apart.
   */
  async #unerasedDuplicate(item: Item, original: KeyEntry): Promise<ItemResult> {
    const { index } = this.#source!
    if (!mayBeNewWrite(item) || !index.mayHaveErasureFrom(original.offset + 1))
      return this.#duplicate(item, original)
    // An erasure that was acknowledged before this request lies in the log that the search has covered, even after a failover.
    const range = { startOffset: original.offset + 1, endOffset: item.search!.searchedBelow }
    const marker = await index.latestErasure(item.request.key, range)
    if (marker === null) return this.#duplicate(item, original)
    await this.#whenCommitted(marker + 1, this.#role.log.whenWritten(marker + 1))
    const detail =
      'The id is that of a record whose key has been erased, so this write is not stored. Use a new id for new data. The id is free again once the erasure is complete.'
    return errorResult('refused', new VltavaError('DUPLICATE_RESOURCE', detail))
  }

  async #duplicate(item: Item, original: KeyEntry): Promise<ItemResult> {
    const read = await this.#context.lookup.readEntry(this.#source!, original)
    if (!isOriginal(read, item)) throw logChangedError()
    return batchResult('duplicate', read.batch, 0)
  }

  /** @param isFinal whether the conflict also proves that no earlier attempt of the item was stored, or can be */
  #conflict(nextOffset: Offset, isFinal: boolean): ItemResult {
    return { ...blankResult('conflict'), nextOffset, leaderEpoch: this.#epochBefore(nextOffset), isFinal }
  }

  /** Whether an earlier attempt at or after the offset would still be in the log. */
  #isIntactFrom(offset: Offset): boolean {
    const { logStartOffset, compaction } = this.#role.log
    return offset >= Math.max(logStartOffset, compaction.compactedBelow)
  }

  #epochBefore(nextOffset: Offset): LeaderEpoch {
    const { stateMachine, leaderEpoch, log } = this.#role
    return nextOffset > stateMachine.leaderEpochStartOffset ? leaderEpoch : log.epochs.epochAt(nextOffset - 1)
  }

  #appendAccepted(): void {
    if (this.#accepted.size === 0) return
    const items = [...this.#accepted.values()]
    this.#accepted.clear()
    const { clock, cpu } = this.#context.environment
    const batches = concatBytes(items.map(({ batch }) => batch))
    // Retention and compaction go by this time, so a client's clock cannot remove an item before its retry.
    stampLogAppendTime(batches, Math.max(0, Math.floor(clock.wallMs())), cpu)
    try {
      // The append has acks=all, and is not pipelined.
      const { baseOffset, endOffset, written } = this.#role.appendValidated(batches, -1, false)
      const counters = this.#context.counters.topic(this.#role.topicId)
      counters.messagesIn += endOffset - baseOffset
      counters.bytesIn += batches.length
      let at = 0
      for (const { position, batch } of items) {
        this.#results[position] = batchResult('stored', batches, at)
        at += batch.length
      }
      const commit = this.#whenCommitted(endOffset, written)
      this.#commits.push(commit)
      this.#pendingResults.push(
        commit.catch((thrown: unknown) => {
          if (thrown instanceof VltavaError && thrown.definite) this.#refuse(items, thrown)
          else this.#fail(items, 'unknown', thrown)
        }),
      )
    } catch (thrown) {
      this.#refuse(items, thrown)
    }
  }

  #respondOnceCommitted(item: Item, endOffset: Offset, result: () => ItemResult | Promise<ItemResult>): void {
    const respond = async (): Promise<void> => {
      await this.#whenCommitted(endOffset, this.#role.log.whenWritten(endOffset))
      this.#results[item.position] = await result()
    }
    this.#pendingResults.push(respond().catch((thrown: unknown) => this.#refuse([item], thrown)))
  }

  /** @param written rejects if the records' write fails; the high watermark would then pass other records (KEY-06) */
  #whenCommitted(recordsEndOffset: Offset, written: Promise<void>): Promise<void> {
    const role = this.#role
    // A record of an earlier leader epoch is safe only once the start of this one is committed (REP-46).
    const endOffset = Math.max(recordsEndOffset, role.stateMachine.leaderEpochStartOffset)
    return new Promise((resolve, reject) => {
      const settle = (error: unknown): void => {
        timer.cancel()
        if (error === null) resolve()
        else reject(error)
      }
      const ack = { endOffset, settle }
      const abandon = (error: unknown): void => {
        role.pendingAcks.remove(ack)
        settle(error)
      }
      const timer = this.#context.environment.clock.setTimer(this.#remainingMs, () =>
        abandon(
          new VltavaError(
            'REQUEST_TIMED_OUT',
            `Not committed in time: ${role.describeAwaitedReplicas(endOffset)}.`,
          ),
        ),
      )
      written.catch(abandon)
      if (endOffset <= role.highWatermark) settle(null)
      else role.pendingAcks.add(ack)
    })
  }

  /** Reports the items as not stored, and blocks their scopes, so that the undecided items of those are refused too. */
  #refuse(items: readonly Item[], thrown: unknown): void {
    for (const item of items) this.#blocked.set(scopeOf(item), thrown)
    this.#fail(items, 'refused', thrown)
  }

  #fail(items: readonly Item[], outcome: 'refused' | 'unknown', thrown: unknown): void {
    const result = errorResult(outcome, thrown)
    for (const { position } of items) this.#results[position] = result
  }
}

/**
 * Whether an item that has an original may still be a write of its own, which an erasure of its key can concern. These are not:
 * - An item with a generated id, an erasure, the job of a due timer and the result of a job only ever repeat their original.
 * - For a job whose id is free once it is finished, `JobIds` counts an erased original as finished.
 */
function mayBeNewWrite({ request: { key, isIdGenerated, job }, batch }: Item): boolean {
  if (key === null || isIdGenerated || isJobBatch(batch)) return false
  // Only the job of a due timer has a `freeBelow`, the offset below which records with its id do not count.
  return job === undefined || (job.freeBelow === null && !job.isUntilFinished)
}

function scopeOf({ search }: Item): number {
  return search?.scope ?? 0
}

/** The offset after the key's latest record; 0 if the key is absent. */
function versionOffsetOf(latest: KeyEntry | null): Offset {
  return latest === null || isTombstone(latest) ? 0 : latest.offset + 1
}

/** Whether the record is the item's original. `read` is a number if the log has no such record any more. */
function isOriginal(read: FoundRecord | Offset, { id, request, batch }: Item): read is FoundRecord {
  if (typeof read === 'number' || isErasureMarker(read.batch, 0) !== isErasureMarker(batch, 0)) return false
  const storedId = itemIdOf(read.batch, read.cursor)
  return storedId !== null && equalBytes(storedId, id) && hasKey(read.cursor, request.key)
}
