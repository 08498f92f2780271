// Notices that a broker is gone, which is the first step of a failover. Each broker sends heartbeats to the active controller, which keeps
// a session for every unfenced broker. The session expires if no heartbeat arrives within the session timeout. It expires sooner if the
// broker's connection closes, and the broker does not reconnect within a short grace period. The controller then fences the broker, which
// takes it out of every ISR and elects new leaders for its partitions.
//
// `BrokerLiveness` computes when the sessions expire. This file is its shell: it watches the connections, runs the timer, and starts the
// fencing, which controller.ts commits. It also keeps what the heartbeats report: each broker's health, and how far it has applied the
// metadata. Sessions are only in memory, so each new active controller begins them anew.
//
// An incarnation is one run of a broker's process. A broker that restarts keeps its id, but has a new incarnation id and broker epoch.
// A standby is a broker that only copies the cluster for disaster recovery, and leads no partition.

import { setTimerAfterIo } from '../base/async/deadlines.ts'
import { ThresholdWaiters } from '../base/async/waiting.ts'
import { type Clock, RUNNING_TIME_TICK_MS, RunningTime, type Timer, untilNextTickMs } from '../base/clock.ts'
import { BrokerHealth, type HealthReport, StandbyReports } from '../core/metadata/broker-health.ts'
import {
  BrokerLiveness,
  type ExpiredBroker,
  type LivenessSettings,
} from '../core/metadata/broker-liveness.ts'
import { type BrokerImage, type ClusterImage, ordinaryBrokers } from '../core/metadata/cluster-image.ts'
import type { IncarnationLiveness } from '../core/metadata/decisions/decide-brokers.ts'
import { LeaderHandover } from '../core/metadata/decisions/decide-hand-over.ts'
import { describeReplicas } from '../formats/protocol/log-admin.ts'
import type { Connection, PeerIdentity } from '../io/net/connection.ts'
import type { IncarnationId, MetadataOffset, NodeId } from '../model/ids.ts'
import type { ControllerTime, StandbyReport } from '../model/standby/standby-status.ts'

const FENCE_RETRY_MIN_MS = 50

export interface BrokerSessionsOptions {
  readonly clock: Clock
  readonly nodeId: NodeId
  readonly term: number
  readonly settings: LivenessSettings
  /** Whether this node's own connection to the broker's registered incarnation has closed or was refused. */
  readonly isDisconnected: (broker: BrokerImage) => boolean
  /** Fences the broker. Resolves to true once it is fenced or no longer needs to be, and to false if that failed. Never rejects. */
  readonly fence: (expired: ExpiredBroker) => Promise<boolean>
}

/** The connections and the latest request of one incarnation. `lastRequestConnection` may have closed since that request. */
interface BrokerConnectionActivity {
  lastRequestConnection: Connection
  lastRequestAtMs: number
  /** There are several while the broker switches between a direct connection and one that another node relays. */
  readonly openConnections: Set<Connection>
}

/** The sessions of all brokers, and what their heartbeats report, for one term of the active controller. */
export class BrokerSessions {
  readonly health = new BrokerHealth()
  /** Uses `health` to find leaders that cannot commit, and hands their partitions over. */
  readonly leaderHandover = new LeaderHandover(this.health)
  readonly standbyReports: StandbyReports
  readonly #options: BrokerSessionsOptions
  readonly #liveness: BrokerLiveness
  /** The clock of the sessions. If the whole machine pauses, the brokers on it cannot send heartbeats, and must not be fenced for that. */
  readonly #time: RunningTime
  readonly #appliedOffsetWaiters: ThresholdWaiters
  /** Keyed by incarnation id, because a request from a dead broker process may arrive after one from its replacement. */
  readonly #activityByIncarnation = new Map<IncarnationId, BrokerConnectionActivity>()
  #registeredBrokers: ClusterImage['brokers'] = new Map()
  #unfencedBrokers = new Map<NodeId, BrokerImage>()
  readonly #startedAtMs: number
  #expiryCheckTimer: Timer | null = null
  #stopped = false

  /**
   * Gives every unfenced broker a full session timeout in which to find this controller. A broker to which this node has lost its
   * connection gets only the grace period, because whatever killed the previous controller may have killed that broker too.
   */
  constructor(options: BrokerSessionsOptions, image: ClusterImage) {
    this.#options = options
    this.standbyReports = new StandbyReports(options.term, options.clock.monotonicMs())
    this.#liveness = new BrokerLiveness(options.settings)
    this.#time = new RunningTime(options.clock)
    this.#appliedOffsetWaiters = new ThresholdWaiters(options.clock)
    this.onImage(image)
    this.#startedAtMs = options.clock.monotonicMs()
    for (const broker of this.#unfencedBrokers.values()) {
      if (options.isDisconnected(broker)) this.#liveness.onDisconnect(broker.brokerId, this.#time.nowMs)
    }
    this.#scheduleExpiryCheck()
  }

  stop(): void {
    this.#stopped = true
    this.#appliedOffsetWaiters.close()
    this.#expiryCheckTimer?.cancel()
  }

  /** Call with each committed image. Starts a session for each newly unfenced broker, and ends the sessions of fenced brokers. */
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

  /**
   * Notes that an incarnation has sent a request, and watches the connection on which it came. If the connection of the latest request
   * closes, the broker's grace period begins. A request on another connection cancels the grace period.
   */
  recordBrokerRequest(peer: PeerIdentity, connection: Connection): void {
    const { nodeId, incarnationId } = peer
    const lastRequestAtMs = this.#options.clock.monotonicMs()
    const known = this.#activityByIncarnation.get(incarnationId)
    const activity = known ?? {
      lastRequestConnection: connection,
      lastRequestAtMs,
      openConnections: new Set<Connection>(),
    }
    activity.lastRequestAtMs = lastRequestAtMs
    if (known?.lastRequestConnection === connection) return
    activity.lastRequestConnection = connection
    this.#activityByIncarnation.set(incarnationId, activity)
    if (this.#unfencedBrokers.get(nodeId)?.incarnationId === incarnationId) this.#liveness.onReconnect(nodeId)
    if (activity.openConnections.has(connection)) return
    activity.openConnections.add(connection)
    // Only the connection of the latest request counts. When it closes, an incarnation that is not registered is forgotten, and an unfenced
    // one begins its grace period.
    connection.onClose(() => {
      activity.openConnections.delete(connection)
      if (this.#stopped) return
      const latest = this.#activityByIncarnation.get(incarnationId)?.lastRequestConnection
      if (latest !== connection) return
      if (this.#registeredBrokers.get(nodeId)?.incarnationId !== incarnationId)
        this.#activityByIncarnation.delete(incarnationId)
      if (this.#unfencedBrokers.get(nodeId)?.incarnationId !== incarnationId) return
      this.#liveness.onDisconnect(nodeId, this.#time.nowMs)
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

  /**
   * Like `isAlive`, but with a third answer. Until this controller has been active for a session timeout, an incarnation that it has not
   * heard from is `unknown` instead of `silent`.
   */
  incarnationLiveness(incarnationId: IncarnationId): IncarnationLiveness {
    if (this.isAlive(incarnationId)) return 'heard'
    const { clock, settings } = this.#options
    return clock.monotonicMs() - this.#startedAtMs < settings.sessionTimeoutMs ? 'unknown' : 'silent'
  }

  /** This controller's clock. A standby echoes it in its next report, so that a delayed report does not look newer than it is. */
  get controllerTime(): ControllerTime {
    return this.standbyReports.timeAt(this.#options.clock.monotonicMs())
  }

  /** Renews the session of an unfenced broker, and records what its heartbeat reports. Ignores a heartbeat of another broker epoch. */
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
    this.#liveness.heartbeat(broker, this.#time.nowMs)
    this.#liveness.recordAppliedOffset(broker.brokerId, report.metadataOffset)
    this.health.report(broker.brokerId, report, this.#time.nowMs)
    this.#appliedOffsetWaiters.advanceTo(this.minAppliedOffsetExcluding(null))
  }

  /** Resolves when all unfenced brokers have applied the offset, on timeout, or when this controller steps down. */
  whenAppliedByAllBrokers(metadataOffset: MetadataOffset, timeoutMs: number): Promise<void> {
    return this.#appliedOffsetWaiters.waitUntilReached(metadataOffset, timeoutMs)
  }

  /**
   * The lowest metadata offset that the unfenced brokers other than `brokerId` have applied; Infinity if there are none. A broker in
   * controlled shutdown waits for this offset, so that its successors know that they lead. Standbys take over no partitions, so they count
   * only if `brokerId` is null.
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
   * Asks a broker whether it is alive on a connection that is still open, after the connection of its latest request has closed. A direct
   * connection that recovers from an outage may deliver old requests and then close, while the broker still uses a relayed connection. An
   * open socket may belong to a dead broker, so only a response cancels the grace period.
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
    const { nowMs } = this.#time
    this.#liveness.track(broker, nowMs)
    this.health.forget(broker.brokerId)
    // The connection may have closed before the broker was tracked.
    const isClosed =
      this.#activityByIncarnation.get(broker.incarnationId)?.lastRequestConnection.isOpen === false
    if (isClosed) this.#liveness.onDisconnect(broker.brokerId, nowMs)
  }

  /**
   * Forgets the incarnations that are no longer registered. An incarnation whose connection is still open is forgotten when that closes.
   */
  #forgetOldIncarnations(image: ClusterImage): void {
    for (const { brokerId, incarnationId } of this.#registeredBrokers.values()) {
      if (image.brokers.get(brokerId)?.incarnationId === incarnationId) continue
      if (this.#activityByIncarnation.get(incarnationId)?.lastRequestConnection.isOpen === false)
        this.#activityByIncarnation.delete(incarnationId)
    }
  }

  /**
   * Sets the timer for the next expiry or tick. The timer lets Node read pending socket input first: if this process has stalled,
   * heartbeats that arrived in time may still be waiting there.
   */
  #scheduleExpiryCheck(): void {
    this.#expiryCheckTimer?.cancel()
    this.#expiryCheckTimer = null
    // `#time` counts at most a second between two ticks, and takes the rest for a pause. So the timer also fires just to tick it.
    this.#time.tick()
    const dueAtMs = this.#liveness.nextExpiryAtMs()
    if (dueAtMs === null || this.#stopped) return
    const { clock } = this.#options
    const tickInMs = untilNextTickMs(clock.monotonicMs(), RUNNING_TIME_TICK_MS)
    const delayMs = Math.min(Math.ceil(dueAtMs - this.#time.nowMs), tickInMs)
    this.#expiryCheckTimer = setTimerAfterIo(clock, delayMs, () => this.#fenceExpiredBrokers())
  }

  #fenceExpiredBrokers(): void {
    this.#expiryCheckTimer = null
    for (const expired of this.#liveness.expiredBrokers(this.#time.nowMs)) {
      if (this.#isOnlyBrokerInThisProcess(expired)) {
        this.#liveness.heartbeat(expired, this.#time.nowMs)
        continue
      }
      // Stop tracking the broker, so that it is not fenced twice concurrently.
      this.#liveness.forget(expired.brokerId)
      const retry = (): void => this.#retryFencing(expired)
      this.#options.fence(expired).then((done) => (done ? this.#restartSession(expired) : retry()), retry)
    }
    this.#scheduleExpiryCheck()
  }

  /**
   * Whether the broker is the cluster's only one, runs on this node, and is still connected. Such a broker misses heartbeats only while the
   * whole process is paused. No other broker could take over, so fencing it would only end the locks on the jobs of its queues.
   */
  #isOnlyBrokerInThisProcess({ brokerId }: ExpiredBroker): boolean {
    const broker = this.#registeredBrokers.get(brokerId)
    if (broker === undefined || brokerId !== this.#options.nodeId) return false
    if (ordinaryBrokers({ brokers: this.#registeredBrokers }).length > 1) return false
    return this.#activityByIncarnation.get(broker.incarnationId)?.lastRequestConnection.isOpen === true
  }

  /**
   * Starts a new session if the broker is unfenced again when its fencing resolves. The fencing and the unfencing can be committed
   * together. `onImage` then never sees the broker fenced, and so does not start the session.
   */
  #restartSession({ brokerId }: ExpiredBroker): void {
    const broker = this.#unfencedBrokers.get(brokerId)
    if (this.#stopped || broker === undefined || this.#liveness.isTracked(brokerId)) return
    this.#startTrackingBroker(broker)
    this.#scheduleExpiryCheck()
  }

  /** Tracks the broker again as disconnected, so that it expires once more unless it is heard from first. */
  #retryFencing({ brokerId, brokerEpoch }: ExpiredBroker): void {
    const broker = this.#unfencedBrokers.get(brokerId)
    if (this.#stopped || broker?.brokerEpoch !== brokerEpoch) return
    const { nowMs } = this.#time
    this.#liveness.track(broker, nowMs)
    // Without a minimum pause, retries could busy-loop while Raft is overloaded or is transferring leadership.
    const pauseMs = Math.max(0, FENCE_RETRY_MIN_MS - this.#options.settings.disconnectGraceMs)
    this.#liveness.onDisconnect(brokerId, nowMs + pauseMs)
    this.#scheduleExpiryCheck()
  }
}
