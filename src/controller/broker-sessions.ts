// Tracks broker heartbeats and connections on the active controller, and fences brokers whose session expires. Pending socket
// input is read before fencing, since heartbeats may have queued up during a local stall.

import { ThresholdWaiters } from '../base/async/threshold-waiters.ts'
import { setTimerAfterIo } from '../base/async/timer-after-io.ts'
import type { Clock, Timer } from '../base/clock.ts'
import { BrokerHealth, type HealthReport } from '../core/metadata/broker-health.ts'
import {
  BrokerLiveness,
  type ExpiredBroker,
  type LivenessSettings,
} from '../core/metadata/broker-liveness.ts'
import { type BrokerImage, type ClusterImage, ordinaryBrokers } from '../core/metadata/cluster-image.ts'
import type { IncarnationLiveness } from '../core/metadata/decisions/decide-broker-removal.ts'
import { LeaderHandover } from '../core/metadata/decisions/decide-hand-over.ts'
import { StandbyReports } from '../core/metadata/standby-reports.ts'
import { describeReplicas } from '../formats/protocol/describe-replicas.ts'
import type { Connection, PeerIdentity } from '../io/net/connection.ts'
import type { IncarnationId, MetadataOffset, NodeId } from '../model/ids.ts'
import type { ControllerTime, StandbyReport } from '../model/standby/standby-status.ts'

const FENCE_RETRY_MIN_MS = 50

export interface BrokerSessionsOptions {
  readonly clock: Clock
  readonly nodeId: NodeId
  readonly term: number
  readonly settings: LivenessSettings
  /** Whether this node's connection to that broker incarnation closed or was refused. */
  readonly isDisconnected: (broker: BrokerImage) => boolean
  /** Resolves to true once the broker is fenced or no longer needs to be. Never rejects. */
  readonly fence: (expired: ExpiredBroker) => Promise<boolean>
}

/** The connections and the latest request of one broker process. `lastRequestConnection` may have closed since. */
interface BrokerConnectionActivity {
  lastRequestConnection: Connection
  lastRequestAtMs: number
  /** The broker process's open connections: several while it switches between a direct one and one relayed by another node. */
  readonly openConnections: Set<Connection>
}

export class BrokerSessions {
  readonly health = new BrokerHealth()
  readonly leaderHandover = new LeaderHandover(this.health)
  readonly standbyReports: StandbyReports
  readonly #options: BrokerSessionsOptions
  readonly #liveness: BrokerLiveness
  readonly #appliedOffsetWaiters: ThresholdWaiters
  /** Keyed by incarnation id, because a request from a dead broker process may arrive after one from its replacement. */
  readonly #activityByIncarnation = new Map<IncarnationId, BrokerConnectionActivity>()
  #registeredBrokers: ClusterImage['brokers'] = new Map()
  #unfencedBrokers = new Map<NodeId, BrokerImage>()
  readonly #startedAtMs: number
  #expiryCheckTimer: Timer | null = null
  #stopped = false

  /**
   * Every unfenced broker starts with a full session timeout, or only the disconnect grace period if this node's connection to it
   * is down: whatever killed the previous controller may have killed that broker too.
   */
  constructor(options: BrokerSessionsOptions, image: ClusterImage) {
    this.#options = options
    this.standbyReports = new StandbyReports(options.term, options.clock.monotonicMs())
    this.#liveness = new BrokerLiveness(options.settings)
    this.#appliedOffsetWaiters = new ThresholdWaiters(options.clock)
    this.onImage(image)
    const nowMs = options.clock.monotonicMs()
    this.#startedAtMs = nowMs
    for (const broker of this.#unfencedBrokers.values()) {
      if (options.isDisconnected(broker)) this.#liveness.onDisconnect(broker.brokerId, nowMs)
    }
    this.#scheduleExpiryCheck()
  }

  stop(): void {
    this.#stopped = true
    this.#appliedOffsetWaiters.close()
    this.#expiryCheckTimer?.cancel()
  }

  /** A broker with a new epoch starts with a full session timeout. */
  onImage(image: ClusterImage): void {
    this.standbyReports.onImage(image)
    const unfencedBrokers = new Map<NodeId, BrokerImage>()
    for (const broker of image.brokers.values()) {
      if (broker.fenced) continue
      unfencedBrokers.set(broker.brokerId, broker)
      if (this.#unfencedBrokers.get(broker.brokerId)?.brokerEpoch !== broker.brokerEpoch)
        this.#startTrackingBroker(broker)
    }
    for (const brokerId of this.#unfencedBrokers.keys()) {
      if (unfencedBrokers.has(brokerId)) continue
      this.#liveness.forget(brokerId)
      this.health.forget(brokerId)
    }
    this.#unfencedBrokers = unfencedBrokers
    this.#forgetOldIncarnations(image)
    this.#registeredBrokers = image.brokers
    this.#appliedOffsetWaiters.advanceTo(this.minAppliedOffsetExcluding(null))
    this.#scheduleExpiryCheck()
  }

  recordBrokerRequest(peer: PeerIdentity, lastRequestConnection: Connection): void {
    const { nodeId, incarnationId } = peer
    const lastRequestAtMs = this.#options.clock.monotonicMs()
    const known = this.#activityByIncarnation.get(incarnationId)
    const activity = known ?? {
      lastRequestConnection,
      lastRequestAtMs,
      openConnections: new Set<Connection>(),
    }
    activity.lastRequestAtMs = lastRequestAtMs
    if (known?.lastRequestConnection === lastRequestConnection) return
    activity.lastRequestConnection = lastRequestConnection
    this.#activityByIncarnation.set(incarnationId, activity)
    if (this.#unfencedBrokers.get(nodeId)?.incarnationId === incarnationId) this.#liveness.onReconnect(nodeId)
    if (activity.openConnections.has(lastRequestConnection)) return
    activity.openConnections.add(lastRequestConnection)
    lastRequestConnection.onClose(() => {
      activity.openConnections.delete(lastRequestConnection)
      if (
        this.#stopped ||
        this.#activityByIncarnation.get(incarnationId)?.lastRequestConnection !== lastRequestConnection
      )
        return
      if (this.#registeredBrokers.get(nodeId)?.incarnationId !== incarnationId)
        this.#activityByIncarnation.delete(incarnationId)
      if (this.#unfencedBrokers.get(nodeId)?.incarnationId !== incarnationId) return
      this.#liveness.onDisconnect(nodeId, this.#options.clock.monotonicMs())
      this.#scheduleExpiryCheck()
      for (const other of activity.openConnections) this.#checkAliveOnConnection(peer, other)
    })
  }

  /** Whether the incarnation, fenced or not, sent a request within the session timeout on a connection that is still open. */
  isAlive(incarnationId: IncarnationId): boolean {
    const activity = this.#activityByIncarnation.get(incarnationId)
    if (activity === undefined || !activity.lastRequestConnection.isOpen) return false
    const { clock, settings } = this.#options
    return clock.monotonicMs() - activity.lastRequestAtMs < settings.sessionTimeoutMs
  }

  /** The connection of the incarnation's last request; null if there is none, or it has closed. */
  connectionOf(incarnationId: IncarnationId): Connection | null {
    const connection = this.#activityByIncarnation.get(incarnationId)?.lastRequestConnection
    return connection?.isOpen === true ? connection : null
  }

  /** Like `isAlive`, but returns `unknown` instead of `silent` until this controller has been active for a session timeout. */
  incarnationLiveness(incarnationId: IncarnationId): IncarnationLiveness {
    if (this.isAlive(incarnationId)) return 'heard'
    const { clock, settings } = this.#options
    return clock.monotonicMs() - this.#startedAtMs < settings.sessionTimeoutMs ? 'unknown' : 'silent'
  }

  get controllerTime(): ControllerTime {
    return this.standbyReports.timeAt(this.#options.clock.monotonicMs())
  }

  heartbeat(
    broker: { readonly brokerId: NodeId; readonly brokerEpoch: number },
    report: HealthReport & {
      readonly metadataOffset: MetadataOffset
      readonly standby?: StandbyReport | undefined
      readonly sentAfter?: ControllerTime | undefined
    },
  ): void {
    const registered = this.#registeredBrokers.get(broker.brokerId)
    if (
      report.standby !== undefined &&
      registered?.isStandby &&
      registered.brokerEpoch === broker.brokerEpoch
    )
      this.standbyReports.record(
        registered,
        report.standby,
        report.sentAfter,
        this.#options.clock.monotonicMs(),
      )
    if (this.#unfencedBrokers.get(broker.brokerId)?.brokerEpoch !== broker.brokerEpoch) return
    this.#liveness.heartbeat(broker, this.#options.clock.monotonicMs())
    this.#liveness.recordAppliedOffset(broker.brokerId, report.metadataOffset)
    this.health.report(broker.brokerId, report)
    this.#appliedOffsetWaiters.advanceTo(this.minAppliedOffsetExcluding(null))
  }

  /** Resolves when all unfenced brokers have applied the offset, on timeout, or when this controller steps down. */
  whenAppliedByAllBrokers(metadataOffset: MetadataOffset, timeoutMs: number): Promise<void> {
    return this.#appliedOffsetWaiters.waitUntilReached(metadataOffset, timeoutMs)
  }

  /**
   * The lowest metadata offset applied by the other unfenced brokers; Infinity if there are none. A broker that stops does not wait
   * for a standby, which takes over nothing.
   */
  minAppliedOffsetExcluding(brokerId: NodeId | null): MetadataOffset {
    let lowest = Number.POSITIVE_INFINITY
    for (const [other, { isStandby }] of this.#unfencedBrokers) {
      if (brokerId !== null && (other === brokerId || isStandby)) continue
      lowest = Math.min(lowest, this.#liveness.appliedOffset(other))
    }
    return lowest
  }

  /**
   * After one of a broker's connections closes, checks whether the broker is alive on another: a recovering direct connection may
   * deliver old requests and then close while the broker still uses one relayed by a third node.
   * An open socket may belong to a dead broker, so only a response cancels the disconnect grace period.
   */
  #checkAliveOnConnection(peer: PeerIdentity, connection: Connection): void {
    const timeoutMs = this.#options.settings.sessionTimeoutMs
    connection.request(describeReplicas, { partitions: [] }, { timeoutMs }).then(
      () => {
        if (!this.#stopped && connection.isOpen) this.recordBrokerRequest(peer, connection)
      },
      () => {},
    )
  }

  #startTrackingBroker(broker: BrokerImage): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#liveness.track(broker, nowMs)
    this.health.forget(broker.brokerId)
    // The connection may have closed before the broker was tracked.
    const isClosed =
      this.#activityByIncarnation.get(broker.incarnationId)?.lastRequestConnection.isOpen === false
    if (isClosed) this.#liveness.onDisconnect(broker.brokerId, nowMs)
  }

  /** Forgets broker processes that a restart replaced. One whose connection is still open is forgotten when it closes. */
  #forgetOldIncarnations(image: ClusterImage): void {
    for (const { brokerId, incarnationId } of this.#registeredBrokers.values()) {
      if (image.brokers.get(brokerId)?.incarnationId === incarnationId) continue
      if (this.#activityByIncarnation.get(incarnationId)?.lastRequestConnection.isOpen === false)
        this.#activityByIncarnation.delete(incarnationId)
    }
  }

  #scheduleExpiryCheck(): void {
    this.#expiryCheckTimer?.cancel()
    this.#expiryCheckTimer = null
    const dueAtMs = this.#liveness.nextExpiryAtMs()
    if (dueAtMs === null || this.#stopped) return
    const { clock } = this.#options
    this.#expiryCheckTimer = setTimerAfterIo(clock, dueAtMs - clock.monotonicMs(), () =>
      this.#fenceExpiredBrokers(),
    )
  }

  #fenceExpiredBrokers(): void {
    this.#expiryCheckTimer = null
    for (const expired of this.#liveness.expiredBrokers(this.#options.clock.monotonicMs())) {
      if (this.#isOnlyBrokerInThisProcess(expired)) {
        this.#liveness.heartbeat(expired, this.#options.clock.monotonicMs())
        continue
      }
      // Stop tracking the broker, so that it is not fenced twice concurrently.
      this.#liveness.forget(expired.brokerId)
      const retry = (): void => this.#retryFencing(expired)
      this.#options.fence(expired).then((done) => (done ? this.#restartSession(expired) : retry()), retry)
    }
    this.#scheduleExpiryCheck()
  }

  /** Such a broker is silent only while the process is paused. Nobody could take over, so fencing would just end the locks of its jobs. */
  #isOnlyBrokerInThisProcess({ brokerId }: ExpiredBroker): boolean {
    const broker = this.#registeredBrokers.get(brokerId)
    if (broker === undefined || brokerId !== this.#options.nodeId) return false
    if (ordinaryBrokers({ brokers: this.#registeredBrokers }).length > 1) return false
    return this.#activityByIncarnation.get(broker.incarnationId)?.lastRequestConnection.isOpen === true
  }

  /** Starts a new session for a broker that was fenced and unfenced within one metadata commit, which `onImage` misses. */
  #restartSession({ brokerId }: ExpiredBroker): void {
    const broker = this.#unfencedBrokers.get(brokerId)
    if (this.#stopped || broker === undefined || this.#liveness.isTracked(brokerId)) return
    this.#startTrackingBroker(broker)
    this.#scheduleExpiryCheck()
  }

  #retryFencing({ brokerId, brokerEpoch }: ExpiredBroker): void {
    const broker = this.#unfencedBrokers.get(brokerId)
    if (this.#stopped || broker?.brokerEpoch !== brokerEpoch) return
    const nowMs = this.#options.clock.monotonicMs()
    this.#liveness.track(broker, nowMs)
    // Without a minimum pause, retries could busy-loop while Raft is overloaded or is transferring leadership.
    const pauseMs = Math.max(0, FENCE_RETRY_MIN_MS - this.#options.settings.disconnectGraceMs)
    this.#liveness.onDisconnect(brokerId, nowMs + pauseMs)
    this.#scheduleExpiryCheck()
  }
}
