// Holds a record back until the records that it depends on were handed out. Pure. A waiting record holds up its partition
// only, and the wait is state of that partition, so it takes no memory of its own.
import type { Cpu } from '../../base/cpu.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { DEPENDS_ON_HEADER, type Mark, parseToken } from '../common/token.ts'
import type { ConsumerProblem } from './consumer-options.ts'
import type { Hold, PartitionState } from './partition-state.ts'

export interface CausalOrderOptions {
  readonly cpu: Cpu
  readonly causalWaitMs: number
  /** The partition of a mark. `'expected'`: the consumer will read it once it hears of it. null: it is not read. */
  readonly find: (mark: Mark) => PartitionState | 'expected' | null
  readonly onGaveUp: (problem: ConsumerProblem) => void
}

export function dependenciesOf({ headers }: ConsumerRecord, cpu: Cpu): readonly Mark[] | VltavaError {
  try {
    return headers.flatMap(({ key, value }) =>
      key === DEPENDS_ON_HEADER && value !== null ? parseToken(cpu.decodeUtf8(value)) : [],
    )
  } catch (thrown) {
    return toVltavaError(thrown)
  }
}

export class CausalOrder {
  readonly #options: CausalOrderOptions
  readonly #held = new Set<PartitionState>()
  /** The record of each partition that may pass although a dependency is not met, and the marks that were given up. */
  readonly #excused = new WeakMap<PartitionState, { readonly offset: Offset; readonly marks: Set<string> }>()
  /** The offset of each partition that was awaited in vain. While it stays out of reach, later records do not wait again. */
  readonly #overdue = new WeakMap<PartitionState, Offset>()
  /** The same for the lowest partition of each topic that did not appear. */
  readonly #missing = new Map<TopicId, PartitionIndex>()
  #gaveUp = 0

  constructor(options: CausalOrderOptions) {
    this.#options = options
  }

  /** How many dependencies were given up. */
  get gaveUp(): number {
    return this.#gaveUp
  }

  get held(): ReadonlySet<PartitionState> {
    return this.#held
  }

  /** Whether the record may follow the one before it without a wait or a report. */
  isFree(state: PartitionState, record: ConsumerRecord): boolean {
    if (record.headers.length === 0) return true
    const marks = dependenciesOf(record, this.#options.cpu)
    return (
      !(marks instanceof VltavaError) && marks.every((mark) => this.#standing(mark, state, record) === 'met')
    )
  }

  /** Decides about the next record of a partition. @returns false when the partition waits from now on. */
  admit(state: PartitionState, record: ConsumerRecord, nowMs: number): boolean {
    const { topic, offset } = record
    const marks = dependenciesOf(record, this.#options.cpu)
    if (marks instanceof VltavaError) {
      this.#report(
        state,
        { topic, offset, forMs: 0 },
        `has an unreadable header ${DEPENDS_ON_HEADER}: ${marks.message}`,
      )
      return true
    }
    const excused = this.#excused.get(state)
    for (const mark of marks) {
      if (this.#standing(mark, state, record) === 'met') continue
      if (excused?.offset === offset && excused.marks.has(keyOf(mark))) continue
      state.hold = { topic, offset, mark, sinceMs: nowMs, progressAtMs: nowMs, seenOffset: -1 }
      this.#held.add(state)
      if (this.#isInCycle(state))
        this.#giveUp(state, nowMs, 'and that waits for this record: dependsOn has a cycle')
      else if (this.#goesOnWaiting(state, nowMs)) return false
    }
    this.#excused.delete(state)
    return true
  }

  /** Ends the waits that are over. @returns when the next one expires; infinite without any. */
  review(nowMs: number): number {
    let dueMs = Number.POSITIVE_INFINITY
    for (const state of this.#held) {
      if (this.#goesOnWaiting(state, nowMs))
        dueMs = Math.min(dueMs, state.hold!.progressAtMs + this.#options.causalWaitMs)
    }
    return dueMs
  }

  #goesOnWaiting(state: PartitionState, nowMs: number): boolean {
    const { hold } = state
    // A seek ends a hold. A paused partition looks at its record again when it resumes.
    if (hold === null || state.isPaused) return this.#release(state)
    const standing = this.#standing(hold.mark, state, hold)
    if (standing === 'met') return this.#release(state)
    if (standing === 'lost') return this.#giveUp(state, nowMs, 'which was lost in a change of leader')
    const { causalWaitMs } = this.#options
    const target = this.#targetOf(hold)
    if (target !== null && isApproaching(target, hold)) hold.progressAtMs = nowMs
    else if (this.#isOverdue(target, hold.mark) || nowMs >= hold.progressAtMs + causalWaitMs) {
      if (!this.#isOverdue(target, hold.mark)) this.#noteOverdue(target, hold.mark)
      return this.#giveUp(state, nowMs, `which did not come within ${causalWaitMs} ms (causalWaitMs)`)
    }
    hold.seenOffset = target?.position.offset ?? -1
    return true
  }

  #noteOverdue(target: PartitionState | null, { topic, partition, offset }: Mark): void {
    if (target === null) this.#missing.set(topic.topicId, partition)
    else this.#overdue.set(target, offset)
  }

  #isOverdue(target: PartitionState | null, mark: Mark): boolean {
    if (target === null)
      return mark.partition >= (this.#missing.get(mark.topic.topicId) ?? Number.POSITIVE_INFINITY)
    const overdue = this.#overdue.get(target)
    if (overdue === undefined || target.position.offset >= overdue) return false
    // No record at all comes from a partition that is still paused or unreadable.
    if (target.isPaused || target.lastError !== null) return true
    return overdue <= mark.offset && overdue > (target.fetch.highWatermark ?? Number.POSITIVE_INFINITY)
  }

  /** A record before the start of the consumer, or in a partition that it does not read, counts as handed out. */
  #standing(
    mark: Mark,
    state: PartitionState,
    dependent: { readonly offset: Offset },
  ): 'met' | 'open' | 'lost' {
    const target = this.#options.find(mark)
    if (target === null || (target === state && mark.offset <= dependent.offset)) return 'met'
    if (target === 'expected') return 'open'
    const { offset, leaderEpoch, epochStartOffset } = target.position
    const knowsEpochs = leaderEpoch >= 0 && mark.leaderEpoch >= 0
    if (offset < mark.offset) return knowsEpochs && leaderEpoch > mark.leaderEpoch ? 'lost' : 'open'
    return knowsEpochs && mark.offset > epochStartOffset && leaderEpoch !== mark.leaderEpoch ? 'lost' : 'met'
  }

  /** Each held partition waits for one other, and a cycle is broken when it closes. */
  #isInCycle(start: PartitionState): boolean {
    let state: PartitionState | null = start
    for (let left = this.#held.size; left > 0 && state !== null && state.hold !== null; left--) {
      if (this.#standing(state.hold.mark, state, state.hold) !== 'open') return false
      state = this.#targetOf(state.hold)
      if (state === start) return true
    }
    return false
  }

  #targetOf({ mark }: Hold): PartitionState | null {
    const target = this.#options.find(mark)
    return target === 'expected' ? null : target
  }

  #giveUp(state: PartitionState, nowMs: number, why: string): false {
    const { topic, offset, mark, sinceMs } = state.hold!
    const before = this.#excused.get(state)
    const marks = before?.offset === offset ? before.marks : new Set<string>()
    this.#excused.set(state, { offset, marks: marks.add(keyOf(mark)) })
    this.#report(
      state,
      { topic, offset, forMs: nowMs - sinceMs },
      `depends on offset ${mark.offset - 1} of partition ${mark.partition}, ${why}.`,
    )
    return this.#release(state)
  }

  #report(
    { partition }: PartitionState,
    record: { readonly topic: string; readonly offset: Offset; readonly forMs: number },
    why: string,
  ): void {
    this.#gaveUp++
    const detail = `Topic "${record.topic}" partition ${partition}: the record at offset ${record.offset} ${why} It is delivered all the same.`
    this.#options.onGaveUp({ ...record, partition, error: new VltavaError('DEPENDENCY_NOT_MET', detail) })
  }

  #release(state: PartitionState): false {
    state.hold = null
    this.#held.delete(state)
    return false
  }
}

/** A backlog or a slow handler is no reason to give up: the record exists, and its partition is on the way to it. */
function isApproaching(target: PartitionState, { mark, seenOffset }: Hold): boolean {
  if (target.isThrottled) return true
  if (target.isPaused || mark.offset > (target.fetch.highWatermark ?? 0)) return false
  return (
    target.batches.length > 0 ||
    target.hold !== null ||
    (seenOffset >= 0 && target.position.offset > seenOffset)
  )
}

function keyOf({ topic, partition, leaderEpoch, offset }: Mark): string {
  return `${topic.topicId}/${partition}/${leaderEpoch}/${offset}`
}
