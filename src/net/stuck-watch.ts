// Replaces connections that hang after a network failure. Such a connection goes on only when TCP retransmits, and TCP doubles the
// wait each time: it can stay silent after the failure for as long as the failure lasted. A new connection works at once.

import { Sleeper } from '../base/async/sleeper.ts'
import { setTimerAfterIo } from '../base/async/timer-after-io.ts'
import type { Clock, Timer } from '../base/clock.ts'
import type { Log } from '../base/log.ts'
import type { Connection } from './connection.ts'
import { PROGRESS_BYTES } from './link/link-monitor.ts'
import type { Pulse } from './transport.ts'

/** The interval of checks of a connection, and of dials while it is silent. */
const INTERVAL_MS = 500
/** The time that a ping has before a new connection is tried, at first. */
const PATIENCE_MIN_MS = 500
/**
 * On a slow link a ping waits until the message before it has passed, and an older node or a proxy may hide the progress. So the
 * successor of a connection gets more time until it is idle, or the same long message would be cut off again and again.
 */
const PATIENCE_GROWTH = 4
/** A check that is this late shows that the process was frozen. The measured delays of the link are then out of date. */
const THAWED_FROM_MS = 300
/** A process that had stalled answers on both connections at about the same time; this is the tolerance. */
const GRACE_MS = 200
/** Answers from before the failure can still arrive after a new connection works. So the old one is checked a few more times. */
const COMPARISONS_MAX = 5
/** More than the notifications that arrive during a dial. */
const BURST_MIN_BYTES = 8 * 1024
/** A dial can take seconds. The first one after the failure must not wait for those before it. */
const DIALS_MAX = 4

export interface Watched {
  readonly connection: Connection
  /** Opens another connection to the same node, handshake included. */
  readonly dial: (signal: AbortSignal) => Promise<Connection>
  /** The new connection takes the place of the old one, which ends right after this call. */
  readonly onReplaced: (successor: Connection) => void
}

/** Watches the dialed connections of a process, and replaces those that hang. */
export class StuckWatch {
  readonly #clock: Clock
  readonly #log: Log
  readonly #watches = new Set<Watch>()
  /** The patience with connections that replaced another one. */
  readonly #inheritedPatienceMs = new WeakMap<Connection, number>()

  constructor(options: { readonly clock: Clock; readonly log: Log }) {
    this.#clock = options.clock
    this.#log = options.log
  }

  /** Watches a connection until it closes. Does nothing within one process. */
  add(watched: Watched): void {
    const { connection } = watched
    const { pulse } = connection
    if (pulse === null || !connection.isOpen) return
    const watch = new Watch({
      ...watched,
      pulse,
      clock: this.#clock,
      log: this.#log,
      inheritedPatienceMs: this.#inheritedPatienceMs.get(connection) ?? 0,
      onReplaced: (successor, patienceMs) => {
        this.#inheritedPatienceMs.set(successor, patienceMs)
        watched.onReplaced(successor)
      },
    })
    this.#watches.add(watch)
    connection.onClose(() => {
      watch.stop()
      this.#watches.delete(watch)
    })
  }

  stop(): void {
    for (const watch of this.#watches) watch.stop()
  }
}

interface WatchOptions extends Omit<Watched, 'onReplaced'> {
  readonly pulse: Pulse
  readonly clock: Clock
  readonly log: Log
  readonly inheritedPatienceMs: number
  readonly onReplaced: (successor: Connection, patienceMs: number) => void
}

interface Counts {
  readonly signs: number
  readonly pongs: number
  readonly responses: number
  readonly progressReports: number
  readonly receivedBytes: number
}

/**
 * Silence proves nothing: the other process may have stalled, or the failure may last. A connection hangs if a new connection was
 * answered while the old one had a ping without an answer.
 */
class Watch {
  readonly #options: WatchOptions
  readonly #ended = new AbortController()
  readonly #sleeper: Sleeper
  #timer: Timer
  /** The counts when the other end was last heard, or when no answer was due. */
  #signs = 0
  #sentBytes = 0
  #pongs = 0
  /** When the other end was heard last. */
  #heardAtMs = 0
  /** When the unanswered ping was sent; null if none is. */
  #pingedAtMs: number | null = null
  /** The patience that the delays on this connection call for. */
  #measuredPatienceMs = PATIENCE_MIN_MS
  /** A guess, for the requests that were cut off with the connection before this one. */
  #inheritedPatienceMs: number
  /** The responses of the handshake, and the responses at the last check. */
  readonly #firstResponses: number
  #responses: number
  #lookDueMs = 0
  #dials = 0

  constructor(options: WatchOptions) {
    this.#options = options
    this.#inheritedPatienceMs = options.inheritedPatienceMs
    this.#firstResponses = this.#responses = options.connection.responses
    this.#sleeper = new Sleeper(options.clock)
    this.#timer = this.#nextLook()
  }

  stop(): void {
    this.#timer.cancel()
    this.#sleeper.stop()
    this.#ended.abort()
  }

  get #patienceMs(): number {
    return Math.max(this.#measuredPatienceMs, this.#inheritedPatienceMs)
  }

  /**
   * Grows when the other end answers, reports progress or sends a part of a response. A few bytes may be notifications, which do not
   * prove that the other end hears us.
   */
  get #signsNow(): number {
    const { connection, pulse } = this.#options
    const messages = pulse.pongs + connection.responses + connection.progressReports
    return messages + Math.floor(pulse.receivedBytes / PROGRESS_BYTES)
  }

  #nextLook(): Timer {
    this.#lookDueMs = this.#options.clock.monotonicMs() + INTERVAL_MS
    return setTimerAfterIo(this.#options.clock, INTERVAL_MS, () => this.#look())
  }

  #look(): void {
    const { connection, clock, pulse } = this.#options
    const nowMs = clock.monotonicMs()
    const lateMs = nowMs - this.#lookDueMs
    this.#timer = this.#nextLook()
    if (pulse.isBlind === true) return
    const { sentBytes, pongs } = pulse
    const signs = this.#signsNow
    if (lateMs >= THAWED_FROM_MS) this.#thawed(lateMs)
    if (pongs !== this.#pongs) this.#ponged(nowMs)
    else if (signs !== this.#signs && connection.responses === this.#responses) this.#progressed(nowMs)
    this.#pongs = pongs
    this.#responses = connection.responses
    const hasCaughtUp = connection.requestsInFlight === 0 && connection.responses > this.#firstResponses
    if (hasCaughtUp && !connection.mayCarryLargeMessage) this.#inheritedPatienceMs = 0
    const isAwaited = sentBytes > this.#sentBytes || connection.requestsInFlight > 0
    const isHeard = signs !== this.#signs || !isAwaited
    if (isHeard) {
      this.#signs = signs
      this.#sentBytes = sentBytes
      this.#heardAtMs = nowMs
    }
    if (this.#pingedAtMs === null) {
      // A long patience is measured again with each request, so that it shrinks once the link is fast again.
      const isLearning = isAwaited && this.#patienceMs > PATIENCE_MIN_MS
      if (isHeard && !isLearning) return
      pulse.ping()
      this.#pingedAtMs = nowMs
    } else if (!isHeard) {
      const silentMs = nowMs - Math.max(this.#pingedAtMs, this.#heardAtMs)
      if (silentMs >= this.#patienceMs && this.#dials < DIALS_MAX) this.#tryAnother()
    }
  }

  /** Adapts the patience: the next message may take as long as the one that delayed this ping. */
  #ponged(nowMs: number): void {
    // The pong may have arrived right after the last check.
    const waitedMs = this.#pingedAtMs === null ? 0 : nowMs - this.#pingedAtMs - INTERVAL_MS
    this.#measuredPatienceMs = Math.max(PATIENCE_MIN_MS, this.#measuredPatienceMs / 2, 2 * waitedMs)
    if (this.#pingedAtMs !== null) this.#inheritedPatienceMs /= 2
    this.#pingedAtMs = null
  }

  /** A message has come further after a silence. The link delivers in bursts, and the next gap may be as long. */
  #progressed(nowMs: number): void {
    if (this.#pingedAtMs === null) return
    const silentMs = nowMs - this.#heardAtMs - INTERVAL_MS
    this.#measuredPatienceMs = Math.max(this.#measuredPatienceMs, 2 * silentMs)
  }

  /** The time in which this process did not run is neither silence of the other end nor a delay of the link. */
  #thawed(frozenMs: number): void {
    this.#heardAtMs += frozenMs
    if (this.#pingedAtMs !== null) this.#pingedAtMs += frozenMs
    // A busy process is late too. If its repeated requests still wait for their first response, they need the patience.
    if (this.#options.connection.responses === this.#firstResponses) return
    this.#measuredPatienceMs = PATIENCE_MIN_MS
    this.#inheritedPatienceMs = 0
  }

  #counts(): Counts {
    const { connection, pulse } = this.#options
    const { responses, progressReports } = connection
    const { pongs, receivedBytes } = pulse
    return { signs: this.#signsNow, pongs, responses, progressReports, receivedBytes }
  }

  /** Whether the connection has answered a ping since, or has moved on with an unfinished message. */
  #hasMovedSince(before: Counts): boolean {
    const now = this.#counts()
    if (now.pongs > before.pongs || now.progressReports > before.progressReports) return true
    return now.responses === before.responses && now.receivedBytes - before.receivedBytes >= BURST_MIN_BYTES
  }

  #tryAnother(): void {
    const before = this.#counts()
    this.#dials++
    this.#options
      .dial(this.#ended.signal)
      // If the dial fails, the next check dials again.
      .then(
        (successor) => this.#compare(successor, before),
        () => {},
      )
      .finally(() => this.#dials--)
  }

  /** @param before the counts before the successor was dialled */
  async #compare(successor: Connection, before: Counts): Promise<void> {
    let { signs } = before
    for (let i = 0; i < COMPARISONS_MAX; i++) {
      await this.#sleeper.sleep(GRACE_MS)
      if (this.#sleeper.isStopped || !successor.isOpen || this.#hasMovedSince(before)) break
      const signsNow = this.#signsNow
      if (signsNow === signs) {
        this.#replace(successor)
        return
      }
      signs = signsNow
    }
    successor.close()
  }

  #replace(successor: Connection): void {
    const { connection, log, onReplaced } = this.#options
    this.stop()
    log.info('connection-replaced', { remoteAddress: connection.remoteAddress })
    // Small messages cannot have delayed the ping, so the connection was dead. Without any response that is not certain.
    const mayBeSlow = connection.mayCarryLargeMessage || connection.responses === this.#firstResponses
    onReplaced(successor, mayBeSlow ? PATIENCE_GROWTH * this.#patienceMs : 0)
    connection.abort('KEEPALIVE_TIMEOUT', 'no answer to a ping, while a new connection was answered')
  }
}
