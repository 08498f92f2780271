// Decides whether the id of a job is taken, where the key index alone cannot tell (ADR 107). A delayed job holds its id while it is a
// timer, outside the log. An id that is unique only until its job is finished becomes free once every queue has finished the record. Timers
// are looked up before the index, because a job is in the log before its timer ends.
//
// A plain id has neither `unique` nor a delay. Any other job has a random send id, which tells a retry of the same send from another send.
// A timer's `freeBelow` is the offset below which its id was free; a later record with that id makes the timer obsolete.
//
// A *queue* is a share group, and a *job* is a record for its workers. An *item* is what one append writes: a batch with one key and an id.
// The *key index* finds the log's records by key and by id. An *erasure marker* in the log erases the earlier records of its key.

import { equalBytes, toByteString } from '../../base/bytes.ts'
import { stuckOffsets } from '../../core/queues/queue-progress.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { append } from '../../formats/protocol/keys.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey } from '../../model/ids.ts'
import { idleQueueError } from '../../model/queues/jobs.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { pollSlowestQueues } from '../queues/queue-progress-poll.ts'
import { type JobTimer, type JobTimerRequest, requestJobTimers } from '../timers/job-timer-client.ts'
import {
  blankResult,
  errorResult,
  type ItemRequest,
  type ItemResult,
  type ItemSearch,
} from './append-item.ts'
import type { KeyContext, PartitionJobs, TimerResult } from './key-context.ts'

/**
 * How long a partition of the timer topic is assumed to stay without delayed jobs for this topic. Only this leader adds the jobs of its
 * partition, but a request of its predecessor or a restore can arrive late.
 */
const EMPTY_TIMERS_TRUST_MS = 10_000
/**
 * How long a plain id waits for the lookup of timers, before it is stored anyway. Its record makes a delayed job with the same id obsolete,
 * so only one of the two runs.
 */
const PLAIN_ID_LOOKUP_MS = 1_000

export interface JobItem {
  readonly request: ItemRequest
  readonly batch: Uint8Array
  readonly id: Uint8Array
  /** null for a plain id. */
  readonly sendId: Uint8Array | null
  /** What the key index has: `original` is the latest record with the id, and `own` is one that an earlier attempt of this send stored. */
  search: ItemSearch | null
}

/** The state of the decisions for the jobs of one append request in one partition. */
export class JobIds {
  readonly #context: KeyContext
  readonly #role: LeaderRole
  readonly #deadlineMs: number
  /** What all append requests for this partition share. */
  readonly #shared: PartitionJobs
  /** The additions of timers that were in flight at any time during this request, by key and id. `findTimers` may have missed them. */
  readonly #overlapping: Map<string, Promise<TimerResult>>
  readonly #timers = new Map<JobItem, JobTimer>()
  readonly #finished = new Set<Offset>()
  /** By the offset of a job that only queues without workers have yet to finish: one of those queues, or null if none is known by name. */
  readonly #idleQueues = new Map<Offset, string | null>()
  readonly #errors = new Map<JobItem, VltavaError>()
  #unsent: {
    readonly requests: JobTimerRequest[]
    readonly results: Promise<readonly TimerResult[]>
  } | null = null

  /** Call `close` once all items are decided. */
  constructor(context: KeyContext, role: LeaderRole, deadlineMs: number) {
    this.#context = context
    this.#role = role
    this.#deadlineMs = deadlineMs
    this.#shared = context.partitionJobs.get(role) ?? {
      additions: new Map(),
      overlapping: new Set(),
      empty: null,
      plainIdsSkipUntilMs: 0,
    }
    context.partitionJobs.set(role, this.#shared)
    this.#overlapping = new Map(this.#shared.additions)
    this.#shared.overlapping.add(this.#overlapping)
  }

  close(): void {
    this.#shared.overlapping.delete(this.#overlapping)
  }

  /** Why the item cannot be decided. */
  errorOf(item: JobItem): VltavaError | undefined {
    return this.#errors.get(item)
  }

  /** Looks up the delayed jobs that have the ids of these items. Call before the index is searched. */
  async findTimers(all: readonly JobItem[]): Promise<void> {
    const { environment } = this.#context
    const shared = this.#shared
    // Unlike a plain id, a job with `unique` or a delay fails if its timer cannot be looked up.
    const hasOnlyPlainIds = all.every(({ sendId }) => sendId === null)
    const nowMs = environment.clock.monotonicMs()
    if (hasOnlyPlainIds && nowMs < shared.plainIdsSkipUntilMs) return
    // `empty` remembers the partitions of the timer topic that had no delayed job for this topic, and they are skipped until `untilMs`.
    if (shared.empty === null || nowMs >= shared.empty.untilMs)
      shared.empty = { partitions: new Set(), untilMs: nowMs + EMPTY_TIMERS_TRUST_MS }
    // A request has a `freeBelow` only when a due timer publishes its job. That item would find its own timer, so it is not looked up.
    const items = all.filter(({ request }) => request.job?.freeBelow === null)
    const results = await requestJobTimers(
      this.#context,
      items.map(({ request, id }) => ({ key: request.key, id })),
      this.#role.topicId,
      hasOnlyPlainIds ? Math.min(PLAIN_ID_LOOKUP_MS, Math.ceil(this.#remainingMs / 2)) : this.#remainingMs,
      shared.empty.partitions,
    )
    for (const [i, result] of results.entries()) {
      if (result === null) continue
      const item = items[i]!
      if (!(result instanceof VltavaError)) this.#timers.set(item, result)
      else if (item.sendId !== null) this.#errors.set(item, result)
      // The lookup has failed for a plain id. For a while, requests with only plain ids skip it, so that they do not all wait for it.
      else shared.plainIdsSkipUntilMs = nowMs + EMPTY_TIMERS_TRUST_MS
    }
  }

  /**
   * Asks the queues whether they have finished the records that hold the items' ids. Call after each search of the index. A record that
   * arrives later was unfinished during the request, so it needs no check.
   */
  async findFinished(all: readonly JobItem[]): Promise<void> {
    const isTaken = (item: JobItem): boolean =>
      item.request.job?.isUntilFinished === true &&
      item.search!.own === null &&
      !this.isFree(item) &&
      !this.#errors.has(item)
    for (const item of all.filter((one) => one.request.key !== null && isTaken(one)))
      await this.#finishIfErased(item).catch((thrown: unknown) => this.#fail([item], thrown))
    const items = all.filter(isTaken)
    if (items.length === 0) return
    const offsets = [...new Set(items.map(({ search }) => search!.original!.offset))]
    try {
      // The coordinators know only what is stored, so the queues first store what they have finished in this partition. The poll then
      // merges their reports into `progress`, null without a queue. Its `unfinished` has the offsets that any queue may still deliver.
      await this.#context.shares.storeChanges(this.#role)
      const [progress] = await pollSlowestQueues(this.#context, [this.#role], offsets)
      // Without a queue, the jobs wait for the first one.
      const unfinished = new Set(progress?.unfinished ?? offsets)
      for (const offset of offsets) if (!unfinished.has(offset)) this.#finished.add(offset)
      const { idleQueue } = progress ?? {}
      const named = new Set(idleQueue?.unfinished)
      for (const offset of offsets) this.#idleQueues.delete(offset)
      // A stuck job is finished in one queue, and unfinished only in queues without workers. A new job with its id can be neither dropped,
      // which the first queue would miss, nor stored, which would give the others the id twice. So it is refused.
      for (const offset of progress ? stuckOffsets(progress) : [])
        this.#idleQueues.set(offset, named.has(offset) ? idleQueue!.groupId : null)
    } catch (cause) {
      const detail = `It is not known whether every queue has finished the job with this id. ${toVltavaError(cause).message}`
      this.#fail(items, new VltavaError('COORDINATOR_NOT_AVAILABLE', detail, { cause }))
    }
  }

  /** Whether no record of the log keeps the item's id taken. */
  isFree({ request: { job }, search }: JobItem): boolean {
    const { original } = search!
    if (original === null || original.offset < (job?.freeBelow ?? 0)) return true
    return job?.isUntilFinished === true && this.#finished.has(original.offset)
  }

  /** For an item whose id is taken in the log: its refusal if only queues without workers keep the id taken, and otherwise null. */
  idleQueueRefusal({ request: { job }, search }: JobItem): ItemResult | null {
    const groupId = job?.isUntilFinished ? this.#idleQueues.get(search!.original!.offset) : undefined
    return groupId === undefined ? null : toIdleQueueRefusal(this.#role.limits.topicName!, groupId)
  }

  /** Whether an earlier attempt of the item has stored its timer. */
  hasOwnTimer(item: JobItem): boolean {
    const timer = this.#timers.get(item)
    return timer !== undefined && isOwn(item, timer)
  }

  /**
   * Decides an item whose id is free in the log, or that has stored its timer before. The result is that of a pending timer with the id, or
   * of storing a new timer for a delayed job. Returns null if the item is to be appended now. The promise never rejects.
   */
  decideByTimer(item: JobItem): Promise<ItemResult> | null {
    const { job, key } = item.request
    // This item is no job, or is the job of a due timer, so no timer stands in its way.
    if (job?.freeBelow !== null) return null
    const freeBelow = (item.search!.original?.offset ?? -1) + 1
    const timer = this.#timers.get(item)
    if (timer !== undefined && (isOwn(item, timer) || isPending(timer, freeBelow)))
      return Promise.resolve(toResult(item, timer, freeBelow))
    if (job.delay === null && this.#overlapping.size === 0) return null
    const name = JSON.stringify([key && toByteString(key), toByteString(item.id)])
    const add = job.delay && { delay: job.delay, freeBelow, batchBytes: item.batch.length }
    // A concurrent send of this id decides the result. If that send failed, this one gets a retriable error of its own.
    const other = this.#overlapping
      .get(name)
      ?.then((result) => (result instanceof VltavaError ? null : result))
    // Without a concurrent send, a delayed job adds its timer, and any other job gets null.
    const added = other ?? (add && this.#add(name, { key, id: item.id, add, batch: item.batch }))
    return added?.then((result) => toResult(item, result, freeBelow)) ?? null
  }

  /**
   * Counts the job that has the item's id as finished if it is erased. No queue delivers such a job, but a queue's state lists it as
   * unfinished until a worker gets that far.
   */
  async #finishIfErased({ request: { key }, search }: JobItem): Promise<void> {
    const role = this.#role
    const { offset } = search!.original!
    const index = this.#context.registry.find(partitionKey(role.topicId, role.partition))?.keyIndex
    // No erasure affects the records from `unerasedFrom` on.
    if (!index || offset >= index.unerasedFrom) return
    const marker = await index.latestErasure(key, { startOffset: offset + 1, endOffset: index.coveredBelow })
    if (marker === null) return
    // An uncommitted erasure marker decides nothing: it may still be truncated, but an earlier leader may also have acknowledged it.
    if (marker >= role.highWatermark)
      throw new VltavaError('KEY_INDEX_LOADING', 'The erasure of the key awaits its commit; try again.')
    this.#finished.add(offset)
  }

  get #remainingMs(): number {
    return Math.max(1, Math.ceil(this.#deadlineMs - this.#context.environment.clock.monotonicMs()))
  }

  /** Stores the timer of a delayed job. Timers that are added without an `await` between them share their requests. */
  #add(name: string, request: JobTimerRequest): Promise<TimerResult> {
    const shared = this.#shared
    this.#unsent ??= { requests: [], results: Promise.resolve().then(() => this.#sendAdditions()) }
    const index = this.#unsent.requests.push(request) - 1
    const added = this.#unsent.results.then((results) => {
      shared.additions.delete(name)
      shared.empty = null
      shared.plainIdsSkipUntilMs = 0
      return results[index]!
    })
    for (const additions of [shared.additions, ...shared.overlapping]) additions.set(name, added)
    return added
  }

  async #sendAdditions(): Promise<readonly TimerResult[]> {
    const { timers, leadership } = this.#context
    const { requests } = this.#unsent!
    this.#unsent = null
    try {
      // A deposed leader may lack the id's latest record, and would store a timer that is obsolete from the start.
      await Promise.all([timers.prepare(), leadership.confirm(this.#role, this.#remainingMs)])
      return await requestJobTimers(this.#context, requests, this.#role.topicId, this.#remainingMs)
    } catch (thrown) {
      return requests.map(() => toVltavaError(thrown))
    }
  }

  #fail(items: readonly JobItem[], thrown: unknown): void {
    for (const item of items) this.#errors.set(item, toVltavaError(thrown))
  }
}

/** A sender learns the name of a queue that keeps its id taken only if it may describe that queue. */
export function withoutHiddenQueues(
  response: ResponseOf<typeof append>,
  mayDescribe: (groupId: string) => boolean,
): ResponseOf<typeof append> {
  const isHidden = ({ idleQueue }: ItemResult): boolean =>
    typeof idleQueue?.groupId === 'string' && !mayDescribe(idleQueue.groupId)
  if (!response.partitions.some(({ items }) => items.some(isHidden))) return response
  const hide = (item: ItemResult): ItemResult => (isHidden(item) ? toIdleQueueRefusal('', null) : item)
  return { partitions: response.partitions.map((one) => ({ ...one, items: one.items.map(hide) })) }
}

function toIdleQueueRefusal(topic: string, groupId: string | null): ItemResult {
  return { ...errorResult('refused', idleQueueError(topic, groupId)), idleQueue: { groupId } }
}

function isOwn({ sendId }: JobItem, timer: JobTimer): boolean {
  return sendId !== null && equalBytes(sendId, timer.sendId)
}

/**
 * Whether the timer still holds its id. It does not if it was cancelled, or if the id has got a record since the timer was added.
 * @param freeBelow the offset after the id's latest record; 0 if it has none
 */
function isPending(timer: JobTimer, freeBelow: Offset): boolean {
  return timer.state !== 'cancelled' && timer.freeBelow >= freeBelow
}

function toResult(item: JobItem, timer: TimerResult, freeBelow: Offset): ItemResult {
  if (timer instanceof VltavaError) return errorResult(timer.definite ? 'refused' : 'unknown', timer)
  if (timer !== null && (isOwn(item, timer) || isPending(timer, freeBelow)))
    return {
      ...blankResult(isOwn(item, timer) ? 'stored' : 'duplicate'),
      dueMs: timer.dueMs,
      sendId: timer.sendId,
    }
  return errorResult(
    'refused',
    new VltavaError('KEY_INDEX_LOADING', 'Another send of this id was in progress; try again.'),
  )
}
