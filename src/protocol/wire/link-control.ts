// Connection-level control messages. They share a reserved API key and bypass the router, so no ACL or quota delays them.
// Releases up to 0.2.0 respond to a ping with UNSUPPORTED_VERSION, which serves as a pong, and ignore progress reports.
import { MESSAGE_MAX_BYTES } from '../../model/limits.ts'
import { boolean, integer, struct } from '../../schema/schema.ts'

/** Reserved: no API may use this key. */
export const LINK_CONTROL_KEY = 1_000

/** A ping request. Its response is a progress report. */
export const pingSchema = struct({
  /** Whether the sender wants large messages in chunks, because its platform cannot observe partly received messages. */
  wantsChunks: boolean(),
})

/** The response to a ping. Also sent unsolicited, with correlation id 0, while a message is arriving slowly. */
export const progressReportSchema = struct({
  /** Total message bytes received on this connection, including a partly received message. */
  receivedBytes: integer(0, Number.MAX_SAFE_INTEGER),
})

/** A one-way message: the next WebSocket messages are the chunks of one message. */
export const chunksFollowSchema = struct({ messageBytes: integer(1, MESSAGE_MAX_BYTES) })
