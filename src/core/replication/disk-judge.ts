// Decides when a node *sidelines* itself, that is, leaves its work to other nodes because of its disk, and when it returns (ADR 121). The
// caller passes in a reading of the disk several times a second. While `isSuspicious`, it also probes the disk, and collects the disk times
// of the peers, the *witnesses*.
//
// A time alone proves nothing, because shared storage or a heavy load slows every disk. So a verdict also needs most witnesses to be much
// quicker at the same moment. A disk is `stalled` if one call does not return, which sidelines its node at once. It is `slow` if its usual
// fsync takes long, which does so after SIDELINED_AFTER_MS. A sidelined disk that is well again becomes `recovering`, and its node returns
// after a probation. `LoopDelays` tells whether the process, rather than the disk, was held up.
import { duration } from '../../base/display.ts'
import type { NodeId } from '../../model/ids.ts'
import type { DiskTimes, Vitals } from '../../model/vitals.ts'

const SLOW_MS = 500
/** A disk is an outlier if its witnesses are this many times quicker. A stall is compared with their worst time, and so needs less. */
const SLOW_FACTOR = 10
const STALL_FACTOR = 5
/** For how long a disk must be slow before health names it, and an outlier before its node is sidelined. */
const NAMED_AFTER_MS = 2_000
const SIDELINED_AFTER_MS = 8_000
/** On a node that is not sidelined, a late call on a slow disk counts as a stall after this many usual fsyncs, or this time. */
const STALL_NAMED_AFTER_SYNCS = 4
const STALL_NAMED_AFTER_MS = 10_000
/** A sidelined disk keeps its fault for this long after it has ended, so that one which fails again and again does not change it. */
const FAULT_MEMORY_MS = 5_000
/** A call gets the time that its bytes need at this rate before it counts as stalled. */
const BYTES_PER_MS_MIN = 50_000
/** A disk that transfers more than this may be slow because of its load, and is compared only with those that do half as much. */
const BUSY_BYTES_PER_SECOND = 10_000_000
/** A file call takes a few turns of the event loop, so each delay of the loop explains several times as much of the call's time. */
const TURNS_PER_CALL = 4
/** How long a sidelined disk must stay well before its node returns. The time doubles with each relapse. */
const PROBATION_MIN_MS = 30_000
const PROBATION_MAX_MS = 16 * 60_000
const RELAPSE_WITHIN_MS = 60 * 60_000

export interface DiskReading {
  /** The time since the last reading, and how much later than planned this one is. */
  readonly elapsedMs: number
  readonly lateMs: number
  /** The longest delay of the event loop in the last seconds. */
  readonly loopDelayMs: number
  /** The figures of the DiskMeter. `waitingMs` is for how long its oldest unfinished file call has been the oldest. */
  readonly waitingMs: number
  readonly pendingBytes: number
  readonly usualSyncMs: number
  readonly bytesPerSecond: number
  /** The peers that have just responded. */
  readonly witnesses: ReadonlyMap<NodeId, DiskTimes>
}

/** What is wrong with the disk, whether or not its node is sidelined. `recovering` is a sidelined disk that is well again. */
export type DiskCondition =
  | { readonly kind: 'stalled' | 'slow'; readonly evidence: string }
  | { readonly kind: 'recovering'; readonly evidence: string; readonly returnsInMs: number }

export class DiskJudge {
  readonly #nodeId: NodeId
  readonly #stallMs: number
  /** For how long the disk has made no progress while this process was running. */
  #waitedMs = 0
  /** The usual time of an fsync, without the part that delays of the event loop explain. */
  #usualMs = 0
  /** These two grow while their condition holds and shrink while it does not, so that one quick fsync does not reset them. */
  #slowForMs = 0
  #outlierForMs = 0
  #sinceStallMs = Number.POSITIVE_INFINITY
  #wellForMs = 0
  #sinceReturnMs = Number.POSITIVE_INFINITY
  #probationMs = PROBATION_MIN_MS
  #sidelined: Vitals['sidelined'] = null

  /** @param stallMs for how long a disk may make no progress */
  constructor(nodeId: NodeId, stallMs: number) {
    this.#nodeId = nodeId
    this.#stallMs = stallMs
  }

  /** The same object for as long as the fault stays the same. */
  get sidelined(): Vitals['sidelined'] {
    return this.#sidelined
  }

  get standing(): DiskTimes['standing'] {
    if (this.#sidelined !== null) return this.#sidelined.fault === 'recovering' ? 'recovering' : 'sidelined'
    return this.#outlierForMs > 0 ? 'suspect' : 'good'
  }

  get isSuspicious(): boolean {
    return this.#sidelined !== null || this.#waitedMs >= SLOW_MS || this.#usualMs >= SLOW_MS
  }

  /** Whether a stall is about to reach its limit, so that the next reading should come early. */
  get isStallNear(): boolean {
    return (
      this.#sidelined === null && this.#waitedMs < this.#stallMs && this.#waitedMs >= this.#stallMs - SLOW_MS
    )
  }

  /** For health reports, and needs no witnesses. Until `patienceMs` has passed, a late call makes a disk only `slow`, and not `stalled`. */
  get condition(): DiskCondition | null {
    const sidelined = this.#sidelined
    const patienceMs =
      sidelined === null ? Math.min(STALL_NAMED_AFTER_SYNCS * this.#usualMs, STALL_NAMED_AFTER_MS) : 0
    if (this.#waitedMs >= Math.max(this.#stallMs, patienceMs))
      return { kind: 'stalled', evidence: this.#stallEvidence }
    if (this.#slowForMs >= NAMED_AFTER_MS && this.#usualMs >= SLOW_MS)
      return { kind: 'slow', evidence: this.#slowEvidence }
    if (sidelined === null)
      return this.#waitedMs >= this.#stallMs ? { kind: 'slow', evidence: this.#stallEvidence } : null
    const { fault: kind, evidence } = sidelined
    return kind === 'recovering'
      ? { kind, evidence, returnsInMs: this.#probationMs - this.#wellForMs }
      : { kind, evidence }
  }

  /**
   * Updates the times, and then judges. A sidelined node may return. Any other is sidelined at once for a stall, or after
   * SIDELINED_AFTER_MS as a slow outlier. All durations grow by `ranMs`, the elapsed time that no delay of the event loop explains.
   */
  onReading(reading: DiskReading): void {
    const ranMs = Math.max(0, reading.elapsedMs - TURNS_PER_CALL * reading.lateMs)
    const waitingMs = Math.max(0, reading.waitingMs - reading.pendingBytes / BYTES_PER_MS_MIN)
    this.#waitedMs = Math.min(waitingMs, this.#waitedMs + ranMs)
    this.#usualMs = Math.max(0, reading.usualSyncMs - TURNS_PER_CALL * reading.loopDelayMs)
    const isSlow = this.#usualMs >= SLOW_MS
    this.#slowForMs = accumulate(this.#slowForMs, isSlow ? ranMs : -ranMs, 2 * NAMED_AFTER_MS)
    const isOutlier = isSlow && this.#isSlowerThanPeers(reading, SLOW_FACTOR) === true
    this.#outlierForMs = accumulate(this.#outlierForMs, isOutlier ? ranMs : -ranMs, SIDELINED_AFTER_MS)
    this.#sinceStallMs = this.#waitedMs >= this.#stallMs ? 0 : this.#sinceStallMs + ranMs
    if (this.#sidelined !== null) {
      this.#judgeRecovery(reading, ranMs)
      return
    }
    this.#sinceReturnMs += ranMs
    if (this.#waitedMs >= this.#stallMs && this.#waitsLongerThanPeers(reading, STALL_FACTOR) === true)
      this.#sideline({ fault: 'stalled', evidence: this.#stallEvidence })
    else if (isOutlier && this.#outlierForMs >= SIDELINED_AFTER_MS && this.#isNextInTurn(reading))
      this.#sideline({ fault: 'slow', evidence: this.#slowEvidence })
  }

  #sideline(sidelined: NonNullable<Vitals['sidelined']>): void {
    const isRelapse = this.#sinceReturnMs < RELAPSE_WITHIN_MS
    this.#probationMs = isRelapse ? Math.min(2 * this.#probationMs, PROBATION_MAX_MS) : PROBATION_MIN_MS
    this.#wellForMs = 0
    this.#sidelined = sidelined
  }

  /**
   * Ends the sidelining after the probation, or else updates the fault. The limits are half of those for a verdict, so that a disk near a
   * limit does not come and go. A comparison with the peers is null without witnesses, and the disk's own times then decide.
   */
  #judgeRecovery(reading: DiskReading, ranMs: number): void {
    const isUnwell =
      (this.#waitedMs >= this.#stallMs / 2 &&
        this.#waitsLongerThanPeers(reading, STALL_FACTOR / 2) !== false) ||
      (this.#usualMs >= SLOW_MS / 2 && this.#isSlowerThanPeers(reading, SLOW_FACTOR / 2) !== false)
    this.#wellForMs = isUnwell ? 0 : this.#wellForMs + ranMs
    const { fault, evidence } = this.#sidelined!
    if (this.#wellForMs >= this.#probationMs) {
      this.#sidelined = null
      this.#sinceReturnMs = 0
    } else if (this.#sinceStallMs < FAULT_MEMORY_MS) {
      if (fault !== 'stalled') this.#sidelined = { fault: 'stalled', evidence: this.#stallEvidence }
    } else if (isUnwell && fault !== 'slow') {
      const isWaiting = this.#waitedMs > this.#usualMs
      this.#sidelined = { fault: 'slow', evidence: isWaiting ? this.#stallEvidence : this.#slowEvidence }
    } else if (this.#wellForMs >= FAULT_MEMORY_MS && fault !== 'recovering')
      this.#sidelined = { fault: 'recovering', evidence }
  }

  #waitsLongerThanPeers({ witnesses }: DiskReading, factor: number): boolean | null {
    return majority([...witnesses.values()], ({ longestMs }) => factor * longestMs <= this.#waitedMs)
  }

  #isSlowerThanPeers({ witnesses, bytesPerSecond }: DiskReading, factor: number): boolean | null {
    const comparable = [...witnesses.values()].filter(
      (peer) => bytesPerSecond < BUSY_BYTES_PER_SECOND || 2 * peer.bytesPerSecond >= bytesPerSecond,
    )
    return majority(comparable, ({ usualMs }) => factor * usualMs <= this.#usualMs)
  }

  /** One slow node is sidelined at a time, the lowest id first. Its load moves to the others, and must not push them out in turn. */
  #isNextInTurn({ witnesses }: DiskReading): boolean {
    return [...witnesses].every(
      ([nodeId, { standing }]) =>
        standing !== 'sidelined' && (standing !== 'suspect' || nodeId > this.#nodeId),
    )
  }

  get #stallEvidence(): string {
    return `a call did not return within ${duration(Math.round(this.#waitedMs))}`
  }

  get #slowEvidence(): string {
    return `an fsync takes ${duration(Math.round(this.#usualMs))}`
  }
}

function accumulate(totalMs: number, changeMs: number, maxMs: number): number {
  return Math.max(0, Math.min(totalMs + changeMs, maxMs))
}

/** null without witnesses. A sidelined peer counts only if it is quick: its bad times must not shield the next disk that fails. */
function majority(witnesses: readonly DiskTimes[], isQuick: (times: DiskTimes) => boolean): boolean | null {
  const counted = witnesses.filter(
    (peer) => peer.standing === 'good' || peer.standing === 'suspect' || isQuick(peer),
  )
  return counted.length === 0 ? null : 2 * counted.filter(isQuick).length > counted.length
}

const LOOP_DELAY_MEMORY_MS = 5_000
const PAUSE_MIN_MS = 500
/** A process is starved if its last ticks were this late on average. A busy one turns its event loop within tens of milliseconds. */
const STARVED_DELAY_MS = 100
const STARVED_TICKS = 10
/** A tick adds no more than this to that average, so that a few long pauses do not count as starvation. */
const COUNTED_DELAY_MAX_MS = 300

/**
 * How late a node's periodic timer fires. That shows whether the process gets the CPU when it needs it. If it does not, the times that it
 * measures say nothing about its disk or about other nodes.
 */
export class LoopDelays {
  /** Oldest first. */
  readonly #ticks: { readonly atMs: number; readonly lateMs: number }[] = []

  record(lateMs: number, nowMs: number): void {
    const ticks = this.#ticks
    ticks.push({ atMs: nowMs, lateMs })
    while (ticks.length > STARVED_TICKS && nowMs - ticks[0]!.atMs > LOOP_DELAY_MEMORY_MS) ticks.shift()
  }

  /** The longest delay of the last seconds. */
  longestMs(nowMs: number): number {
    let longestMs = 0
    for (const { atMs, lateMs } of this.#ticks)
      if (nowMs - atMs <= LOOP_DELAY_MEMORY_MS) longestMs = Math.max(longestMs, lateMs)
    return longestMs
  }

  /** @param overdueMs how late the next tick is already. After a pause, other timers may run before it. */
  wasPaused(nowMs: number, overdueMs: number): boolean {
    return Math.max(this.longestMs(nowMs), overdueMs) >= PAUSE_MIN_MS || this.isStarved
  }

  get isStarved(): boolean {
    let totalMs = 0
    for (const { lateMs } of this.#ticks.slice(-STARVED_TICKS))
      totalMs += Math.min(lateMs, COUNTED_DELAY_MAX_MS)
    return totalMs >= STARVED_TICKS * STARVED_DELAY_MS
  }
}
