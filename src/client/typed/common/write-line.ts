// Keeps the writes of one typed topic in the order of their calls. Two things could reorder them: a codec may be async, and writes take
// different paths, called *engines*. Plain sends go through a producer, and appends and sends with an id go through the key client
// (`keys`).
//
// The line owns each write from its call until an engine has all of its records. A write first waits for its *turn*, which comes when the
// earlier calls are through, and for its codec. An engine keeps the order of what it gets, so most writes are then *submitted* at once. A
// write whose key still has an earlier write in the other engine is *held* until that one has ended. It gives up its turn meanwhile,
// because the key may be waiting for a transaction that has more to send.

import { WakeTimer } from '../../../base/async/deadlines.ts'
import {
  type Deferred,
  deferred,
  isPromiseLike,
  type MaybeAsync,
  mayBeUnawaited,
} from '../../../base/async/promises.ts'
import type { Clock } from '../../../base/clock.ts'
import { partitionForKey } from '../../../formats/record/key-partition.ts'
import type { PartitionIndex } from '../../../model/ids.ts'
import { abortedError } from '../../common/abort.ts'
import { closedError } from '../../common/options.ts'
import type { ProducerRecord } from '../../common/records.ts'
import { orderKeyOf } from '../../keys/append-item.ts'
import type { CallLimits } from '../../keys/key-call.ts'
import type { KeyAddress } from '../../producer/accumulator.ts'
import { Producer } from '../../producer/producer.ts'
import type { TopicClient } from './topic-client.ts'

/**
 * How long a call without a timeout waits for its codec, once its turn has come. A codec that never returns would otherwise stop the topic
 * for good.
 */
const CODEC_WAIT_MAX_MS = 120_000
const CODEC_WAIT_PER_RECORD_MS = 100

/** How often held sends are checked for waiting on a transaction. Most transactions end sooner, and then no send overtakes another. */
const TRANSACTION_CHECK_INTERVAL_MS = 250

/** Stands for an unknown partition: that of a record without a key, and of every record until the topic's metadata is known. */
const ANY_PARTITION = -1

/**
 * Timers also go through the producer. Timers and transactions take effect later, so their writes wait for their turn, but are never held
 * for a key.
 */
type Engine = 'producer' | 'appends' | 'timers' | 'transaction'

type Addressed = Pick<ProducerRecord, 'key' | 'partition'>
type Records = Addressed | readonly Addressed[]

export interface Write<T extends Records> {
  readonly engine: Engine
  readonly limits: CallLimits
  readonly encoding: MaybeAsync<T>
  /** The number of records. Default 1. */
  readonly count?: number
}

export class WriteLine {
  readonly #client: TopicClient
  readonly #topic: string
  readonly #ownProducer: Producer | null
  /** Resolves when the last call has had its turn; null if all have. */
  #lastTurn: Promise<void> | null = null
  #held: HeldWrites | null = null
  #producer: Producer | null = null

  /** @param ownProducer null to send with the client's shared one */
  constructor(client: TopicClient, topic: string, ownProducer: Producer | null) {
    this.#client = client
    this.#topic = topic
    this.#ownProducer = ownProducer
  }

  /** @throws VltavaError CLOSED */
  get producer(): Producer {
    this.#producer ??= this.#ownProducer ?? this.#client.sharedProducer()
    return this.#producer
  }

  /** Whether an encoded write may go straight to its engine. Runs for every record. */
  isClearFor(engine: Engine): boolean {
    return this.#lastTurn === null && !this.#client.keys.isClosing && !this.#mayHold(engine)
  }

  /** For a write that its engine takes in one step. From then on, only the engine knows whether an error is definite. */
  write<T extends Records, Result>(
    write: Write<T>,
    submit: (encoded: T) => Promise<Result>,
  ): Promise<Result> {
    let writing: Promise<Result> | undefined
    return this.enqueue(write, (encoded) => {
      writing = mayBeUnawaited(submit(encoded))
    }).then(() => writing!)
  }

  /** Calls `submit` in order; synchronously if possible. Later writes, and `close`, wait until it has resolved. */
  enqueue<T extends Records>(write: Write<T>, submit: (encoded: T) => Promise<void> | void): Promise<void> {
    const { keys, context } = this.#client
    const refusal = keys.isClosing ? closedError('client') : context.environment.crossRequestError?.()
    if (refusal) return Promise.reject(refusal)
    const producer = write.engine === 'producer' || write.engine === 'timers' ? this.producer : null
    const submitting = this.#inOrder(write, submit)
    if (this.#isBusy) {
      keys.accepted.add(this.#drain)
      if (producer !== null) Producer.acceptedBy(producer).add(this.#drain)
    }
    return submitting
  }

  /** While the line is busy, `#drain` is registered with both engines, so that they wait for its writes before they close. */
  get #isBusy(): boolean {
    return this.#lastTurn !== null || this.#hasHeldWrites
  }

  get #hasHeldWrites(): boolean {
    return this.#held !== null && !this.#held.isEmpty
  }

  readonly #drain = async (): Promise<void> => {
    await this.#lastTurn
    await this.#held?.whenReleased()
  }

  #unregisterIfIdle(): void {
    if (this.#isBusy) return
    this.#client.keys.accepted.delete(this.#drain)
    if (this.#producer !== null) Producer.acceptedBy(this.#producer).delete(this.#drain)
  }

  /** Takes one write through its turn, its codec and, if needed, `#hold`. `earlier` stays set only if the wait for the turn is given up. */
  async #inOrder<T extends Records>(
    write: Write<T>,
    submit: (encoded: T) => Promise<void> | void,
  ): Promise<void> {
    const { keys } = this.#client
    const { engine, limits } = write
    let { encoding } = write
    let earlier = this.#lastTurn
    // Most codecs finish before their turn, and then need no timer.
    if (earlier !== null && isPromiseLike(encoding))
      encoding.then(
        (encoded) => {
          encoding = encoded
        },
        () => {},
      )
    const { promise, resolve } = deferred<void>()
    this.#lastTurn = promise
    const endTurn = (): void => {
      if (this.#lastTurn === promise) this.#lastTurn = null
      this.#unregisterIfIdle()
      resolve()
    }
    try {
      if (earlier !== null) await this.#waitForEarlier(earlier, limits)
      earlier = null
      const encoded = isPromiseLike(encoding)
        ? await keys.wait(encoding, this.#codecLimits(write), 'the codec')
        : encoding
      if (limits.signal?.aborted) throw abortedError(limits.signal, { call: limits.method })
      if (this.#mayHold(engine)) {
        const holding = this.#hold(write, encoded, () => submit(encoded))
        endTurn()
        await holding
      } else {
        const submitting = submit(encoded)
        if (submitting !== undefined) await submitting
      }
    } finally {
      // A call that gives up must not let later ones overtake the one that it was waiting for.
      if (earlier === null) endTurn()
      else earlier.then(endTurn, endTurn)
    }
  }

  /** Every earlier call ends by itself, also when the client closes. So a call without a signal or a deadline can simply await them. */
  #waitForEarlier(earlier: Promise<unknown>, limits: CallLimits): Promise<unknown> {
    if (limits.signal === null && limits.deadlineMs === Number.POSITIVE_INFINITY) return earlier
    return this.#client.keys.wait(earlier, limits, 'an earlier call on this topic')
  }

  #codecLimits({ limits, count = 1 }: Write<Records>): CallLimits {
    if (limits.deadlineMs !== Number.POSITIVE_INFINITY) return limits
    const nowMs = this.#client.context.environment.clock.monotonicMs()
    return { ...limits, deadlineMs: nowMs + CODEC_WAIT_MAX_MS + count * CODEC_WAIT_PER_RECORD_MS }
  }

  /** Whether a write to this engine may have to be held: others are held already, or the other engine has unfinished writes. */
  #mayHold(engine: Engine): boolean {
    if (engine === 'timers' || engine === 'transaction') return false
    if (this.#hasHeldWrites) return true
    if (engine === 'producer') return this.#client.keys.appends?.pending.hasCalls(this.#topic) ?? false
    return this.#producer !== null && !Producer.isEmpty(this.#producer)
  }

  /** Calls `submit` once the earlier writes of these keys are in the same engine or have ended; synchronously if possible. */
  async #hold(
    { engine, limits }: Write<Records>,
    records: Records,
    submit: () => Promise<void> | void,
  ): Promise<void> {
    const { keys, context } = this.#client
    // A key waits for a transaction if the leader has last refused its appends because of one.
    this.#held ??= new HeldWrites(
      context.environment.clock,
      (orderKey) => keys.appends?.pending.lastErrorOf(this.#topic, orderKey)?.code === 'KEY_IN_TRANSACTION',
    )
    const heldWrites = this.#held
    const { addresses, partitions } = this.#destinationsOf(records)
    let { held, earlier } = heldWrites.add(
      [...addresses.keys()],
      engine === 'producer' ? partitions : new Set(),
    )
    const release = (): void => {
      heldWrites.release(held)
      this.#unregisterIfIdle()
    }
    try {
      if (earlier !== null) await this.#waitForEarlier(earlier, limits)
      earlier = null
      // Skip the keys whose previous write went to the same engine, because that write has already waited for the other engine. To wait
      // again would cost each append to a busy partition a round trip.
      for (const [i, one] of held.predecessors.entries())
        if (one?.isPlainSend === held.isPlainSend && one.isSubmitted) addresses.delete(held.orderKeys[i]!)
      const leaving = this.#whenOtherEngineIsDone(engine, addresses)
      if (leaving !== null) {
        if (held.isPlainSend) heldWrites.watchTransactions()
        await keys.wait(leaving, limits, 'an earlier write that must be stored first')
      }
      held.isSubmitted = true
      const submitting = submit()
      if (submitting !== undefined) await submitting
    } finally {
      if (earlier === null) release()
      else earlier.then(release, release)
    }
  }

  /**
   * Returns a promise for the end of these keys' writes in the other engine; null if there is nothing to wait for. It asks that engine, so
   * a topic that uses only one engine pays nothing to track its keys.
   */
  #whenOtherEngineIsDone(
    engine: Engine,
    addresses: ReadonlyMap<string, KeyAddress>,
  ): Promise<unknown> | null {
    if (addresses.size === 0) return null
    if (engine === 'producer')
      return this.#client.keys.appends?.pending.whenEnded(this.#topic, addresses.keys()) ?? null
    return this.#producer && Producer.flushKeys(this.#producer, this.#topic, [...addresses.values()])
  }

  /** The keys of the records by their order key, and the partitions that a producer would choose. */
  #destinationsOf(records: Records): {
    readonly addresses: Map<string, KeyAddress>
    readonly partitions: ReadonlySet<PartitionIndex>
  } {
    const { context } = this.#client
    const count = context.metadata.view.topic(this.#topic)?.partitions.length
    const addresses = new Map<string, KeyAddress>()
    const partitions = new Set<PartitionIndex>()
    for (const { key: given = null, partition } of [records].flat()) {
      const key = typeof given === 'string' ? context.environment.cpu.encodeUtf8(given) : given
      if (key !== null) addresses.set(orderKeyOf(key), { key, partition })
      partitions.add(
        partition ?? (key === null || count === undefined ? ANY_PARTITION : partitionForKey(key, count)),
      )
    }
    return { addresses, partitions }
  }
}

interface HeldWrite {
  readonly isPlainSend: boolean
  /** The keys of the write's records, as strings that can index a map. */
  readonly orderKeys: readonly string[]
  /** For each of `orderKeys`, the write that was the last one of that key. */
  readonly predecessors: (HeldWrite | undefined)[]
  /** Resolves when this write and the earlier writes of its keys are submitted or have failed. */
  readonly released: Deferred<void>
  /** Resolves when later sends to the same partition may go ahead: once this write is released, or is found to wait for a transaction. */
  readonly passable: Deferred<void>
  isSubmitted: boolean
}

/**
 * Decides which later writes must wait behind a held one. A write follows the held writes of its keys. A plain send also follows the held
 * plain sends of its partitions, because a producer keeps that order. The exception is a held send whose key waits for a transaction. Later
 * sends may pass it, because the transaction may itself be waiting for one of them.
 */
class HeldWrites {
  readonly #clock: Clock
  readonly #waitsForTransaction: (orderKey: string) => boolean
  readonly #timer: WakeTimer
  /** In the order of the calls. */
  readonly #all = new Set<HeldWrite>()
  readonly #lastByKey = new Map<string, HeldWrite>()
  /** Each promise resolves when all sends to its partition so far are passable. The entry of ANY_PARTITION is older than all others. */
  readonly #lastByPartition = new Map<PartitionIndex, Promise<unknown>>()

  constructor(clock: Clock, waitsForTransaction: (orderKey: string) => boolean) {
    this.#clock = clock
    this.#waitsForTransaction = waitsForTransaction
    this.#timer = new WakeTimer(clock, () => this.#checkTransactions())
  }

  get isEmpty(): boolean {
    return this.#all.size === 0
  }

  whenReleased(): Promise<unknown> {
    return Promise.all(Array.from(this.#all, ({ released }) => released.promise))
  }

  /**
   * Registers a write that is being held.
   * @param partitions those of a plain send; empty for an append
   * @returns the write, and `earlier`, which resolves when it may go on; `earlier` is null if it need not wait
   */
  add(
    orderKeys: readonly string[],
    partitions: ReadonlySet<PartitionIndex>,
  ): { readonly held: HeldWrite; readonly earlier: Promise<unknown> | null } {
    const held: HeldWrite = {
      isPlainSend: partitions.size > 0,
      orderKeys,
      predecessors: orderKeys.map((key) => this.#lastByKey.get(key)),
      released: deferred(),
      passable: deferred(),
      isSubmitted: false,
    }
    this.#all.add(held)
    for (const key of orderKeys) this.#lastByKey.set(key, held)
    const earlier = new Set([
      ...held.predecessors.flatMap((one) => one?.released.promise ?? []),
      ...this.#joinPartitions(held, partitions),
    ])
    return { held, earlier: earlier.size === 0 ? null : Promise.all(earlier) }
  }

  release(held: HeldWrite): void {
    this.#all.delete(held)
    for (const key of held.orderKeys) if (this.#lastByKey.get(key) === held) this.#lastByKey.delete(key)
    held.predecessors.length = 0
    held.released.resolve()
    held.passable.resolve()
    if (!this.isEmpty) return
    this.#lastByPartition.clear()
    this.#timer.cancel()
  }

  /** Call it when a write begins to wait for the appends of its keys. */
  watchTransactions(): void {
    this.#timer.arm(this.#clock.monotonicMs() + TRANSACTION_CHECK_INTERVAL_MS)
  }

  /** Makes the send the last one of its partitions, and returns the earlier sends that it must wait for. */
  #joinPartitions({ passable }: HeldWrite, partitions: ReadonlySet<PartitionIndex>): Promise<unknown>[] {
    if (partitions.size === 0) return []
    const last = this.#lastByPartition
    const isAnywhere = partitions.has(ANY_PARTITION)
    const own = isAnywhere ? [ANY_PARTITION] : [...partitions]
    const earlier = isAnywhere
      ? [...last.values()]
      : own.flatMap((partition) => last.get(partition) ?? last.get(ANY_PARTITION) ?? [])
    if (isAnywhere) last.clear()
    const all = Promise.all([...earlier, passable.promise])
    for (const partition of own) last.set(partition, all)
    const forget = (): void => {
      for (const partition of own) if (last.get(partition) === all) last.delete(partition)
    }
    all.then(forget, forget)
    return earlier
  }

  /** Lets later sends pass each held send that waits for a transaction, and each held write that follows such a send in one of its keys. */
  #checkTransactions(): void {
    const blockedKeys = new Set<string>()
    for (const { isPlainSend, isSubmitted, orderKeys, passable } of this.#all) {
      const isBlocked = (key: string): boolean =>
        blockedKeys.has(key) || (isPlainSend && this.#waitsForTransaction(key))
      if (isSubmitted || !orderKeys.some(isBlocked)) continue
      for (const key of orderKeys) blockedKeys.add(key)
      passable.resolve()
    }
    if (!this.isEmpty) this.watchTransactions()
  }
}
