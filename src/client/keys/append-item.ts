// Turns the records of one `append` into an *item*: one encoded batch with one key, an id and at most one condition. The item is built
// once, and every attempt sends the same bytes, so that the leader can recognize a retry by its id.

import { toByteString } from '../../base/bytes.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { append } from '../../formats/protocol/keys.ts'
import { BatchBuilder, type RecordInput, recordSizeBytes } from '../../formats/record/batch-builder.ts'
import { HEADER_BYTES } from '../../formats/record/batch-format.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { CALL_NUMBER_MAX, ID_HEADER, ID_MAX_BYTES, LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { SEND_ID_HEADER } from '../../model/queues/jobs.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import type { OnSettled, ProducerRecord, Receipt } from '../common/records.ts'
import { parseToken, type TokenPosition } from '../common/token.ts'
import { toRecordInput, withDependsOnHeader } from '../producer/record-input.ts'
import type { CallLimits, KeyCall, Target } from './key-call.ts'

export type Condition =
  | { readonly type: 'none' | 'absent' }
  | { readonly type: 'version'; readonly version: TokenPosition }
  | { readonly type: 'end-offset'; readonly offset: Offset }

export interface ItemOptions {
  readonly id: Uint8Array
  readonly isIdGenerated: boolean
  readonly condition: Condition
  readonly limits: CallLimits
  /** Set by `send` only, where the id names a job, which may be delayed. */
  readonly job?: RequestOf<typeof append>['partitions'][number]['items'][number]['job']
  /** An earlier item of the same call whose outcome is unknown, such as a round of an `update`. */
  readonly earlier?: AppendItem | undefined
}

export interface AppendItem extends KeyCall, ItemOptions {
  readonly key: Uint8Array | null
  /** The partition that the caller chose, if any. */
  readonly partition: PartitionIndex | undefined
  readonly dependsOn: readonly TokenPosition[] | null
  readonly batch: Uint8Array
  /**
   * A random number that the batch stores as its base sequence. The result of a duplicate has the original's number, which shows whether
   * this call or another one has stored it. Only a caller's id needs one, because no other call knows a generated id.
   */
  readonly callNumber: number | undefined
  /** Where the last attempt went; null before the first. */
  lastTarget: Target | null
}

const ID_ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'
/** 120 random bits. */
const GENERATED_ID_BYTES = 20

export function generateId({ random }: ClientEnvironment): Uint8Array {
  const id = new Uint8Array(GENERATED_ID_BYTES)
  for (let i = 0, bits = 0; i < id.length; i++, bits >>>= 6) {
    if (i % 5 === 0) bits = random.u32()
    id[i] = ID_ALPHABET.charCodeAt(bits & 63)
  }
  return id
}

export function toIdBytes(id: string, { cpu }: ClientEnvironment, method: string): Uint8Array {
  return requireAtMost(cpu.encodeUtf8(id), ID_MAX_BYTES, 'id', method)
}

export function toKeyBytes(key: string | Uint8Array, { cpu }: ClientEnvironment, method: string): Uint8Array {
  const bytes = typeof key === 'string' ? cpu.encodeUtf8(key) : new Uint8Array(key)
  return requireAtMost(bytes, LOOKUP_KEY_MAX_BYTES, 'key', method)
}

function requireAtMost(bytes: Uint8Array, maxBytes: number, name: string, method: string): Uint8Array {
  if (bytes.length <= maxBytes) return bytes
  const detail = `${method}: the ${name} has ${bytes.length} bytes, and the limit is ${maxBytes}. Use a hash of it.`
  throw new VltavaError('INVALID_ARGUMENT', detail)
}

/** The first record gives the topic, key and partition of all records. The item shares no memory with the records. */
export function toAppendItem(
  records: readonly ProducerRecord[],
  options: ItemOptions,
  environment: ClientEnvironment,
): AppendItem {
  const { cpu, clock } = environment
  const { id, isIdGenerated, condition, limits, job, earlier } = options
  const { topic, partition, key: givenKey = null, dependsOn: token = null } = records[0]!
  const key = givenKey === null ? null : toKeyBytes(givenKey, environment, limits.method)
  const dependsOn = token === null ? null : parseToken(token)
  const timestampMs = clock.wallMs()
  const inputs = records.map((record, index): RecordInput => {
    const { value, headers: given } = toRecordInput(
      { topic, value: record.value, headers: record.headers },
      cpu,
      timestampMs,
    )
    // The caller may pass on the headers of a consumed record. Drop that record's ids, which are not those of this item.
    const headers = given?.filter((header) => header.key !== ID_HEADER && header.key !== SEND_ID_HEADER) ?? []
    if (needsSendId(options)) headers.unshift({ key: SEND_ID_HEADER, value: generateId(environment) })
    if (index === 0) headers.unshift({ key: ID_HEADER, value: id })
    const input = { key, value, headers, timestampMs }
    return dependsOn === null ? input : withDependsOnHeader(dependsOn, input, cpu)
  })
  const expectedBytes = inputs.reduce((sum, input) => sum + recordSizeBytes(input), HEADER_BYTES)
  const builder = new BatchBuilder({ cpu, maxBytes: BATCH_ABSOLUTE_MAX_BYTES, expectedBytes })
  if (!inputs.every((input) => builder.tryAppend(input))) {
    const detail = `${limits.method}: the values take more than ${BATCH_ABSOLUTE_MAX_BYTES} bytes together. Append fewer at a time.`
    throw new VltavaError('RECORD_TOO_LARGE', detail)
  }
  const callNumber = isIdGenerated
    ? undefined
    : (earlier?.callNumber ?? 1 + environment.random.below(CALL_NUMBER_MAX))
  const batch = builder.build({ baseSequence: callNumber ?? -1 })
  const sizeBytes = batch.length + (key?.length ?? 0)
  const orderKey = key === null ? keylessOrderKey(partition, options) : orderKeyOf(key)
  return {
    topic,
    limits,
    orderKey,
    sizeBytes,
    id,
    isIdGenerated,
    condition,
    key,
    partition,
    dependsOn,
    batch,
    job,
    earlier,
    callNumber,
    lastTarget: null,
  }
}

/**
 * A delayed job, or one whose id is unique only until it is finished, also gets a random *send id*. Several sends can use the id of such a
 * job in turn, and the send id lets the leader tell a retry of this send from another send.
 */
function needsSendId({ job }: ItemOptions): boolean {
  return job !== undefined && (job.isUntilFinished || job.delay !== null)
}

/** Items of a topic with the same *order key* are sent in order. Items without one may be sent in any order. */
export function orderKeyOf(key: Uint8Array): string {
  return `k${toByteString(key)}`
}

/** Items without a key keep their order only if they name a partition, or have a condition on the end offset. */
function keylessOrderKey(partition: PartitionIndex | undefined, { condition }: ItemOptions): string | null {
  return partition !== undefined || condition.type === 'end-offset' ? `p${partition ?? 0}` : null
}

/** Enough to fill the requests in flight, and a small part of the client's limit for appends. */
const WINDOW_ITEMS_MAX = 4096
const WINDOW_MAX_BYTES = 4 * 1024 * 1024

/**
 * Limits how many records of one `sendAll` call are in flight if they have ids. Such records bypass the producer and its buffer: each is
 * sent as an append of its own, called an *item*. `enqueue` returns false while the window is full, and `writable` resolves when the next
 * item has settled.
 */
export class ItemWindow {
  readonly #append: (item: AppendItem) => Promise<Receipt>
  #count = 0
  #sizeBytes = 0
  #onSettled: (() => void) | null = null

  constructor(append: (item: AppendItem) => Promise<Receipt>) {
    this.#append = append
  }

  enqueue(item: AppendItem, onSettled: OnSettled): boolean {
    if (this.#count >= WINDOW_ITEMS_MAX || this.#sizeBytes >= WINDOW_MAX_BYTES) return false
    const settle: OnSettled = (error, receipt) => {
      this.#count--
      this.#sizeBytes -= item.sizeBytes
      onSettled(error, receipt)
      this.#onSettled?.()
    }
    this.#append(item).then(
      (receipt) => settle(null, receipt),
      (error: VltavaError) => settle(error, null),
    )
    this.#count++
    this.#sizeBytes += item.sizeBytes
    return true
  }

  writable(): Promise<void> {
    return new Promise((resolve) => {
      this.#onSettled = resolve
    })
  }
}
