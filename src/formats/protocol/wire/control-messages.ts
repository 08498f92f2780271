// Connection-level control messages. They share a reserved API key and bypass the router, so no ACL or quota delays them.

import { boolean, integer, struct } from '../../../base/schema.ts'
import { MESSAGE_MAX_BYTES } from '../../../model/limits.ts'

/** The API key of connection-level control messages; no API may use it. */
export const CONTROL_MESSAGE_API_KEY = 1_000

/** A ping request. The response carries the receiver's count of received bytes. */
export const pingSchema = struct({
  /** Whether the sender wants large messages in chunks, because its platform cannot observe partly received messages. */
  wantsChunks: boolean(),
})

/** The count of received bytes. It answers a ping, and is sent unsolicited (correlation id 0) while a message arrives slowly. */
export const progressReportSchema = /* @__PURE__ */ struct({
  /** Total message bytes received on this connection, including a partly received message. */
  receivedBytes: /* @__PURE__ */ integer(0, Number.MAX_SAFE_INTEGER),
})

/** A one-way message: the next WebSocket messages are the chunks of one message. */
export const chunksFollowSchema = /* @__PURE__ */ struct({
  messageBytes: /* @__PURE__ */ integer(1, MESSAGE_MAX_BYTES),
})
