// The entry point of a broker's Kafka listener. It accepts each new connection once the broker is ready and the connection limits allow it,
// and wires it up: requests go from the `KafkaConnection` through SASL authentication to the dispatcher.
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import { RateLimitedLog } from '../../base/log.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { FrameStream } from '../../io/net/frame-stream.ts'
import type { ClientListener, KafkaAddress } from '../../model/broker-addresses.ts'
import { remoteIp } from '../../security/common/remote-ip.ts'
import { addAclHandlers } from '../admin/acls.ts'
import { addClusterHandlers } from '../admin/cluster.ts'
import { addConfigHandlers } from '../admin/configs.ts'
import { addLogHandlers } from '../admin/logs.ts'
import { addQuotaHandlers } from '../admin/quotas.ts'
import { addReplicaHandlers } from '../admin/replicas.ts'
import { addTopicHandlers } from '../admin/topics.ts'
import { addUserHandlers } from '../admin/users.ts'
import { addFetchHandler } from '../data/fetch.ts'
import { addLogOffsetHandlers } from '../data/log-offsets.ts'
import { addMetadataHandler } from '../data/metadata.ts'
import { addProduceHandler } from '../data/produce.ts'
import { addClassicGroupHandlers } from '../groups/classic-groups.ts'
import { addConsumerHeartbeatHandler } from '../groups/consumer-heartbeats.ts'
import { addFindCoordinatorHandler } from '../groups/find-coordinator.ts'
import { addGroupAdminHandlers } from '../groups/group-admin.ts'
import { addOffsetHandlers } from '../groups/offsets.ts'
import { addShareAcknowledgeHandler } from '../share/share-acknowledge.ts'
import { addShareFetchHandler } from '../share/share-fetch.ts'
import { addShareGroupHandlers } from '../share/share-groups.ts'
import { ShareSessionCache } from '../share/share-session-cache.ts'
import { addDescribeTransactionHandlers } from '../transactions/describe-transactions.ts'
import { addProducerHandlers } from '../transactions/producer-requests.ts'
import { addWriteTxnMarkersHandler } from '../transactions/write-txn-markers.ts'
import { AddressAdvisor, isArrival } from './address-advisor.ts'
import { addApiVersionsHandler } from './api-versions.ts'
import { Dispatcher } from './dispatch.ts'
import { type CloseReason, KafkaConnection } from './kafka-connection.ts'
import { KafkaThrottler } from './kafka-throttler.ts'
import { SaslAuthenticator } from './sasl-authenticator.ts'

/** How long a new connection is held while the broker starts, because kcat gives up on a closed one. */
const BROKER_STARTUP_WAIT_MS = 3_000
const ACCEPT_POLL_INTERVAL_MS = 50
/** As in Kafka, a connection over the creation rate is delayed for a second before it is closed. */
const CONNECTION_RATE_WAIT_MS = 1_000

export class KafkaService {
  readonly #broker: BrokerNode
  readonly #dispatcher: Dispatcher
  readonly #warnings: RateLimitedLog
  readonly #acceptPollSleep: InterruptibleSleep
  readonly #addressAdvisor: AddressAdvisor

  constructor(broker: BrokerNode) {
    this.#broker = broker
    this.#dispatcher = createDispatcher(broker)
    this.#warnings = new RateLimitedLog(broker.environment)
    this.#acceptPollSleep = new InterruptibleSleep(broker.environment.clock)
    this.#addressAdvisor = new AddressAdvisor(broker.nodeId, broker.environment)
  }

  async accept(
    stream: FrameStream,
    brokerAddress: KafkaAddress,
    listener: ClientListener & { readonly port: number },
  ): Promise<void> {
    const broker = this.#broker
    for (
      let waitedMs = 0;
      waitedMs < BROKER_STARTUP_WAIT_MS && !broker.isReady && !broker.isStopped;
      waitedMs += ACCEPT_POLL_INTERVAL_MS
    )
      await this.#acceptPollSleep.sleep(ACCEPT_POLL_INTERVAL_MS)
    const limits = broker.guard.quotas.connectionLimits
    const ip = remoteIp({ host: stream.remoteHost })
    for (
      let waitedMs = 0;
      waitedMs < CONNECTION_RATE_WAIT_MS && !limits.isUnderCreationRate(ip);
      waitedMs += ACCEPT_POLL_INTERVAL_MS
    )
      await this.#acceptPollSleep.sleep(ACCEPT_POLL_INTERVAL_MS)
    // Until the broker has replayed its own registration, its metadata may be older than the client's (REP-27).
    if (broker.isStopped || !broker.readiness.caughtUp) {
      stream.close()
      return
    }
    const onReject = (reason: CloseReason): void =>
      void this.#warnings.warn(
        'kafka-connection-closed',
        { remoteAddress: stream.remoteHost, ...reason },
        reason.looksLike,
      )
    const local = { host: remoteIp({ host: stream.localHost }), port: listener.port }
    const client = { ip, local, listenerName: listener.name }
    // The advisor logs a warning if an advertised address seems not to work for a client. A client has *arrived* at that address once it
    // sends a request that it would not send over its bootstrap connection.
    let hasArrived = false
    const connection = new KafkaConnection(stream, {
      clock: broker.environment.clock,
      serve: (frame) => {
        if (!hasArrived && isArrival(frame)) {
          hasArrived = true
          this.#addressAdvisor.onArrival(client)
        }
        return entryPoint.serve(frame)
      },
      brokerAddress,
      listener,
      onAddressesGiven: (given) => this.#addressAdvisor.onAddressesGiven(client, given),
      onReject,
    })
    const entryPoint = new SaslAuthenticator(broker, connection, this.#dispatcher)
    connection.start()
    // The broker disconnects its clients if its disk has stalled. It spares one that is still logging in: that waits for no disk, and
    // kafkajs would take the lost connection for a refusal.
    const disconnect = (): void => {
      if (entryPoint.isAdmitted) stream.close()
    }
    // `add` counts the connection and keeps `disconnect` for such a stall, or returns an error if the connection is over a limit.
    if (limits.add(connection, ip, disconnect) !== null) stream.close()
  }

  stop(): void {
    this.#acceptPollSleep.stop()
    this.#addressAdvisor.stop()
  }
}

/** Each file of handlers registers its own APIs, with their policies. */
function createDispatcher(broker: BrokerNode): Dispatcher {
  const router = new Dispatcher(broker, new KafkaThrottler(broker.guard.quotas))
  addApiVersionsHandler(router)
  addMetadataHandler(router, broker)
  addProduceHandler(router)
  addFetchHandler(router, broker)
  addLogOffsetHandlers(router)

  addTopicHandlers(router)
  addConfigHandlers(router, broker)
  addReplicaHandlers(router)
  addLogHandlers(router)
  addClusterHandlers(router)
  addAclHandlers(router)
  addQuotaHandlers(router)
  addUserHandlers(router)

  addFindCoordinatorHandler(router)
  addClassicGroupHandlers(router, broker)
  addConsumerHeartbeatHandler(router)
  addOffsetHandlers(router)
  addGroupAdminHandlers(router)

  const shareSessions = new ShareSessionCache(broker)
  addShareFetchHandler(router, shareSessions)
  addShareAcknowledgeHandler(router, shareSessions)
  addShareGroupHandlers(router)

  addProducerHandlers(router, broker)
  addDescribeTransactionHandlers(router)
  addWriteTxnMarkersHandler(router, broker)
  return router
}
