// Keeps a job that crashes its process from turning other jobs into dead letters. A record is *abandoned* if its previous delivery
// ended with an expired lock or a lost connection, as after a crash. If a process crashes again, every abandoned record that it holds on a
// last attempt becomes a dead letter, whether it was running or not.
//
// So the queue workers of one client take *turns*, and a worker acquires such a last attempt only in its turn:
//
// 1. While a worker waits for a turn, no worker acquires abandoned records. The turn begins once none runs, however long that takes.
// 2. No worker acquires anything, and the running handlers drain.
// 3. The worker acquires one record, and runs it alone. The turn ends when its acknowledgement is settled.
//
// Steps 2 and 3 pause the other records for a limited time, because a job may take hours or wait for another job. After that time the turn
// is in `overtime`, and other records run again.
import type { AbandonedFilter } from '../../model/queues/share-state.ts'
import type { HandlerPool } from './handler-pool.ts'
import type { QueueContext } from './queue-context.ts'

/** The longest that each of steps 2 and 3 pauses the other records. */
const PAUSE_MAX_MS = 10_000

export interface GateMember {
  readonly context: QueueContext
  readonly pool: HandlerPool
}

interface Turn {
  readonly owner: GateMember
  readonly startedAtMs: number
  phase: 'draining' | 'alone' | 'overtime'
}

export class LastAttemptGate {
  readonly #members = new Set<GateMember>()
  /** The workers that need a turn, in order, including the owner of the current turn. */
  readonly #waiting = new Set<GateMember>()
  #turn: Turn | null = null
  /** When the turn's phase ends, or the next turn may begin. */
  #dueMs = Number.NEGATIVE_INFINITY

  /**
   * Which abandoned records a fetch outside a turn may acquire: all but those on their last attempt, or none while a worker needs a turn.
   */
  get filter(): AbandonedFilter {
    return this.#waiting.size === 0 ? 'no-last-attempts' : 'none'
  }

  get pausesOthers(): boolean {
    return this.#turn !== null && this.#turn.phase !== 'overtime'
  }

  /**
   * Whether a record of an ordinary fetch may start. The fetch may have been sent before the turn began, so `filter` is not enough. A
   * record that may be abandoned waits until the turn has ended, and any other only while the turn pauses the others.
   */
  admits(mayBeAbandoned: boolean): boolean {
    return mayBeAbandoned ? this.#turn === null : !this.pausesOthers
  }

  isWaiting(member: GateMember): boolean {
    return this.#waiting.has(member)
  }

  add(member: GateMember): void {
    this.#members.add(member)
  }

  remove(member: GateMember, nowMs: number): void {
    this.#members.delete(member)
    this.update(member, false, nowMs)
  }

  /**
   * Call in each run of a worker's loop. A turn lasts until its owner no longer needs it.
   * @returns whether the member may acquire a last attempt
   */
  update(member: GateMember, needsTurn: boolean, nowMs: number): boolean {
    if (needsTurn) this.#waiting.add(member)
    else if (this.#waiting.delete(member) && this.#turn?.owner === member) {
      // The other records get as much time as the turn took, so that many last attempts do not starve them.
      this.#schedule(nowMs + Math.min(nowMs - this.#turn.startedAtMs, 2 * PAUSE_MAX_MS))
      this.#turn = null
    }
    if (this.#waiting.size === 0) return false
    this.#advance(nowMs)
    if (nowMs < this.#dueMs) member.context.wakeAt(this.#dueMs)
    return this.#turn?.owner === member && this.#turn.phase !== 'draining'
  }

  #advance(nowMs: number): void {
    const pools = [...this.#members].map(({ pool }) => pool)
    if (this.#turn === null) {
      if (nowMs < this.#dueMs || pools.some(({ hasAbandoned }) => hasAbandoned)) return
      const [owner] = this.#waiting
      this.#turn = { owner: owner!, startedAtMs: nowMs, phase: 'draining' }
      this.#schedule(nowMs + PAUSE_MAX_MS)
    }
    const isDue = nowMs >= this.#dueMs
    if (this.#turn.phase === 'draining' && (isDue || pools.every(({ isIdle }) => isIdle))) {
      this.#turn.phase = 'alone'
      this.#schedule(nowMs + PAUSE_MAX_MS)
    } else if (isDue) {
      this.#turn.phase = 'overtime'
      this.#schedule(Number.POSITIVE_INFINITY)
    }
  }

  #schedule(dueMs: number): void {
    this.#dueMs = dueMs
    for (const { context } of this.#members) context.wake()
  }
}
