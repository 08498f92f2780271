import type { AnyApi } from '../../formats/protocol/api.ts'
import type { Frame } from '../../formats/protocol/wire/frame.ts'
import type { Connection, OutgoingMessage } from './connection.ts'

/**
 * How a request is throttled when its client is over quota.
 * - `produce`, `fetch`, `read` (a point read): also charged by bytes.
 * - `priority`: delayed only briefly and never rejected, so that group members stay alive and a quota can be lifted.
 * - `exempt`: never delayed, or unauthenticated clients could use up a quota that all logins share.
 */
export type QuotaClass = 'produce' | 'fetch' | 'read' | 'request' | 'priority' | 'exempt'

export interface MeteredCall {
  readonly connection: Connection
  readonly frame: Frame
  readonly api: AnyApi
  readonly body: unknown
  readonly quota: QuotaClass
}

export interface MeteredResponse<Body = unknown> extends OutgoingMessage<Body> {
  /** The bytes that were searched for this response. Not sent: the quota counts them if they exceed the payload. */
  readonly scannedBytes?: number
}

/** Applies client quotas for the router. Requests from peers bypass it. */
export interface QuotaEnforcer {
  /** Calls `serve` now or after a delay, possibly with reduced limits in the body, or sends an error response itself. */
  admit(call: MeteredCall, serve: (body: unknown) => void): void
  /** Called just before a response is sent. Returns the throttle time in milliseconds. */
  recordResponse(call: MeteredCall, response: MeteredResponse): number
}
