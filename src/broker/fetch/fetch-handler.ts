// The path of a fetch, for consumers and followers, in both protocols. A request arrives from native-handlers.ts or Kafka's listener at
// consumer-fetch.ts or follower-fetch.ts. Each of those is the `FetchStrategy` of its kind of fetcher, and passes the request to
// `FetchHandler.handle`. This file then runs the steps, and its methods are in their order:
//
// 1. Find the request's session, which remembers its partitions and knows which of them have changed (fetch-sessions.ts).
// 2. Reserve memory for the response (response-memory-budget.ts), and read each partition. The strategy finds it
//    (partition/partition-registry.ts), takes its replica (partition/partition.ts, leader-role.ts) and reads the log
//    (partition/replica-read.ts). A session whose partitions are all caught up skips this step.
// 3. If there is too little data, *park*: wait as in Kafka's purgatory (partition/delayed-requests.ts), and repeat step 2 after partitions
//    change, until `maxWaitMs` is over. A changed partition wakes the fetch itself, or else its session, which then wakes the fetch.
// 4. Build the response from the results of the reads (fetch-data.ts).
// 5. A distant fetcher can grant a *window*, a number of bytes that the broker may send before its next request. Repeat steps 2 to 4 for
//    such further responses, called *pushes*.
//
// Steps 1 to 4 are not async functions: a fetch served from memory completes synchronously, and memory that the budget grants must be taken
// within its callback.
//
// `partitions.mustComplete` is true once the session has ended or its next request is waiting. A partition of a session stops being
// `isActive` when it is removed, or when a response requires the fetcher to send a new fetch offset for it.

import { totalBytes } from '../../base/bytes.ts'
import { pendingUpdates, type SessionPartition } from '../../core/replication/fetch-session.ts'
import { needsNewFetchOffset } from '../../formats/protocol/fetch-session-reader.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import type { SendPush } from '../../io/net/router.ts'
import type { ReadBuffers } from '../../io/storage/segment/read-buffers.ts'
import { READ_MIN_BYTES } from '../../io/storage/segment/segment-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import { DelayedFetch } from '../partition/delayed-requests.ts'
import type { ReadLimit } from '../partition/replica-read.ts'
import type { FetchRequest, FetchResult, PartitionData, PartitionResponse } from './fetch-data.ts'
import {
  type BrokerFetchSession,
  type FetchPartitions,
  FetchSessions,
  SessionlessPartitions,
} from './fetch-sessions.ts'
import {
  type FetchConnection,
  ReaderMemoryPriority,
  type ReadPriority,
  type ResponseMemoryBudget,
  type ResponseMemoryReservation,
  retainedBytes,
} from './response-memory-budget.ts'

/** What a fetcher asks of one partition. A session keeps it between requests. */
interface ReadPosition {
  readonly maxBytes: number
}

/** The points at which the fetches of consumers and followers differ, in the order of the steps. */
export interface FetchStrategy<Request extends FetchRequest, Position> {
  readonly fetcher: 'consumer' | 'follower'
  /** Adds a position for each partition that the request lists. It is called once, however long the fetch then waits. */
  addPartitions(request: Request, partitions: FetchPartitions<Position>): void
  /** A cheap check that `read` would return no records, no error and nothing else that completes a fetch. False if in doubt. */
  isCaughtUp(position: Position): boolean
  read(position: Position, limit: ReadLimit): PartitionData | Promise<PartitionData>
  /** Whether the read that returned `data` has left readable records. */
  hasMore(position: Position, data: PartitionData): boolean
  /** Builds the partition's part of a response that is about to be sent, and counts it. */
  toResponse(position: Position, data: PartitionData): PartitionResponse
  /**
   * The position from which the broker may push the next response after these batches. It is null if the fetcher must first send a new
   * fetch offset for the partition, as when the batches end before the readable records do.
   */
  positionAfter(position: Position, data: PartitionData): (Position & { readonly fetchOffset: Offset }) | null

  // Only followers have the rest.
  /** Overrides the fetcher's priority for response memory, unless it returns null. */
  memoryPriorityOf?(request: Request): ReadPriority | null
  /** Whether the notification of the partition's high watermark may wait briefly for a response to carry it. */
  canDelayHighWatermark?(position: Position): boolean
  /** Sends new high watermarks without completing the parked fetch. */
  sendHighWatermarks?(request: Request, updates: readonly HighWatermarkUpdate<Position>[]): void
}

export interface HighWatermarkUpdate<Position> {
  readonly position: Position
  readonly highWatermark: number
}

export class FetchHandler<Request extends FetchRequest, Position extends ReadPosition> {
  readonly context: BrokerContext
  readonly budget: ResponseMemoryBudget
  readonly strategy: FetchStrategy<Request, Position>
  readonly sessions: FetchSessions<Position>
  readonly #memoryPriorityByConnection = new WeakMap<FetchConnection, ReaderMemoryPriority>()

  constructor(
    context: BrokerContext,
    budget: ResponseMemoryBudget,
    strategy: FetchStrategy<Request, Position>,
    sessionsMaxBytes: number,
  ) {
    this.context = context
    this.budget = budget
    this.strategy = strategy
    this.sessions = new FetchSessions(context.environment.clock, strategy, sessionsMaxBytes)
  }

  /**
   * Step 1. The requests of a session are served one at a time.
   * @param response the batches count against the memory budget until it is sent; if it is null, until the fetch completes
   * @throws VltavaError FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH, INVALID_REQUEST, CONNECTION_LOST
   */
  handle(
    request: Request,
    connection: FetchConnection,
    response: PendingResponse | null = null,
  ): FetchResult | Promise<FetchResult> {
    const { clock } = this.context.environment
    const session = this.sessions.resolve(request, connection)
    if (session === null) {
      const partitions = new SessionlessPartitions<Position>(this.#memoryPriorityOf(connection))
      this.strategy.addPartitions(request, partitions)
      const call = { request, connection, response, partitions, session, requestNumber: null }
      return new FetchOperation(this, call, clock.monotonicMs()).run()
    }
    const arrivedAtMs = clock.monotonicMs()
    const fetchesInFlight = (request.windowBytes ?? 0) > 0 ? (request.fetchesInFlight ?? 0) : null
    const requestNumber = session.window.onRequest(fetchesInFlight, arrivedAtMs, request.heldMs)
    const isQueued = session.isServing
    return session.enqueue(() => {
      const nowMs = isQueued ? clock.monotonicMs() : arrivedAtMs
      session.beginRequest(request, nowMs)
      // A follower's strategy also reports the listed offsets to their leaders here, which can commit records.
      this.strategy.addPartitions(request, session)
      const bounded = withoutPushedBytes(request, session.window.pushedBytes)
      session.window.pushedBytes = 0
      const call = { request: bounded, connection, response, partitions: session, session, requestNumber }
      return new FetchOperation(this, call, nowMs).run()
    })
  }

  #memoryPriorityOf(connection: FetchConnection): ReaderMemoryPriority {
    const priority =
      this.#memoryPriorityByConnection.get(connection) ??
      new ReaderMemoryPriority(this.strategy.fetcher === 'follower')
    this.#memoryPriorityByConnection.set(connection, priority)
    return priority
  }
}

/**
 * Reduces `maxBytes` by the bytes that were pushed since the last response. The fetcher sent the request before those pushes arrived, so
 * they take a part of the buffer space that it has reserved.
 */
function withoutPushedBytes<Request extends FetchRequest>(request: Request, pushedBytes: number): Request {
  if (pushedBytes === 0 || request.maxBytes === 0) return request
  return { ...request, maxBytes: Math.max(1, request.maxBytes - pushedBytes) }
}

interface FetchCall<Request, Position> {
  readonly request: Request
  readonly connection: FetchConnection
  readonly response: PendingResponse | null
  /** The partitions to read: the session, or else those of this one request. */
  readonly partitions: FetchPartitions<Position>
  readonly session: BrokerFetchSession<Position> | null
  /** The number that `FetchWindow.onRequest` gave the request; null for a push, and without a session. */
  readonly requestNumber: number | null
}

/** The outcome of reading the partitions once. The caller must release its memory reservation or send it as the response. */
interface ReadAttempt<Position> {
  /** The partitions to include in the response, and the data of each. */
  readonly included: readonly SessionPartition<Position>[]
  readonly data: readonly PartitionData[]
  readonly reservation: ResponseMemoryReservation
  /** Whether the fetch can complete: it has `minBytes`, or a result that must not wait, such as an error. */
  readonly isSatisfied: boolean
  /** Whether a limit on bytes has left readable records, or whole partitions, out of this attempt. */
  readonly hasUnreadRecords: boolean
  /** Whether there are records to read, but no response memory for them. */
  readonly lacksMemory: boolean
}

/** One request or push, from its first read to its response. */
class FetchOperation<Request extends FetchRequest, Position extends ReadPosition> {
  readonly #handler: FetchHandler<Request, Position>
  readonly #call: FetchCall<Request, Position>
  readonly #deadlineMs: number
  #isReading = false
  #wasWokenDuringRead = false

  constructor(handler: FetchHandler<Request, Position>, call: FetchCall<Request, Position>, nowMs: number) {
    this.#handler = handler
    this.#call = call
    this.#deadlineMs = nowMs + call.request.maxWaitMs
  }

  run(): FetchResult | Promise<FetchResult> {
    const { request, partitions } = this.#call
    // Park without any read if all partitions are caught up.
    if (request.minBytes > 0 && partitions.canParkUnread()) {
      partitions.memoryPriority.markCaughtUp()
      return this.#park(true)
    }
    const first = this.#read()
    return first instanceof Promise
      ? first.then((attempt) => this.#respondOrPark(attempt, false))
      : this.#respondOrPark(first, true)
  }

  // Step 2: read.

  /** Reads the partitions. If the budget has no memory for their records, it waits for some. */
  #read(): ReadAttempt<Position> | Promise<ReadAttempt<Position>> {
    const attempt = this.#readPartitions()
    if (attempt instanceof Promise || !attempt.lacksMemory || this.#call.partitions.mustComplete)
      return attempt
    // With an error to report, wait only briefly for memory. Without any wait, a failing partition would starve the others.
    const timeoutMs = attempt.isSatisfied
      ? 0
      : this.#deadlineMs - this.#handler.context.environment.clock.monotonicMs()
    return this.#readWhenMemoryIsFree(timeoutMs)
  }

  /**
   * Reads each partition once, under two limits. `bytesLeft` is the rest of the request's `maxBytes`. The reservation limits the memory
   * that the batches retain: `cacheBytes` for the reads that completed at once, and the estimate `fileBytes` for those in flight.
   */
  #readPartitions(): ReadAttempt<Position> | Promise<ReadAttempt<Position>> {
    const { budget, strategy } = this.#handler
    const { request, connection, partitions, session } = this.#call
    const reservation = budget.reserve(connection, this.#memoryPriority, request.maxBytes)
    const taken: SessionPartition<Position>[] = []
    const reads: (PartitionData | Promise<PartitionData>)[] = []
    let bytesLeft = request.maxBytes
    let cacheBytes = 0
    let fileBytes = 0
    // A response without a session must cover every partition of the request.
    const mayOmitPartitions = session !== null && request.reportsAllPartitions !== true
    let isPartial = false
    while (!isPartial) {
      const partition = partitions.takePartition(taken.length)
      if (partition === null) break
      const reservedBytesLeft = reservation.maxBytes - cacheBytes - fileBytes
      const maxBytes = Math.min(bytesLeft, reservedBytesLeft, partition.position.maxBytes)
      const atLeastOneBatch = bytesLeft === request.maxBytes
      const read = strategy.read(partition.position, { maxBytes, atLeastOneBatch })
      taken.push(partition)
      reads.push(read)
      // If `storedBytes` is set, it counts toward `minBytes` and `maxBytes` in place of the size of the returned batches.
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
      return this.#buildReadAttempt(taken, reads as PartitionData[], reservation, isPartial)
    }
    reservation.resizeForFileRead(cacheBytes + fileBytes)
    return Promise.all(reads.map((read) => Promise.resolve(read))).then(
      (results) => {
        const fromFiles = results.flatMap(({ batches }, i) => (reads[i] instanceof Promise ? batches : []))
        reservation.resize(cacheBytes + retainedBytes(fromFiles, 'file'))
        return this.#buildReadAttempt(taken, results, reservation, isPartial)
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
    const { strategy } = this.#handler
    const { request, partitions } = this.#call
    const included: SessionPartition<Position>[] = []
    const data: PartitionData[] = []
    const leftOver: SessionPartition<Position>[] = []
    let isSatisfied = partitions.mustComplete
    let hasUnreadRecords = isPartial
    let bytes = 0
    for (let i = 0; i < read.length; i++) {
      const partition = read[i]!
      const result = results[i]!
      if (!partition.isActive) continue
      const { position } = partition
      // Records, an error or a divergence always go into the response. Any other partition goes in only if it has news, such as a new high
      // watermark, or has had no response since a request last listed it.
      if (needsNewFetchOffset(result)) {
        // `mustCompleteNow` marks a result that does not wait for `minBytes`, such as most errors, or records from the object store.
        isSatisfied ||= result.mustCompleteNow
        hasUnreadRecords ||= result.batchesBytes > 0 && strategy.hasMore(position, result)
      } else {
        if (strategy.hasMore(position, result)) {
          leftOver.push(partition)
          hasUnreadRecords ||= position.maxBytes > 0
        }
        const { mustRespond, isHighWatermarkNew } = pendingUpdates(partition, result.bounds)
        if (!mustRespond && !isHighWatermarkNew && !result.hasNews) continue
        isSatisfied ||= result.hasNews === true || (mustRespond && result.mustCompleteNow)
      }
      included.push(partition)
      data.push(result)
      bytes += result.storedBytes ?? result.batchesBytes
    }
    if (!hasUnreadRecords) partitions.memoryPriority.markCaughtUp()
    // Waiting for `minBytes` is pointless when the memory budget has capped the response.
    const isCapped = hasUnreadRecords && reservation.maxBytes < request.maxBytes
    isSatisfied ||= bytes >= request.minBytes || (isCapped && bytes > 0)
    const lacksMemory = isCapped && reservation.maxBytes === 0
    // If this attempt becomes the response, only the records that it leaves out need another read. Otherwise it is discarded, and every
    // partition with something to report is read again.
    partitions.requeue(isSatisfied && !lacksMemory ? leftOver : this.#notifyHighWatermarks(read, results))
    return { included, data, reservation, isSatisfied, hasUnreadRecords, lacksMemory }
  }

  /** For a fetch that keeps waiting: sends the high watermarks that are due, and returns the partitions with more to report. */
  #notifyHighWatermarks(
    read: readonly SessionPartition<Position>[],
    results: readonly PartitionData[],
  ): readonly SessionPartition<Position>[] {
    const { strategy } = this.#handler
    const { request, partitions } = this.#call
    const canNotify = strategy.sendHighWatermarks !== undefined
    const unreported: SessionPartition<Position>[] = []
    const updates: HighWatermarkUpdate<Position>[] = []
    for (let i = 0; i < read.length; i++) {
      const partition = read[i]!
      const result = results[i]!
      if (!partition.isActive) continue
      const { position } = partition
      const { mustRespond, isHighWatermarkNew } = pendingUpdates(partition, result.bounds)
      const needsNewPosition = needsNewFetchOffset(result)
      const isNotified =
        canNotify && isHighWatermarkNew && !needsNewPosition && !partitions.delayHighWatermark(partition)
      if (isNotified) {
        const { highWatermark } = result.bounds
        updates.push({ position, highWatermark })
        partitions.highWatermarkSent(partition, highWatermark)
      }
      const mustReport = needsNewPosition || mustRespond || (isHighWatermarkNew && !isNotified)
      if (mustReport || result.hasNews || strategy.hasMore(position, result)) unreported.push(partition)
    }
    if (updates.length > 0) strategy.sendHighWatermarks?.(request, updates)
    return unreported
  }

  /** Waits for response memory, and then reads. If no memory is freed in time, the fetch completes without records. */
  #readWhenMemoryIsFree(timeoutMs: number): Promise<ReadAttempt<Position>> {
    const { connection, partitions, session } = this.#call
    const waitLists = session?.waitLists ?? []
    const priority = this.#memoryPriority
    return new Promise((resolve, reject) => {
      const endWait = this.#handler.budget.wait(connection, { priority, timeoutMs }, () => {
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
          if (partitions.mustComplete) endWait()
        },
      }
      for (const waitList of waitLists) waitList.add(waiter)
    })
  }

  get #memoryPriority(): ReadPriority {
    const { request, partitions } = this.#call
    return this.#handler.strategy.memoryPriorityOf?.(request) ?? partitions.memoryPriority.current
  }

  // Step 3: wait.

  /** Responds if the read has found enough, and otherwise parks the fetch. `isJustChecked` is false if the read had to wait. */
  #respondOrPark(attempt: ReadAttempt<Position>, isJustChecked: boolean): FetchResult | Promise<FetchResult> {
    // A fetch with no hosted partition to wait on could never be woken, so respond now.
    if (attempt.isSatisfied || this.#call.partitions.waitLists.length === 0) return this.#respond(attempt)
    attempt.reservation.release()
    return this.#park(isJustChecked)
  }

  /** @param isJustChecked whether no partition can have changed since the last check, so that the fetch need not read again at once */
  #park(isJustChecked: boolean): Promise<FetchResult> {
    const { request, connection, partitions, session } = this.#call
    const options = {
      clock: this.#handler.context.environment.clock,
      connection: session ?? connection,
      maxWaitMs: request.maxWaitMs,
      waitLists: partitions.waitLists,
      isJustChecked,
    }
    return new DelayedFetch<FetchResult>(options, (delayed) => this.#tryComplete(delayed)).result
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

  // Step 4: respond.

  /** Builds the response, and gives it a `push` function if the request has granted a window that is not used up. */
  #respond(attempt: ReadAttempt<Position>): FetchResult {
    const { request, session, requestNumber } = this.#call
    if (session === null) return this.#buildResult(attempt, attempt.data)
    // Pushes follow only the session's latest request, and only if the window `isUseful`, which means that the fetcher is distant.
    const mayPush = requestNumber !== null && session.window.onResponse(requestNumber)
    const windowBytes = Math.min(request.windowBytes ?? 0, request.maxBytes)
    if (windowBytes === 0 || !session.window.isUseful) return this.#buildResult(attempt, attempt.data)
    const result = this.#buildResult(attempt, this.#advance(session, attempt))
    if (result.payload.length > 0) session.window.onRecords()
    const leftBytes = windowBytes - totalBytes(result.payload)
    // With a backlog, the time between requests reflects bandwidth and not distance. Pushes would only queue up in front of heartbeats.
    if (!mayPush || leftBytes <= 0 || attempt.hasUnreadRecords) return result
    // A window *stands* if it stays open for longer, so that a follower can delay its next request.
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

  #buildResult(
    { included, reservation, hasUnreadRecords }: ReadAttempt<Position>,
    data: readonly PartitionData[],
  ): FetchResult {
    const { strategy } = this.#handler
    const { response, partitions, session } = this.#call
    const payload: Uint8Array[] = []
    for (let i = 0; i < data.length; i++) {
      const { batches } = data[i]!
      for (let j = 0; j < batches.length; j++) payload.push(batches[j]!)
    }
    reservation.releaseWhenSent(response)
    if (response !== null) recycleWhenSent(this.#handler.context.directory.readBuffers, payload, response)
    if (hasUnreadRecords && payload.length > 0) partitions.memoryPriority.recordLaggingResponse()
    const responses = included.map((partition, i) => {
      session?.onPartitionResponse(partition, data[i]!)
      return strategy.toResponse(partition.position, data[i]!)
    })
    const about = session === null ? [] : included.map(({ target }) => target)
    return { body: { sessionId: session?.id ?? null, about, partitions: responses }, payload, data }
  }

  // Step 5: push.

  /**
   * Moves the session's position past the batches of each partition that was read to its end, so that a push can continue there. The
   * returned data has `continuesAt` set for those partitions.
   */
  #advance(
    session: BrokerFetchSession<Position>,
    { included, data }: ReadAttempt<Position>,
  ): readonly PartitionData[] {
    return data.map((one, i) => {
      const partition = included[i]!
      const next = one.batchesBytes > 0 ? this.#handler.strategy.positionAfter(partition.position, one) : null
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
    const { context, strategy } = this.#handler
    const request = { ...this.#call.request, maxBytes: leftBytes - session.window.pushedBytes, maxWaitMs }
    const read = async (response: PendingResponse): Promise<FetchResult | null> => {
      const nowMs = context.environment.clock.monotonicMs()
      session.beginRead(request, nowMs)
      const call = { ...this.#call, request, response, requestNumber: null }
      const result = await new FetchOperation(this.#handler, call, nowMs).run()
      session.window.pushedBytes += totalBytes(result.payload)
      if (result.data.length === 0) return null
      context.counters.pushes[strategy.fetcher]++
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
}

/** Returns the buffers of file reads to their pool once the response is sent. The batches must have been read for this response alone. */
function recycleWhenSent(
  buffers: ReadBuffers,
  batches: readonly Uint8Array[],
  response: PendingResponse,
): void {
  // Only a socket copies the bytes and reports when it is done; other channels may pass the views on.
  if (response.output.sendQueue && batches.some((view) => buffers.isRecyclable(view)))
    response.whenSent(() => buffers.recycle(batches))
}
