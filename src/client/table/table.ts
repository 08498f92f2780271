// The public methods of a table. A `TableFeed` reads the topic in the background and keeps the rows, and this class reads and waits for
// them.
import { ASYNC_DISPOSE } from '../../base/async/dispose.ts'
import { toByteString } from '../../base/byte-string.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import { CallAbort } from '../common/abort.ts'
import { resolveOptions, showValue } from '../common/options.ts'
import type { Receipt } from '../common/records.ts'
import { toMs } from '../common/unit-options.ts'
import { TableFeed } from './table-feed.ts'
import {
  TABLE_CALL_OPTIONS,
  TABLE_OPTIONS,
  type TableCallOptions,
  type TableOptions,
} from './table-options.ts'
import type { AnyChange, TableChange } from './table-rows.ts'
import { encodeRowId, TableSnapshot } from './table-snapshot.ts'
import type { TableSource } from './table-source.ts'
import { currentEnds, type TableWait, tokenPositions, waitUntilApplied } from './table-waits.ts'

export type TableWriter = (write: {
  readonly key: unknown
  readonly value: unknown
  readonly signal: TableCallOptions['signal']
  /** Whether to write with `append`. A login token that is limited to single keys allows `append`, but not `send`. */
  readonly usesAppend: boolean
}) => Promise<Receipt>

/**
 * The latest committed value of each key of a topic, in memory and kept up to date. Created by `topic.table()`.
 * @example
 * ```ts
 * import { createClient, json } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const flags = client.topic('flags', { value: json<boolean>(), tombstones: true })
 * await flags.create({ compact: true, ifNotExists: true })
 * await using table = await flags.table()
 * await table.set('dark-mode', true)
 * console.log(table.get('dark-mode'))
 * ```
 */
export class Table<Value, Key = string, ValueInput = Value, KeyInput = Key>
  implements Iterable<[Key, Value]>
{
  readonly #feed: TableFeed
  readonly #writer: TableWriter
  readonly #listeners = new Set<(changes: readonly AnyChange[]) => void>()
  #snapshot: TableSnapshot<Value, Key, KeyInput> | null = null

  /** Internal; use `topic.table()`. */
  constructor(feed: TableFeed, writer: TableWriter) {
    this.#feed = feed
    this.#writer = writer
    this.subscribe = this.subscribe.bind(this)
    this.snapshot = this.snapshot.bind(this)
    feed.onChange = (changes) => {
      this.#snapshot = null
      for (const listener of [...this.#listeners]) if (this.#listeners.has(listener)) listener(changes)
    }
  }

  /** Why the table has failed; null if it has not. A failed table throws this error from every read and write. */
  get error(): VltavaError | null {
    const { stopReason } = this.#feed
    return stopReason?.code === 'CLOSED' ? null : stopReason
  }

  /** True once the table or its client is closed, or the table has failed. */
  get isClosed(): boolean {
    return this.#feed.stopReason !== null
  }

  /** The number of keys. */
  get size(): number {
    return this.snapshot().size
  }

  /** The value of the key; undefined if it is absent. Do not modify it. */
  get(key: KeyInput): Value | undefined {
    return this.snapshot().get(key)
  }

  /** Whether the key has a value. */
  has(key: KeyInput): boolean {
    return this.snapshot().has(key)
  }

  /** The keys, in the order of their encoded bytes. */
  keys(): IterableIterator<Key> {
    return this.snapshot().keys()
  }

  /** The values, in the order of `keys`. */
  values(): IterableIterator<Value> {
    return this.snapshot().values()
  }

  /** The keys with their values, in the order of `keys`. */
  entries(): IterableIterator<[Key, Value]> {
    return this.snapshot().entries()
  }

  /** The same as `entries`. */
  [Symbol.iterator](): IterableIterator<[Key, Value]> {
    return this.snapshot().entries()
  }

  /**
   * The current contents, without copying them. It returns the same object until the table changes. Like `subscribe`, it is bound
   * to the table, for React's `useSyncExternalStore(table.subscribe, table.snapshot)`.
   */
  snapshot(): TableSnapshot<Value, Key, KeyInput> {
    if (this.error !== null) throw this.error
    this.#snapshot ??= new TableSnapshot(this.#feed.rows ?? null, this.#feed.source)
    return this.#snapshot
  }

  /**
   * Calls the listener after each batch of changes, and once without changes if the table fails. Its own errors are logged.
   * @returns a function that ends the subscription
   */
  subscribe(listener: (changes: readonly TableChange<Value, Key>[]) => unknown): () => void {
    if (typeof listener !== 'function')
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `subscribe: the listener must be a function, got ${showValue(listener)}.`,
      )
    const { topic, environment } = this.#feed.source
    const guarded = (changes: readonly AnyChange[]): void => {
      new Promise((resolve) => resolve(listener(changes as readonly TableChange<Value, Key>[]))).catch(
        (thrown: unknown) =>
          environment.log.warn('table-listener-failed', { topic, error: messageWithCauses(thrown) }),
      )
    }
    this.#listeners.add(guarded)
    return () => void this.#listeners.delete(guarded)
  }

  /**
   * Writes the value, and resolves once the table has read that record back. The last write of a key wins.
   * @throws VltavaError INVALID_ARGUMENT for a key outside the option `keys`; otherwise as `Topic.send` and `refresh` do
   */
  set(key: KeyInput, value: ValueInput, options: TableCallOptions = {}): Promise<Receipt> {
    return this.#write('set', key, value, options)
  }

  /**
   * Writes a tombstone, and resolves once the table has read it back. Define the topic with `tombstones: true`.
   * @throws VltavaError as `set` does
   */
  delete(key: KeyInput, options: TableCallOptions = {}): Promise<Receipt> {
    return this.#write('delete', key, null, options)
  }

  /**
   * Waits until the table has applied the records of a consistency token. Without a token, it waits for every record that the
   * leaders have committed now.
   * @throws VltavaError REQUEST_TIMED_OUT, also behind an open transaction; INVALID_TOKEN, TOKEN_TRUNCATED, ABORTED, CLOSED
   */
  async refresh(token?: string | null, options: TableCallOptions = {}): Promise<void> {
    const feed = this.#feed
    await waitUntilApplied(feed, this.#resolveWait('refresh', options), () =>
      (token ?? '') === '' ? currentEnds(feed) : tokenPositions(feed, token!),
    )
  }

  /** Stops the updates. The last contents stay readable, and waiting calls reject with CLOSED. */
  close(): Promise<void> {
    this.#feed.stop()
    this.#listeners.clear()
    return Promise.resolve()
  }

  /** Closes the table at the end of an `await using` block. */
  [ASYNC_DISPOSE](): Promise<void> {
    return this.close()
  }

  #resolveWait(call: string, options: TableCallOptions, possibleEffect?: string): TableWait {
    const { timeout, signal } = resolveOptions(TABLE_CALL_OPTIONS, options, call)
    const abort = new CallAbort(this.#feed.source.abortListeners, signal, call, possibleEffect)
    return { call, abort, timeoutMs: toMs(timeout) }
  }

  async #write(call: string, key: unknown, value: unknown, options: TableCallOptions): Promise<Receipt> {
    const feed = this.#feed
    const wait = this.#resolveWait(call, options, 'the table may not have applied the record')
    feed.throwIfStopped()
    if (key === null || key === undefined)
      throw new VltavaError('INVALID_ARGUMENT', `${call}: needs a key, got ${key}.`)
    if (feed.keys !== undefined && !feed.keys.map(toByteString).includes(encodeRowId(feed.source, key)))
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `${call}: ${showValue(key)} is not among the table's keys. Write it through the topic.`,
      )
    const usesAppend = feed.keys !== undefined && hasKeyIndex(feed.lastLookup!.topic.configs)
    const receipt = await this.#writer({ key, value, signal: options.signal, usesAppend })
    try {
      await waitUntilApplied(feed, wait, async () => await tokenPositions(feed, receipt.token))
    } catch (thrown) {
      const cause = toVltavaError(thrown)
      throw new VltavaError(cause.code, `${cause.message} The record was already written.`, {
        cause,
        definite: false,
        retriable: false,
      })
    }
    return receipt
  }
}

export async function loadTable<Value, Key, ValueInput, KeyInput>(
  source: TableSource,
  given: TableOptions<KeyInput>,
  writer: TableWriter,
): Promise<Table<Value, Key, ValueInput, KeyInput>> {
  const options = resolveOptions(TABLE_OPTIONS, given, 'table')
  const abort = new CallAbort(source.abortListeners, options.signal, 'table')
  abort.throwIfAborted()
  const feed = new TableFeed(source, options)
  try {
    await waitUntilApplied(feed, { call: 'table', abort, timeoutMs: toMs(options.timeout) }, () =>
      Promise.resolve([]),
    )
  } catch (thrown) {
    feed.stop()
    throw thrown
  }
  return new Table(feed, writer)
}
