// What the brokers did with the records of share groups, as their messages show it. It shares no logic with the broker, and checks
// the rules AFTER-ACCEPT, ONE-HOLDER and EARLY.
import type { LeaderEpoch, NodeId, Offset } from '../../../src/model/ids.ts'
import type { AcknowledgeType } from '../../../src/model/queues/share-state.ts'
import { demand } from '../invariants/violation.ts'
import type { WorkerPolicy } from '../run/simulation-plan.ts'

/** A record, as one group sees it. */
export interface Job {
  readonly group: string
  readonly topic: string
  readonly partition: number
  readonly offset: Offset
}

export interface Moment {
  /** The time of the simulation. */
  readonly trueMs: number
  /** The monotonic clock of the broker. */
  readonly brokerMs: number
}

/** One broker process as the leader of a partition in one epoch. */
export interface Leadership {
  readonly nodeId: NodeId
  readonly incarnation: number
  /** -1 if the broker does not lead the partition. */
  readonly leaderEpoch: LeaderEpoch
}

/** A member at one broker process. Its locks end with its session. */
export interface Holder {
  readonly name: string
  /** Counts its sessions that have ended: closed, disconnected or replaced. */
  readonly closes: number
}

export interface Delivery {
  readonly holder: Holder
  readonly leadership: Leadership
  readonly lockId: number
  readonly lockDurationMs: number
  readonly deliveryCount: number
  /** The time of the simulation at which the broker got the fetch. */
  readonly requestedMs: number
  /** A broker acquires records and sends them in one event. */
  readonly sent: Moment
}

export interface Acknowledgement {
  readonly holder: Holder
  readonly leadership: Leadership
  readonly lockId: number
  readonly type: AcknowledgeType
  readonly delayMs?: number | undefined
  readonly received: Moment
}

export type AcknowledgementOutcome = 'unknown' | 'confirmed' | 'refused'

interface Lock extends Delivery {
  readonly closes: number
  /** The member certainly holds the record before this time of the broker's clock, unless its session has ended. */
  heldUntilMs: number
}

interface Answered extends Acknowledgement {
  readonly lock: Lock | undefined
  outcome: AcknowledgementOutcome
  /** The time of the simulation at which the broker confirmed it; Infinity if it has not. */
  confirmedMs: number
}

interface History {
  readonly locks: Lock[]
  readonly acknowledgements: Answered[]
}

export interface DeliveryLedgerOptions {
  /** The policies that a group may have. */
  readonly policies: readonly WorkerPolicy[]
  /** A backoff passes to another leader as a wall time, so it is checked across leaders only while this is true. */
  readonly wereClocksRight: () => boolean
  readonly onMark: (name: string) => void
}

/** Stored times are whole milliseconds. */
const ROUNDING_MS = 2

export function jobName({ group, topic, partition, offset }: Job): string {
  return `${topic}/${partition}@${offset} of ${group}`
}

export class DeliveryLedger {
  readonly #options: DeliveryLedgerOptions
  readonly #histories = new Map<string, History>()
  /** By group. */
  readonly #unansweredFetches = new Map<string, number>()

  constructor(options: DeliveryLedgerOptions) {
    this.#options = options
  }

  /** @throws InvariantViolation */
  addDelivery(job: Job, delivery: Delivery): void {
    const { locks, acknowledgements } = this.#historyOf(job)
    const lock = {
      ...delivery,
      closes: delivery.holder.closes,
      heldUntilMs: delivery.sent.brokerMs + delivery.lockDurationMs,
    }
    const what = `${jobName(job)} goes to ${delivery.holder.name} from node ${delivery.leadership.nodeId}`
    for (const acknowledgement of acknowledgements) {
      if (acknowledgement.outcome !== 'confirmed') continue
      // A deposed leader may still serve a fetch that began before the confirmation. To its member that is a slow response.
      const isDeposed = delivery.leadership.leaderEpoch < acknowledgement.leadership.leaderEpoch
      if (isDeposed && delivery.requestedMs <= acknowledgement.confirmedMs) {
        this.#options.onMark('older fetch served by a deposed leader')
        continue
      }
      demand(
        acknowledgement.type !== 'accept',
        'AFTER-ACCEPT',
        () => `${what}, but its accept was confirmed at ${acknowledgement.confirmedMs.toFixed(3)} ms`,
      )
      if (acknowledgement.type === 'release') this.#checkBackoff(what, acknowledgement, delivery)
    }
    const { brokerMs } = delivery.sent
    for (const other of locks)
      demand(
        !isSameLeadership(other.leadership, lock.leadership) ||
          !isHeld(other, brokerMs) ||
          !isHeld(lock, brokerMs),
        'ONE-HOLDER',
        () =>
          `${what}, but ${other.holder.name} holds it for ${Math.round(other.heldUntilMs - brokerMs)} ms more`,
      )
    this.#markRedelivery(job, delivery)
    locks.push(lock)
  }

  /** Call it when the broker gets an acknowledgement. @returns what to call when it responds */
  addAcknowledgement(
    job: Job,
    acknowledgement: Acknowledgement,
  ): (outcome: AcknowledgementOutcome, trueMs: number) => void {
    const { locks, acknowledgements } = this.#historyOf(job)
    const { holder, lockId, type, received } = acknowledgement
    const lock = locks.findLast((each) => each.holder === holder && each.lockId === lockId)
    const answered: Answered = {
      ...acknowledgement,
      lock,
      outcome: 'unknown',
      confirmedMs: Number.POSITIVE_INFINITY,
    }
    acknowledgements.push(answered)
    // A renewal takes the lock duration of the current policy, which may be shorter.
    const renewedUntilMs = received.brokerMs + Math.min(...this.#options.policies.map(({ lockMs }) => lockMs))
    if (lock !== undefined)
      lock.heldUntilMs =
        type === 'renew' ? Math.min(lock.heldUntilMs, renewedUntilMs) : Number.NEGATIVE_INFINITY
    return (outcome, trueMs) => {
      answered.outcome = outcome
      this.#options.onMark(`${type} ${outcome}`)
      if (outcome !== 'confirmed') return
      answered.confirmedMs = trueMs
      if (type === 'renew' && lock !== undefined && Number.isFinite(lock.heldUntilMs))
        lock.heldUntilMs = Math.max(lock.heldUntilMs, renewedUntilMs)
    }
  }

  /** A fetch whose connection closed before the response may have used up an attempt of any record, which no message shows. */
  addUnansweredFetch(group: string): void {
    this.#unansweredFetches.set(group, (this.#unansweredFetches.get(group) ?? 0) + 1)
  }

  isConfirmed(job: Job, type: AcknowledgeType): boolean {
    return this.#historyOf(job).acknowledgements.some(
      (each) => each.type === type && each.outcome === 'confirmed',
    )
  }

  /** Whether the record was rejected, or may have had a last attempt. */
  mayHaveFailed(job: Job): boolean {
    const { locks, acknowledgements } = this.#historyOf(job)
    const attempts = Math.min(...this.#options.policies.map((policy) => policy.attempts))
    const seenCount = Math.max(0, ...locks.map(({ deliveryCount }) => deliveryCount))
    return (
      seenCount + (this.#unansweredFetches.get(job.group) ?? 0) >= attempts ||
      acknowledgements.some(({ type, outcome }) => type === 'reject' && outcome !== 'refused')
    )
  }

  /** An accept with an unknown outcome counts, unless a later leader has delivered the record and so shown that it was lost. */
  mayBeAccepted(job: Job): boolean {
    const { locks, acknowledgements } = this.#historyOf(job)
    const lastEpoch = Math.max(0, ...locks.map(({ leadership }) => leadership.leaderEpoch))
    return acknowledgements.some(
      ({ type, outcome, leadership }) =>
        type === 'accept' &&
        (outcome === 'confirmed' || (outcome === 'unknown' && leadership.leaderEpoch >= lastEpoch)),
    )
  }

  #checkBackoff(what: string, release: Answered, delivery: Delivery): void {
    const { policies, wereClocksRight, onMark } = this.#options
    const { lock, received, leadership } = release
    if (lock === undefined) return
    const backoffMs =
      release.delayMs ??
      Math.min(
        ...policies.map((policy) =>
          Math.min(policy.backoffMs * 2 ** (lock.deliveryCount - 1), policy.backoffMaxMs),
        ),
      )
    const isSameLeader = isSameLeadership(leadership, delivery.leadership)
    if (!isSameLeader && !wereClocksRight()) return
    const waitedMs = isSameLeader
      ? delivery.sent.brokerMs - received.brokerMs
      : delivery.sent.trueMs - received.trueMs
    demand(
      waitedMs + ROUNDING_MS >= backoffMs,
      'EARLY',
      () => `${what} after ${Math.round(waitedMs)} ms of a backoff of ${backoffMs} ms`,
    )
    if (!isSameLeader && backoffMs > 0) onMark('backoff ended under another leader')
  }

  #markRedelivery(job: Job, delivery: Delivery): void {
    const { locks, acknowledgements } = this.#historyOf(job)
    const { onMark } = this.#options
    const last = locks.at(-1)
    if (last === undefined) return
    if (acknowledgements.some(({ type, outcome }) => type === 'accept' && outcome === 'unknown'))
      onMark('Q-01 delivered again after an unconfirmed accept')
    if (last.leadership.leaderEpoch > delivery.leadership.leaderEpoch) onMark('delivered by a deposed leader')
    else if (!isSameLeadership(last.leadership, delivery.leadership))
      onMark('delivered again by another leader')
    else if (!Number.isFinite(last.heldUntilMs)) onMark('delivered again after a release')
    else if (last.holder.closes > last.closes) onMark('delivered again after a lost connection')
    else onMark('delivered again after an expired lock')
  }

  #historyOf(job: Job): History {
    const name = jobName(job)
    const history = this.#histories.get(name) ?? { locks: [], acknowledgements: [] }
    this.#histories.set(name, history)
    return history
  }
}

function isHeld({ heldUntilMs, holder, closes }: Lock, brokerMs: number): boolean {
  return brokerMs + ROUNDING_MS < heldUntilMs && holder.closes === closes
}

function isSameLeadership(a: Leadership, b: Leadership): boolean {
  return (
    a.leaderEpoch >= 0 &&
    a.nodeId === b.nodeId &&
    a.incarnation === b.incarnation &&
    a.leaderEpoch === b.leaderEpoch
  )
}
