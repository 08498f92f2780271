// This room has what all handlers of Kafka's APIs share. A handler translates a request, calls a flow of the broker, and
// translates the result.

import type { Permissions } from '../../guard/rules/rights.ts'
import type { KafkaApi, RequestOf, ResponseOf } from '../../kafka-wire/codec/api.ts'
import type { KafkaAddress } from '../../model/kafka-address.ts'
import type { Login } from '../../model/login.ts'
import type { PendingResponse } from '../../net/pending-response.ts'
import type { TlsInfo } from '../../net/tls.ts'

/** The connection of a request. */
export interface KafkaCaller {
  /** The IP address of the client. */
  readonly host: string
  /** null without TLS. */
  readonly tls: TlsInfo | null
  /** Where this client reaches this broker. */
  readonly brokerAddress: KafkaAddress
  readonly login: Login
  readonly isOpen: boolean
  /** Calls back at once if it is closed already. @returns a function that takes the callback back. */
  onClose(callback: () => void): () => void
  /** The response to the request in progress. Not for produces, several of which can be in progress. */
  readonly currentResponse?: PendingResponse | undefined
  /** Bytes of its requests in memory. */
  readonly heldBytes?: number
  /** Neither reads nor begins further requests. Meanwhile the caller must count `heldBytes`. @returns a function that ends this. */
  mute?(): () => void
}

export interface KafkaCall<A extends KafkaApi> {
  readonly request: RequestOf<A>
  readonly version: number
  readonly clientId: string
  readonly connection: KafkaCaller
  /** For names that the handler finds itself; those of the request are checked. Absent: nothing binds the caller. */
  readonly permissions?: Permissions
}

/** Answers a request; null sends nothing. Kafka has no general error frame, so a handler that throws closes its connection. */
export type KafkaHandler<A extends KafkaApi> = (
  call: KafkaCall<A>,
) => ResponseOf<A> | null | Promise<ResponseOf<A> | null>

export interface KafkaRouter {
  handle<A extends KafkaApi>(api: A, handler: KafkaHandler<A>): void
}
