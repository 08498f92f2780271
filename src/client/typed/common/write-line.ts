// Keeps the writes of one typed topic in the order of their calls. Two things could reorder them: a codec may be async, and writes take
// different paths, called "engines". Plain sends go through a producer, and appends and sends with an id go through the key client.
// The line owns each write from its call until an engine has all of its records. A write first waits for its "turn", which comes when the
// earlier calls are through, and for its codec. An engine keeps the order of what it gets, so most writes are then submitted at once.
// A write whose key still has an earlier write in the other engine is "held" until that one has ended. It gives up its turn meanwhile,
// because the key may be waiting for a transaction that has more to send. `HeldWrites` decides which later writes wait behind it.
import { deferred } from '../../../base/async/deferred.ts'
import { isPromiseLike, type MaybeAsync, mayBeUnawaited } from '../../../base/async/maybe-async.ts'
import { partitionForKey } from '../../../formats/record/key-partition.ts'
import type { PartitionIndex } from '../../../model/ids.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { abortedError } from '../../common/abort.ts'
import { closedError } from '../../common/options.ts'
import type { ProducerRecord } from '../../common/records.ts'
import { orderKeyOf } from '../../keys/append-item.ts'
import type { CallLimits } from '../../keys/key-call.ts'
import type { KeyClient } from '../../keys/key-client.ts'
import type { KeyAddress } from '../../producer/accumulator.ts'
import { Producer } from '../../producer/producer.ts'
import { ANY_PARTITION, HeldWrites } from './held-writes.ts'

/**
 * Timers also go through the producer. Timers and transactions take effect later, so their writes wait for their turn, but are never held
 * for a key.
 */
export type Engine = 'producer' | 'appends' | 'timers' | 'transaction'

type Addressed = Pick<ProducerRecord, 'key' | 'partition'>
type Records = Addressed | readonly Addressed[]

export interface Write<T extends Records> {
  readonly engine: Engine
  readonly limits: CallLimits
  readonly encoding: MaybeAsync<T>
  /** The number of records. Default 1. */
  readonly count?: number
}

export interface WriteLineOptions {
  readonly topic: string
  readonly context: ClientContext
  readonly keys: KeyClient
  /** Creates the producer on first use. Throws CLOSED. */
  readonly producer: () => Producer
}

/**
 * How long a call without a timeout waits for its codec, once its turn has come. A codec that never returns would otherwise stop the topic
 * for good.
 */
const CODEC_WAIT_MAX_MS = 120_000
const CODEC_WAIT_PER_RECORD_MS = 100

export class WriteLine {
  readonly #options: WriteLineOptions
  /** Resolves when the last call has had its turn; null if all have. */
  #lastTurn: Promise<void> | null = null
  #held: HeldWrites | null = null
  #producer: Producer | null = null

  constructor(options: WriteLineOptions) {
    this.#options = options
  }

  /** @throws VltavaError CLOSED */
  get producer(): Producer {
    this.#producer ??= this.#options.producer()
    return this.#producer
  }

  /** Whether an encoded write may go straight to its engine. Runs for every record. */
  isClearFor(engine: Engine): boolean {
    return this.#lastTurn === null && !this.#options.keys.isClosing && !this.#mayHold(engine)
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
    const { keys, context } = this.#options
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
    this.#options.keys.accepted.delete(this.#drain)
    if (this.#producer !== null) Producer.acceptedBy(this.#producer).delete(this.#drain)
  }

  async #inOrder<T extends Records>(
    write: Write<T>,
    submit: (encoded: T) => Promise<void> | void,
  ): Promise<void> {
    const { keys } = this.#options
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
    return this.#options.keys.wait(earlier, limits, 'an earlier call on this topic')
  }

  #codecLimits({ limits, count = 1 }: Write<Records>): CallLimits {
    if (limits.deadlineMs !== Number.POSITIVE_INFINITY) return limits
    const nowMs = this.#options.context.environment.clock.monotonicMs()
    return { ...limits, deadlineMs: nowMs + CODEC_WAIT_MAX_MS + count * CODEC_WAIT_PER_RECORD_MS }
  }

  /** Whether a write to this engine may have to be held: others are held already, or the other engine has unfinished writes. */
  #mayHold(engine: Engine): boolean {
    const { keys, topic } = this.#options
    if (engine === 'timers' || engine === 'transaction') return false
    if (this.#hasHeldWrites) return true
    if (engine === 'producer') return keys.hasAppends(topic)
    return this.#producer !== null && !Producer.isEmpty(this.#producer)
  }

  /** Calls `submit` once the earlier writes of these keys are in the same engine or have ended; synchronously if possible. */
  async #hold(
    { engine, limits }: Write<Records>,
    records: Records,
    submit: () => Promise<void> | void,
  ): Promise<void> {
    const { keys, topic, context } = this.#options
    this.#held ??= new HeldWrites(context, (orderKey) => keys.waitsForTransaction(topic, orderKey))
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
    const { keys, topic } = this.#options
    if (addresses.size === 0) return null
    if (engine === 'producer') return keys.whenAppendsEnd(topic, addresses.keys())
    return this.#producer && Producer.flushKeys(this.#producer, topic, [...addresses.values()])
  }

  /** The keys of the records by their order key, and the partitions that a producer would choose. */
  #destinationsOf(records: Records): {
    readonly addresses: Map<string, KeyAddress>
    readonly partitions: ReadonlySet<PartitionIndex>
  } {
    const { context, topic } = this.#options
    const count = context.metadata.view.topic(topic)?.partitions.length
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
