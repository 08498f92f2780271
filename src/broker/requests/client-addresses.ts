// Rewrites the URLs in responses for the listener that the client used. The metadata and the controller know each node by its
// inter-broker URL.
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { clusterMetadata } from '../../formats/protocol/cluster-metadata.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toSecureUrl } from '../../io/net/transport.ts'
import type { NodeId } from '../../model/ids.ts'
import { addressOnListener } from '../../model/listeners/advertised-listeners.ts'
import type { BrokerIdentity, OwnListener } from '../common/broker-environment.ts'

type Metadata = ResponseOf<typeof clusterMetadata>
type Caller = Pick<Connection, 'listenerName' | 'dialedUrl' | 'tls'>

export class ClientAddresses {
  readonly #brokers: ClusterImage['brokers']
  readonly #nodeId: NodeId
  readonly #caller: Caller
  /** Absent for an in-process connection to a node with named listeners. */
  readonly #listener: OwnListener | undefined

  constructor(
    { brokers }: Pick<ClusterImage, 'brokers'>,
    identity: Pick<BrokerIdentity, 'nodeId' | 'nativeListeners'>,
    caller: Caller,
  ) {
    this.#brokers = brokers
    this.#nodeId = identity.nodeId
    this.#caller = caller
    this.#listener = identity.nativeListeners?.find(({ name }) => name === caller.listenerName)
  }

  /** A broker that lacks the listener keeps its inter-broker URL and is marked, because tools need the complete list. */
  inMetadata(response: Metadata): Metadata {
    const name = this.#listener?.name ?? null
    const brokers = response.brokers.map((broker) => {
      const url = this.#urlOf(broker.brokerId)
      const listener = name === null ? null : { name, isMissing: url === null }
      return { ...broker, url: this.#keepTls(url ?? broker.url), listener }
    })
    return { ...response, brokers }
  }

  /**
   * A member that lacks the listener, such as a dedicated controller, has no URL for this client. The default listener is the inter-broker
   * one, so its callers get the URLs unchanged, as do in-process callers without a listener.
   */
  inQuorum<Member extends { readonly nodeId: NodeId; readonly url: string | null }>(
    members: readonly Member[],
  ): readonly Member[] {
    if (this.#listener?.isDefault !== false) return members
    return members.map((member) => {
      const url = this.#urlOf(member.nodeId)
      return { ...member, url: url === null ? null : this.#keepTls(url) }
    })
  }

  /**
   * The node's URL on the caller's listener; null if it has none. If this node has only guessed its own URL, the result for this node is
   * the URL that the caller dialed.
   */
  #urlOf(nodeId: NodeId): string | null {
    const listener = this.#listener
    if (listener === undefined) return null
    if (nodeId === this.#nodeId) return (listener.isGuess ? this.#caller.dialedUrl : null) ?? listener.url
    const broker = this.#brokers.get(nodeId)
    return broker === undefined ? null : addressOnListener(broker, listener)
  }

  /** Nodes advertise ws:// while they also accept plaintext. That must not downgrade a client that uses TLS. */
  #keepTls(url: string): string {
    return this.#caller.tls === null ? url : toSecureUrl(url)
  }
}
