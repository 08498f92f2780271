// The types of a handler of the Kafka listener. A call is one decoded request together with its connection. A handler translates it for the
// broker's protocol-neutral handlers, and translates their result back.

import type { BrokerNode } from '../../broker/broker-node.ts'
import type { KafkaApi, RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import type { TlsInfo } from '../../io/net/tls.ts'
import type { ClientListener, KafkaAddress } from '../../model/broker-addresses.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Login } from '../../model/login.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { Policy } from './policy.ts'

/** What a Metadata response has given a client. */
export interface GivenAddresses {
  readonly brokers: readonly (KafkaAddress & { readonly nodeId: NodeId })[]
  /** Whether this broker leads a partition of a topic that the client named, so that the client has a reason to come here. */
  readonly leadsRequestedTopic: boolean
}

export interface KafkaClientConnection {
  readonly host: string
  readonly tls: TlsInfo | null
  /** This broker's address as advertised to this client. */
  readonly brokerAddress: KafkaAddress
  readonly listener: ClientListener
  readonly onAddressesGiven?: ((given: GivenAddresses) => void) | undefined
  readonly login: Login
  /** Set by ApiVersions, in which the client names its library. */
  isJavaClient?: boolean
  /** On the monotonic clock. */
  readonly openedAtMs: number
  readonly isOpen: boolean
  /** Calls back immediately if already closed. Returns a function that unsubscribes. */
  onClose(callback: () => void): () => void
  /** The response to the request that is being handled. It is not valid for Produce, where several can be in flight. */
  readonly currentResponse?: PendingResponse | undefined
  /** Memory held by this connection's requests. */
  readonly heldBytes?: number
  /**
   * Stops reading from the connection and starting its requests until the returned function is called. Meanwhile, the code that
   * muted it must account for the memory of those requests.
   */
  mute?(): () => void
}

export interface KafkaCall<A extends KafkaApi> {
  readonly broker: BrokerNode
  readonly request: RequestOf<A>
  readonly version: number
  readonly clientId: string
  readonly connection: KafkaClientConnection
  /** Authorizes resources that the request does not name, such as regex matches. */
  readonly permissions: Permissions
  /** Set for a fetch that is over its quota. Its response must list no partitions. */
  readonly isThrottled?: boolean
}

/** A handler returns null to send no response. Throwing closes the connection, as Kafka has no generic error response. */
export type KafkaHandler<A extends KafkaApi> = (
  call: KafkaCall<A>,
) => ResponseOf<A> | null | Promise<ResponseOf<A> | null>

/** A call before its authorization, which adds the permissions. */
export type IncomingCall = Omit<KafkaCall<KafkaApi>, 'permissions'>
export type IncomingCallHandler = (call: IncomingCall) => ReturnType<KafkaHandler<KafkaApi>>

export interface KafkaRouter {
  /** Every API needs a policy, so that none can bypass the ACLs (SEC-29). */
  handle<A extends KafkaApi>(api: A, policy: Policy<NoInfer<A>>, handler: KafkaHandler<A>): void
}
