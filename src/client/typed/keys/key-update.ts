// One `topic.update()` call, which is a compare-and-set loop. Each "round" gets the key's value, calls the caller's function, and appends
// the result on the condition that the key is unchanged. All rounds share one id, so at most one of them is stored.
// The get need not be linearizable, because the condition catches a stale value. But if the function throws or returns UNCHANGED, nothing
// is appended. Only then is the value confirmed by a linearizable get (KEY-23).
//
// An error is definite if the append certainly had no effect. After a conflict that is not definite, the round's outcome is unknown. The
// *original* is a record that is already stored with this update's id, by such a round or by an earlier call.
import { deferred, isPromiseLike, type MaybeAsync } from '../../../base/async/promises.ts'
import { toByteString } from '../../../base/bytes.ts'
import { messageWithCauses } from '../../../base/errors.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../../model/errors.ts'
import { abortedError } from '../../common/abort.ts'
import { showValue } from '../../common/options.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import { BatchCursor } from '../../consumer/consumer-batch.ts'
import type { AppendReceipt } from '../../keys/append-api.ts'
import { type AppendItem, type ItemOptions, orderKeyOf } from '../../keys/append-item.ts'
import type { FoundRecord } from '../../keys/get-api.ts'
import { restated, withDefinite } from '../../keys/key-call.ts'
import type { SendSpan } from '../common/tracing.ts'
import {
  checkOptions,
  invalidArgument,
  toCondition,
  UPDATE_ATTEMPTS_DEFAULT,
  UPDATE_OPTIONS,
  type UpdateOptions,
} from './key-options.ts'
import type { TopicKeys } from './topic-keys.ts'
import { encodeUpdate } from './update-value.ts'

/** The type of `UNCHANGED`. */
export type Unchanged = symbol & { readonly '~unchanged': true }

/** Return it from the function of `topic.update()` to store nothing. */
export const UNCHANGED: Unchanged = Symbol.for('vltava.unchanged') as Unchanged

/** The result of `topic.update()` if its function returned `UNCHANGED`. */
export interface UnchangedResult<Value> {
  /** Nothing was stored. */
  readonly unchanged: true
  /** The key's value; null if it is absent. */
  readonly value: Value | null
  /** The version of that value, for `ifVersion`; null if the key is absent. */
  readonly version: string | null
}

/** The result of `topic.update()`. */
export interface UpdateReceipt<Value> extends AppendReceipt {
  /** The stored value, as `get` would decode it. */
  readonly value: Value
  /** Absent, unlike in an `UnchangedResult`. */
  readonly unchanged?: undefined
}

type UpdateResult = UpdateReceipt<unknown> | UnchangedResult<unknown>

const CONFLICT_BACKOFF_MAX_MS = 500
/** These errors do not depend on the key's value, so there is no need to check whether that value was stale. */
const INTERRUPTIONS: ReadonlySet<ErrorName> = new Set<ErrorName>(['REQUEST_TIMED_OUT', 'ABORTED', 'CLOSED'])

export class KeyUpdate {
  readonly #topic: TopicKeys
  readonly #change: (value: unknown) => unknown
  readonly #options: UpdateOptions
  /** What the appends of all rounds share: the id, and the call's deadline and signal (`limits`). */
  readonly #item: ItemOptions
  readonly #span: SendSpan | null
  /**
   * Whether an earlier round ended in a conflict that was not definite, so that its append may have been stored after all, or may still be
   * (KEY-05).
   */
  #hasUnknownRound = false
  /** The append of the first such round. Later appends share its call number, a random number by which a record counts as this call's. */
  #firstUnknownItem: AppendItem | undefined

  constructor(topic: TopicKeys, change: (value: unknown) => unknown, options: UpdateOptions) {
    checkOptions(UPDATE_OPTIONS, options, 'update')
    if (typeof change !== 'function')
      throw invalidArgument(
        'update',
        `needs a function that returns the next value, got ${showValue(change)}`,
      )
    this.#topic = topic
    this.#change = change
    this.#options = { ...options }
    this.#item = topic.itemOptionsOf(options, topic.limitsOf(options, 'update'))
    this.#span = topic.client.tracing.startSend(topic.format.topic, null)
  }

  run(key: unknown): Promise<UpdateResult> {
    const running = this.#runInTurn(key)
    const { accepted } = this.#topic.client.keys
    // While the update is among the accepted writes, closing the client waits for it.
    const drain = (): Promise<unknown> => running
    const forget = (): void => accepted.delete(drain)
    accepted.add(drain)
    running.then(forget, forget)
    return this.#span === null ? running : this.#span.endAfter(running)
  }

  /** A client's updates of one key take turns, since n at once would take n * n / 2 rounds. */
  async #runInTurn(givenKey: unknown): Promise<UpdateResult> {
    const { lastUpdates } = this.#topic.client.keys
    const { key, earlierAppends } = await this.#encodeKeyInOrder(givenKey)
    const name = `${this.#topic.format.topic}/${toByteString(key)}`
    const previous = lastUpdates.get(name)
    const ended = deferred<void>()
    lastUpdates.set(name, ended.promise)
    try {
      await this.#wait(previous, 'an earlier update of the key')
      await this.#wait(earlierAppends, 'an earlier append to the key')
      return await this.#runRounds(key)
    } catch (thrown) {
      throw this.#hasUnknownRound ? this.#withUnknownOutcome(thrown) : thrown
    } finally {
      const release = (): void => {
        if (lastUpdates.get(name) === ended.promise) lastUpdates.delete(name)
        ended.resolve()
      }
      Promise.resolve(previous).then(release, release)
    }
  }

  /**
   * Encodes the key, and waits for the client's earlier writes of that key. Later writes must not wait for the update, because its function
   * may make such writes and await them.
   */
  #encodeKeyInOrder(
    givenKey: unknown,
  ): Promise<{ readonly key: Uint8Array; readonly earlierAppends: Promise<unknown> | null }> {
    const { client, format } = this.#topic
    const { limits } = this.#item
    const bytes = this.#topic.keyBytesOf(givenKey, limits, this.#options.headers)
    return this.#topic.afterEarlierWrites(bytes, limits, (key) =>
      Promise.resolve({
        key,
        earlierAppends: client.keys.appends?.pending.whenEnded(format.topic, [orderKeyOf(key)]) ?? null,
      }),
    )
  }

  /**
   * Runs rounds until one is stored, or the attempts or the time are used up. If the function throws or returns UNCHANGED (`item` is null),
   * that outcome stands only if the key still has the version that the function saw. Otherwise the function runs again. `isConfirmed` means
   * that `current` comes from a linearizable get, and needs no such check. The errors in `INTERRUPTIONS` skip the check too.
   */
  async #runRounds(key: Uint8Array): Promise<UpdateResult> {
    const { keys, context } = this.#topic.client
    const { clock, random } = context.environment
    const { attempts = UPDATE_ATTEMPTS_DEFAULT } = this.#options
    let current = await this.#topic.lookUp(key, {}, this.#item.limits)
    let isConfirmed = false
    for (let round = 1; ; round++) {
      const item = await this.#prepareItem(key, current).catch((thrown: unknown) => ({ thrown }))
      if (item === null || 'thrown' in item) {
        const thrown = item?.thrown
        const isInterrupted = thrown instanceof VltavaError && INTERRUPTIONS.has(thrown.code)
        const latest =
          isConfirmed || isInterrupted
            ? current
            : await this.#topic.lookUp(key, { linearizable: true }, this.#item.limits)
        if (latest?.version === current?.version)
          return await (item === null ? this.#unchanged(key, latest) : this.#originalOr(thrown, key))
        if (round === attempts) return await this.#originalOr(staleValueError(latest, thrown), key)
        current = latest
        isConfirmed = true
        continue
      }
      const result = await keys.append(item).catch(toVltavaError)
      if (!(result instanceof VltavaError)) return await this.#withStoredValue(result, item)
      if (result.code !== 'CONDITION_FAILED') throw result
      this.#hasUnknownRound ||= !result.definite
      if (!result.definite) this.#firstUnknownItem ??= item
      // A conflict is reported when the winner commits. Against a writer that never pauses, only an immediate retry can win. So half of
      // the retries have no pause.
      const pauseMs = random.below(2) * random.below(Math.min(CONFLICT_BACKOFF_MAX_MS, 4 * 2 ** round))
      if (round === attempts || clock.monotonicMs() + pauseMs >= item.limits.deadlineMs) {
        const detail = `update: other writers changed the key in each of ${round} attempts. Raise "attempts" and "timeout", or use fewer writers. ${result.message}`
        throw restated(result, detail, result.definite)
      }
      if (pauseMs > 0) await this.#wait(context.backoffSleeper.sleep(pauseMs), 'its next attempt')
      current = await this.#topic.lookUp(key, {}, this.#item.limits)
      isConfirmed = false
    }
  }

  /** Calls the caller's function, and encodes its result as a conditional append. Returns null if the function returns UNCHANGED. */
  async #prepareItem(key: Uint8Array, found: FoundRecord | null): Promise<AppendItem | null> {
    const topic = this.#topic
    const change = this.#change
    const current = await topic.decode(found, this.#item.limits)
    const next = await this.#wait(change(current === null ? null : current.value), 'its function')
    if (next === UNCHANGED) return null
    const stored = current?.raw.value ?? null
    const record = await this.#wait(encodeUpdate(topic.format, stored, next, this.#options), 'the codec')
    const condition = toCondition({ ifVersion: current?.version ?? null })
    // After a round with an unknown outcome, send the id as if the caller had chosen it. The broker looks for a generated id only where the
    // current condition could have stored it, and would miss the earlier round's record.
    const isIdGenerated = this.#item.isIdGenerated && !this.#hasUnknownRound
    return topic.toItem(
      [{ ...record, key }],
      { ...this.#item, condition, isIdGenerated, earlier: this.#firstUnknownItem },
      this.#span,
    )
  }

  /** The result of UNCHANGED. It fails if a round's outcome is unknown and no original is found, as that append may still be stored. */
  async #unchanged(key: Uint8Array, found: FoundRecord | null): Promise<UpdateResult> {
    const original = await this.#findOriginal(key)
    if (original !== null) return original
    const version = found?.version ?? null
    if (this.#hasUnknownRound) {
      const error = new VltavaError(
        'CONDITION_FAILED',
        'update: after a conflict, the function returned UNCHANGED.',
      )
      throw Object.assign(error, { currentVersion: version })
    }
    // The function may have modified the value that it got.
    const current = await this.#topic.decode(found, this.#item.limits)
    return { unchanged: true, value: current === null ? null : current.value, version }
  }

  async #originalOr(thrown: unknown, key: Uint8Array): Promise<UpdateReceipt<unknown>> {
    const original = await this.#findOriginal(key)
    if (original === null) throw thrown
    return original
  }

  /**
   * Returns the receipt of an earlier append with this update's id, if there is one. The function may have thrown or returned UNCHANGED
   * only because this update is already applied, as when a purchase has used up the balance. The leader checks the id before the condition,
   * so an append whose condition never holds serves to look the id up.
   */
  async #findOriginal(key: Uint8Array): Promise<UpdateReceipt<unknown> | null> {
    if (this.#item.isIdGenerated && !this.#hasUnknownRound) return null
    const topic = this.#topic
    const condition = toCondition({ ifEndOffset: Number.MAX_SAFE_INTEGER })
    const probe = topic.toItem(
      [{ topic: topic.format.topic, key, value: '' }],
      { ...this.#item, condition, isIdGenerated: false, earlier: this.#firstUnknownItem },
      null,
    )
    const result = await topic.client.keys.append(probe).catch(toVltavaError)
    if (!(result instanceof VltavaError)) return await this.#withStoredValue(result, probe)
    if (result.code === 'CONDITION_FAILED') return null
    throw result
  }

  async #withStoredValue(receipt: AppendReceipt, item: AppendItem): Promise<UpdateReceipt<unknown>> {
    try {
      // The original of a duplicate may be from another round or call, with another value.
      const record =
        receipt.duplicate || this.#hasUnknownRound
          ? await this.#readOriginal(receipt, item)
          : this.#sentRecord(receipt, item)
      const { value } = await this.#wait(this.#topic.decoder.decode(record), 'the codec')
      return Object.assign(receipt, { value, duplicate: receipt.duplicate && !this.#item.isIdGenerated })
    } catch (thrown) {
      const cause = toVltavaError(thrown)
      const detail = `update: the record is stored at offset ${receipt.offset}, but its value cannot be read (${cause.code}).`
      throw new VltavaError(cause.code, detail, { cause, definite: false, retriable: false })
    }
  }

  #sentRecord(
    { topic, partition, offset, leaderEpoch, timestampMs }: AppendReceipt,
    { batch }: AppendItem,
  ): ConsumerRecord {
    const range = { firstOffset: 0, nextOffset: 1, highWatermark: 1 }
    const slice = { ...range, bytes: batch, topic, partition, leaderEpoch, decompressed: undefined }
    const cursor = new BatchCursor(slice, this.#topic.client.context.environment.cpu)
    cursor.next()
    return { ...cursor.record(), offset, timestampMs }
  }

  async #readOriginal(
    { topic, offset, version }: AppendReceipt,
    { key, limits }: AppendItem,
  ): Promise<ConsumerRecord> {
    // The record is in no transaction, but may follow an open one.
    const range = { from: offset, limit: 1, after: version, isolation: 'read_uncommitted' } as const
    const reading = this.#topic.client.read({ topic, keys: [key!], ...range, signal: limits.signal })
    const [record] = (await this.#wait(reading, 'the stored record')).records
    if (record?.offset === offset) return record
    throw new VltavaError('OFFSET_OUT_OF_RANGE', 'Compaction has removed the record.')
  }

  #withUnknownOutcome(thrown: unknown): VltavaError {
    const { signal } = this.#item.limits
    if (!(thrown instanceof VltavaError)) {
      const detail = `update: the function failed (${messageWithCauses(thrown)}).`
      return withDefinite(new VltavaError('HANDLER_FAILED', detail, { cause: thrown }), false)
    }
    if (!thrown.definite) return thrown
    return thrown.code === 'ABORTED' && signal !== null
      ? abortedError(signal, { call: 'update', possibleEffect: 'an earlier attempt may still be stored' })
      : withDefinite(thrown, false)
  }

  #wait<T>(step: MaybeAsync<T>, what: string): MaybeAsync<T> {
    return isPromiseLike(step) ? this.#topic.client.keys.wait(step, this.#item.limits, what) : step
  }
}

function staleValueError(latest: FoundRecord | null, cause: unknown): VltavaError {
  const detail =
    'update: in the last attempt, the function threw or returned UNCHANGED for a value that another writer has replaced. Raise "attempts".'
  return Object.assign(new VltavaError('CONDITION_FAILED', detail, { cause }), {
    currentVersion: latest?.version ?? null,
  })
}
