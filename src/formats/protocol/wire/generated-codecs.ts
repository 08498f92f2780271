// The fast path for the most frequent messages of the native protocol (ADR 78). `npm run codecs` generates code from their schemas that
// writes and reads the bytes directly, and this file runs it. A connection does not import this file, but gets an instance from its channel
// (the socket beneath it), so that browsers never download the generated code.
import { type Schema, SchemaError } from '../../../base/schema.ts'
import { type BodyCodec, MsgpackReader, MsgpackWriter } from './body-codec.ts'
import { completeFrame, LENGTH_PREFIX_BYTES, type OutgoingFrame } from './frame.ts'
import { CLUSTER_CODECS } from './generated/cluster.ts'
import { GROUP_CODECS } from './generated/group.ts'
import { KEY_CODECS } from './generated/key.ts'
import { QUEUE_CODECS } from './generated/queue.ts'
import { RECORD_CODECS } from './generated/record.ts'
import { REPLICA_CODECS } from './generated/replica.ts'
import { SHARE_CODECS } from './generated/share.ts'

export const CODEC_BY_SCHEMA: ReadonlyMap<Schema<unknown>, BodyCodec> = new Map(
  [
    ...RECORD_CODECS,
    ...REPLICA_CODECS,
    ...GROUP_CODECS,
    ...QUEUE_CODECS,
    ...KEY_CODECS,
    ...SHARE_CODECS,
    ...CLUSTER_CODECS,
  ].map((codec) => [codec.schema, codec]),
)

/** Many connections may share an instance. */
export class GeneratedCodecs {
  readonly #reader = new MsgpackReader()
  readonly #writer = new MsgpackWriter()

  /** Like `encodeFrame`, for a body that is not encoded yet. Returns null if the schema has no generated codec. */
  encodeFrame<T>(
    schema: Schema<T>,
    frame: OutgoingFrame<T>,
    payload?: readonly Uint8Array[],
  ): readonly Uint8Array[] | null {
    const codec = CODEC_BY_SCHEMA.get(schema)
    if (codec === undefined) return null
    const { throttleMs = 0 } = frame
    const writer = this.#writer
    writer.begin(LENGTH_PREFIX_BYTES)
    writer.arrayLength(throttleMs > 0 ? 7 : 6)
    writer.integer(frame.kind)
    writer.integer(frame.apiKey)
    writer.integer(frame.apiVersion)
    writer.integer(frame.correlationId)
    writer.integer(frame.errorCode)
    codec.write(writer, frame.body)
    if (throttleMs > 0) writer.integer(throttleMs)
    return completeFrame(writer.finish(), payload)
  }

  /**
   * Decodes the body of a `Frame`. Returns null if the schema has no generated codec or the body is invalid. The caller then uses
   * the schema's own decoder, which is thus the only source of errors.
   */
  decodeBody<T>(schema: Schema<T>, body: Uint8Array): T | null {
    const codec = CODEC_BY_SCHEMA.get(schema)
    if (codec === undefined) return null
    try {
      return this.#reader.read(body, codec.read) as T
    } catch (error) {
      if (error instanceof SchemaError) return null
      throw error
    }
  }
}
