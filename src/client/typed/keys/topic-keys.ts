// The calls by key of a typed topic: `append`, `get`, `erase`, and sends with an id. This class checks their arguments and runs the codecs.
// Each write becomes an *item*, one encoded batch with an id and at most one condition, which the key client sends.
//
// Writes pass through the topic's `WriteLine`, which keeps them in the order of the calls although a codec may be async. The line calls the
// key client the engine `appends`; its other engine is the producer. While the line is *clear*, a write may go straight to its engine.

import {
  allMaybeAsync,
  isPromiseLike,
  type MaybeAsync,
  mayBeUnawaited,
} from '../../../base/async/promises.ts'
import { toVltavaError } from '../../../model/errors.ts'
import { startCall } from '../../admin/admin-call.ts'
import { CallAbort } from '../../common/abort.ts'
import { showValue } from '../../common/options.ts'
import type { ProducerRecord, Receipt } from '../../common/records.ts'
import { toMs } from '../../common/unit-options.ts'
import { type DelayOptions, hasDelayOptions } from '../../common/write-options.ts'
import type { AppendReceipt } from '../../keys/append-api.ts'
import {
  type AppendItem,
  generateId,
  type ItemOptions,
  ItemWindow,
  toAppendItem,
  toIdBytes,
  toKeyBytes,
} from '../../keys/append-item.ts'
import { type ErasureStatus, fetchErasureStatus } from '../../keys/erasures.ts'
import type { FoundRecord } from '../../keys/get-api.ts'
import type { CallLimits } from '../../keys/key-call.ts'
import { resolveDelay } from '../../producer/timer-record.ts'
import { TokenPositions } from '../../reads/token-positions.ts'
import { defaultMaxWaitMs } from '../../session/read-options.ts'
import { RecordDecoder, type TypedRecord } from '../codecs/record-decoder.ts'
import { encodeFields, encodeKey, hasId, type RecordOptions } from '../codecs/record-encoder.ts'
import type { TopicFormat } from '../codecs/topic-codecs.ts'
import { type Bulk, BulkDelivery, type StreamPart } from '../common/bulk-delivery.ts'
import type { TopicClient } from '../common/topic-client.ts'
import type { SendSpan } from '../common/tracing.ts'
import type { WriteLine } from '../common/write-line.ts'
import {
  APPEND_OPTIONS,
  type AppendOptions,
  checkOptions,
  ERASE_OPTIONS,
  ERASURE_STATUS_OPTIONS,
  type EraseOptions,
  type ErasureStatusOptions,
  GET_OPTIONS,
  type GetOptions,
  invalidArgument,
  RECORD_WITH_ID_OPTIONS,
  SEND_ALL_WITH_ID_OPTIONS,
  SEND_WITH_ID_OPTIONS,
  type SendWithIdOptions,
  TIMEOUT_DEFAULT_MS,
  toCondition,
} from './key-options.ts'

/** The latest record of a key. */
export interface VersionedRecord<Value, Key = string> extends TypedRecord<Value, Key> {
  /** Identifies this record, for `ifVersion`. It is also a consistency token. */
  readonly version: string
}

export type LatestRecord<Value, Key = string> = VersionedRecord<Value, Key> & Pick<FoundRecord, 'committed'>

export class TopicKeys {
  readonly client: TopicClient
  readonly format: TopicFormat
  readonly decoder: RecordDecoder
  readonly #line: WriteLine

  constructor(client: TopicClient, format: TopicFormat, line: WriteLine) {
    this.#line = line
    this.client = client
    this.format = format
    this.decoder = new RecordDecoder(format)
  }

  append(key: unknown, values: readonly unknown[], options: AppendOptions): Promise<AppendReceipt> {
    try {
      checkOptions(APPEND_OPTIONS, options, 'append')
      if (key === undefined)
        throw invalidArgument('append', 'the key is undefined. Pass null for records without a key')
      if (!Array.isArray(values) || values.length === 0)
        throw invalidArgument('append', `needs an array of at least one value, got ${showValue(values)}`)
      if (key === null && options.ifVersion !== undefined)
        throw invalidArgument('append', '"ifVersion" needs a key')
      if (key === null && options.id !== undefined && options.partition !== undefined)
        throw invalidArgument('append', 'leave out "partition": without a key, the id chooses the partition')
      return this.#append(key, values, options, 'append')
    } catch (thrown) {
      return Promise.reject(toVltavaError(thrown))
    }
  }

  send(value: unknown, options: SendWithIdOptions<unknown>): Promise<AppendReceipt> {
    try {
      checkOptions(SEND_WITH_ID_OPTIONS, options, 'send')
      return this.#append(
        options.key ?? null,
        [value],
        options,
        'send',
        this.#jobOf(options, options, 'send'),
      )
    } catch (thrown) {
      return Promise.reject(toVltavaError(thrown))
    }
  }

  /**
   * For a `sendAll` call whose records have ids. The caller passes each record to `add`, and then calls `send`: once for a list, and once
   * for each `part` of an async iterable. Each record is an item of its own. The `BulkDelivery` submits the items as fast as the
   * `ItemWindow`, a limit on those in flight, takes them, and collects their receipts.
   */
  bulk(options: GetOptions & DelayOptions): Bulk<Receipt[]> {
    const { context, tracing, keys } = this.client
    checkOptions(SEND_ALL_WITH_ID_OPTIONS, options, 'sendAll')
    const { timeout, signal } = options
    const limitsNow = (): CallLimits => this.limitsOf({ timeout, signal }, 'sendAll')
    const limits = this.limitsOf(options, 'sendAll')
    const itemOptions: ItemOptions[] = []
    const encodings: MaybeAsync<ProducerRecord>[] = []
    let index = 0
    const add: Bulk<Receipt[]>['add'] = (record) => {
      const call = `sendAll: the record at index ${index}`
      if (!hasId(record)) throw invalidArgument(call, 'it has no "id", but others do. Send it separately')
      if (!('value' in record)) throw invalidArgument(call, 'it has no "value". Pass each as { value, key }')
      checkOptions(RECORD_WITH_ID_OPTIONS, record, call)
      itemOptions.push(
        this.itemOptionsOf(
          record,
          limits,
          this.#jobOf(record, hasDelayOptions(record) ? record : options, call),
        ),
      )
      const encoding = encodeFields(this.format, record.value, record, index++, true)
      encodings.push(encoding)
      return encoding
    }
    const send = async (part?: StreamPart): Promise<Receipt[]> => {
      const count = part?.count ?? encodings.length
      const [encoding, optionsOfItems] = [
        allMaybeAsync(encodings.splice(0, count)),
        itemOptions.splice(0, count),
      ]
      const span = tracing.startSend(this.format.topic, count)
      const delivery = new BulkDelivery(
        new CallAbort(context.abortListeners, limits.signal, 'sendAll'),
        part?.firstIndex,
      )
      // Each record's timeout starts when it is submitted, so that the number of records is not limited by it.
      const sink = new ItemWindow((item) => keys.append({ ...item, limits: limitsNow() }))
      const sending = this.#line
        .enqueue(
          { engine: 'appends', limits: part === undefined ? limits : limitsNow(), encoding },
          (encoded) =>
            delivery.enqueue(
              sink,
              encoded.map((record, i) => this.toItem([record], optionsOfItems[i]!, span)),
            ),
        )
        .then(() => delivery.receipts())
      return await (span === null ? sending : span.endAfter(sending))
    }
    return { add, send }
  }

  async get(key: unknown, options: GetOptions): Promise<VersionedRecord<unknown, unknown> | null> {
    checkOptions(GET_OPTIONS, options, 'get')
    const limits = this.limitsOf(options, 'get')
    // The caller may reuse its options while the codec runs.
    const { after, readFrom = 'leader', maxWait, timeout } = options
    if (options.linearizable && readFrom !== 'leader')
      throw invalidArgument('get', `"linearizable" reads from the leader, so leave out "readFrom"`)
    const lookup = { after, readFrom, maxWait, timeout, linearizable: readFrom === 'leader' }
    const encoding = this.keyBytesOf(key, limits)
    const bytes = isPromiseLike(encoding) ? await encoding : encoding
    return await this.decode(await this.lookUp(bytes, lookup, limits), limits)
  }

  /** A `get` that also returns how far the log went. */
  async getLatest(key: unknown, timeout: number): Promise<LatestRecord<unknown, unknown> | null> {
    const options = { linearizable: true, timeout }
    const limits = this.limitsOf(options, 'get')
    const found = await this.lookUp(await this.keyBytesOf(key, limits), options, limits)
    const record = await this.decode(found, limits)
    return record && Object.assign(record, { committed: found!.committed })
  }

  async erase(key: unknown, options: EraseOptions): Promise<AppendReceipt> {
    checkOptions(ERASE_OPTIONS, options, 'erase')
    const limits = this.limitsOf(options, 'erase')
    const item = this.itemOptionsOf({ id: options.id }, limits)
    return await this.afterEarlierWrites(this.keyBytesOf(key, limits), limits, (bytes) => {
      const tombstone = { topic: this.format.topic, key: bytes, value: null }
      return this.client.keys.append({
        ...this.toItem([tombstone], item, null),
        isErasure: true,
      })
    })
  }

  async erasureStatus(key: unknown, options: ErasureStatusOptions): Promise<ErasureStatus | null> {
    checkOptions(ERASURE_STATUS_OPTIONS, options, 'erasureStatus')
    const { timeout = TIMEOUT_DEFAULT_MS, signal, offset = null } = options
    const limits = this.limitsOf(options, 'erasureStatus')
    return await startCall(this.client.context, { timeoutMs: toMs(timeout), signal }, limits.method).run(
      async (call) =>
        fetchErasureStatus(call, this.format.topic, { key: await this.keyBytesOf(key, limits), offset }),
    )
  }

  /** Without `linearizable`, a replaced leader can return an old record, so a condition must check the result. */
  lookUp(key: Uint8Array, options: GetOptions, limits: CallLimits): Promise<FoundRecord | null> {
    const { after = null, readFrom = 'leader', maxWait, timeout = TIMEOUT_DEFAULT_MS } = options
    const timeoutMs = toMs(timeout)
    return this.client.keys.get({
      topic: this.format.topic,
      limits,
      orderKey: null,
      sizeBytes: key.length,
      key,
      after: after === null ? null : new TokenPositions().addToken(after),
      readFrom,
      linearizable: options.linearizable ?? false,
      // The deadline minus the timeout is the start of the call, from which `maxWait` counts.
      waitEndMs: limits.deadlineMs - timeoutMs + toMs(maxWait ?? defaultMaxWaitMs(readFrom, timeoutMs)),
      replicaFailure: null,
    })
  }

  async decode(
    found: FoundRecord | null,
    limits: CallLimits,
  ): Promise<VersionedRecord<unknown, unknown> | null> {
    if (found === null) return null
    const { keys } = this.client
    const decoding = this.decoder.decode(found.record)
    const record = isPromiseLike(decoding) ? await keys.wait(decoding, limits, 'the codec') : decoding
    return Object.assign(record, { version: found.version })
  }

  keyBytesOf(key: unknown, limits: CallLimits, headers?: RecordOptions['headers']): MaybeAsync<Uint8Array> {
    const { keys } = this.client
    const { environment } = this.client.context
    if (key === undefined || key === null) throw invalidArgument(limits.method, `needs a key, got ${key}`)
    const encoding = encodeKey(this.format, key, headers)
    return isPromiseLike(encoding)
      ? keys
          .wait(encoding, limits, 'the codec')
          .then((encoded) => toKeyBytes(encoded!, environment, limits.method))
      : toKeyBytes(encoding!, environment, limits.method)
  }

  /** Calls `submit` in the order of the key's writes, for a call that has no value to encode first. */
  afterEarlierWrites<Result>(
    bytes: MaybeAsync<Uint8Array>,
    limits: CallLimits,
    submit: (key: Uint8Array) => Promise<Result>,
  ): Promise<Result> {
    const encoding = isPromiseLike(bytes)
      ? mayBeUnawaited(Promise.resolve(bytes).then((key) => ({ key })))
      : { key: bytes }
    return this.#line.write({ engine: 'appends', limits, encoding }, ({ key }) => submit(key))
  }

  limitsOf({ timeout = TIMEOUT_DEFAULT_MS, signal = null }: GetOptions, method: string): CallLimits {
    return { method, signal, deadlineMs: this.client.context.environment.clock.monotonicMs() + toMs(timeout) }
  }

  itemOptionsOf(options: AppendOptions, limits: CallLimits, job?: ItemOptions['job']): ItemOptions {
    const { environment } = this.client.context
    const id =
      options.id === undefined ? generateId(environment) : toIdBytes(options.id, environment, limits.method)
    return { id, isIdGenerated: options.id === undefined, condition: toCondition(options), limits, job }
  }

  toItem(records: readonly ProducerRecord[], options: ItemOptions, span: SendSpan | null): AppendItem {
    return toAppendItem(
      span === null ? records : records.map(span.inject),
      options,
      this.client.context.environment,
    )
  }

  /**
   * The options of a send with an id. With `unique`, the id may be used again once its job has finished. `freeBelow` is only for brokers,
   * which set it when they publish a delayed job.
   */
  #jobOf({ unique }: SendWithIdOptions<unknown>, timing: DelayOptions, call: string): ItemOptions['job'] {
    const delay = hasDelayOptions(timing) ? resolveDelay(timing, this.client.context.environment, call) : null
    return { isUntilFinished: unique !== undefined, delay, freeBelow: null }
  }

  #append(
    key: unknown,
    values: readonly unknown[],
    options: AppendOptions & Pick<RecordOptions, 'retry'>,
    method: string,
    job?: ItemOptions['job'],
  ): Promise<AppendReceipt> {
    const { keys, tracing } = this.client
    const { headers, partition, dependsOn, retry } = options
    const item = this.itemOptionsOf(options, this.limitsOf(options, method), job)
    const isBatch = values.length > 1
    // If the records may wait, their bytes are copied, because the caller could reuse its buffers meanwhile.
    const mayWait = isBatch || !this.#line.isClearFor('appends')
    const encodings: MaybeAsync<ProducerRecord>[] = []
    for (let i = 0; i < values.length; i++) {
      // Only the first record encodes the key, because `toAppendItem` gives its key to all of them.
      const fields = { key: i === 0 ? key : null, headers, partition, dependsOn, retry }
      encodings.push(encodeFields(this.format, values[i], fields, isBatch ? i : null, mayWait, method))
    }
    const records = allMaybeAsync(encodings)
    const span = tracing.startSend(this.format.topic, isBatch ? values.length : null)
    if (span === null && this.#line.isClearFor('appends') && !isPromiseLike(records))
      return keys.append(this.toItem(records, item, null))
    const sending = this.#line.write(
      { engine: 'appends', limits: item.limits, encoding: records },
      (encoded) => keys.append(this.toItem(encoded, item, span)),
    )
    return span === null ? sending : span.endAfter(sending)
  }
}
