// WebSocket close codes. Vltava sends only 1000 and 4000 to 4999, since browsers cannot send others. The WebSocket layer itself
// sends 1001 to 1015 (1002 malformed frame, 1003 text message, 1006 no close frame, 1008 too many fragments, 1009 too large).

import type { CloseReason } from './transport.ts'

export interface CloseCode {
  readonly code: number
  readonly meaning: string
  /** Whether reconnecting to the same node can succeed. */
  readonly retriable: boolean
}

// A page needs only these numbers, so its bundle can leave out the table.
export const NORMAL_CLOSE_CODE = 1000
const ABNORMAL_CLOSE_CODE = 1006
export const PROTOCOL_VIOLATION_CLOSE_CODE = 4001
export const MESSAGE_TOO_LARGE_CLOSE_CODE = 4005

export const CLOSE_CODES = {
  NORMAL: {
    code: NORMAL_CLOSE_CODE,
    retriable: true,
    meaning: 'The side that closed has no further use for the connection.',
  },
  /** This close code is never sent: it is reported locally when no close frame arrived. */
  ABNORMAL: {
    code: ABNORMAL_CLOSE_CODE,
    retriable: true,
    meaning: 'The socket closed without a close frame: a crash, a broken network, or an abort.',
  },
  SHUTTING_DOWN: { code: 4000, retriable: true, meaning: 'The node is stopping.' },
  PROTOCOL_VIOLATION: {
    code: PROTOCOL_VIOLATION_CLOSE_CODE,
    retriable: false,
    meaning: 'A message was no valid frame, or the protocol does not allow it there.',
  },
  HELLO_EXPECTED: {
    code: 4002,
    retriable: false,
    meaning: 'The first request was not hello, or a request came before the login or proof.',
  },
  HELLO_TIMEOUT: {
    code: 4003,
    retriable: true,
    meaning: 'The hello, the login, or the proof of a node that claimed to be a peer, did not come in time.',
  },
  REFUSED: {
    code: 4004,
    retriable: false,
    meaning: 'The hello, the login or the proof was refused; the error response before the close says why.',
  },
  MESSAGE_TOO_LARGE: {
    code: MESSAGE_TOO_LARGE_CLOSE_CODE,
    retriable: false,
    meaning: 'A message exceeded what is allowed at this stage of the connection.',
  },
  OUTPUT_OVERFLOW: {
    code: 4006,
    retriable: true,
    meaning: 'The other side does not read what it asked for.',
  },
  /** This close code is never sent: the remote end sees an aborted socket. */
  KEEPALIVE_TIMEOUT: {
    code: 4007,
    retriable: true,
    meaning: 'The other side gave no sign of life, or a message stopped half way.',
  },
  LOGIN_ENDED: {
    code: 4008,
    retriable: true,
    meaning: 'The login has expired, or its user was deleted or has a new password.',
  },
  DISK_STALLED: {
    code: 4009,
    retriable: true,
    meaning: 'The disk of the broker has stalled, and other brokers have taken over.',
  },
} as const satisfies Record<string, CloseCode>

export const ABNORMAL_CLOSE: CloseReason = { code: ABNORMAL_CLOSE_CODE, reason: '' }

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
