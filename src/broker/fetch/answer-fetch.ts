// This room answers fetches. `FetchSessions` resolves a request, with a session or without one, to partitions and the positions
// of the reader (`FetchContext`). From there `Fetch` serves consumers and followers alike: it reads what is there, parks until
// there is enough, and puts the answer together. `ConsumerFetch` and `FollowerFetch` say how a partition is read
// (`PartitionReads`). `ResponseBudget` limits the memory of all responses together.

import type { Clock } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, type PartitionKey, partitionOfKey, type TopicPartition } from '../../model/ids.ts'
import type { PendingResponse } from '../../net/pending-response.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import { endsStatement } from '../../protocol/fetch-session.ts'
import type { replicaFetch } from '../../protocol/replica-fetch.ts'
import { batchSizeOf, recordsCountOf } from '../../record/batch-format.ts'
import { newsOf, type SessionPartition } from '../../replication/fetch-session.ts'
import { READ_MIN_BYTES } from '../../storage/segment/segment-reader.ts'
import type { ParkedFetches } from '../partition/delayed-requests.ts'
import { type ReadAttempt, readOrPark } from './parked-fetch.ts'
import type { ReaderPriority } from './reader-priority.ts'
import type { FetchReader, ResponseBudget } from './response-budget.ts'
import { type ResponseLease, retainedBytes } from './response-lease.ts'

export interface FetchRequest {
  readonly maxWaitMs: number
  /** The fetch parks while the answer has fewer bytes. */
  readonly minBytes: number
  readonly maxBytes: number
  readonly partitions: readonly TopicPartition[]
  readonly session: { readonly id: number; readonly epoch: number } | null
  readonly forgotten: readonly TopicPartition[]
}

export interface FetchAnswer {
  readonly body: {
    readonly sessionId: number | null
    readonly about: readonly TopicPartition[]
    readonly partitions: readonly PartitionResponse[]
  }
  readonly payload: readonly Uint8Array[]
  /** The partitions of the body, each with its own batches. */
  readonly told: readonly { readonly data: PartitionData }[]
}

/** How much of an answer a partition may fill. */
export interface ReadLimit {
  readonly maxBytes: number
  /** The first batch of an answer comes even when it is larger. */
  readonly atLeastOneBatch: boolean
}

export interface ReadPosition {
  /** How many bytes the partition may give to an answer. */
  readonly maxBytes: number
}

/** How partitions are read for one kind of reader. A `Position` is where the reader stands in a partition, as it stated. */
export interface PartitionReads<
  Request extends FetchRequest,
  Position extends ReadPosition,
  Reader extends FetchReader,
> {
  /** Takes what the reader states of a partition; called once for each statement. */
  takePosition(partition: Request['partitions'][number], request: Request, connection: Reader): Position
  /** The role that serves the partition. When it changes, the reader is told the bounds of the log anew. */
  roleOf(position: Position): unknown
  /** Where fetches of the partition wait for news. */
  parkOn(position: Position): readonly ParkedFetches[]
  read(position: Position, limit: ReadLimit): PartitionData | Promise<PartitionData>
  /** Whether there are records that the reader does not have. */
  hasRecords(position: Position): boolean
  /** Whether batches end before the records that the reader may have. Absent: the reader's priority does not depend on it. */
  endsEarly?(batches: readonly Uint8Array[], response: PartitionResponse): boolean
  /** Called for each partition of an answer right before it is given. */
  answered(position: Position, response: PartitionResponse, batches: readonly Uint8Array[]): void
  /** The reader sent a request, and the partition moved since its last one. */
  heardAgain?(position: Position): void
  /** Tells a reader of new high watermarks while its fetch is parked. */
  noteHighWatermarks?(
    moved: readonly { readonly position: Position; readonly highWatermark: number }[],
    connection: Reader,
  ): void
}

/** The partitions of a fetch: all that its request names, or those of its session that may have news. */
export interface FetchContext<Position> {
  /** null without a session. */
  readonly id: number | null
  readonly parkOn: readonly ParkedFetches[]
  /** Whether the fetch must be answered now, with whatever is there. */
  readonly isOver: boolean
  /** The partitions to read now. */
  look(): Iterable<SessionPartition<Position>>
  /** These partitions are to be read again at the next look, also when they do not move. */
  keep(keys: readonly PartitionKey[]): void
  /** The reader was told of a high watermark outside of an answer. */
  noted(partition: SessionPartition<Position>, highWatermark: number): void
  answered(partition: SessionPartition<Position>, response: PartitionResponse): void
}

interface Looked<Position> {
  readonly partition: SessionPartition<Position>
  readonly data: PartitionData
}

interface Looking<Position> {
  readonly partition: SessionPartition<Position>
  readonly data: PartitionData | Promise<PartitionData>
}

interface Answer<Position> extends FetchAnswer {
  readonly told: readonly Looked<Position>[]
  readonly lease: ResponseLease
  /** Whether records remain after this response. */
  readonly isBehind: boolean
}

interface Attempt<Position> extends ReadAttempt<Answer<Position>> {
  /** There are records to read, but the budget has no memory for them. */
  readonly lacksMemory: boolean
}

export interface FetchOptions<
  Request extends FetchRequest,
  Position extends ReadPosition,
  Reader extends FetchReader,
> {
  readonly clock: Clock
  readonly budget: ResponseBudget
  readonly priority: ReaderPriority
  readonly connection: Reader
  readonly reads: PartitionReads<Request, Position, Reader>
}

/** One fetch on its way from the partitions to the answer. */
export class Fetch<Request extends FetchRequest, Position extends ReadPosition, Reader extends FetchReader> {
  readonly #request: Request
  readonly #context: FetchContext<Position>
  readonly #options: FetchOptions<Request, Position, Reader>
  readonly #deadlineMs: number

  constructor(
    request: Request,
    context: FetchContext<Position>,
    options: FetchOptions<Request, Position, Reader>,
  ) {
    this.#request = request
    this.#context = context
    this.#options = options
    this.#deadlineMs = options.clock.monotonicMs() + request.maxWaitMs
  }

  answer(response: PendingResponse | null): FetchAnswer | Promise<FetchAnswer> {
    const { clock, connection, reads, priority } = this.#options
    return readOrPark({
      clock,
      reader: connection,
      maxWaitMs: this.#request.maxWaitMs,
      parkOn: this.#context.parkOn,
      attempt: () => this.#attempt(),
      onDiscard: ({ lease }: Answer<Position>) => lease.release(),
      onAnswer: ({ told, payload, lease, isBehind }: Answer<Position>) => {
        lease.releaseWhenSent(response)
        if (isBehind && payload.length > 0) priority.stayedBehind()
        for (const { partition, data } of told) {
          this.#context.answered(partition, data.response)
          reads.answered(partition.statement, data.response, data.batches)
        }
      },
    })
  }

  #attempt(): Attempt<Position> | Promise<Attempt<Position>> {
    const attempt = this.#look()
    if (attempt instanceof Promise || !attempt.lacksMemory || this.#context.isOver) return attempt
    // An error of one partition must not wait for long, and must not keep the other partitions from ever getting their turn.
    return this.#lookAfterWait(attempt.satisfied ? 0 : this.#deadlineMs - this.#options.clock.monotonicMs())
  }

  /** Waits for memory. If none comes in time, the fetch is answered without records. */
  #lookAfterWait(timeoutMs: number): Promise<Attempt<Position>> {
    const { budget, connection, priority } = this.#options
    const context = this.#context
    const parkOn = context.id === null ? [] : context.parkOn
    return new Promise((resolve, reject) => {
      const endWait = budget.wait(connection, { priority: priority.current, timeoutMs }, () => {
        for (const parked of parkOn) parked.remove(watcher)
        try {
          if (!connection.isOpen) throw new VltavaError('CONNECTION_LOST', 'The reader has gone.')
          const attempt = this.#look()
          resolve(
            attempt instanceof Promise || !attempt.lacksMemory ? attempt : { ...attempt, satisfied: true },
          )
        } catch (error) {
          reject(error)
        }
      })
      // The next request of a session, after a seek for example, ends the wait of this one.
      const watcher = {
        wake: (): void => {
          if (context.isOver) endWait()
        },
      }
      for (const parked of parkOn) parked.add(watcher)
    })
  }

  #look(): Attempt<Position> | Promise<Attempt<Position>> {
    const { budget, connection, priority, reads } = this.#options
    const { maxBytes } = this.#request
    const lease = budget.lease(connection, priority.current, maxBytes)
    const looked: Looking<Position>[] = []
    let bytesLeft = maxBytes
    let cacheBytes = 0
    let fileBytes = 0
    let isPartial = false
    for (const partition of this.#context.look()) {
      const limit = {
        maxBytes: Math.min(bytesLeft, lease.maxBytes - cacheBytes - fileBytes, partition.statement.maxBytes),
        atLeastOneBatch: bytesLeft === maxBytes,
      }
      const data = reads.read(partition.statement, limit)
      looked.push({ partition, data })
      // A read from files may return up to its limit.
      bytesLeft -= data instanceof Promise ? limit.maxBytes : bytesOf(data.batches)
      if (data instanceof Promise) fileBytes += Math.max(limit.maxBytes, READ_MIN_BYTES)
      else cacheBytes += retainedBytes(data.batches, 'cache')
      // The session reads the remaining partitions for its next answer.
      const isLeaseUsed = lease.maxBytes > 0 && cacheBytes + fileBytes >= lease.maxBytes
      isPartial = (bytesLeft <= 0 || isLeaseUsed) && this.#context.id !== null
      if (isPartial) break
    }
    if (fileBytes === 0) {
      lease.hold(cacheBytes)
      return this.#assemble(looked as readonly Looked<Position>[], { lease, isPartial })
    }
    lease.holdForRead(cacheBytes + fileBytes)
    return Promise.all(looked.map(async ({ partition, data }) => ({ partition, data: await data }))).then(
      (all) => {
        const fromFiles = all.flatMap(({ data }, i) =>
          looked[i]!.data instanceof Promise ? data.batches : [],
        )
        lease.hold(cacheBytes + retainedBytes(fromFiles, 'file'))
        return this.#assemble(all, { lease, isPartial })
      },
      (error: unknown) => {
        lease.release()
        throw error
      },
    )
  }

  /**
   * Puts the partitions with news into the answer, and keeps those to be read again at the next look.
   * @param read `isPartial`: the look ended before the last partition
   */
  #assemble(
    looked: readonly Looked<Position>[],
    { lease, isPartial }: { readonly lease: ResponseLease; readonly isPartial: boolean },
  ): Attempt<Position> {
    const context = this.#context
    const { reads, priority } = this.#options
    const told: Looked<Position>[] = []
    const again: PartitionKey[] = []
    const notes: Looked<Position>[] = []
    let satisfied = context.isOver
    let isBehind = isPartial
    for (const one of looked) {
      const { partition, data } = one
      if (!partition.isWatched) continue
      const ends = endsStatement(data.response)
      const { isOpen, isHighWatermarkNew } = newsOf(partition, data.response)
      if (data.urgent && (ends || isOpen)) satisfied = true
      if (ends || isOpen || isHighWatermarkNew) told.push(one)
      if (!ends && isHighWatermarkNew) notes.push(one)
      const mustBeTold = ends || isOpen || (isHighWatermarkNew && reads.noteHighWatermarks === undefined)
      if (mustBeTold || reads.hasRecords(partition.statement)) again.push(partition.key)
      isBehind ||= this.#leavesRecords(one)
    }
    context.keep(again)
    if (!isBehind) priority.caughtUp()
    const payload = told.flatMap(({ data }) => data.batches)
    const isShortened = isBehind && lease.maxBytes < this.#request.maxBytes
    // More records would not make a response larger that the budget has shortened, so it does not wait for `minBytes`.
    satisfied ||= bytesOf(payload) >= this.#request.minBytes || (isShortened && payload.length > 0)
    if (!satisfied) this.#note(notes)
    const body = {
      sessionId: context.id,
      about: context.id === null ? [] : told.map(({ partition }) => partitionOfKey(partition.key)),
      partitions: told.map(({ data }) => data.response),
    }
    const lacksMemory = isShortened && lease.maxBytes === 0
    return { satisfied, lacksMemory, answer: { body, payload, told, lease, isBehind } }
  }

  /** Whether the partition has records for the reader after those that were read. */
  #leavesRecords({ partition: { statement }, data: { response, batches } }: Looked<Position>): boolean {
    const { reads } = this.#options
    if (statement.maxBytes === 0 || response.error !== null || response.diverging !== null) return false
    return batches.length === 0 ? reads.hasRecords(statement) : reads.endsEarly?.(batches, response) === true
  }

  #note(notes: readonly Looked<Position>[]): void {
    const { reads, connection } = this.#options
    if (notes.length === 0 || reads.noteHighWatermarks === undefined) return
    const moved = notes.map(({ partition, data }) => ({
      position: partition.statement,
      highWatermark: data.response.highWatermark,
    }))
    reads.noteHighWatermarks(moved, connection)
    for (const { partition, data } of notes) this.#context.noted(partition, data.response.highWatermark)
  }
}

/** The part of an answer about one partition. Consumers do not get `compactedBelow`. */
export type PartitionResponse = ResponseOf<typeof replicaFetch>['partitions'][number]

/** The contribution of one partition to a fetch. */
export interface PartitionData {
  readonly response: PartitionResponse
  readonly batches: readonly Uint8Array[]
  /** Whether the reader must hear of it at once: an error, a divergence. */
  readonly urgent: boolean
}

export interface PartitionBounds {
  readonly highWatermark: Offset
  readonly logStartOffset: Offset
  readonly compactedBelow: Offset
}

/** The bounds in an answer about a partition that this broker cannot read. */
export const NO_BOUNDS: PartitionBounds = { highWatermark: 0, logStartOffset: 0, compactedBelow: 0 }

export function recordsOf(
  batches: readonly Uint8Array[],
  { highWatermark, logStartOffset, compactedBelow }: PartitionBounds,
  urgent = false,
): PartitionData {
  const batchesBytes = bytesOf(batches)
  const error = null
  const diverging = null
  return {
    response: { error, diverging, highWatermark, logStartOffset, batchesBytes, compactedBelow },
    batches,
    urgent,
  }
}

/** The reader cannot go on from where it stands. */
export function refusalOf(
  { error = null, diverging = null }: Partial<Pick<PartitionResponse, 'error' | 'diverging'>>,
  { highWatermark, logStartOffset, compactedBelow }: PartitionBounds,
): PartitionData {
  const response = { error, diverging, highWatermark, logStartOffset, batchesBytes: 0, compactedBelow }
  return { response, batches: [], urgent: true }
}

export function bytesOf(batches: readonly Uint8Array[]): number {
  let bytes = 0
  for (const batch of batches) bytes += batch.length
  return bytes
}

/** @param parts whole batches, whose framing the log has checked */
export function recordsIn(parts: readonly Uint8Array[]): number {
  let records = 0
  for (const part of parts)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at)) records += recordsCountOf(part, at)
  return records
}
