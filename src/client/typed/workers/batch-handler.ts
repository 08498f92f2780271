// Makes one call of the handler of `topic.consumeBatches()`: decodes its records, and leaves out the erased ones. If a record cannot be
// decoded, the batch ends before it. That record then fails alone in the next call, and takes no other record with it.
import { andThen, type MaybeAsync } from '../../../base/async/promises.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import type { WorkerHandlerContext } from '../../groups/run-options.ts'
import type { WorkerTransaction } from '../../transactions/transaction.ts'
import type { TypedRecord } from '../codecs/record-decoder.ts'
import { findErasedBeforeAttempt } from './replay-check.ts'
import { type Deliver, decodeRetriably, originalRecord, type WorkerContext } from './worker-handler.ts'

/** The second argument of the handler of `topic.consumeBatches()`. */
export interface BatchContext {
  /** The attempt number, from 1. It restarts if the batch is split or moves to another worker. */
  readonly attempt: number
  /** Aborts if the worker loses the partition, or `shutdownTimeout` passes. The records are then delivered again. */
  readonly signal: AbortSignal
  /** Whether the records are replayed dead letters. Each then has the partition, offset and timestamp of its original. */
  readonly isReplay: boolean
}

/** Processes one or more records of a partition. All count as processed when the handler returns or its promise resolves. */
export type BatchHandler<Value, Key = string> = (
  records: TypedRecord<Value, Key>[],
  context: BatchContext,
) => unknown

/** The second argument of a batch handler with `exactlyOnce`. */
export interface ExactlyOnceBatchContext extends BatchContext {
  /** What the handler sends with it is committed together with the offsets of the batch. */
  readonly tx: WorkerTransaction
}

/** Processes a batch. A record may be in several calls, but the output of only one of them is committed. */
export type ExactlyOnceBatchHandler<Value, Key = string> = (
  records: TypedRecord<Value, Key>[],
  context: ExactlyOnceBatchContext,
) => unknown

type Decoded = TypedRecord<unknown, unknown>

export function createBatchDeliver(worker: WorkerContext, handler: BatchHandler<unknown, unknown>): Deliver {
  return (_source, first, context) => new BatchCall(worker, handler, first, context).run()
}

class BatchCall {
  readonly #worker: WorkerContext
  readonly #handler: BatchHandler<unknown, unknown>
  readonly #context: WorkerHandlerContext
  readonly #stored: readonly ConsumerRecord[]
  readonly #isReplay: boolean
  readonly #records: Decoded[] = []
  #erased: ReadonlySet<ConsumerRecord> | null = null

  constructor(
    worker: WorkerContext,
    handler: BatchHandler<unknown, unknown>,
    first: ConsumerRecord,
    context: WorkerHandlerContext,
  ) {
    this.#worker = worker
    this.#handler = handler
    this.#context = context
    // `batch` has the partition's waiting records, and `beginCall` picks those of this call: at least one, within the size limits.
    // There is no batch if the call only reports to `onError` that the output of an exactlyOnce handler was refused.
    this.#stored = context.batch?.beginCall() ?? [first]
    // Replayed dead letters arrive through the group's retry topic, and not through the worker's own topic.
    this.#isReplay = first.topic !== worker.options.topic
  }

  /**
   * Before a retry or a replay of dead letters, it first finds the records whose key was erased meanwhile. Returns a promise only if a step
   * is asynchronous.
   */
  run(): unknown {
    if (!this.#isReplay && this.#context.isRetry !== true) return this.#deliver()
    const { client, options } = this.#worker
    const finding = findErasedBeforeAttempt(client.context, options.topic, this.#stored, this.#context)
    return andThen(finding, (erased) => {
      this.#erased = erased
      return this.#deliver()
    })
  }

  #deliver(): unknown {
    return andThen(this.#decodeFrom(0), () =>
      this.#records.length === 0 ? undefined : this.#traced(this.#records, () => this.#callHandler()),
    )
  }

  #decodeFrom(startIndex: number): unknown {
    const { decoder } = this.#worker
    const stored = this.#stored
    let index = startIndex
    try {
      for (; index < stored.length; index++) {
        const raw = stored[index]!
        // The decoder skips the tombstone that marks an erased key, unless the topic's format allows tombstones.
        if (decoder.skips(raw) || this.#erased?.has(raw)) continue
        const decoded = this.#isReplay ? this.#decodeReplayed(raw) : this.#decode(raw)
        // Cheaper than `isPromiseLike`, whose many callers make it megamorphic.
        if ('then' in decoded) return this.#awaitRecord(decoded, index)
        this.#records.push(decoded)
      }
      return undefined
    } catch (thrown) {
      return this.#endAtUndecodable(index, thrown)
    }
  }

  #awaitRecord(decoding: PromiseLike<Decoded>, index: number): unknown {
    return decoding.then(
      (record) => {
        this.#records.push(record)
        return this.#decodeFrom(index + 1)
      },
      (thrown: unknown) => this.#endAtUndecodable(index, thrown),
    )
  }

  #decode(source: ConsumerRecord): MaybeAsync<Decoded> {
    const { decoder, options } = this.#worker
    return options.retryDecodeErrors ? this.#decodeOrRetry(source) : decoder.decode(source)
  }

  /** Marks a failure to decode as retriable, unless the codec threw a PermanentError. */
  #decodeOrRetry(source: ConsumerRecord): MaybeAsync<Decoded> {
    return decodeRetriably(() => this.#worker.decoder.decode(source))
  }

  #decodeReplayed(raw: ConsumerRecord): MaybeAsync<Decoded> {
    const source = originalRecord(raw, this.#worker.options.topic)
    return andThen(this.#decode(source), (record) => Object.assign(record, { raw }))
  }

  /** Leaves the record at `index` and all later ones to the next call. If it is the first record, this call fails for it alone. */
  #endAtUndecodable(index: number, thrown: unknown): unknown {
    this.#context.batch?.shortenCall(Math.max(1, index))
    if (index > 0) return undefined
    const { decoder, options } = this.#worker
    const source = originalRecord(this.#stored[0]!, options.topic)
    return this.#traced([{ ...source, headers: decoder.decodeHeaders(source) }], () => Promise.reject(thrown))
  }

  #traced(records: readonly Omit<Decoded, 'raw'>[], run: () => unknown): unknown {
    const { tracing } = this.#worker.client
    if (!tracing.isEnabled) return run()
    return tracing.processBatch(
      records,
      { group: this.#worker.options.group, attempt: this.#context.attempt },
      run,
    )
  }

  #callHandler(): unknown {
    const handler = this.#handler
    const call = this.#context
    // No getter for `signal`: V8 puts a literal's accessors in the old generation, where one would keep the whole batch alive.
    const context: BatchContext = { attempt: call.attempt, signal: call.signal, isReplay: this.#isReplay }
    // This tells the code that handles a failure of the call that decoding had succeeded.
    call.decoded = this.#records[0]
    // `collectOutput` exists only with `exactlyOnce`. It supplies the `tx` whose sends are committed with the batch's offsets.
    return call.collectOutput === undefined
      ? handler(this.#records, context)
      : call.collectOutput((tx) => handler(this.#records, Object.assign(context, { tx })))
  }
}
