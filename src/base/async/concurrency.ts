// Limits how much asynchronous work runs at once: a few items of a list, one task of a queue, or one run that all callers share.
import { deferred } from './promises.ts'

/**
 * Runs `work` for each item, at most `concurrency` at a time. After a failure it starts no more, waits for those in flight, and
 * rejects with the first error.
 */
export async function forEachConcurrently<T>(
  items: readonly T[],
  concurrency: number,
  work: (item: T) => Promise<void>,
): Promise<void> {
  const errors: unknown[] = []
  let next = 0
  const runWorker = async (): Promise<void> => {
    while (next < items.length && errors.length === 0) {
      try {
        await work(items[next++]!)
      } catch (error) {
        errors.push(error)
      }
    }
  }
  await Promise.all(Array.from({ length: concurrency }, runWorker))
  if (errors.length > 0) throw errors[0]
}

/** Wraps `run`, so that a call during a run gets the result of that run instead of starting another. */
export function sharedWhileRunning<T>(run: () => Promise<T>): () => Promise<T> {
  let running: Promise<T> | null = null
  return () =>
    (running ??= run().finally(() => {
      running = null
    }))
}

export class ExecutorFullError extends Error {
  override readonly name = 'ExecutorFullError'
}

export class ExecutorClosedError extends Error {
  override readonly name = 'ExecutorClosedError'
}

/** Runs asynchronous tasks one at a time, in order. A failed task rejects its own promise; later tasks still run. */
export class SerialExecutor {
  readonly #queuedTasksMax: number
  readonly #queuedTasks: (() => Promise<void>)[] = []
  #running = false
  #closed = false
  #idle = deferred<void>()

  /** `queuedTasksMax` is at least 1 and does not count the running task. */
  constructor(queuedTasksMax = 1024) {
    this.#queuedTasksMax = queuedTasksMax
    this.#idle.resolve()
  }

  /** Rejects with ExecutorFullError or ExecutorClosedError without starting the task. */
  run<T>(task: () => Promise<T>): Promise<T> {
    if (this.#closed) return Promise.reject(new ExecutorClosedError('the executor is closed'))
    if (this.#queuedTasks.length >= this.#queuedTasksMax) {
      return Promise.reject(new ExecutorFullError(`${this.#queuedTasksMax} tasks are waiting already`))
    }
    const result = deferred<T>()
    this.#queuedTasks.push(async () => {
      try {
        result.resolve(await task())
      } catch (error) {
        result.reject(error)
      }
    })
    if (!this.#running) {
      this.#running = true
      this.#idle = deferred<void>()
      this.#runNext()
    }
    return result.promise
  }

  /** Rejects new tasks, and resolves when all queued ones have finished. */
  close(): Promise<void> {
    this.#closed = true
    return this.#idle.promise
  }

  #runNext(): void {
    const task = this.#queuedTasks.shift()
    if (task === undefined) {
      this.#running = false
      this.#idle.resolve()
      return
    }
    task().then(
      () => this.#runNext(),
      () => this.#runNext(),
    )
  }
}
