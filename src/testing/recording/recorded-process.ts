// This room records what real producers and consumers do as a history. Both use RecordedProcess: it runs one operation at a time
// and records its outcome.
import { AssertionError, assert } from '../../base/assert.ts'
import type { HistoryOperation } from '../../history/history.ts'
import type { Completion, HistoryRecorder } from '../../history/history-recorder.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'

export interface RecordedProcessOptions {
  readonly recorder: HistoryRecorder
  /** Milliseconds on a monotonic clock that all processes of the history share. */
  readonly nowMs: () => number
}

/** The recorded outcome of an operation. */
export interface Outcome {
  /** `ok`: it took place. `fail`: it certainly did not. `info`: it may have, or may do so later. */
  readonly type: Completion['type']
  /** null without an error. */
  readonly error: VltavaError | null
}

/** The outcome of an operation, with the offsets or records that it returned. */
export interface Ended extends Outcome {
  readonly operation?: HistoryOperation
}

export class RecordedProcess {
  readonly #options: RecordedProcessOptions
  #id: number
  #isBusy = false

  constructor(options: RecordedProcessOptions) {
    this.#options = options
    this.#id = options.recorder.newProcess()
  }

  /** The process number of the next operation. It changes after an operation that ended as `info`. */
  get id(): number {
    return this.#id
  }

  /**
   * Records an operation and runs it. Errors of `work` become outcomes.
   * @throws AssertionError when an operation is under way, and what the work throws of the kind: that is a bug.
   */
  async run(operation: HistoryOperation, work: () => Promise<Ended>): Promise<Outcome> {
    assert(!this.#isBusy, `process ${this.#id} does one operation at a time`)
    const { recorder, nowMs } = this.#options
    this.#isBusy = true
    const invocation = recorder.invoke({ process: this.#id, timeMs: nowMs(), operation })
    let bug: AssertionError | null = null
    let ended: Ended
    try {
      ended = await work()
    } catch (thrown) {
      if (thrown instanceof AssertionError) bug = thrown
      ended = failureOf(thrown)
    }
    const { type, error } = ended
    recorder.complete(invocation, {
      type,
      timeMs: nowMs(),
      ...(ended.operation === undefined ? {} : { operation: ended.operation }),
      ...(error === null ? {} : { error: error.code }),
    })
    if (type === 'info') this.#id = recorder.newProcess()
    this.#isBusy = false
    if (bug !== null) throw bug
    return { type, error }
  }
}

/** An error counts as `fail` only if it says that nothing happened (CHK-0). */
export function failureOf(thrown: unknown): Outcome {
  const error = toVltavaError(thrown)
  return { type: error.definite ? 'fail' : 'info', error }
}
