// The fetch path of consumers and followers, in both protocols. The methods below are in the order of its steps:
//
// 1. Resolve the request, and its session if it has one, to the fetch positions of its partitions.
// 2. Read the partitions within the response budget. If the budget has no memory, wait for some. A session whose partitions
//    are all caught up skips this step.
// 3. If there is too little data, park, and read again after partitions change, until `maxWaitMs` is over.
// 4. Build the response.
// 5. If the request has granted a window, repeat steps 2 to 4 and push the results, until the next request arrives.
//
// These are not async functions: a fetch served from memory completes synchronously, and memory that the budget grants must be
// taken within its callback.
//
// To park is to wait at the broker, as in Kafka's purgatory. The budget limits the memory of all responses that are not sent yet. A window
// is a number of bytes that a distant fetcher allows the broker to send before its next request, and a push is such a further response. The
// `strategy` has the steps in which the fetches of consumers and followers differ, such as reading one partition.
import { totalBytes } from '../../base/bytes.ts'
import type { Clock } from '../../base/clock.ts'
import { pendingUpdates, type SessionPartition } from '../../core/replication/fetch-session.ts'
import { needsNewFetchOffset } from '../../formats/protocol/fetch-session.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import type { SendPush } from '../../io/net/router.ts'
import { READ_MIN_BYTES } from '../../io/storage/segment/segment-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicPartition } from '../../model/ids.ts'
import { DelayedFetch } from '../partition/delayed-requests.ts'
import {
  type BrokerFetchSession,
  type FetchContext,
  FetchSessions,
  SessionlessFetchContext,
} from './fetch-sessions.ts'
import type { FetchRequest, FetchStrategy, HighWatermarkUpdate, ReadPosition } from './fetch-strategy.ts'
import { type PartitionData, type PartitionResponse, toPartitionResponse } from './partition-data.ts'
import { ReaderMemoryPriority } from './reader-memory-priority.ts'
import type { FetchConnection, ReadPriority, ResponseMemoryBudget } from './response-memory-budget.ts'
import { type ResponseMemoryReservation, retainedBytes } from './response-memory-reservation.ts'

export interface FetchResult {
  readonly body: {
    readonly sessionId: number | null
    readonly about: readonly TopicPartition[]
    readonly partitions: readonly PartitionResponse[]
    readonly windowStands?: boolean
  }
  readonly payload: readonly Uint8Array[]
  /** The record batches and log offsets of each partition in `body`. */
  readonly data: readonly PartitionData[]
  /** The bytes that were searched for this response. They are not sent, but the quota counts them if they exceed the payload. */
  readonly scannedBytes?: number
  /** Sends the pushes of this request. It is called once the first response is sent, and the pushes end when it resolves. */
  readonly push?: (send: SendPush<FetchResult>) => Promise<void>
}

export interface FetchHandlerOptions<Request extends FetchRequest, Position, Connection> {
  readonly clock: Clock
  readonly strategy: FetchStrategy<Request, Position, Connection>
  readonly budget: ResponseMemoryBudget
  readonly servesFollowers: boolean
  readonly sessionsMaxBytes: number
  readonly onPush?: () => void
}

export class FetchHandler<
  Request extends FetchRequest,
  Position extends ReadPosition,
  Connection extends FetchConnection = FetchConnection,
> {
  readonly sessions: FetchSessions<Position>
  readonly #options: FetchHandlerOptions<Request, Position, Connection>
  readonly #memoryPriorityByConnection = new WeakMap<Connection, ReaderMemoryPriority>()

  constructor(options: FetchHandlerOptions<Request, Position, Connection>) {
    this.#options = options
    const { clock, strategy, servesFollowers, sessionsMaxBytes } = options
    this.sessions = new FetchSessions({
      clock,
      memoryLimitBytes: sessionsMaxBytes,
      servesFollowers,
      isCaughtUp: (position) => strategy.isCaughtUp?.(position) === true,
      canDelayHighWatermark: (position) => strategy.canDelayHighWatermark?.(position) === true,
    })
  }

  /**
   * @param response the batches count against the memory budget until it is sent; if it is null, until the fetch completes
   * @throws VltavaError FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH, INVALID_REQUEST, CONNECTION_LOST
   */
  handle(
    request: Request,
    connection: Connection,
    response: PendingResponse | null = null,
  ): FetchResult | Promise<FetchResult> {
    const { clock, strategy, servesFollowers } = this.#options
    const session = this.sessions.resolve(request, connection)
    if (session === null) {
      const priority =
        this.#memoryPriorityByConnection.get(connection) ?? new ReaderMemoryPriority(servesFollowers)
      this.#memoryPriorityByConnection.set(connection, priority)
      const context = new SessionlessFetchContext<Position>(priority)
      for (const partition of request.partitions) {
        const position = strategy.createReadPosition(partition, request, connection)
        context.add(partition, position, strategy.waitListsFor(position))
      }
      const call = { request, connection, response, context, closeSource: connection, window: null }
      return new FetchOperation(this.#options, call, clock.monotonicMs()).run()
    }
    const arrivedAtMs = clock.monotonicMs()
    const hasWindow = (request.windowBytes ?? 0) > 0
    const requestNumber = session.window.onRequest(
      hasWindow ? (request.fetchesInFlight ?? 0) : null,
      arrivedAtMs,
      request.heldMs,
    )
    const isQueued = session.isServing
    return session.enqueue(() => {
      const nowMs = isQueued ? clock.monotonicMs() : arrivedAtMs
      session.beginRequest(request, nowMs)
      for (const partition of request.partitions) {
        const position = strategy.createReadPosition(partition, request, connection)
        session.update(partition, position, strategy.servingRole(position), strategy.waitListsFor(position))
      }
      // A request need not list a partition whose position is unchanged. By leaving out a partition that has changed at the broker, the
      // fetcher confirms that its position there is still the same.
      for (const { request: position } of session.takeChangedNotInRequest())
        strategy.confirm?.(position, request)
      const bounded = withoutPushedBytes(request, session.window.pushedBytes)
      session.window.pushedBytes = 0
      const window = { session, requestNumber }
      const call = { request: bounded, connection, response, context: session, closeSource: session, window }
      return new FetchOperation(this.#options, call, nowMs).run()
    })
  }
}

/**
 * Reduces `maxBytes` by the bytes that were pushed since the last response. The fetcher sent the request before those pushes arrived, so
 * they take a part of the buffer space that it has reserved.
 */
function withoutPushedBytes(request: FetchRequest, pushedBytes: number): FetchRequest {
  if (pushedBytes === 0 || request.maxBytes === 0) return request
  return { ...request, maxBytes: Math.max(1, request.maxBytes - pushedBytes) }
}

interface CallWindow<Position> {
  readonly session: BrokerFetchSession<Position>
  /** The number that `FetchWindow.onRequest` gave the request; null for a push. */
  readonly requestNumber: number | null
}

interface FetchCall<Position, Connection> {
  readonly request: FetchRequest
  readonly connection: Connection
  readonly response: PendingResponse | null
  /**
   * The partitions to read: the session, or else those of this one request. It `mustComplete` once the session has ended, or another
   * request of the session is waiting.
   */
  readonly context: FetchContext<Position>
  /** Reports the end of the connection to a parked fetch. */
  readonly closeSource: Pick<FetchConnection, 'onClose'>
  /** null without a session. */
  readonly window: CallWindow<Position> | null
}

/** The outcome of reading the partitions once. The caller must release its memory reservation or send it as the response. */
interface ReadAttempt<Position> {
  /** The partitions to include in the response, and the data of each. */
  readonly partitions: readonly SessionPartition<Position>[]
  readonly data: readonly PartitionData[]
  readonly reservation: ResponseMemoryReservation
  /** Whether the fetch can complete: it has `minBytes`, or a result that must not wait, such as an error. */
  readonly isSatisfied: boolean
  readonly hasUnreadRecords: boolean
  /** Whether there are records to read, but no response memory for them. */
  readonly lacksMemory: boolean
}

class FetchOperation<
  Request extends FetchRequest,
  Position extends ReadPosition,
  Connection extends FetchConnection,
> {
  readonly #options: FetchHandlerOptions<Request, Position, Connection>
  readonly #call: FetchCall<Position, Connection>
  readonly #deadlineMs: number
  #isReading = false
  #wasWokenDuringRead = false

  constructor(
    options: FetchHandlerOptions<Request, Position, Connection>,
    call: FetchCall<Position, Connection>,
    nowMs: number,
  ) {
    this.#options = options
    this.#call = call
    this.#deadlineMs = nowMs + call.request.maxWaitMs
  }

  run(): FetchResult | Promise<FetchResult> {
    const { request, context } = this.#call
    if (request.minBytes > 0 && context.canParkUnread()) {
      context.memoryPriority.markCaughtUp()
      return this.#park(true)
    }
    const first = this.#read()
    return first instanceof Promise
      ? first.then((attempt) => this.#respondOrPark(attempt, false))
      : this.#respondOrPark(first, true)
  }

  /**
   * Responds if the read has found enough, and otherwise parks the fetch. `isJustChecked` is false after a file read, during which a
   * partition may have changed.
   */
  #respondOrPark(attempt: ReadAttempt<Position>, isJustChecked: boolean): FetchResult | Promise<FetchResult> {
    // A fetch with no hosted partition to wait on could never be woken, so respond now.
    if (attempt.isSatisfied || this.#call.context.waitLists.length === 0) return this.#respond(attempt)
    attempt.reservation.release()
    return this.#park(isJustChecked)
  }

  #park(isJustChecked: boolean): Promise<FetchResult> {
    const { request, closeSource: connection, context } = this.#call
    const { waitLists } = context
    const { clock } = this.#options
    const options = { clock, connection, maxWaitMs: request.maxWaitMs, waitLists, isJustChecked }
    return new DelayedFetch<FetchResult>(options, (delayed) => this.#tryComplete(delayed)).result
  }

  #read(): ReadAttempt<Position> | Promise<ReadAttempt<Position>> {
    const attempt = this.#readPartitions()
    if (attempt instanceof Promise || !attempt.lacksMemory || this.#call.context.mustComplete) return attempt
    // With an error to report, wait only briefly for memory. Without any wait, a failing partition would starve the others.
    const timeoutMs = attempt.isSatisfied ? 0 : this.#deadlineMs - this.#options.clock.monotonicMs()
    return this.#readWhenMemoryIsFree(timeoutMs)
  }

  get #memoryPriority(): ReadPriority {
    const { connection, context } = this.#call
    return this.#options.strategy.memoryPriorityOf?.(connection) ?? context.memoryPriority.current
  }

  #readPartitions(): ReadAttempt<Position> | Promise<ReadAttempt<Position>> {
    const { budget, strategy } = this.#options
    const { request, connection, context } = this.#call
    const reservation = budget.reserve(connection, this.#memoryPriority, request.maxBytes)
    const partitions: SessionPartition<Position>[] = []
    const reads: (PartitionData | Promise<PartitionData>)[] = []
    let bytesLeft = request.maxBytes
    let cacheBytes = 0
    let fileBytes = 0
    // `context.id` is the session's id. A response without a session must cover every partition of the request.
    const mayOmitPartitions = context.id !== null && request.reportsAllPartitions !== true
    let isPartial = false
    while (!isPartial) {
      const partition = context.takePartition(partitions.length)
      if (partition === null) break
      const reservedBytesLeft = reservation.maxBytes - cacheBytes - fileBytes
      const maxBytes = Math.min(bytesLeft, reservedBytesLeft, partition.request.maxBytes)
      const atLeastOneBatch = bytesLeft === request.maxBytes
      const read = strategy.read(partition.request, { maxBytes, atLeastOneBatch })
      partitions.push(partition)
      reads.push(read)
      // The size of a file read is not known until it completes, so assume that it returns `maxBytes`.
      bytesLeft -= read instanceof Promise ? maxBytes : (read.storedBytes ?? read.batchesBytes)
      if (read instanceof Promise) fileBytes += Math.max(maxBytes, READ_MIN_BYTES)
      else cacheBytes += retainedBytes(read.batches, read.isRemote === true ? 'file' : 'cache')
      // Once the byte limit is reached, a fetch session leaves the remaining partitions for its next response.
      const isReservationUsed = reservation.maxBytes > 0 && cacheBytes + fileBytes >= reservation.maxBytes
      isPartial = (bytesLeft <= 0 || isReservationUsed) && mayOmitPartitions
    }
    if (fileBytes === 0) {
      reservation.resize(cacheBytes)
      return this.#buildReadAttempt(partitions, reads as PartitionData[], reservation, isPartial)
    }
    reservation.resizeForFileRead(cacheBytes + fileBytes)
    return Promise.all(reads.map((read) => Promise.resolve(read))).then(
      (results) => {
        const fromFiles = results.flatMap(({ batches }, i) => (reads[i] instanceof Promise ? batches : []))
        reservation.resize(cacheBytes + retainedBytes(fromFiles, 'file'))
        return this.#buildReadAttempt(partitions, results, reservation, isPartial)
      },
      (error: unknown) => {
        reservation.release()
        throw error
      },
    )
  }

  /** Selects the partitions for the response, requeues those to be read again, and decides whether the fetch can complete. */
  #buildReadAttempt(
    read: readonly SessionPartition<Position>[],
    results: readonly PartitionData[],
    reservation: ResponseMemoryReservation,
    isPartial: boolean,
  ): ReadAttempt<Position> {
    const { strategy } = this.#options
    const { request, context } = this.#call
    const partitions: SessionPartition<Position>[] = []
    const data: PartitionData[] = []
    const unread: SessionPartition<Position>[] = []
    let isSatisfied = context.mustComplete
    let hasUnreadRecords = isPartial
    let bytes = 0
    for (let i = 0; i < read.length; i++) {
      const partition = read[i]!
      const result = results[i]!
      if (!partition.isActive) continue
      const position = partition.request
      // Records, an error or a divergence always go into the response. Any other partition goes in only if it has news, such as a new high
      // watermark or arrival mark, or has had no response since a request last listed it.
      if (needsNewFetchOffset(result)) {
        isSatisfied ||= result.mustCompleteNow
        hasUnreadRecords ||= result.batchesBytes > 0 && strategy.hasMoreAfter?.(result, position) === true
      } else {
        if (strategy.hasRecordsToRead(position)) {
          unread.push(partition)
          hasUnreadRecords ||= position.maxBytes > 0
        }
        const { mustRespond, isHighWatermarkNew } = pendingUpdates(partition, result.bounds)
        if (!mustRespond && !isHighWatermarkNew && !result.hasNews) continue
        isSatisfied ||= result.hasNews === true || (mustRespond && result.mustCompleteNow)
      }
      partitions.push(partition)
      data.push(result)
      bytes += result.storedBytes ?? result.batchesBytes
    }
    if (!hasUnreadRecords) context.memoryPriority.markCaughtUp()
    // Waiting for `minBytes` is pointless when the memory budget has capped the response.
    const isCapped = hasUnreadRecords && reservation.maxBytes < request.maxBytes
    isSatisfied ||= bytes >= request.minBytes || (isCapped && bytes > 0)
    const lacksMemory = isCapped && reservation.maxBytes === 0
    // If this attempt becomes the response, only the records that it leaves out need another read.
    context.requeue(isSatisfied && !lacksMemory ? unread : this.#notifyHighWatermarks(read, results))
    return { partitions, data, reservation, isSatisfied, hasUnreadRecords, lacksMemory }
  }

  /** For a fetch that keeps waiting: sends the high watermarks that are due, and returns the partitions with more to report. */
  #notifyHighWatermarks(
    read: readonly SessionPartition<Position>[],
    results: readonly PartitionData[],
  ): readonly SessionPartition<Position>[] {
    const { strategy } = this.#options
    const { connection, context } = this.#call
    const canNotify = strategy.sendHighWatermarks !== undefined
    const unreported: SessionPartition<Position>[] = []
    const updates: HighWatermarkUpdate<Position>[] = []
    for (let i = 0; i < read.length; i++) {
      const partition = read[i]!
      const result = results[i]!
      if (!partition.isActive) continue
      const position = partition.request
      const { mustRespond, isHighWatermarkNew } = pendingUpdates(partition, result.bounds)
      const needsNewPosition = needsNewFetchOffset(result)
      const isNotified =
        canNotify && isHighWatermarkNew && !needsNewPosition && !context.delayHighWatermark(partition)
      if (isNotified) {
        const { highWatermark } = result.bounds
        updates.push({ position, highWatermark })
        context.highWatermarkSent(partition, highWatermark)
      }
      const mustReport = needsNewPosition || mustRespond || (isHighWatermarkNew && !isNotified)
      if (mustReport || result.hasNews || strategy.hasRecordsToRead(position)) unreported.push(partition)
    }
    if (updates.length > 0) strategy.sendHighWatermarks?.(updates, connection)
    return unreported
  }

  /** Waits for response memory, and then reads. If no memory is freed in time, the fetch completes without records. */
  #readWhenMemoryIsFree(timeoutMs: number): Promise<ReadAttempt<Position>> {
    const { connection, context } = this.#call
    const waitLists = context.id === null ? [] : context.waitLists
    const priority = this.#memoryPriority
    return new Promise((resolve, reject) => {
      const endWait = this.#options.budget.wait(connection, { priority, timeoutMs }, () => {
        for (const waitList of waitLists) waitList.remove(waiter)
        try {
          if (!connection.isOpen) throw new VltavaError('CONNECTION_LOST', 'The reader has gone.')
          const attempt = this.#readPartitions()
          resolve(
            attempt instanceof Promise || !attempt.lacksMemory ? attempt : { ...attempt, isSatisfied: true },
          )
        } catch (error) {
          reject(error)
        }
      })
      // The next request of the fetch session, for example after a seek, ends the wait for memory.
      const waiter = {
        wake: (): void => {
          if (context.mustComplete) endWait()
        },
      }
      for (const waitList of waitLists) waitList.add(waiter)
    })
  }

  /** Reads again and completes the parked fetch if it can. Only one read is in flight at a time. */
  #tryComplete(delayed: DelayedFetch<FetchResult>): void {
    if (this.#isReading) {
      this.#wasWokenDuringRead = true
      return
    }
    this.#isReading = true
    this.#wasWokenDuringRead = false
    const attempt = this.#read()
    if (attempt instanceof Promise)
      attempt.then(
        (read) => this.#completeOrWait(delayed, read),
        (error: unknown) => delayed.fail(error),
      )
    else this.#completeOrWait(delayed, attempt)
  }

  #completeOrWait(delayed: DelayedFetch<FetchResult>, attempt: ReadAttempt<Position>): void {
    this.#isReading = false
    if (!delayed.isDone && (attempt.isSatisfied || delayed.isExpired)) {
      delayed.complete(() => this.#respond(attempt))
      return
    }
    attempt.reservation.release()
    if (this.#wasWokenDuringRead) delayed.tryNow()
  }

  /** Steps 4 and 5: builds the response, and gives it a `push` function if the request has granted a window that is not used up. */
  #respond(attempt: ReadAttempt<Position>): FetchResult {
    const { request, window } = this.#call
    if (window === null) return this.#buildResult(attempt, attempt.data)
    const { session, requestNumber } = window
    // Pushes follow only the session's latest request, and only if the window `isUseful`, which means that the fetcher is distant.
    const mayPush = requestNumber !== null && session.window.onResponse(requestNumber)
    const windowBytes = Math.min(request.windowBytes ?? 0, request.maxBytes)
    if (windowBytes === 0 || !session.window.isUseful) return this.#buildResult(attempt, attempt.data)
    const result = this.#buildResult(attempt, this.#advance(session, attempt))
    if (result.payload.length > 0) session.window.onRecords()
    const leftBytes = windowBytes - totalBytes(result.payload)
    // With a backlog, the time between requests reflects bandwidth and not distance. Pushes would only queue up in front of heartbeats.
    if (!mayPush || leftBytes <= 0 || attempt.hasUnreadRecords) return result
    const stands = session.window.shouldStand
    return {
      ...result,
      body: stands ? { ...result.body, windowStands: true } : result.body,
      push: (send) =>
        session.window.run(
          requestNumber,
          (maxWaitMs) => this.#push(session, send, { leftBytes, maxWaitMs }),
          stands,
        ),
    }
  }

  /**
   * Moves the session's position past the batches of each partition that was read to its end, so that a push can continue there. The
   * returned data has `continuesAt` set for those partitions.
   */
  #advance(
    session: BrokerFetchSession<Position>,
    { partitions, data }: ReadAttempt<Position>,
  ): readonly PartitionData[] {
    return data.map((one, i) => {
      const partition = partitions[i]!
      const next =
        one.batchesBytes > 0 ? this.#options.strategy.positionAfter?.(one, partition.request) : null
      if (!next) return one
      session.advance(partition, next)
      return { ...one, continuesAt: next.fetchOffset }
    })
  }

  /**
   * Reads and sends one push, and returns whether another may follow. The push stays in the session's queue of requests until it is sent,
   * so that the response to the next request cannot overtake it.
   */
  async #push(
    session: BrokerFetchSession<Position>,
    send: SendPush<FetchResult>,
    { leftBytes, maxWaitMs }: { readonly leftBytes: number; readonly maxWaitMs: number },
  ): Promise<boolean> {
    const request = { ...this.#call.request, maxBytes: leftBytes - session.window.pushedBytes, maxWaitMs }
    const read = async (response: PendingResponse): Promise<FetchResult | null> => {
      const nowMs = this.#options.clock.monotonicMs()
      session.beginRead(request, nowMs)
      const call = { ...this.#call, request, response, window: { session, requestNumber: null } }
      const result = await new FetchOperation(this.#options, call, nowMs).run()
      session.window.pushedBytes += totalBytes(result.payload)
      if (result.data.length === 0) return null
      this.#options.onPush?.()
      return result
    }
    const sendOrEndSession = (): Promise<boolean> =>
      send(read).catch((error: unknown) => {
        // The session may have moved past records that were not sent. The next request fails, and the fetcher starts another.
        session.end()
        throw error
      })
    return (await session.enqueue(sendOrEndSession)) && session.window.pushedBytes < leftBytes
  }

  #buildResult(
    { partitions, reservation, hasUnreadRecords }: ReadAttempt<Position>,
    data: readonly PartitionData[],
  ): FetchResult {
    const { strategy } = this.#options
    const { response, context } = this.#call
    const payload: Uint8Array[] = []
    for (let i = 0; i < data.length; i++) {
      const { batches } = data[i]!
      for (let j = 0; j < batches.length; j++) payload.push(batches[j]!)
    }
    reservation.releaseWhenSent(response)
    if (response !== null) strategy.onPayload?.(payload, response)
    if (hasUnreadRecords && payload.length > 0) context.memoryPriority.recordLaggingResponse()
    for (let i = 0; i < partitions.length; i++) {
      context.onPartitionResponse(partitions[i]!, data[i]!)
      strategy.onResponse(partitions[i]!.request, data[i]!)
    }
    const responses = data.map(
      (one, i) => strategy.toResponse?.(one, partitions[i]!.request) ?? toPartitionResponse(one),
    )
    const about = context.id === null ? [] : partitions.map(({ target }) => target)
    return {
      body: { sessionId: context.id, about, partitions: responses },
      payload,
      data,
    }
  }
}
