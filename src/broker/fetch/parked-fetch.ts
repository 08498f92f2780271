import type { Clock, Timer } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ParkedFetch, ParkedFetches } from '../partition/delayed-requests.ts'

/** One look at the partitions of a fetch. */
export interface ReadAttempt<Answer> {
  /** Whether to answer now: enough bytes, an error, or anything else the reader must hear of at once. */
  readonly satisfied: boolean
  readonly answer: Answer
}

export interface ParkedReadOptions<Answer> {
  readonly clock: Clock
  /** The connection of the reader. A parked fetch ends when it closes. */
  readonly reader: { onClose(callback: () => void): () => void }
  readonly maxWaitMs: number
  /** Looks at the partitions. Returns a promise if a log had to read its files. */
  readonly attempt: () => ReadAttempt<Answer> | Promise<ReadAttempt<Answer>>
  /** The partitions that wake the fetch. */
  readonly parkOn: readonly ParkedFetches[]
  /** Called right before an answer is given. */
  readonly onAnswer?: (answer: Answer) => void
  /** Called for the answer of every other attempt. */
  readonly onDiscard?: (answer: Answer) => void
}

/**
 * Answers a fetch at once if the first attempt is satisfied. Otherwise the fetch parks until a partition wakes it or the time is
 * up. An error that an attempt throws is the answer of the fetch.
 */
export function readOrPark<Answer>(options: ParkedReadOptions<Answer>): Answer | Promise<Answer> {
  const answerOrPark = (attempt: ReadAttempt<Answer>): Answer | Promise<Answer> => {
    // Without a partition nothing could ever wake it.
    if (!attempt.satisfied && options.parkOn.length > 0) {
      options.onDiscard?.(attempt.answer)
      return new ParkedRead(options).answer
    }
    options.onAnswer?.(attempt.answer)
    return attempt.answer
  }
  const first = options.attempt()
  return first instanceof Promise ? first.then(answerOrPark) : answerOrPark(first)
}

class ParkedRead<Answer> implements ParkedFetch {
  readonly answer: Promise<Answer>
  readonly #options: ParkedReadOptions<Answer>
  readonly #timer: Timer
  #resolve!: (answer: Answer) => void
  #reject!: (error: unknown) => void
  #looking = false
  #wokenMeanwhile = false
  #due = false
  #settled = false
  #forgetReader: () => void = () => {}

  constructor(options: ParkedReadOptions<Answer>) {
    this.#options = options
    this.answer = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.#timer = options.clock.setTimer(options.maxWaitMs, () => {
      this.#due = true
      this.wake()
    })
    for (const parked of options.parkOn) parked.add(this)
    this.#forgetReader = options.reader.onClose(() => {
      this.#fail(new VltavaError('CONNECTION_LOST', 'The reader has gone.'))
    })
    if (this.#settled) {
      this.#forgetReader()
      return
    }
    // If the first attempt read files, the partition may have moved before this fetch was parked.
    this.wake()
  }

  wake(): void {
    if (this.#settled) return
    if (this.#looking) {
      this.#wokenMeanwhile = true
      return
    }
    this.#looking = true
    try {
      const attempt = this.#options.attempt()
      if (attempt instanceof Promise)
        attempt.then(
          (done) => this.#looked(done),
          (error: unknown) => this.#fail(error),
        )
      else this.#looked(attempt)
    } catch (error) {
      this.#fail(error)
    }
  }

  #looked(attempt: ReadAttempt<Answer>): void {
    this.#looking = false
    if (!this.#settled && (attempt.satisfied || this.#due)) {
      this.#unpark()
      this.#options.onAnswer?.(attempt.answer)
      this.#resolve(attempt.answer)
      return
    }
    this.#options.onDiscard?.(attempt.answer)
    if (!this.#wokenMeanwhile) return
    this.#wokenMeanwhile = false
    this.wake()
  }

  #fail(error: unknown): void {
    this.#looking = false
    if (this.#settled) return
    this.#unpark()
    this.#reject(error)
  }

  #unpark(): void {
    this.#settled = true
    this.#timer.cancel()
    this.#forgetReader()
    for (const parked of this.#options.parkOn) parked.remove(this)
  }
}
