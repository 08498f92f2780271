// The sessions of brokers with the active controller. It watches their heartbeats and links, and fences a broker whose session
// ends. After a stall of this process heartbeats wait in the sockets, so these are read before a broker is fenced.

import { ThresholdWaiters } from '../base/async/threshold-waiters.ts'
import { setTimerAfterIo } from '../base/async/timer-after-io.ts'
import type { Clock, Timer } from '../base/clock.ts'
import { type BrokerCondition, BrokerConditions } from '../metadata/broker-conditions.ts'
import { BrokerLiveness, type DueBroker, type LivenessSettings } from '../metadata/broker-liveness.ts'
import type { BrokerImage, ClusterImage } from '../metadata/cluster-image.ts'
import type { RunContact } from '../metadata/decisions/decide-broker-removal.ts'
import { HandOvers } from '../metadata/decisions/decide-hand-over.ts'
import type { IncarnationId, MetadataOffset, NodeId } from '../model/ids.ts'
import type { Connection, PeerIdentity } from '../net/connection.ts'
import { describeReplicas } from '../protocol/describe-replicas.ts'

/** The shortest pause before a failed fencing is tried again. */
const RETRY_PAUSE_MIN_MS = 50

export interface BrokerSessionsOptions {
  readonly clock: Clock
  readonly settings: LivenessSettings
  /** Whether the link of this node to that run of a broker closed or was refused. */
  readonly isLinkDown: (broker: BrokerImage) => boolean
  /** Resolves to true when the broker is fenced or no longer needs to be. Never rejects. */
  readonly fence: (due: DueBroker) => Promise<boolean>
}

/** The last request of one run of a broker. The connection may be closed by now. */
interface Contact {
  connection: Connection
  heardAtMs: number
  /** The connections of the run that have not closed. It has several while it changes between the direct link and a relay. */
  readonly open: Set<Connection>
}

export class BrokerSessions {
  /** The state of links and disks, as the watched brokers reported it. */
  readonly conditions = new BrokerConditions()
  /** Finds leaderships that must move because of these conditions. */
  readonly handOvers = new HandOvers(this.conditions)
  readonly #options: BrokerSessionsOptions
  readonly #liveness: BrokerLiveness
  readonly #applied: ThresholdWaiters
  /** Keyed by run, because a request of a dead run may arrive after the first one of its successor. */
  readonly #contacts = new Map<IncarnationId, Contact>()
  /** All registered brokers, fenced ones included. */
  #registered: ClusterImage['brokers'] = new Map()
  /** The unfenced brokers. */
  #watched = new Map<NodeId, BrokerImage>()
  readonly #startedAtMs: number
  #timer: Timer | null = null
  #stopped = false

  /**
   * Every unfenced broker starts with a full session. When the link of this node to it is down, it gets only the disconnect grace:
   * the failure that ended the old controller may have ended the broker too.
   */
  constructor(options: BrokerSessionsOptions, image: ClusterImage) {
    this.#options = options
    this.#liveness = new BrokerLiveness(options.settings)
    this.#applied = new ThresholdWaiters(options.clock)
    this.follow(image)
    const nowMs = options.clock.monotonicMs()
    this.#startedAtMs = nowMs
    for (const broker of this.#watched.values()) {
      if (options.isLinkDown(broker)) this.#liveness.linkClosed(broker.brokerId, nowMs)
    }
    this.#schedule()
  }

  stop(): void {
    this.#stopped = true
    this.#applied.close()
    this.#timer?.cancel()
  }

  /** Watches the unfenced brokers of a new image. A new run of a broker starts with a full session. */
  follow(image: ClusterImage): void {
    const watched = new Map<NodeId, BrokerImage>()
    for (const broker of image.brokers.values()) {
      if (broker.fenced) continue
      watched.set(broker.brokerId, broker)
      if (this.#watched.get(broker.brokerId)?.brokerEpoch !== broker.brokerEpoch) this.#track(broker)
    }
    for (const brokerId of this.#watched.keys()) {
      if (watched.has(brokerId)) continue
      this.#liveness.forget(brokerId)
      this.conditions.forget(brokerId)
    }
    this.#watched = watched
    this.#forgetEarlierRuns(image)
    this.#registered = image.brokers
    this.#applied.reached(this.appliedByOthers(null))
    this.#schedule()
  }

  /** Records that a request of this run of a broker came in over the connection. */
  noteContact(run: PeerIdentity, connection: Connection): void {
    const { nodeId, incarnationId } = run
    const heardAtMs = this.#options.clock.monotonicMs()
    const known = this.#contacts.get(incarnationId)
    const contact = known ?? { connection, heardAtMs, open: new Set<Connection>() }
    contact.heardAtMs = heardAtMs
    if (known?.connection === connection) return
    contact.connection = connection
    this.#contacts.set(incarnationId, contact)
    if (this.#watched.get(nodeId)?.incarnationId === incarnationId) this.#liveness.linkRestored(nodeId)
    if (contact.open.has(connection)) return
    contact.open.add(connection)
    connection.onClose(() => {
      contact.open.delete(connection)
      if (this.#stopped || this.#contacts.get(incarnationId)?.connection !== connection) return
      if (this.#registered.get(nodeId)?.incarnationId !== incarnationId) this.#contacts.delete(incarnationId)
      if (this.#watched.get(nodeId)?.incarnationId !== incarnationId) return
      this.#liveness.linkClosed(nodeId, this.#options.clock.monotonicMs())
      this.#schedule()
      for (const other of contact.open) this.#probe(run, other)
    })
  }

  /** Whether this run, fenced or not, sent a request within the session timeout and its connection is still open. */
  isHeard(incarnationId: IncarnationId): boolean {
    const contact = this.#contacts.get(incarnationId)
    if (contact === undefined || !contact.connection.isOpen) return false
    const { clock, settings } = this.#options
    return clock.monotonicMs() - contact.heardAtMs < settings.sessionTimeoutMs
  }

  /** Like `isHeard`, but a silent run is `unknown` until this controller was active for one session timeout. */
  contactOf(incarnationId: IncarnationId): RunContact {
    if (this.isHeard(incarnationId)) return 'heard'
    const { clock, settings } = this.#options
    return clock.monotonicMs() - this.#startedAtMs < settings.sessionTimeoutMs ? 'unknown' : 'silent'
  }

  /** Renews the session of a broker. Heartbeats of earlier broker epochs are ignored. */
  heartbeat(
    run: { readonly brokerId: NodeId; readonly brokerEpoch: number },
    report: BrokerCondition & { readonly metadataOffset: MetadataOffset },
  ): void {
    if (this.#watched.get(run.brokerId)?.brokerEpoch !== run.brokerEpoch) return
    this.#liveness.heartbeat(run, this.#options.clock.monotonicMs())
    this.#liveness.applied(run.brokerId, report.metadataOffset)
    this.conditions.report(run.brokerId, report)
    this.#applied.reached(this.appliedByOthers(null))
  }

  /** Resolves when all unfenced brokers have applied the offset, when the time is up, or when this controller steps down. */
  whenApplied(metadataOffset: MetadataOffset, timeoutMs: number): Promise<void> {
    return this.#applied.when(metadataOffset, timeoutMs)
  }

  /** The metadata offset that all other unfenced brokers are known to have applied; Infinity without other brokers. */
  appliedByOthers(brokerId: NodeId | null): MetadataOffset {
    let lowest = Number.POSITIVE_INFINITY
    for (const other of this.#watched.keys()) {
      if (other !== brokerId) lowest = Math.min(lowest, this.#liveness.appliedOffset(other))
    }
    return lowest
  }

  /**
   * A link that heals may deliver old requests and then close, while the broker lives on a relay. An open connection proves nothing,
   * because it may be the silent link of a dead broker. So only a response ends the grace.
   */
  #probe(run: PeerIdentity, connection: Connection): void {
    const timeoutMs = this.#options.settings.sessionTimeoutMs
    connection.request(describeReplicas, { partitions: [] }, { timeoutMs }).then(
      () => {
        if (!this.#stopped && connection.isOpen) this.noteContact(run, connection)
      },
      () => {},
    )
  }

  #track(broker: BrokerImage): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#liveness.track(broker, nowMs)
    this.conditions.forget(broker.brokerId)
    // The link may have closed before the broker was watched.
    const isClosed = this.#contacts.get(broker.incarnationId)?.connection.isOpen === false
    if (isClosed) this.#liveness.linkClosed(broker.brokerId, nowMs)
  }

  /** Forgets the contacts of replaced runs. A contact with an open connection goes when the connection closes. */
  #forgetEarlierRuns(image: ClusterImage): void {
    for (const { brokerId, incarnationId } of this.#registered.values()) {
      if (image.brokers.get(brokerId)?.incarnationId === incarnationId) continue
      if (this.#contacts.get(incarnationId)?.connection.isOpen === false) this.#contacts.delete(incarnationId)
    }
  }

  #schedule(): void {
    this.#timer?.cancel()
    this.#timer = null
    const dueAtMs = this.#liveness.nextDueAtMs()
    if (dueAtMs === null || this.#stopped) return
    const { clock } = this.#options
    this.#timer = setTimerAfterIo(clock, dueAtMs - clock.monotonicMs(), () => this.#fenceDue())
  }

  #fenceDue(): void {
    this.#timer = null
    for (const due of this.#liveness.due(this.#options.clock.monotonicMs())) {
      // No longer tracked, so that the same broker is not fenced twice at once.
      this.#liveness.forget(due.brokerId)
      const retry = (): void => this.#tryAgain(due)
      this.#options.fence(due).then((done) => (done ? this.#watchAgain(due) : retry()), retry)
    }
    this.#schedule()
  }

  /** The broker may have been unfenced in the same commit. Then no image showed it fenced, and it still needs a session. */
  #watchAgain({ brokerId }: DueBroker): void {
    const broker = this.#watched.get(brokerId)
    if (this.#stopped || broker === undefined || this.#liveness.isTracked(brokerId)) return
    this.#track(broker)
    this.#schedule()
  }

  /** The fencing failed. The broker is due again after another disconnect grace, or after the minimal pause if that is longer. */
  #tryAgain({ brokerId, brokerEpoch }: DueBroker): void {
    const broker = this.#watched.get(brokerId)
    if (this.#stopped || broker?.brokerEpoch !== brokerEpoch) return
    const nowMs = this.#options.clock.monotonicMs()
    this.#liveness.track(broker, nowMs)
    // With a grace of 0 it would fail in a busy loop for as long as leadership moves or the queue is full.
    const pauseMs = Math.max(0, RETRY_PAUSE_MIN_MS - this.#options.settings.disconnectGraceMs)
    this.#liveness.linkClosed(brokerId, nowMs + pauseMs)
    this.#schedule()
  }
}
