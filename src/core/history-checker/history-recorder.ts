// Builds a history: the list of what test clients did and observed, which `checkHistory` checks for lost, duplicated or reordered records.
// Each operation has one event for its start, and at most one for its outcome.
import { assert } from '../../base/assert.ts'
import {
  EventOrderValidator,
  type HistoryEvent,
  type HistoryEventType,
  type HistoryOperation,
  type TopicPartitionKey,
} from './history.ts'

/** The event that started an operation; pass it to `complete` when the operation ends. */
export type Invocation = HistoryEvent & { readonly type: 'invoke' }

interface NewInvocation {
  readonly process: number
  /** The invocation time; not earlier than the previous event. */
  readonly timeMs: number
  readonly operation: HistoryOperation
}

export interface Completion {
  readonly type: Exclude<HistoryEventType, 'invoke'>
  readonly timeMs: number
  /** The operation with the offsets and records that it returned. Default: the operation as invoked. */
  readonly operation?: HistoryOperation
  /** The error code, for a failed (`fail`) or unknown (`info`) outcome. */
  readonly error?: string
}

/**
 * Records client operations in order. A process (a logical client) runs one operation at a time. After an unknown (`info`)
 * outcome its id is retired, because that operation may still take effect; continue with `newProcess`.
 */
export class HistoryRecorder {
  readonly #events: HistoryEvent[] = []
  readonly #orderValidator = new EventOrderValidator()
  readonly #retiredProcesses = new Set<number>()
  readonly #onEvent: (event: HistoryEvent) => void
  #nextProcessId = 0

  /** @param onEvent is called with each event as it is recorded, for example to write it to a file. */
  constructor(onEvent: (event: HistoryEvent) => void = () => {}) {
    this.#onEvent = onEvent
  }

  /** A live view of all events so far. */
  get events(): readonly HistoryEvent[] {
    return this.#events
  }

  /** Operations that have not completed, by process. */
  get pendingInvocations(): ReadonlyMap<number, HistoryEvent> {
    return this.#orderValidator.pendingInvocations
  }

  newProcess(): number {
    return this.#nextProcessId++
  }

  /** @throws AssertionError if the process is busy or retired, or if time goes backwards */
  invoke({ process, timeMs, operation }: NewInvocation): Invocation {
    assert(
      !this.#retiredProcesses.has(process),
      `process ${process} is over: its last operation ended as info`,
    )
    this.#nextProcessId = Math.max(this.#nextProcessId, process + 1)
    return this.#add({ index: this.#events.length, timeMs, process, type: 'invoke', operation })
  }

  /** @throws AssertionError if the invocation has already completed or does not match, or if time goes backwards */
  complete(invocation: Invocation, completion: Completion): HistoryEvent {
    const { process, operation: invoked } = invocation
    const { type, timeMs, operation = invoked, error } = completion
    assert(
      this.#orderValidator.pendingInvocations.get(process) === invocation,
      `event ${invocation.index} has completed already`,
    )
    if (type === 'info') this.#retiredProcesses.add(process)
    const event = { index: this.#events.length, timeMs, process, type, operation }
    return this.#add(error === undefined ? event : { ...event, error })
  }

  /** Records an instantaneous operation, such as an assignment or the start of the final phase. */
  record(invocation: NewInvocation): void {
    this.complete(this.invoke(invocation), { type: 'ok', timeMs: invocation.timeMs })
  }

  #add<T extends HistoryEvent>(event: T): T {
    const problem = this.#orderValidator.add(event)
    assert(problem === null, `event ${event.index} does not fit: ${problem}`)
    this.#events.push(event)
    this.#onEvent(event)
    return event
  }
}

/** Tracks the largest acknowledged or read offset of each partition, which a consumer must reach to have seen everything. */
export class LargestOffsets {
  readonly #largestByPartition = new Map<TopicPartitionKey, number>()
  #processedEventCount = 0

  /** The largest offset by partition; -1 for a partition that was used but has no known offset. */
  get byPartition(): ReadonlyMap<TopicPartitionKey, number> {
    return this.#largestByPartition
  }

  update(events: readonly HistoryEvent[]): void {
    for (; this.#processedEventCount < events.length; this.#processedEventCount++)
      this.#processEvent(events[this.#processedEventCount]!)
  }

  #processEvent({ operation }: HistoryEvent): void {
    if (!('steps' in operation)) return
    for (const step of operation.steps) {
      // A step is `['send', partition, value, offset]`, whose offset may be unknown, or `['poll', records]`, with the records by partition.
      if (step[0] === 'send') {
        this.#observeOffset(step[1], step[3] ?? -1)
        continue
      }
      for (const [key, records] of Object.entries(step[1] ?? {})) {
        for (const [offset] of records) this.#observeOffset(key, offset)
      }
    }
  }

  #observeOffset(key: TopicPartitionKey, offset: number): void {
    const before = this.#largestByPartition.get(key)
    if (before === undefined || offset > before) this.#largestByPartition.set(key, offset)
  }
}
