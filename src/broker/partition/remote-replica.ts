// The part of a hosted partition that deals with its *remote log*: the records that tiering or a restore keeps as objects in the
// object store. It tells the local log which offsets the objects cover, and deletes local segments that the objects have too.
// A partition without a remote log has no RemoteReplica.

import { AssertionError } from '../../base/assert.ts'
import type { TaskRun, TaskScope } from '../../base/async/task-scope.ts'
import type { Backoff } from '../../base/pacing.ts'
import { lacksRemoteEpochs, leaderPreparation, rangeInPlace } from '../../core/log/remote-part.ts'
import { localDeletableBelow, trimmableBelow } from '../../core/replication/deletion-limits.ts'
import type { PartitionFollower } from '../../core/replication/partition-follower.ts'
import { baseOffsetOf } from '../../formats/record/batch-format.ts'
import { clipLeadingEmptyBatch } from '../../formats/record/special-batches.ts'
import type { LocalStart } from '../../io/storage/partition-log/log-truncation.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionKey } from '../../model/ids.ts'
import { type RemoteLog, untrustedRanges } from '../../model/object-storage/remote-log.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { PartitionHistory } from '../object-storage/reads/remote-history.ts'

export interface RemoteTargetState {
  readonly remoteLog: RemoteLog
  /** Reads leader epochs, producer state and batches from the partition's objects. */
  readonly history: () => PartitionHistory
  /** Makes PartitionRegistry call `Partition.update` again, because the log is now ready to lead. */
  readonly onPrepared: () => void
}

/** The Partition, whose roles refer to this file. */
interface Host {
  readonly key: PartitionKey
  readonly log: PartitionLog
  readonly leader: { readonly highWatermark: Offset } | null
  readonly follower: { readonly highWatermark: Offset; readonly stateMachine: PartitionFollower } | null
}

export class RemoteReplica {
  readonly #host: Host
  readonly #context: BrokerContext
  #target: RemoteTargetState
  /** The current role's background work that brings the local log in line with the objects; null until the role needs any. */
  #alignment: RemoteAlignment | null = null

  constructor(context: BrokerContext, host: Host, target: RemoteTargetState) {
    this.#host = host
    this.#target = target
    this.#context = context
  }

  /** The remote log as the applied metadata describes it. */
  get remoteLog(): RemoteLog {
    return this.#target.remoteLog
  }

  /** Whether the replica is loading its log from the store in order to lead. */
  get isPreparing(): boolean {
    return this.#alignment?.isPreparing === true
  }

  /** Why the last attempt of that load failed; null if it did not. */
  get problem(): string | null {
    return this.#alignment?.preparationProblem ?? null
  }

  /** The offset below which the objects can stand in for the local records, so that those may be deleted; 0 without a role or objects. */
  get localDeletableBelow(): Offset {
    const { key, log, leader, follower } = this.#host
    const role = leader ?? follower
    if (role === null || log.remoteRange === null) return 0
    const tiered = {
      firstReadableOffset: log.firstReadableOffset,
      highWatermark: role.highWatermark,
      objectsEndOffset: log.remoteRange.endOffset,
      untrustedRanges: untrustedRanges(this.remoteLog.damage),
      // A follower's records may differ from those in the objects until the leader has confirmed that its log matches.
      mayDiverge:
        follower !== null && (!follower.stateMachine.matchesLeader || follower.stateMachine.isTruncating),
    }
    // The result is the lowest of the high watermark, the end of the objects and their first damaged offset, or 0 with `mayDiverge`.
    // `pointGuard` lowers it only on a standby (a node that copies all partitions), which keeps the records that a recovery would need.
    return localDeletableBelow(tiered, this.#context.pointGuard.limitsOf(key))
  }

  /** Deletes the whole segments below both the offset and `localDeletableBelow`. Their records stay readable in the store. */
  async deleteLocalBefore(offset: Offset): Promise<void> {
    const { log } = this.#host
    const limit = Math.min(offset, this.localDeletableBelow)
    if (limit <= log.localLogStartOffset) return
    await this.#useAlignment().changeLog(() => log.deleteUploadedBefore(limit))
  }

  update(target: RemoteTargetState): void {
    this.#target = target
    // The range is null if there are no objects, or if a restore downloads them to the replicas instead of serving reads from them.
    this.#host.log.setRemoteRange(rangeInPlace(target.remoteLog))
  }

  /** Resolves to whether the replica can lead now. If not, its log is loaded from the store, and `onPrepared` is called then. */
  prepareToLead(): Promise<boolean> {
    return this.#useAlignment().prepareToLead()
  }

  /** Loads the leader epochs that the log lacks. On a leader, it also deletes the local records below the start of the objects. */
  alignWithObjects(): void {
    const { leader, follower } = this.#host
    if (leader === null && follower === null) return
    const alignment = this.#useAlignment()
    alignment.loadMissingEpochs()
    // Followers take the log start offset from the leader, as they do without objects.
    if (leader !== null)
      alignment.trimTo(() => trimmableBelow(this.remoteLog.range.startOffset, leader.highWatermark))
  }

  /**
   * For a follower whose fetch offset the leader has only in the object store. The follower then empties its log, and starts again at the
   * end of an object. The loader reads from the store the state that the log needs there.
   */
  createStartLoader(): LocalStartLoader {
    return new LocalStartLoader(this.#context, this.#host.log, () => this.#target.history())
  }

  /** Stops the background work of the role that ends. A returned promise resolves once that work no longer changes the log. */
  endRole(): Promise<void> | undefined {
    const stopped = this.#alignment?.stop()
    this.#alignment = null
    return stopped
  }

  #useAlignment(): RemoteAlignment {
    this.#alignment ??= new RemoteAlignment(this.#context, this.#host.log, () => this.#target)
    return this.#alignment
  }
}

const BACKOFF: Backoff = { baseMs: 100, maxMs: 2_000 }

type TaskName = 'prepare-to-lead' | 'load-epochs' | 'trim'

/**
 * Brings a replica's local log in line with the partition's objects in the object store: it loads what a new leader lacks, loads missing
 * leader epochs, and deletes records below the start of the objects. Work that needs the store runs in the background, and a role change
 * waits only for its local disk operation. So a slow store delays neither the metadata nor other partitions.
 *
 * An instance serves one role, or the preparation for it. RemoteReplica creates a new one for the next.
 */
class RemoteAlignment {
  readonly #environment: BrokerEnvironment
  readonly #log: PartitionLog
  /** The applied metadata, which can change during a task. */
  readonly #target: () => RemoteTargetState
  readonly #runningTasks = new Set<TaskName>()
  readonly #tasks: TaskScope
  readonly #logOperations = new Set<Promise<unknown>>()
  #preparationProblem: string | null = null

  constructor({ environment, tasks }: BrokerContext, log: PartitionLog, target: () => RemoteTargetState) {
    this.#environment = environment
    this.#log = log
    this.#target = target
    this.#tasks = tasks.child()
  }

  get isPreparing(): boolean {
    return this.#runningTasks.has('prepare-to-lead')
  }

  get preparationProblem(): string | null {
    return this.#preparationProblem
  }

  /** Resolves to whether the replica can lead now. If not, its log is loaded from the store in the background. */
  async prepareToLead(): Promise<boolean> {
    const log = this.#log
    // `source` is set while the partition is being restored from a backup. `arrivals` tells retention when records reached the leader.
    // Restored records arrive now. By their timestamps, retention might delete them as soon as they are back.
    if (this.#target().remoteLog.source !== null && log.arrivals.marks.length === 0)
      log.arrivals.markAllAsNew(this.#environment.clock.wallMs())
    // `leaderPreparation` is null if there are no objects, or if the log continues them. `#loadLog` explains its other results.
    if (leaderPreparation(this.#target().remoteLog, log) !== null) {
      this.#startTask(
        'prepare-to-lead',
        () => this.#loadLog(),
        () => this.#target().onPrepared(),
      )
      return false
    }
    const { startOffset } = this.#target().remoteLog.range
    if (log.logEndOffset < startOffset) await log.truncateFullyAndStartAt(startOffset)
    // A full disk must not keep the replica from leading; `trimTo` retries.
    else if (log.localLogStartOffset < startOffset)
      await log.deleteRecordsBefore(startOffset).catch(rethrowBug)
    return true
  }

  /** Deletes the local records below a committed log start offset. */
  trimTo(startOffset: () => Offset): void {
    const log = this.#log
    const offset = startOffset()
    if (log.localLogStartOffset >= offset) return
    const trim = (): Promise<void> => this.changeLog(() => log.deleteRecordsBefore(startOffset()))
    this.#startTask('trim', trim, () => {
      if (startOffset() > offset) this.trimTo(startOffset)
    })
  }

  loadMissingEpochs(): void {
    const log = this.#log
    if (!lacksRemoteEpochs(log)) return
    this.#startTask('load-epochs', async () => {
      const range = log.remoteRange
      if (range === null) return
      const epochs = await this.#target().history().epochs(range)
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
    const log = this.#log
    const { range } = this.#target().remoteLog
    const { topicId, partition, logEndOffset } = log
    const preparation = leaderPreparation(this.#target().remoteLog, log)
    if (preparation === 'start-at-remote-end') {
      await this.#target().history().beforeDiscard(log)
      const start = await this.#target().history().localStartFrom(range, range.endOffset)
      await this.changeLog(async () => {
        await log.startAfterObjects(start)
        this.#environment.log.info('log-started-from-store', {
          topicId,
          partition,
          offset: start.offset,
          logEndOffset,
        })
      })
    } else if (preparation === 'download') {
      const fromOffset = Math.max(logEndOffset, range.startOffset)
      for await (const batches of this.#target().history().download(range, fromOffset)) {
        await this.changeLog(() => this.#appendDownloaded(batches, fromOffset, range.endOffset))
        if (this.#tasks.isStopped) return
        this.#preparationProblem = null
      }
      await this.changeLog(() => log.flush())
    }
    if (leaderPreparation(this.#target().remoteLog, log) !== null)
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
    const log = this.#log
    const parts = clipLeadingEmptyBatch(batches, fromOffset, this.#environment.cpu)
    const baseOffset = baseOffsetOf(parts[0]!, 0)
    const isEmpty =
      log.logEndOffset <= Math.max(log.localLogStartOffset, this.#target().remoteLog.range.startOffset)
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

  /** Retries `work` in the background until it succeeds or the role ends. Does nothing if a task of this name is running. */
  #startTask(name: TaskName, work: () => Promise<void>, onDone?: () => void): void {
    if (this.#tasks.isStopped || this.#runningTasks.has(name)) return
    const log = this.#log
    const { topicId, partition } = log
    let failures = 0
    const onFailure = (error: Error): void => {
      if (name === 'prepare-to-lead') this.#preparationProblem = toVltavaError(error).message
      if (isWorthLogging(++failures))
        this.#environment.log.warn('tiered-replica-waits', { topicId, partition, task: name, error })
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
function isWorthLogging(failureCount: number): boolean {
  return failureCount % 30 === 1
}

function rethrowBug(error: unknown): void {
  if (error instanceof AssertionError) throw error
}

const START_LOAD_RETRY_MS = 2_000

/**
 * If the leader has a follower's fetch offset only in the object store, the follower empties its log and starts again at an *object
 * border*, the offset at which an object ends. This class loads from the store the state that the log needs there. The follower keeps
 * fetching meanwhile, so each response tells whether the leader can still serve the loaded border.
 */
export class LocalStartLoader {
  readonly #context: BrokerContext
  readonly #log: PartitionLog
  readonly #history: () => PartitionHistory
  #loaded: LocalStart | null = null
  #isLoading = false
  #loadCount = 0
  #failureCount = 0
  #retryAtMs = Number.NEGATIVE_INFINITY

  constructor(context: BrokerContext, log: PartitionLog, history: () => PartitionHistory) {
    this.#context = context
    this.#log = log
    this.#history = history
  }

  /**
   * Returns the loaded state if the leader has the records from its border on. Otherwise it returns null, and starts a load if one is due.
   */
  poll(leaderLocalStartOffset: Offset): LocalStart | null {
    const { environment, tasks } = this.#context
    const loaded = this.#loaded
    this.#loaded = null
    if (loaded !== null && loaded.offset >= leaderLocalStartOffset) return loaded
    if (this.#isLoading || environment.clock.monotonicMs() < this.#retryAtMs) return null
    const range = this.#log.remoteRange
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

  /** Loads the state at the first border from `offset` on, or at the newest border for null. */
  async #load(offset: Offset | null, run: TaskRun): Promise<void> {
    const { environment } = this.#context
    this.#isLoading = true
    try {
      await this.#history().beforeDiscard(this.#log)
      // `beforeDiscard` throws if the store has damaged objects of this log's records. It reads them all, so the range may have moved on.
      const range = this.#log.remoteRange
      if (range === null) return
      const border = offset !== null && offset > range.startOffset ? offset : range.endOffset
      this.#loaded = await this.#history().localStartFrom(range, border)
    } catch (error) {
      run.recordFailure(error)
      const { topicId, partition } = this.#log
      if (this.#failureCount > 0) this.#retryAtMs = environment.clock.monotonicMs() + START_LOAD_RETRY_MS
      if (isWorthLogging(++this.#failureCount))
        environment.log.warn('tiered-replica-waits', { topicId, partition, task: 'prepare-to-follow', error })
    } finally {
      this.#isLoading = false
    }
  }
}
