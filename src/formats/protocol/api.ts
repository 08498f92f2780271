// What all APIs of the native protocol have in common: their description, and the form of errors inside a response. Vltava's own clients
// and nodes speak this protocol. The other files of this folder define the APIs of clients, and those in peer/ the APIs between nodes. A
// peer is a node of the same cluster at the other end of a connection.
//
// A bundler takes a file together with its imports. So this file, hello.ts, cluster-metadata.ts and fetch.ts, which the browser's reader
// loads, hold only the APIs that it needs.
import { type Infer, integer, nullable, type Schema, struct, text } from '../../base/schema.ts'
import { ERRORS, type ErrorName, errorNameForCode, VltavaError } from '../../model/errors.ts'

/**
 * Who may call an API. `anyone`: even before the handshake. `client`: any connection after hello and authentication, including
 * peers. `peer`: only nodes that proved the cluster secret (SEC-30, SEC-31).
 */
type Caller = 'anyone' | 'client' | 'peer'

export interface Api<Request, Response> {
  readonly key: number
  readonly name: string
  /**
   * `change` if a request whose response is lost may still have had an effect. A client derives from this whether an error is `definite`,
   * which means that nothing has changed. The field is not sent. State that ends with the connection does not count as an effect, and
   * neither does an internal topic that is created on first use.
   */
  readonly effect: 'read' | 'change'
  /** The highest supported version, from 0. Each request carries the version that it uses. */
  readonly version: number
  readonly caller: Caller
  /**
   * The role that handles the API; `node` means any. With `controller through any broker`, a broker forwards the request to the
   * active controller, which requires a `timeoutMs` field.
   */
  readonly servedBy: 'node' | 'broker' | 'controller' | 'controller through any broker' | 'client'
  /** The forwarding broker applies the response's `metadataOffset` before it responds, so the next request sees the change. */
  readonly respondsAfterApply?: true
  /** A one-way message has no response and fails silently; its response schema is never used. */
  readonly oneWay?: true
  /** `doc` and `errors` are only for the protocol reference. The build removes them, so nothing else may read them. */
  readonly doc: string
  readonly request: Schema<Request>
  readonly response: Schema<Response>
  /** Describes the raw bytes that follow the header, for each direction that has any. */
  readonly payload?: { readonly request?: string; readonly response?: string }
  readonly errors: readonly ErrorName[]
}

// biome-ignore lint/suspicious/noExplicitAny: only any is assignable both from and to every Api here.
export type AnyApi = Api<any, any>
export type RequestOf<A> = A extends Api<infer Request, infer _Response> ? Request : never
export type ResponseOf<A> = A extends Api<infer _Request, infer Response> ? Response : never

export type PeerApi = AnyApi & { readonly caller: 'peer' }

export function defineApi<Request, Response, C extends Caller>(
  api: Api<Request, Response> & { readonly caller: C },
): Api<Request, Response> & { readonly caller: C } {
  return api
}

export const countSchema = integer(0, Number.MAX_SAFE_INTEGER)

/** Longer error messages are truncated on the wire. */
export const DETAIL_MAX_CHARACTERS = 4_096

/** The error of one partition or topic inside a response that carries several. */
const errorSchema = struct({
  code: integer<number>(-1, 1_000_000),
  detail: text(DETAIL_MAX_CHARACTERS),
})

export type WireError = Infer<typeof errorSchema>

export const errorOrNoneSchema = nullable(errorSchema)

export function toWireError(error: VltavaError): WireError {
  return { code: ERRORS[error.code].code, detail: error.message.slice(0, DETAIL_MAX_CHARACTERS) }
}

export function wireError(code: ErrorName, detail?: string): WireError {
  return { code: ERRORS[code].code, detail: (detail ?? ERRORS[code].message).slice(0, DETAIL_MAX_CHARACTERS) }
}

export function wireErrorOrNone(
  error: { readonly code: ErrorName; readonly detail: string } | null,
): WireError | null {
  return error === null ? null : wireError(error.code, error.detail)
}

export function fromWireError(error: WireError): VltavaError {
  return new VltavaError(errorNameForCode(error.code), error.detail)
}
