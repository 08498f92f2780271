// The reasons for which the broker closes a Kafka connection. The client only sees the close, so the log must give the cause and the fix.
import { AssertionError } from '../../base/assert.ts'
import { guessProtocol } from '../../io/net/protocol-guess.ts'
import { VltavaError } from '../../model/errors.ts'
import { KAFKA_FRAME_MAX_BYTES, MESSAGE_UNAUTHENTICATED_MAX_BYTES } from '../../model/limits.ts'

export interface CloseReason {
  /** A fixed category string; logging is rate-limited per category. */
  readonly looksLike: string
  readonly reason: string
  readonly error?: unknown
}

const PROTOCOL_HINTS = {
  TLS: 'This port has no TLS. Set security.protocol of the client to PLAINTEXT.',
  HTTP: "This port speaks Kafka's protocol. HTTP is served at listener.port.",
  'a native client': "This port speaks Kafka's protocol. Give the client the ws:// address (listener.port).",
} as const

/** Explains an invalid frame size from the frame's first bytes. The cause is often a non-Kafka client. */
export function badFrameSizeReason(
  bytes: Uint8Array,
  isBeforeLogin = false,
  maxBytes = KAFKA_FRAME_MAX_BYTES,
): CloseReason {
  const looksLike = guessProtocol(bytes)
  if (looksLike !== null && looksLike !== 'a Kafka client')
    return { looksLike, reason: PROTOCOL_HINTS[looksLike] }
  const size = new DataView(bytes.buffer, bytes.byteOffset).getInt32(0)
  const allowed = isBeforeLogin
    ? `${MESSAGE_UNAUTHENTICATED_MAX_BYTES} are allowed before the login`
    : `${maxBytes} are allowed${maxBytes < KAFKA_FRAME_MAX_BYTES ? " with this broker's memory limit" : ''}`
  return { looksLike: 'a wrong size', reason: `A request announces ${size} bytes; up to ${allowed}.` }
}

export function truncatedRequestReason(sizeBytes: number): CloseReason {
  return {
    looksLike: 'a truncated request',
    reason: `The connection ended within a request of ${sizeBytes} bytes, which has no effect.`,
  }
}

/** Rethrows an AssertionError, to crash the process. */
export function closeReasonForError(error: unknown): CloseReason {
  if (error instanceof AssertionError) throw error
  if (!(error instanceof VltavaError))
    return { looksLike: 'a fault of this broker', reason: 'A request failed unexpectedly.', error }
  if (error.code === 'SASL_AUTHENTICATION_FAILED' || error.code === 'LOGIN_UNAVAILABLE')
    return { looksLike: 'a refused login', reason: error.message }
  if (error.code === 'SERVER_BUSY') return { looksLike: 'a reached limit', reason: error.message }
  const looksLike = error.code === 'UNSUPPORTED_VERSION' ? 'an unknown API or version' : 'a bad request'
  return { looksLike, reason: error.message }
}
