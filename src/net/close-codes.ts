// WebSocket close codes. Vltava sends only 1000 and 4000 to 4999, since browsers cannot send others. The WebSocket layer itself
// sends 1001 to 1015 (1002 malformed frame, 1003 text message, 1006 no close frame, 1008 too many fragments, 1009 too large).

import type { CloseReason } from './transport.ts'

export interface CloseCode {
  readonly code: number
  readonly meaning: string
  /** Whether reconnecting to the same node can succeed. */
  readonly retriable: boolean
}

const defineCode = (code: number, retriable: boolean, meaning: string): CloseCode => ({
  code,
  meaning,
  retriable,
})

export const CLOSE_CODES = {
  NORMAL: defineCode(1000, true, 'The side that closed has no further use for the connection.'),
  /** This close code is never sent: it is reported locally when no close frame arrived. */
  ABNORMAL: defineCode(
    1006,
    true,
    'The socket closed without a close frame: a crash, a broken network, or an abort.',
  ),
  SHUTTING_DOWN: defineCode(4000, true, 'The node is stopping.'),
  PROTOCOL_VIOLATION: defineCode(
    4001,
    false,
    'A message was no valid frame, or the protocol does not allow it there.',
  ),
  HELLO_EXPECTED: defineCode(
    4002,
    false,
    'The first request was not hello, or a request came before the login or proof.',
  ),
  HELLO_TIMEOUT: defineCode(
    4003,
    true,
    'The hello, the login, or the proof of a node that claimed to be a peer, did not come in time.',
  ),
  REFUSED: defineCode(
    4004,
    false,
    'The hello, the login or the proof was refused; the error response before the close says why.',
  ),
  MESSAGE_TOO_LARGE: defineCode(
    4005,
    false,
    'A message exceeded what is allowed at this stage of the connection.',
  ),
  OUTPUT_OVERFLOW: defineCode(4006, true, 'The other side does not read what it asked for.'),
  /** This close code is never sent: the remote end sees an aborted socket. */
  KEEPALIVE_TIMEOUT: defineCode(
    4007,
    true,
    'The other side gave no sign of life, or a message stopped half way.',
  ),
  LOGIN_ENDED: defineCode(
    4008,
    true,
    'The login has expired, or its user was deleted or has a new password.',
  ),
} as const satisfies Record<string, CloseCode>

export const ABNORMAL_CLOSE: CloseReason = { code: CLOSE_CODES.ABNORMAL.code, reason: '' }

export type CloseCodeName = keyof typeof CLOSE_CODES
export type SentCloseCodeName = Exclude<CloseCodeName, 'ABNORMAL'>

/** Bytes of the reason in a close frame (RFC 6455 section 5.5: 125 with the code). */
const REASON_MAX_BYTES = 123

/** Replaces everything but printable ASCII, so that one character is one byte, and truncates to fit a close frame. */
export function sanitizeCloseReason(text: string): string {
  return text.replaceAll(/[^\x20-\x7e]/g, '?').slice(0, REASON_MAX_BYTES)
}

export function describeClose(closeReason: CloseReason | null): string {
  const { code, reason } = closeReason ?? ABNORMAL_CLOSE
  return reason === '' ? `code ${code}` : `code ${code}: ${reason}`
}
