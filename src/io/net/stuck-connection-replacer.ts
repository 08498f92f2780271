// Replaces connections that are stuck after a network outage. TCP backs off its retransmissions exponentially, so a connection
// can stay silent for as long again as the outage lasted, while a new connection works immediately.
//
// Each connection has a checker, which goes through these steps:
// 1. It pings the connection if that expects a response and is silent (`#checkLiveness`).
// 2. If the silence lasts for the ping timeout, it dials a successor (`#dialReplacement`).
// 3. If the old connection is still silent once the successor works, it aborts the old one. Otherwise it closes the successor.
// The ping timeout is the larger of two: one measured on this connection, and one inherited from the connection that it replaced.

import { setTimerAfterIo } from '../../base/async/deadlines.ts'
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import { type Clock, type Timer, untilNextTickMs } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { Connection } from './connection.ts'
import { MIN_PROGRESS_BYTES } from './transfer-monitor.ts'
import type { LivenessSignals } from './transport.ts'

/** The interval between liveness checks, and thus between attempts to replace a silent connection. */
const LIVENESS_CHECK_INTERVAL_MS = 500
/** After a check that ran late, the next one is less than an interval away. That must not delay a timeout by a whole interval. */
const CHECK_JITTER_MS = 50
/** The initial wait for a pong before a new connection is tried. */
const PING_TIMEOUT_MIN_MS = 500
/**
 * The factor by which a replacement connection's ping timeout grows until it is idle. On a slow network a ping queues behind a
 * large message, whose progress a proxy may hide; that message would otherwise be aborted again and again.
 */
const PING_TIMEOUT_GROWTH_FACTOR = 4
/** A timer that fires this late means that the process was paused, so measured delays are invalid. */
const PROCESS_PAUSE_THRESHOLD_MS = 300
/**
 * How long the old connection may stay silent after a new one responds. If the remote process was only stalled, both connections
 * resume at about the same time.
 */
const OLD_CONNECTION_GRACE_MS = 200
/** A silent connection is rechecked up to this many times: responses from before the outage may still arrive. */
const SILENCE_RECHECKS_MAX = 5
/** This size exceeds the notifications that can arrive while the replacement connects, so they do not count as progress. */
const DOWNLOAD_PROGRESS_MIN_BYTES = 8 * 1024
/** Several connection attempts may overlap, so that the first one after an outage need not wait for hanging ones. */
const CONCURRENT_DIALS_MAX = 4

interface ReplaceableConnection {
  readonly connection: Connection
  readonly dial: (signal: AbortSignal) => Promise<Connection>
  /** Called with the replacement just before the old connection is aborted. */
  readonly onReplaced: (successor: Connection) => void
}

export class StuckConnectionReplacer {
  readonly #clock: Clock
  readonly #log: Log
  readonly #livenessCheckers = new Set<ConnectionLivenessChecker>()
  readonly #inheritedPingTimeoutMs = new WeakMap<Connection, number>()

  constructor(options: { readonly clock: Clock; readonly log: Log }) {
    this.#clock = options.clock
    this.#log = options.log
  }

  add(replaceable: ReplaceableConnection): void {
    const { connection } = replaceable
    const { liveness } = connection
    if (liveness === null || !connection.isOpen) return
    const checker = new ConnectionLivenessChecker({
      ...replaceable,
      liveness,
      clock: this.#clock,
      log: this.#log,
      inheritedPingTimeoutMs: this.#inheritedPingTimeoutMs.get(connection) ?? 0,
      onReplaced: (successor, pingTimeoutMs) => {
        this.#inheritedPingTimeoutMs.set(successor, pingTimeoutMs)
        replaceable.onReplaced(successor)
      },
    })
    this.#livenessCheckers.add(checker)
    connection.onClose(() => {
      checker.stop()
      this.#livenessCheckers.delete(checker)
    })
  }

  stop(): void {
    for (const checker of this.#livenessCheckers) checker.stop()
  }
}

interface LivenessCheckerOptions extends Omit<ReplaceableConnection, 'onReplaced'> {
  readonly liveness: LivenessSignals
  readonly clock: Clock
  readonly log: Log
  readonly inheritedPingTimeoutMs: number
  readonly onReplaced: (successor: Connection, pingTimeoutMs: number) => void
}

interface ActivityCounters {
  readonly activityCount: number
  readonly pongs: number
  readonly responses: number
  readonly uploadProgressReports: number
  readonly receivedBytes: number
}

/**
 * Silence alone proves nothing: the remote process may be stalled, or the outage may continue. A connection counts as stuck only
 * if a new connection completes its handshake while a ping on the old one is outstanding.
 */
class ConnectionLivenessChecker {
  readonly #options: LivenessCheckerOptions
  readonly #stopController = new AbortController()
  readonly #interruptibleSleep: InterruptibleSleep
  #checkTimer: Timer
  /** The value of `#activityCount` at the last check that found new activity, or no response outstanding. */
  #lastActivityCount = 0
  #sentBytesWhenLastActive = 0
  #pongCountAtLastCheck = 0
  #lastActiveAtMs = 0
  /** null while no ping is outstanding. */
  #pingedAtMs: number | null = null
  #measuredPingTimeoutMs = PING_TIMEOUT_MIN_MS
  /** A raised ping timeout handed over from the replaced connection, so that its aborted requests have time to be resent. */
  #inheritedPingTimeoutMs: number
  readonly #responseCountAtHandshake: number
  #responseCountAtLastCheck: number
  #checkDueMs = 0
  #dialsInFlight = 0

  constructor(options: LivenessCheckerOptions) {
    this.#options = options
    this.#inheritedPingTimeoutMs = options.inheritedPingTimeoutMs
    this.#responseCountAtHandshake = this.#responseCountAtLastCheck = options.connection.responseCount
    this.#interruptibleSleep = new InterruptibleSleep(options.clock)
    this.#checkTimer = this.#scheduleCheck()
  }

  stop(): void {
    this.#checkTimer.cancel()
    this.#interruptibleSleep.stop()
    this.#stopController.abort()
  }

  get #pingTimeoutMs(): number {
    return Math.max(this.#measuredPingTimeoutMs, this.#inheritedPingTimeoutMs)
  }

  /**
   * A counter that grows with pongs, responses, upload progress and partial responses. A few bytes alone do not count: they may
   * be notifications, which do not prove that the remote end receives anything.
   */
  get #activityCount(): number {
    const { connection, liveness } = this.#options
    const messages = liveness.pongs + connection.responseCount + connection.progressReportCount
    return messages + Math.floor(liveness.receivedBytes / MIN_PROGRESS_BYTES)
  }

  #scheduleCheck(): Timer {
    const { clock } = this.#options
    const nowMs = clock.monotonicMs()
    const delayMs = untilNextTickMs(nowMs, LIVENESS_CHECK_INTERVAL_MS)
    this.#checkDueMs = nowMs + delayMs
    return setTimerAfterIo(clock, delayMs, () => this.#checkLiveness())
  }

  /**
   * Pings a connection that expects a response and has shown no activity since the last check. If it stays silent for the ping timeout,
   * this dials a replacement.
   */
  #checkLiveness(): void {
    const { connection, clock, liveness } = this.#options
    const nowMs = clock.monotonicMs()
    const lateMs = nowMs - this.#checkDueMs
    this.#checkTimer = this.#scheduleCheck()
    const { sentBytes, pongs } = liveness
    const activityCount = this.#activityCount
    if (lateMs >= PROCESS_PAUSE_THRESHOLD_MS) this.#excludeProcessPause(lateMs)
    // Adapt the ping timeout to a new pong, or else to activity without a response, which is the progress of a large message.
    if (pongs !== this.#pongCountAtLastCheck) this.#onPong(nowMs)
    else if (
      activityCount !== this.#lastActivityCount &&
      connection.responseCount === this.#responseCountAtLastCheck
    )
      this.#onTransferProgress(nowMs)
    this.#pongCountAtLastCheck = pongs
    this.#responseCountAtLastCheck = connection.responseCount
    const hasCaughtUp =
      connection.requestsInFlight === 0 && connection.responseCount > this.#responseCountAtHandshake
    if (hasCaughtUp && !connection.mayCarryLargeMessage) this.#inheritedPingTimeoutMs = 0
    const expectsResponse = sentBytes > this.#sentBytesWhenLastActive || connection.requestsInFlight > 0
    const isActive = activityCount !== this.#lastActivityCount || !expectsResponse
    if (isActive) {
      this.#lastActivityCount = activityCount
      this.#sentBytesWhenLastActive = sentBytes
      this.#lastActiveAtMs = nowMs
    }
    if (this.#pingedAtMs === null) {
      // While the ping timeout is raised, ping even an active connection, so that the timeout can shrink again.
      const isTimeoutRaised = expectsResponse && this.#pingTimeoutMs > PING_TIMEOUT_MIN_MS
      if (isActive && !isTimeoutRaised) return
      liveness.ping()
      this.#pingedAtMs = nowMs
    } else if (!isActive) {
      const silentMs = nowMs - Math.max(this.#pingedAtMs, this.#lastActiveAtMs)
      if (silentMs + CHECK_JITTER_MS >= this.#pingTimeoutMs && this.#dialsInFlight < CONCURRENT_DIALS_MAX)
        this.#dialReplacement()
    }
  }

  /** Adapts the ping timeout to how long this pong took: a later ping may queue behind a large message for just as long. */
  #onPong(nowMs: number): void {
    // Subtract one check interval, since the pong may have arrived right after the last check.
    const waitedMs = this.#pingedAtMs === null ? 0 : nowMs - this.#pingedAtMs - LIVENESS_CHECK_INTERVAL_MS
    this.#measuredPingTimeoutMs = Math.max(PING_TIMEOUT_MIN_MS, this.#measuredPingTimeoutMs / 2, 2 * waitedMs)
    if (this.#pingedAtMs !== null) this.#inheritedPingTimeoutMs /= 2
    this.#pingedAtMs = null
  }

  /** A transfer resumed after a gap. The network delivers in bursts, so the ping timeout must cover another such gap. */
  #onTransferProgress(nowMs: number): void {
    if (this.#pingedAtMs === null) return
    const silentMs = nowMs - this.#lastActiveAtMs - LIVENESS_CHECK_INTERVAL_MS
    this.#measuredPingTimeoutMs = Math.max(this.#measuredPingTimeoutMs, 2 * silentMs)
  }

  /** Discounts the time that this process was paused, which is neither remote silence nor network delay. */
  #excludeProcessPause(pausedMs: number): void {
    this.#lastActiveAtMs += pausedMs
    if (this.#pingedAtMs !== null) this.#pingedAtMs += pausedMs
    // A busy process also runs timers late, so keep a raised ping timeout until this connection's first response.
    if (this.#options.connection.responseCount === this.#responseCountAtHandshake) return
    this.#measuredPingTimeoutMs = PING_TIMEOUT_MIN_MS
    this.#inheritedPingTimeoutMs = 0
  }

  #readCounters(): ActivityCounters {
    const { connection, liveness } = this.#options
    return {
      activityCount: this.#activityCount,
      pongs: liveness.pongs,
      responses: connection.responseCount,
      uploadProgressReports: connection.progressReportCount,
      receivedBytes: liveness.receivedBytes,
    }
  }

  /** Whether the connection has received a pong or part of a large message, or has uploaded more, since `before`. */
  #hasProgressedSince(before: ActivityCounters): boolean {
    const now = this.#readCounters()
    if (now.pongs > before.pongs || now.uploadProgressReports > before.uploadProgressReports) return true
    return (
      now.responses === before.responses &&
      now.receivedBytes - before.receivedBytes >= DOWNLOAD_PROGRESS_MIN_BYTES
    )
  }

  #dialReplacement(): void {
    const before = this.#readCounters()
    this.#dialsInFlight++
    this.#options
      .dial(this.#stopController.signal)
      // If connecting fails, the next periodic check tries again.
      .then(
        (successor) => this.#replaceIfOldStaysSilent(successor, before),
        () => {},
      )
      .finally(() => this.#dialsInFlight--)
  }

  /** `successor` is the working new connection. `before` holds the old connection's counters from before the dial. */
  async #replaceIfOldStaysSilent(successor: Connection, before: ActivityCounters): Promise<void> {
    let { activityCount } = before
    for (let i = 0; i < SILENCE_RECHECKS_MAX; i++) {
      await this.#interruptibleSleep.sleep(OLD_CONNECTION_GRACE_MS)
      if (this.#interruptibleSleep.isStopped || !successor.isOpen || this.#hasProgressedSince(before)) break
      const latest = this.#activityCount
      if (latest === activityCount) {
        this.#replace(successor)
        return
      }
      activityCount = latest
    }
    successor.close()
  }

  #replace(successor: Connection): void {
    const { connection, log, onReplaced } = this.#options
    this.stop()
    log.info('connection-replaced', { remoteAddress: connection.remoteAddress })
    // The replacement gets a longer ping timeout if the network may just be slow.
    const mayBeSlow =
      connection.mayCarryLargeMessage || connection.responseCount === this.#responseCountAtHandshake
    onReplaced(successor, mayBeSlow ? PING_TIMEOUT_GROWTH_FACTOR * this.#pingTimeoutMs : 0)
    connection.abort('KEEPALIVE_TIMEOUT', 'no answer to a ping, while a new connection was answered')
  }
}
