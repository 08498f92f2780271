// A history is the list of what test clients did and observed. A process is one such client. Each of its operations, whose kind is in the
// field `f`, has one event that invokes it, and at most one that completes it.
//
// This file validates the order of those events: a process runs one operation at a time, and each completion matches its invocation. The
// recorder, the file parser and the checker share it.
import type { HistoryEvent, HistoryOperation, SendOrPollMicroOp } from './history.ts'

export class EventOrderValidator {
  readonly #pendingInvocations = new Map<number, HistoryEvent>()
  #nextIndex = 0
  #lastTimeMs = Number.NEGATIVE_INFINITY

  /** Operations that were invoked but have not completed, by process id. */
  get pendingInvocations(): ReadonlyMap<number, HistoryEvent> {
    return this.#pendingInvocations
  }

  /** Records the next event and returns null, or returns the rule that it violates. */
  add(event: HistoryEvent): string | null {
    const problem = this.#indexOrTimeViolation(event) ?? this.#invocationMatchViolation(event)
    if (problem !== null) return problem
    this.#nextIndex++
    this.#lastTimeMs = event.timeMs
    if (event.type === 'invoke') this.#pendingInvocations.set(event.process, event)
    else this.#pendingInvocations.delete(event.process)
    return null
  }

  #indexOrTimeViolation({ index, timeMs }: HistoryEvent): string | null {
    if (index !== this.#nextIndex)
      return `its index must be ${this.#nextIndex}, got ${index}: events are missing`
    if (timeMs >= this.#lastTimeMs) return null
    return `its time is ${timeMs} ms, and the event before it has ${this.#lastTimeMs} ms: time never goes back`
  }

  #invocationMatchViolation({ process, type, operation }: HistoryEvent): string | null {
    const invoked = this.#pendingInvocations.get(process)
    if (type === 'invoke') {
      if (invoked === undefined) return null
      return `process ${process} invokes ${operation.f}, but its ${invoked.operation.f} (event ${invoked.index}) has not completed`
    }
    if (invoked === undefined) {
      return `process ${process} completes ${operation.f} as ${type}, but it has invoked nothing`
    }
    const difference = describeMismatch(invoked.operation, operation)
    if (difference === null) return null
    return `process ${process} completes another operation than it invoked (event ${invoked.index}): ${difference}`
  }
}

function describeMismatch(invoked: HistoryOperation, completed: HistoryOperation): string | null {
  if (invoked.f !== completed.f) return `${invoked.f} became ${completed.f}`
  if ('keys' in invoked && 'keys' in completed) {
    const isSame =
      invoked.keys.length === completed.keys.length &&
      invoked.keys.every((key, i) => key === completed.keys[i]) &&
      (invoked.seekToBeginning ?? false) === (completed.seekToBeginning ?? false)
    return isSame ? null : 'the keys differ'
  }
  if (!('steps' in invoked && 'steps' in completed)) return null
  if (invoked.steps.length !== completed.steps.length) {
    return `${invoked.steps.length} steps became ${completed.steps.length}`
  }
  const at = completed.steps.findIndex((step, i) => !isSameSendOrPoll(invoked.steps[i]!, step))
  return at === -1 ? null : `step ${at + 1} differs`
}

/**
 * Whether two sends or polls are the same request, ignoring their resulting offsets and records. A send is `['send', partition, value]`.
 */
function isSameSendOrPoll(invoked: SendOrPollMicroOp, completed: SendOrPollMicroOp): boolean {
  if (invoked[0] === 'poll' || completed[0] === 'poll') return invoked[0] === completed[0]
  return invoked[1] === completed[1] && invoked[2] === completed[2]
}
