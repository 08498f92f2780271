// Describes one API of the native protocol, which Vltava's own clients and nodes speak. The other files of this folder define the APIs with
// `defineApi`. A peer is a node of the same cluster at the other end of a connection.
import type { Schema } from '../../base/schema.ts'
import type { ErrorName } from '../../model/errors.ts'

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
  readonly oneWay: boolean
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
