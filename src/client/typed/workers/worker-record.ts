// The object that a worker's handler gets for a record.
//
// Each record has a signal of its own, which is created on first use. A signal shared by a batch would also abort the background work of
// records that are already finished. `signal` is a getter of the class, because V8 takes longer to define an own getter than to decode
// the record. So a copy such as `{ ...record }` has no `signal`.
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import type { HandlerContext } from '../../groups/run-options.ts'
import type { TypedRecord } from '../codecs/record-decoder.ts'

/** Declared as a class, because only the accessors of a class are left out of the type of a spread. */
declare class RecordSignal {
  /**
   * Aborts if the worker loses the partition, or `shutdownTimeout` passes. The record is then delivered again. It is a getter, so
   * `{ ...record }` leaves it out.
   */
  get signal(): AbortSignal
}

/** The argument of a worker's handler. A replayed record has the topic, partition, offset and timestamp of the original. */
export interface WorkerRecord<Value, Key = string> extends TypedRecord<Value, Key>, RecordSignal {
  /** The attempt number, from 1. It restarts if the record is replayed or moves to another worker. */
  readonly attempt: number
  /** Whether the record is a dead letter that was replayed to this group. */
  readonly isReplay: boolean
}

export class HandlerRecord implements WorkerRecord<unknown, unknown> {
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
    return this.#context.signal
  }
}
