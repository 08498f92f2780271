// Frequent messages have generated code (in generated/) that writes and reads their MessagePack directly, which is faster than a schema.
import type { Schema } from '../../../base/schema.ts'
import type { MsgpackReader } from './msgpack-reader.ts'
import type { MsgpackWriter } from './msgpack-writer.ts'

/** The generated equivalent of a schema's `encode` and `decode`, straight to and from bytes. */
export interface BodyCodec<T = unknown> {
  readonly schema: Schema<T>
  write(writer: MsgpackWriter, value: T): void
  readonly read: (reader: MsgpackReader) => T
}
