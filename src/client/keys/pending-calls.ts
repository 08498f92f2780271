// Holds the calls of `append` or `get` on indexed topics that have not ended yet. Their `KeyDispatcher` routes and sends them. This file
// keeps the calls of each key in order, limits their memory, and ends them at their deadline or abort. It also decides whether an error is
// *definite*, which promises that the call had no effect: only if no attempt may have written anything.
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import { WakeTimer } from '../../base/async/wake-timer.ts'
import { LinkedQueue, QueueNode } from '../../base/linked-queue.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { abortedError } from '../common/abort.ts'
import type { KeyCall, Target } from './key-call.ts'
import { withDefinite } from './key-errors.ts'

/** The memory limit of one dispatcher, so appends and gets each have their own. It allows about 100,000 small calls at once. */
const PENDING_MAX_BYTES = 128 * 1024 * 1024
/** The objects and promises of one call. */
const CALL_OVERHEAD_BYTES = 1024

/** Metadata stays cached between calls for this many topics. */
const IDLE_TOPICS_MAX = 500

/** Finding the expired calls visits all of them, so it happens at most this often. */
const EXPIRY_INTERVAL_MS = 20

interface TopicCalls<Call, Result> {
  readonly name: string
  readonly queues: Map<string, KeyQueue<Call, Result>>
  callsCount: number
}

/**
 * The calls of one key (`orderKey`), which are sent in order. A call without an order key has a queue of its own. The dispatcher moves a
 * queue between its lists as a whole, so a key that waits holds up no other.
 */
export class KeyQueue<Call, Result> {
  readonly calls = new LinkedQueue<PendingCall<Call, Result>>()
  readonly topic: TopicCalls<Call, Result>
  readonly #node: QueueNode<KeyQueue<Call, Result>> = new QueueNode(this)
  #list: LinkedQueue<KeyQueue<Call, Result>> | null = null
  /** Where its first call was last routed to. */
  target: Target | null = null
  /** The call for which `target` was chosen. */
  routedCall: PendingCall<Call, Result> | null = null
  failures = 0
  /** When the backoff after a failure ends; Infinity while the queue waits for its topic's metadata. */
  notBeforeMs = 0
  lastError: VltavaError | null = null

  constructor(topic: TopicCalls<Call, Result>) {
    this.topic = topic
  }

  /** An empty queue joins no list, and is never used again. */
  moveTo(list: LinkedQueue<KeyQueue<Call, Result>> | null): void {
    this.#list?.delete(this.#node)
    this.#list = this.calls.first === null ? null : list
    this.#list?.add(this.#node)
  }
}

export class PendingCall<Call, Result> {
  readonly call: Call
  readonly queue: KeyQueue<Call, Result>
  readonly result: Deferred<Result> = deferred()
  readonly inQueue: QueueNode<PendingCall<Call, Result>> = new QueueNode(this)
  readonly inAll: QueueNode<PendingCall<Call, Result>> = new QueueNode(this)
  /** Attempts to write that are in flight, or ended with an unknown outcome. */
  unconfirmedAttempts = 0
  stopListening: (() => void) | null = null

  constructor(call: Call, queue: KeyQueue<Call, Result>) {
    this.call = call
    this.queue = queue
  }

  get hasEnded(): boolean {
    return !this.inAll.isQueued
  }
}

export class PendingCalls<Call extends KeyCall, Result> {
  readonly #context: ClientContext
  readonly #all = new LinkedQueue<PendingCall<Call, Result>>()
  readonly #topics = new Map<string, TopicCalls<Call, Result>>()
  readonly #timer: WakeTimer
  #count = 0
  #sizeBytes = 0
  #drained: Deferred<void> | null = null

  constructor(context: ClientContext) {
    this.#context = context
    this.#timer = new WakeTimer(context.environment.clock, () => this.#expireAll())
  }

  get count(): number {
    return this.#count
  }

  get isEmpty(): boolean {
    return this.#all.first === null
  }

  hasCalls(topic: string): boolean {
    return this.#count > 0 && (this.#topics.get(topic)?.callsCount ?? 0) > 0
  }

  /** Resolves when the present calls with these order keys have ended; null if there are none. */
  whenEnded(topic: string, orderKeys: Iterable<string>): Promise<unknown> | null {
    const calls = [...orderKeys].flatMap((orderKey) => {
      const queue = this.#topics.get(topic)?.queues.get(orderKey)
      return queue === undefined ? [] : valuesOf(queue.calls)
    })
    return calls.length === 0 ? null : Promise.allSettled(calls.map(({ result }) => result.promise))
  }

  lastErrorOf(topic: string, orderKey: string): VltavaError | null {
    return this.#topics.get(topic)?.queues.get(orderKey)?.lastError ?? null
  }

  /** @throws VltavaError ABORTED, BUFFER_FULL */
  add(call: Call): PendingCall<Call, Result> {
    const { orderKey, sizeBytes } = call
    const { method, signal, deadlineMs } = call.limits
    if (signal?.aborted) throw abortedError(signal, { call: method })
    if (this.#sizeBytes + sizeBytes + CALL_OVERHEAD_BYTES > PENDING_MAX_BYTES) {
      const detail = `${method}: the calls in progress have reached their limit of ${PENDING_MAX_BYTES} bytes. Await some before you start more.`
      throw new VltavaError('BUFFER_FULL', detail)
    }
    const topic = this.#topics.get(call.topic) ?? this.#addTopic(call.topic)
    const queue = (orderKey === null ? undefined : topic.queues.get(orderKey)) ?? new KeyQueue(topic)
    if (orderKey !== null) topic.queues.set(orderKey, queue)
    const pending = new PendingCall(call, queue)
    queue.calls.add(pending.inQueue)
    this.#all.add(pending.inAll)
    topic.callsCount++
    this.#count++
    this.#sizeBytes += sizeBytes + CALL_OVERHEAD_BYTES
    this.#timer.arm(deadlineMs)
    if (signal !== null)
      pending.stopListening = this.#context.abortListeners.add(signal, () => {
        const possibleEffect = pending.unconfirmedAttempts > 0 ? 'the records may still be stored' : undefined
        if (this.#remove(pending))
          pending.result.reject(abortedError(signal, { call: method, possibleEffect }))
      })
    return pending
  }

  resolve(pending: PendingCall<Call, Result>, result: Result): void {
    if (this.#remove(pending)) pending.result.resolve(result)
  }

  reject(pending: PendingCall<Call, Result>, error: VltavaError): void {
    if (this.#remove(pending)) pending.result.reject(withDefinite(error, pending.unconfirmedAttempts === 0))
  }

  expire(pending: PendingCall<Call, Result>): void {
    const { topic, limits } = pending.call
    const cause = pending.queue.lastError ?? this.#context.metadata.lastFailure ?? undefined
    const reason = cause === undefined ? 'No broker has responded.' : `The last error: ${cause.message}`
    const detail = `${limits.method}: timed out on topic "${topic}". ${reason}`
    this.reject(pending, new VltavaError(cause?.code ?? 'REQUEST_TIMED_OUT', detail, { cause }))
  }

  /** Resolves when the last call ends. There must be one. */
  drained(): Promise<void> {
    this.#drained ??= deferred()
    return this.#drained.promise
  }

  rejectAll(error: VltavaError): void {
    while (this.#all.first !== null) this.reject(this.#all.first.value, error)
  }

  #addTopic(name: string): TopicCalls<Call, Result> {
    const topic = { name, queues: new Map(), callsCount: 0 }
    this.#topics.set(name, topic)
    this.#context.metadata.retain(name)
    return topic
  }

  #remove(pending: PendingCall<Call, Result>): boolean {
    if (pending.hasEnded) return false
    const { metadata } = this.#context
    const { queue, call } = pending
    const { topic } = queue
    pending.stopListening?.()
    this.#all.delete(pending.inAll)
    this.#count--
    this.#sizeBytes -= call.sizeBytes + CALL_OVERHEAD_BYTES
    queue.calls.delete(pending.inQueue)
    if (queue.calls.first === null) {
      queue.moveTo(null)
      if (call.orderKey !== null) topic.queues.delete(call.orderKey)
    }
    if (--topic.callsCount > 0) return true
    if (this.#topics.size > IDLE_TOPICS_MAX || metadata.view.topic(topic.name) === null) {
      this.#topics.delete(topic.name)
      metadata.release(topic.name)
    }
    if (this.isEmpty) {
      this.#timer.cancel()
      this.#drained?.resolve()
    }
    return true
  }

  #expireAll(): void {
    const nowMs = this.#context.environment.clock.monotonicMs()
    let nextMs = Number.POSITIVE_INFINITY
    for (const pending of valuesOf(this.#all)) {
      const { deadlineMs } = pending.call.limits
      if (deadlineMs <= nowMs) this.expire(pending)
      else nextMs = Math.min(nextMs, deadlineMs)
    }
    this.#timer.arm(Math.max(nextMs, nowMs + EXPIRY_INTERVAL_MS))
  }
}

/** A copy, so that the loop over it can change the list. */
export function valuesOf<T>(list: LinkedQueue<T>): T[] {
  const values: T[] = []
  for (let node = list.first; node !== null; node = node.next) values.push(node.value)
  return values
}
