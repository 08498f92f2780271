// The public side of a table: `Table`, its snapshots, and the waits until it has applied a part of the log. A `TableFeed` reads the topic
// in the background, and keeps the rows.
//
// `feed.check()` asks the leaders for the topic's metadata and offsets, and `feed.lastLookup` keeps the latest result. `feed.keys` is the
// option `keys`, encoded, which limits the table to those keys. A consistency token is a text that names log positions, such as that of a
// write. A row's id is its encoded key, as a string with one character for each byte.
import { ASYNC_DISPOSE } from '../../base/async/dispose.ts'
import { toByteString } from '../../base/bytes.ts'
import { messageWithCauses } from '../../base/errors.ts'
import { isUint8Array } from '../../base/type-checks.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import { CallAbort } from '../common/abort.ts'
import { resolveOptions, showValue } from '../common/options.ts'
import { describeBlockingTransaction, type Receipt } from '../common/records.ts'
import { hashTopicName, parseToken } from '../common/token.ts'
import { toMs } from '../common/unit-options.ts'
import { find, itemsOf, type SortedMap } from './sorted-map.ts'
import { type PartitionPosition, TableFeed } from './table-feed.ts'
import {
  TABLE_CALL_OPTIONS,
  TABLE_OPTIONS,
  type TableCallOptions,
  type TableOptions,
} from './table-options.ts'
import type { AnyChange, Row, TableChange } from './table-rows.ts'
import type { TableSource } from './table-source.ts'

type TableWriter = (write: {
  readonly key: unknown
  readonly value: unknown
  readonly signal: TableCallOptions['signal']
  /** Whether to write with `append`. A login token that is limited to single keys allows `append`, but not `send`. */
  readonly usesAppend: boolean
}) => Promise<Receipt>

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
    // `hasApplied` is false until the feed has loaded the topic, so with no positions this waits for just that load.
    await waitUntilApplied(feed, { call: 'table', abort, timeoutMs: toMs(options.timeout) }, () =>
      Promise.resolve([]),
    )
  } catch (thrown) {
    feed.stop()
    throw thrown
  }
  return new Table(feed, writer)
}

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
    // A topic has a key index if its config `key.index` is true.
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

/**
 * The contents of a table at one moment, from `table.snapshot()`. It never changes.
 * @example
 * ```ts
 * import { createClient, text } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * await using table = await client.topic('names', { value: text() }).table()
 * const before = table.snapshot()
 * await table.set('ada', 'Ada Lovelace')
 * console.log(before.get('ada'), table.get('ada'))
 * ```
 */
export class TableSnapshot<Value, Key = string, KeyInput = Key> implements Iterable<[Key, Value]> {
  readonly #rows: SortedMap<Row>
  readonly #source: TableSource

  /** Internal; use `table.snapshot()`. */
  constructor(rows: SortedMap<Row>, source: TableSource) {
    this.#rows = rows
    this.#source = source
  }

  /** The number of keys. */
  get size(): number {
    return this.#rows?.size ?? 0
  }

  /** The value of the key; undefined if it is absent. Do not modify it. */
  get(key: KeyInput): Value | undefined {
    return find(this.#rows, encodeRowId(this.#source, key))?.value as Value | undefined
  }

  /** Whether the key has a value. */
  has(key: KeyInput): boolean {
    return this.get(key) !== undefined
  }

  /** The keys, in the order of their encoded bytes. */
  *keys(): IterableIterator<Key> {
    for (const { key } of itemsOf(this.#rows)) yield key as Key
  }

  /** The values, in the order of `keys`. */
  *values(): IterableIterator<Value> {
    for (const { value } of itemsOf(this.#rows)) yield value as Value
  }

  /** The keys with their values, in the order of `keys`. */
  *entries(): IterableIterator<[Key, Value]> {
    for (const { key, value } of itemsOf(this.#rows)) yield [key as Key, value as Value]
  }

  /** The same as `entries`. */
  [Symbol.iterator](): IterableIterator<[Key, Value]> {
    return this.entries()
  }
}

/** @throws VltavaError INVALID_VALUE; INVALID_ARGUMENT if the key codec is async */
function encodeRowId(source: TableSource, key: unknown): string {
  const encoded = source.encodeKey(key)
  if (typeof encoded === 'string')
    return /^[ -~]*$/.test(encoded) ? encoded : toByteString(source.environment.cpu.encodeUtf8(encoded))
  if (isUint8Array(encoded)) return toByteString(encoded)
  encoded.then(undefined, () => {})
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `Topic "${source.topic}" has an async key codec, so its table cannot look up a key. Iterate over the table, or use a synchronous key codec.`,
  )
}

interface TableWait {
  readonly call: string
  readonly abort: CallAbort
  readonly timeoutMs: number
}

/** Waits until the table has applied the positions that `findPositions` returns. The timeout covers finding them too. */
async function waitUntilApplied(
  feed: TableFeed,
  { call, abort, timeoutMs }: TableWait,
  findPositions: () => Promise<readonly PartitionPosition[]>,
): Promise<void> {
  const { notifier } = feed
  let found: readonly PartitionPosition[] | VltavaError | null = null
  const isApplied = (): boolean => {
    abort.throwIfAborted()
    feed.throwIfStopped()
    if (found instanceof VltavaError) throw found
    return found !== null && feed.hasApplied(found)
  }
  const onFound = (result: readonly PartitionPosition[] | VltavaError): void => {
    found = result
    notifier.notify()
  }
  const wait = (): Promise<boolean> => {
    findPositions().then(onFound, (thrown: unknown) => onFound(toVltavaError(thrown)))
    return notifier.until(isApplied, timeoutMs)
  }
  if (await abort.step(wait, () => notifier.notify())) return
  const detail = `${call}: the table of "${feed.source.topic}" has not caught up within ${timeoutMs} ms. ${likelyCause(feed)}`
  throw new VltavaError('REQUEST_TIMED_OUT', detail)
}

/** The current end of each partition. It is the high watermark, because an open transaction can hold back acknowledged records. */
async function currentEnds(feed: TableFeed): Promise<PartitionPosition[]> {
  const { partitions } = await feed.check()
  return [...partitions].map(([partition, { highWatermark }]) => ({
    partition,
    offset: highWatermark,
    leaderEpoch: -1,
  }))
}

/** The positions of a token in the partitions that the table reads. A session's token may name other topics too. */
async function tokenPositions(feed: TableFeed, token: string): Promise<PartitionPosition[]> {
  const nameHash = hashTopicName(feed.source.topic)
  const positions = parseToken(token).filter(({ topic }) => topic.nameHash === nameHash)
  const fits = (): boolean => {
    const { topicId, partitions } = feed.lastLookup!.topic
    return positions.every(
      ({ topic, partition }) => topic.topicId === topicId && partition < partitions.length,
    )
  }
  if (!fits()) await feed.check()
  if (fits()) return positions.filter(({ partition }) => feed.lastLookup!.partitions.has(partition))
  throw new VltavaError(
    'INVALID_TOKEN',
    `The token belongs to a deleted topic "${feed.source.topic}", or to another cluster. Go on without it.`,
  )
}

function likelyCause({ lastError, lastLookup }: TableFeed): string {
  if (lastError !== null) return lastError.message
  for (const [partition, { openTransaction }] of lastLookup?.partitions ?? [])
    if (openTransaction)
      return `Partition ${partition} was blocked by ${describeBlockingTransaction({ transactionalId: null, ...openTransaction })}.`
  return 'Look for an open transaction or an unavailable partition, or raise the timeout.'
}
