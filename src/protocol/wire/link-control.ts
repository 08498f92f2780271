// Messages about the connection itself. They share a reserved key, and the connection handles them without the router, so no ACL or
// quota delays them. Releases up to 0.2.0 answer a ping with UNSUPPORTED_VERSION, which serves as a pong, and ignore progress reports.
import { MESSAGE_MAX_BYTES } from '../../model/limits.ts'
import { boolean, integer, struct } from '../../schema/schema.ts'

/** No API may take this key. */
export const LINK_CONTROL_KEY = 1_000

/** A request. Its response is a progress report. */
export const pingSchema = struct({
  /** Whether the sender wants large messages in chunks, because its platform hides a message until all of it has arrived. */
  wantsChunks: boolean(),
})

/** The response to a ping. With correlation id 0 it is sent unrequested, while a message is arriving slowly. */
export const progressReportSchema = struct({
  /** The bytes of all messages received on this connection, including the part of an unfinished one. */
  receivedBytes: integer(0, Number.MAX_SAFE_INTEGER),
})

/** A one-way message: the next WebSocket messages are the chunks of one message. */
export const chunksFollowSchema = struct({ messageBytes: integer(1, MESSAGE_MAX_BYTES) })
