// A history lists what clients did and observed, in the model of Jepsen's Kafka workload (jepsen-io/jepsen,
// jepsen/src/jepsen/tests/kafka.clj). The simulator, the chaos command and users record it, and `checkHistory` checks it.
//
// A *process* is one client. Each of its operations, whose kind is in the field `f`, has one event that invokes it, and at most one that
// completes it.
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex, TopicName } from '../../model/ids.ts'

/** A topic partition, such as `orders/0`. Jepsen calls it a key; it is not a record key. */
export type TopicPartitionKey = string

/** The value of a record. It must be unique within its partition. */
export type HistoryValue = string | number

export type SeenRecord = readonly [offset: number, value: HistoryValue]

/** A send. The offset is absent if unknown. If the outcome is `info`, a known offset counts once a value of the operation was read. */
export type SendMicroOp = readonly ['send', TopicPartitionKey, HistoryValue, (number | null)?]

/** A poll and, once it has completed, the records that it returned, by partition and in order. */
type PollMicroOp = readonly ['poll', Readonly<Record<TopicPartitionKey, readonly SeenRecord[]>>?]

export type SendOrPollMicroOp = SendMicroOp | PollMicroOp

export type HistoryOperation =
  | {
      readonly f: 'send' | 'poll' | 'txn'
      readonly steps: readonly SendOrPollMicroOp[]
      /** Partitions that a rebalance assigned to or revoked from this process during the operation. */
      readonly rebalanced?: readonly TopicPartitionKey[]
    }
  | {
      readonly f: 'assign' | 'subscribe'
      readonly keys: readonly TopicPartitionKey[]
      readonly seekToBeginning?: boolean
    }
  /** The process discarded its client, and with it its read positions. */
  | { readonly f: 'crash' }
  /** All faults are healed. Every acknowledged value must be read by the end of this phase (CHK-13). */
  | { readonly f: 'final-phase' }

/**
 * `invoke` begins an operation, and at most one of the others completes it. `ok`: it took effect. `fail`: it definitely did not.
 * `info`: it may have, or may still do so. An operation that never completes counts as `info`.
 */
export type HistoryEventType = 'invoke' | 'ok' | 'fail' | 'info'

export interface HistoryEvent {
  /** The event's 0-based position in the history. */
  readonly index: number
  /** Milliseconds on a monotonic clock that all processes share. */
  readonly timeMs: number
  /** The id of the logical client (a producer or consumer), which runs one operation at a time. */
  readonly process: number
  readonly type: HistoryEventType
  readonly operation: HistoryOperation
  /** The error code, for a failed (`fail`) or unknown (`info`) outcome. */
  readonly error?: string
}

export function formatHistoryValue(value: HistoryValue): string {
  const text = JSON.stringify(value)
  return text.length > 60 ? `${text.slice(0, 57)}...` : text
}

/** Topic names contain no '/', so the key can be parsed again. */
export function topicPartitionKey(topic: TopicName, partition: PartitionIndex): TopicPartitionKey {
  return `${topic}/${partition}`
}

export function parseTopicPartitionKey(key: TopicPartitionKey): {
  readonly topic: TopicName
  readonly partition: PartitionIndex
} {
  const slash = key.lastIndexOf('/')
  const partition = key.slice(slash + 1)
  if (slash < 1 || !/^\d{1,10}$/.test(partition)) {
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `A key of a history must be topic/partition, such as orders/0, got ${JSON.stringify(key)}.`,
    )
  }
  return { topic: key.slice(0, slash), partition: Number(partition) }
}

/**
 * Validates the order of the events: a process runs one operation at a time, and each completion matches its invocation. The recorder, the
 * file parser and the checker share it.
 */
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
