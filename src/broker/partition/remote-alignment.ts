// Brings a replica's local log in line with the partition's objects in the object store: it loads what a new leader lacks, loads missing
// leader epochs, and deletes records below the start of the objects. Work that needs the store runs in the background, and a role
// change waits only for its local disk operation. So a slow store delays neither the metadata nor other partitions.
import { AssertionError } from '../../base/assert.ts'
import type { TaskScope } from '../../base/async/task-scope.ts'
import type { Backoff } from '../../base/backoff.ts'
import { lacksRemoteEpochs, leaderPreparation } from '../../core/log/remote-part.ts'
import { baseOffsetOf } from '../../formats/record/batch-format.ts'
import { clipLeadingEmptyBatch } from '../../formats/record/empty-batch.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { RemoteLog } from '../../model/object-storage/remote-log.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { PartitionHistory } from '../object-storage/reads/partition-history.ts'

const BACKOFF: Backoff = { baseMs: 100, maxMs: 2_000 }

export interface RemoteAlignmentOptions {
  readonly environment: BrokerEnvironment
  readonly tasks: TaskScope
  readonly log: PartitionLog
  /** The applied metadata, which can change during a task. */
  readonly remoteLog: () => RemoteLog
  /** Reads leader epochs, producer state and batches from the partition's objects. */
  readonly history: () => PartitionHistory
  /** Called when the log is ready after `prepareToLead` returned false. */
  readonly onPrepared: () => void
}

type TaskName = 'prepare-to-lead' | 'load-epochs' | 'trim'

/** An instance serves one role, or the preparation for it. RemoteReplica creates a new one for the next. */
export class RemoteAlignment {
  readonly #options: RemoteAlignmentOptions
  readonly #runningTasks = new Set<TaskName>()
  readonly #tasks: TaskScope
  readonly #logOperations = new Set<Promise<unknown>>()
  #preparationProblem: string | null = null

  constructor(options: RemoteAlignmentOptions) {
    this.#options = options
    this.#tasks = options.tasks.child()
  }

  get isPreparing(): boolean {
    return this.#runningTasks.has('prepare-to-lead')
  }

  get preparationProblem(): string | null {
    return this.#preparationProblem
  }

  /** Resolves to whether the replica can lead now. If not, its log is loaded from the store in the background. */
  async prepareToLead(): Promise<boolean> {
    const { environment, log, remoteLog, onPrepared } = this.#options
    // Restored records arrive now. By their timestamps, retention might delete them as soon as they are back.
    if (remoteLog().source !== null && log.arrivals.marks.length === 0)
      log.arrivals.markAllAsNew(environment.clock.wallMs())
    if (leaderPreparation(remoteLog(), log) !== null) {
      this.#startTask('prepare-to-lead', () => this.#loadLog(), onPrepared)
      return false
    }
    const { startOffset } = remoteLog().range
    if (log.logEndOffset < startOffset) await log.truncateFullyAndStartAt(startOffset)
    // A full disk must not keep the replica from leading; `trimTo` retries.
    else if (log.localLogStartOffset < startOffset)
      await log.deleteRecordsBefore(startOffset).catch(rethrowBug)
    return true
  }

  /** Deletes the local records below a committed log start offset. */
  trimTo(startOffset: () => Offset): void {
    const { log } = this.#options
    const offset = startOffset()
    if (log.localLogStartOffset >= offset) return
    const trim = (): Promise<void> => this.changeLog(() => log.deleteRecordsBefore(startOffset()))
    this.#startTask('trim', trim, () => {
      if (startOffset() > offset) this.trimTo(startOffset)
    })
  }

  loadMissingEpochs(): void {
    const { log, history } = this.#options
    if (!lacksRemoteEpochs(log)) return
    this.#startTask('load-epochs', async () => {
      const range = log.remoteRange
      if (range === null) return
      const epochs = await history().epochs(range)
      await this.changeLog(() => log.prependEpochs(epochs, range.endOffset))
    })
  }

  /** Runs an operation for which the next role must wait. Skips it after `stop`. */
  async changeLog(change: () => Promise<unknown>): Promise<void> {
    if (this.#tasks.isStopped) return
    const operation = change()
    this.#logOperations.add(operation)
    try {
      await operation
    } finally {
      this.#logOperations.delete(operation)
    }
  }

  /** Once this resolves, the log is no longer changed from here. */
  async stop(): Promise<void> {
    this.#tasks.cancel()
    await Promise.allSettled(this.#logOperations)
  }

  /**
   * Makes the log fit to lead. With `start-at-remote-end`, the log does not continue the objects, so it is discarded and starts again at
   * their end. Before that, `beforeDiscard` throws if the log has records whose objects are damaged. With `download`, the partition is
   * being restored from a backup, and the rest of its records are downloaded.
   */
  async #loadLog(): Promise<void> {
    const { environment, log, remoteLog, history } = this.#options
    const { range } = remoteLog()
    const { topicId, partition, logEndOffset } = log
    const preparation = leaderPreparation(remoteLog(), log)
    if (preparation === 'start-at-remote-end') {
      await history().beforeDiscard(log)
      const start = await history().localStartFrom(range, range.endOffset)
      await this.changeLog(async () => {
        await log.startAfterObjects(start)
        environment.log.info('log-started-from-store', {
          topicId,
          partition,
          offset: start.offset,
          logEndOffset,
        })
      })
    } else if (preparation === 'download') {
      const fromOffset = Math.max(logEndOffset, range.startOffset)
      for await (const batches of history().download(range, fromOffset)) {
        await this.changeLog(() => this.#appendDownloaded(batches, fromOffset, range.endOffset))
        if (this.#tasks.isStopped) return
        this.#preparationProblem = null
      }
      await this.changeLog(() => log.flush())
    }
    if (leaderPreparation(remoteLog(), log) !== null)
      throw new VltavaError(
        'REMOTE_OBJECT_DAMAGED',
        `The objects of ${range.manifest} do not end at offset ${range.endOffset} in leader epoch ${range.lastEpoch}, as the metadata says.`,
      )
  }

  /**
   * Appends downloaded batches. Every download yields the same records, so it can continue a log that an earlier leader has downloaded and
   * replicated in part.
   */
  async #appendDownloaded(batches: Uint8Array, fromOffset: Offset, endOffset: Offset): Promise<void> {
    const { environment, log, remoteLog } = this.#options
    const parts = clipLeadingEmptyBatch(batches, fromOffset, environment.cpu)
    const baseOffset = baseOffsetOf(parts[0]!, 0)
    const isEmpty = log.logEndOffset <= Math.max(log.localLogStartOffset, remoteLog().range.startOffset)
    // The log can start inside its first batch.
    const restarts = isEmpty && baseOffset !== log.logEndOffset
    if (restarts) await log.truncateFullyAndStartAt(baseOffset)
    // A download leaves out aborted records, so the log records the downloaded range as compacted.
    const compaction = { compactedBelow: Math.max(endOffset, log.compaction.compactedBelow) }
    if (log.compaction.mustRecordLeaderCompaction(compaction))
      await log.compaction.recordLeaderCompaction(compaction)
    for (const bytes of parts) await log.appendAsFollower(bytes).written
    if (restarts) await log.deleteRecordsBefore(fromOffset)
  }

  #startTask(name: TaskName, work: () => Promise<void>, onDone?: () => void): void {
    if (this.#tasks.isStopped || this.#runningTasks.has(name)) return
    const { environment, log } = this.#options
    const { topicId, partition } = log
    let failures = 0
    const onFailure = (error: Error): void => {
      if (name === 'prepare-to-lead') this.#preparationProblem = toVltavaError(error).message
      if (isWorthLogging(++failures))
        environment.log.warn('tiered-replica-waits', { topicId, partition, task: name, error })
    }
    const task = { name: `tiering-${name}`, onError: { retry: Error, backoff: BACKOFF, onFailure } }
    this.#runningTasks.add(name)
    this.#tasks.spawn(task, async () => {
      await work()
      this.#runningTasks.delete(name)
      if (!this.#tasks.isStopped) onDone?.()
    })
  }
}

/** True for the first failure of a retried task, and then for about one failure a minute. */
export function isWorthLogging(failureCount: number): boolean {
  return failureCount % 30 === 1
}

function rethrowBug(error: unknown): void {
  if (error instanceof AssertionError) throw error
}
