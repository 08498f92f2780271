// If the leader has a follower's fetch offset only in the object store, the follower empties its log and starts again at an *object
// border*, the offset at which an object ends. This class loads from the store the state that the log needs there. The follower keeps
// fetching meanwhile, so each response tells whether the leader can still serve the loaded border.
import type { TaskRun } from '../../base/async/task-monitor.ts'
import type { LocalStart } from '../../io/storage/partition-log/log-truncation.ts'
import type { Offset } from '../../model/ids.ts'
import { isWorthLogging, type RemoteAlignmentOptions } from './remote-alignment.ts'

const RETRY_MS = 2_000

type LocalStartLoaderOptions = Pick<RemoteAlignmentOptions, 'environment' | 'tasks' | 'log' | 'history'>

export class LocalStartLoader {
  readonly #options: LocalStartLoaderOptions
  #loaded: LocalStart | null = null
  #isLoading = false
  #loadCount = 0
  #failureCount = 0
  #retryAtMs = Number.NEGATIVE_INFINITY

  constructor(options: LocalStartLoaderOptions) {
    this.#options = options
  }

  /**
   * Returns the loaded state if the leader has the records from its border on. Otherwise it returns null, and starts a load if one is due.
   */
  poll(leaderLocalStartOffset: Offset): LocalStart | null {
    const { environment, tasks, log } = this.#options
    const loaded = this.#loaded
    this.#loaded = null
    if (loaded !== null && loaded.offset >= leaderLocalStartOffset) return loaded
    if (this.#isLoading || environment.clock.monotonicMs() < this.#retryAtMs) return null
    const range = log.remoteRange
    // The leader's local log should start after the first offset in the store, and no later than where the objects end. If it does not, the
    // metadata of one of the two brokers is behind.
    if (
      range === null ||
      leaderLocalStartOffset <= range.startOffset ||
      leaderLocalStartOffset > range.endOffset
    )
      return null
    // The attempts alternate between the oldest border that the leader can serve and the newest one. The oldest can fail again and again:
    // its object may be damaged, or the leader's local retention may pass it during each load.
    const offset = this.#loadCount++ % 2 === 0 ? leaderLocalStartOffset : null
    tasks.spawn({ name: 'tiering-local-start', onError: 'fatal' }, (run) => this.#load(offset, run))
    return null
  }

  /** Loads the state at the first border from `offset` on, or at the newest border for null. `history` reads the partition's objects. */
  async #load(offset: Offset | null, run: TaskRun): Promise<void> {
    const { environment, log, history } = this.#options
    this.#isLoading = true
    try {
      await history().beforeDiscard(log)
      // `beforeDiscard` throws if the store has damaged objects of this log's records. It reads them all, so the range may have moved on.
      const range = log.remoteRange
      if (range === null) return
      const border = offset !== null && offset > range.startOffset ? offset : range.endOffset
      this.#loaded = await history().localStartFrom(range, border)
    } catch (error) {
      run.recordFailure(error)
      const { topicId, partition } = log
      if (this.#failureCount > 0) this.#retryAtMs = environment.clock.monotonicMs() + RETRY_MS
      if (isWorthLogging(++this.#failureCount))
        environment.log.warn('tiered-replica-waits', { topicId, partition, task: 'prepare-to-follow', error })
    } finally {
      this.#isLoading = false
    }
  }
}
