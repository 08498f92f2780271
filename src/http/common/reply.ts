// The handler's responses, and how errors become statuses. A 4xx promises that nothing was stored. So if a write fails with a VltavaError
// that is not `definite`, which means that the write may have had an effect, it gets a 504 whatever its error code is.
import { stackWithCauses } from '../../base/errors.ts'
import type { RateLimitedLog } from '../../base/log.ts'
import { ERRORS, type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'

export type ReplyHeaders = Record<string, string>

/** A response as plain data. Building a `Response` and changing its headers is slow, so it happens once, at the end. */
export interface Reply {
  readonly status: number
  readonly headers: ReplyHeaders
  readonly body: string | Uint8Array | StreamedBody | null
}

/** A body that comes in parts. A web stream allocates too much for thousands of live readers, so the gateway does without one. */
export interface StreamedBody {
  start(sink: BodySink): void
  /** The sink takes data again. */
  resume(): void
  /** The reader has left. */
  cancel(): void
}

export type BodyPart = string | Uint8Array

export interface BodySink {
  /** Returns false if it takes no more until `resume`. */
  write(chunk: BodyPart): boolean
  end(): void
  fail(error: Error): void
}

export function isStreamed(body: Reply['body']): body is StreamedBody {
  return typeof body === 'object' && body !== null && 'resume' in body
}

/** The errors that only HTTP has, with their statuses. */
export const HTTP_ERRORS = {
  BAD_REQUEST: 400,
  UNAUTHORIZED: 401,
  FORBIDDEN: 403,
  ORIGIN_NOT_ALLOWED: 403,
  STALE_PRODUCER_EPOCH: 403,
  NOT_FOUND: 404,
  METHOD_NOT_ALLOWED: 405,
  BODY_TIMED_OUT: 408,
  STREAM_CONFLICT: 409,
  STREAM_CLOSED: 409,
  SEQUENCE_CONFLICT: 409,
  TOO_MANY_PRODUCERS: 409,
  NOT_A_STREAM: 409,
  OFFSET_GONE: 410,
  BODY_TOO_LARGE: 413,
  UNSUPPORTED_ENCODING: 415,
  INTERNAL_ERROR: 500,
  NOT_IMPLEMENTED: 501,
  BUSY: 503,
} as const

/** A refusal. It is thrown only while nothing has been stored. */
export class HttpError extends Error {
  override readonly name = 'HttpError'
  readonly code: keyof typeof HTTP_ERRORS
  readonly headers: ReplyHeaders

  constructor(code: keyof typeof HTTP_ERRORS, message: string, headers: ReplyHeaders = {}) {
    super(message)
    this.code = code
    this.headers = headers
  }
}

/** The statuses of the client's definite errors. Any other is 503 if it is retriable, and else 500. */
const CLIENT_ERROR_STATUSES: Readonly<Partial<Record<ErrorName, number>>> = {
  INVALID_ARGUMENT: 400,
  INVALID_RECORD: 400,
  INVALID_TOPIC: 400,
  INVALID_VALUE: 400,
  KEY_INDEX_REQUIRED: 400,
  SASL_AUTHENTICATION_FAILED: 401,
  CLUSTER_AUTHORIZATION_FAILED: 403,
  POLICY_VIOLATION: 403,
  TOPIC_AUTHORIZATION_FAILED: 403,
  UNKNOWN_TOPIC_OR_PARTITION: 404,
  DUPLICATE_RESOURCE: 409,
  CONDITION_FAILED: 412,
  MESSAGE_TOO_LARGE: 413,
  RECORD_TOO_LARGE: 413,
  UNSUPPORTED_VERSION: 501,
  ABORTED: 503,
  CLOSED: 503,
  DELIVERY_TIMEOUT: 503,
}

export interface Failure {
  readonly status: number
  readonly code: string
  readonly message: string
  readonly definite: boolean
  readonly headers: ReplyHeaders
}

/** @param isWrite whether the request could store something */
export function toFailure(thrown: unknown, isWrite: boolean): Failure {
  if (thrown instanceof HttpError) {
    const { code, message, headers } = thrown
    return { status: HTTP_ERRORS[code], code, message, definite: true, headers }
  }
  if (!(thrown instanceof VltavaError)) {
    const message = 'The server hit an unexpected error; its log has the details.'
    return { status: 500, code: 'INTERNAL_ERROR', message, definite: !isWrite, headers: {} }
  }
  const { code, definite, retriable } = thrown
  // The messages of a 503 and a 504 are generic. The details of an outage name brokers, so they go only to the log.
  if (isWrite && !definite) {
    const message = `The outcome is unknown: the write may be stored. Its last error was ${code}.`
    return { status: 504, code, message, definite: false, headers: {} }
  }
  const status = CLIENT_ERROR_STATUSES[code] ?? (retriable ? 503 : 500)
  const message = status === 503 ? ERRORS[code].message : thrown.message
  return { status, code, message, definite: true, headers: {} }
}

/** As `toFailure`, and logs the details of a 5xx, which its response leaves out. */
export function toLoggedFailure(log: RateLimitedLog, thrown: unknown, isWrite: boolean): Failure {
  const failure = toFailure(thrown, isWrite)
  const { status, code } = failure
  if (status >= 500) {
    const isExpected = thrown instanceof VltavaError || thrown instanceof HttpError
    const detail = isExpected ? thrown.message : stackWithCauses(toVltavaError(thrown))
    log.warn('http-request-failed', { status, code, detail }, code)
  }
  return failure
}

export function failureReply({ status, code, message, definite, headers }: Failure): Reply {
  return jsonReply(
    status,
    { code, message, definite },
    {
      ...(status === 401 && { 'www-authenticate': 'Bearer' }),
      ...(status === 503 && { 'retry-after': '1' }),
      ...headers,
    },
  )
}

export function jsonReply(status: number, value: unknown, headers: ReplyHeaders = {}): Reply {
  return {
    status,
    headers: { 'content-type': 'application/json', ...headers },
    body: `${JSON.stringify(value)}\n`,
  }
}

export function hasCode(thrown: unknown, ...codes: readonly ErrorName[]): thrown is VltavaError {
  return thrown instanceof VltavaError && codes.includes(thrown.code)
}

/** Whether an append was refused for good, because its key has another version or its version is not from this log. */
export function isConflict(thrown: unknown): thrown is VltavaError {
  return hasCode(thrown, 'CONDITION_FAILED', 'INVALID_TOKEN', 'TOKEN_TRUNCATED') && thrown.definite
}
