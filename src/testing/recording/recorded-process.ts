// A "process" in Jepsen's sense: a logical client that runs one operation at a time, and records its start and its outcome in the history.
// The history is the list of all client operations of a fault test, which is checked for anomalies afterwards.
import { AssertionError, assert } from '../../base/assert.ts'
import type { HistoryOperation } from '../../core/history-checker/history.ts'
import type { Completion, HistoryRecorder } from '../../core/history-checker/history-recorder.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'

export interface RecordedProcessOptions {
  readonly recorder: HistoryRecorder
  /** Milliseconds on a monotonic clock that all processes of the history share. */
  readonly nowMs: () => number
}

export interface OperationOutcome {
  /** `ok`: the operation took effect. `fail`: it definitely did not. `info`: it may have, or may still do so. */
  readonly type: Completion['type']
  readonly error: VltavaError | null
}

/** An outcome, plus the operation with the offsets or records that it returned. */
export interface OperationResult extends OperationOutcome {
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

  /** The process id for the next operation. It changes after each unknown (`info`) outcome, as in Jepsen. */
  get id(): number {
    return this.#id
  }

  /**
   * Runs and records an operation. Errors thrown by `work` become outcomes.
   * @throws AssertionError if another operation is in flight, or if `work` throws one, which indicates a bug
   */
  async run(operation: HistoryOperation, work: () => Promise<OperationResult>): Promise<OperationOutcome> {
    assert(!this.#isBusy, `process ${this.#id} does one operation at a time`)
    const { recorder, nowMs } = this.#options
    this.#isBusy = true
    const invocation = recorder.invoke({ process: this.#id, timeMs: nowMs(), operation })
    let bug: AssertionError | null = null
    let result: OperationResult
    try {
      result = await work()
    } catch (thrown) {
      if (thrown instanceof AssertionError) bug = thrown
      result = errorOutcome(thrown)
    }
    const { type, error } = result
    recorder.complete(invocation, {
      type,
      timeMs: nowMs(),
      ...(result.operation === undefined ? {} : { operation: result.operation }),
      ...(error === null ? {} : { error: error.code }),
    })
    if (type === 'info') this.#id = recorder.newProcess()
    this.#isBusy = false
    if (bug !== null) throw bug
    return { type, error }
  }
}

/** Maps an error to an outcome: `fail` only if the operation definitely had no effect, otherwise `info`, unknown (CHK-0). */
export function errorOutcome(thrown: unknown): OperationOutcome {
  const error = toVltavaError(thrown)
  return { type: error.definite ? 'fail' : 'info', error }
}

/** Converts between the values in a history and record payloads. */
export interface ValueCodec {
  readonly encode: (value: string) => string | Uint8Array
  /** The inverse of `encode`. Corrupt bytes must decode to a value that was never sent, so that the checker reports them. */
  readonly decode: (bytes: Uint8Array) => string
}

export const textCodec: ValueCodec = {
  encode: (value) => value,
  decode: (bytes) => new TextDecoder().decode(bytes),
}
