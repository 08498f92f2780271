// The object that a worker's handler gets for a record.
//
// Each record has a signal of its own, which is created on first use. A signal shared by a batch would also abort the background work of
// records that are already finished. `signal` must be an own property, so that `{ ...record }` keeps it. But V8 takes longer to define an
// own getter than to decode the record, so a handler that never holds the record itself gets one that inherits the getter.
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import type { HandlerContext } from '../../groups/run-options.ts'
import type { TypedRecord } from '../codecs/record-decoder.ts'

/** The argument of a worker's handler. A replayed record has the topic, partition, offset and timestamp of the original. */
export interface WorkerRecord<Value, Key = string> extends TypedRecord<Value, Key> {
  /** The attempt number, from 1. It restarts if the record is replayed or moves to another worker. */
  readonly attempt: number
  /** Aborts if the worker loses the partition, or `shutdownTimeout` passes. The record is then delivered again. */
  readonly signal: AbortSignal
  /** Whether the record is a dead letter that was replayed to this group. */
  readonly isReplay: boolean
}

/** The start of an arrow function such as `async ({ value, key: id }) =>`. A rest element, a default or a comment does not match. */
const DESTRUCTURING_ARROW = /^(?:async\s*)?\(\s*\{[\w$\s,:]*\}\s*\)\s*=>/

/** Whether the handler's source proves that it only reads named fields of its record. An arrow function has no `arguments`. */
export function onlyDestructures(handler: (record: never) => unknown): boolean {
  // The handler's own `toString` may have been replaced, as by a wrapper that poses as the function inside.
  return DESTRUCTURING_ARROW.test(onlyDestructures.toString.call(handler))
}

/** Makes `JSON.stringify` and the codecs leave the signal out of a copy such as `{ ...record }`. */
const NOT_SERIALIZED: PropertyDescriptor = { value: () => undefined }

export class HandlerRecord implements WorkerRecord<unknown, unknown> {
  static readonly #SIGNAL: { readonly get: () => AbortSignal } = {
    get(this: HandlerRecord): AbortSignal {
      return Object.defineProperty(this.#context.signal, 'toJSON', NOT_SERIALIZED)
    },
  }

  /** Inherited from Object. It is a third faster than `Object.defineProperty`, which must parse a descriptor. */
  declare readonly __defineGetter__: (name: string, get: () => unknown) => void
  declare readonly topic: string
  declare readonly partition: PartitionIndex
  declare readonly offset: Offset
  declare readonly timestampMs: number
  declare readonly key: unknown
  declare readonly value: unknown
  declare readonly headers: TypedRecord<unknown>['headers']
  declare raw: ConsumerRecord
  declare readonly attempt: number
  declare isReplay: boolean
  declare id?: unknown
  readonly #context: HandlerContext

  constructor(
    raw: ConsumerRecord,
    key: unknown,
    value: unknown,
    headers: TypedRecord<unknown>['headers'],
    context: HandlerContext,
  ) {
    this.topic = raw.topic
    this.partition = raw.partition
    this.offset = raw.offset
    this.timestampMs = raw.timestampMs
    this.key = key
    this.value = value
    this.headers = headers
    this.raw = raw
    this.attempt = context.attempt
    this.isReplay = false
    this.#context = context
  }

  get signal(): AbortSignal {
    return HandlerRecord.#SIGNAL.get.call(this)
  }

  static makeSignalOwn(record: HandlerRecord): void {
    record.__defineGetter__('signal', HandlerRecord.#SIGNAL.get)
  }

  /** Leaves out `signal`, which is no data, so that a record can be logged or sent as JSON. */
  toJSON(): object {
    return Object.assign({}, this, { signal: undefined })
  }
}
