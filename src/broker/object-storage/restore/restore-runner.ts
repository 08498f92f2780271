// Carries out this broker's share of the running restores. One broker creates the metadata. Then each partition's objects are either copied
// into this cluster's store by its leader, or downloaded by its replicas, for which this file only waits. At the end, one broker removes
// the pin, the object that has kept the backup from deletion. All work follows from the metadata, so it resumes after any failure.
//
// While a restore runs, `#check` polls the metadata and starts the tasks that it calls for: `create` while the status is `creating`, `copy`
// for a partition led here, `finish` to commit the partitions that are done, and `end` once nothing needs the backup or awaits a replica.
import { NEVER, type TaskLoop, type TaskRun } from '../../../base/async/task-scope.ts'
import { RateLimitedLog } from '../../../base/log.ts'
import { type Backoff, backoffDelayMs } from '../../../base/pacing.ts'
import { type ClusterImage, isChoreBroker } from '../../../core/metadata/cluster-image.ts'
import {
  awaitedReplicas,
  needsBackup,
  type RestoringPartition,
  restoringPartitions,
} from '../../../core/metadata/object-storage/decide-restore.ts'
import type { JournaledErasure } from '../../../io/object-storage/backups/backup-format.ts'
import { copyRange } from '../../../io/object-storage/log/object-writer.ts'
import { VltavaError } from '../../../model/errors.ts'
import { partitionKey } from '../../../model/ids.ts'
import {
  isRestoreRunning,
  RESTORE_STEP_ENTRIES_MAX,
  type RestoreState,
} from '../../../model/object-storage/restore-state.ts'
import type { Partition } from '../../partition/partition.ts'
import type { StoreContext } from '../common/store-context.ts'
import { partitionObjectsOf } from '../reads/object-stores.ts'
import { noteOrigin, readErasures, withErasures } from './repeated-erasures.ts'
import { catalogAt, commitRestoreChange, removePins, type TopicRestore } from './restore-access.ts'
import { measureDisks, reservedBytes } from './restore-disks.ts'
import { planRestore } from './restore-plan.ts'
import { restoreTopicProgress } from './topic-progress.ts'
import { restoreTopicTimers } from './topic-timers.ts'

const CHECK_INTERVAL_MS = 250
const BACKOFF: Backoff = { baseMs: CHECK_INTERVAL_MS, maxMs: 30_000 }
/** The partitions that are copied at once. Each copies four objects at a time, with one chunk of each in memory. */
const CONCURRENT_COPIES = 2
/**
 * If the store refuses to remove the pin for this long, it is taken to forbid deletions, and the restore ends anyway. The pin then still
 * keeps its backup from being deleted.
 */
const PIN_REFUSAL_MAX_MS = 10_000

/** Work that is retried for as long as the metadata calls for it. Each check sets `isWanted` on those tasks, and drops the others. */
interface Task {
  readonly restoreId: string
  isRunning: boolean
  isWanted: boolean
  retryAtMs: number
  failureCount: number
  problem: string | null
  copiedBytes: number
  isCopied: boolean
}

export class RestoreRunner {
  readonly #context: StoreContext
  readonly #loop: TaskLoop
  readonly #log: RateLimitedLog
  readonly #tasks = new Map<string, Task>()
  #waitingCopies: { readonly task: Task; readonly restoring: RestoringPartition }[] = []
  #copyCount = 0
  #isChecking = false
  #pinRefusal: { readonly restoreId: string; readonly sinceMs: number } | null = null

  constructor(context: StoreContext) {
    this.#context = context
    this.#loop = context.tasks.whenWoken({ name: 'restore-check', onError: 'fatal' }, () => {
      // The last check finds nothing to do, and so drops the tasks.
      this.#check()
      this.#isChecking = this.#hasWork
      return this.#isChecking ? CHECK_INTERVAL_MS : NEVER
    })
    this.#log = new RateLimitedLog(context.environment)
  }

  onImage(): void {
    if (!this.#isChecking && this.#hasWork) this.#loop.wake()
  }

  progress(restoreId: string): { readonly finishedBytes: number; readonly problem: string | null } {
    const tasks = [...this.#tasks.values()].filter((task) => task.restoreId === restoreId)
    let problem = tasks.find((task) => task.problem !== null)?.problem ?? null
    let finishedBytes = 0
    for (const restoring of this.#ledPartitions(this.#context.image(), restoreId)) {
      const replica = this.#replicaOf(restoring)
      if (replica?.remote?.problem) problem ??= `${labelOf(restoring)}: ${replica.remote.problem}`
      const { startOffset, endOffset, sizeBytes } = restoring.remoteLog.range
      const share = ((replica?.log.logEndOffset ?? 0) - startOffset) / Math.max(1, endOffset - startOffset)
      const bytes = restoring.source.download
        ? Math.floor(share * sizeBytes)
        : (this.#tasks.get(copyKey(restoring))?.copiedBytes ?? 0)
      finishedBytes += Math.max(0, Math.min(bytes, sizeBytes))
    }
    return { finishedBytes, problem }
  }

  get #hasWork(): boolean {
    const { restores } = this.#context.image()
    return restores.size > 0 && [...restores.values()].some(isRestoreRunning)
  }

  #check(): void {
    const image = this.#context.image()
    for (const task of this.#tasks.values()) task.isWanted = false
    this.#waitingCopies = []
    for (const restore of image.restores.values()) {
      if (!isRestoreRunning(restore)) continue
      const { restoreId, status } = restore
      this.#checkPartitions(image, restoreId)
      // The steps for the whole cluster run on the active broker with the lowest id.
      if (!isChoreBroker(image, this.#context.nodeId)) continue
      if (status === 'creating')
        this.#run(this.#want(restoreId, `create ${restoreId}`), 'Creating the topics', () =>
          this.#create(restore),
        )
      else if (!needsBackup(image, restore) && awaitedReplicas(image, restore).length === 0)
        this.#run(this.#want(restoreId, `end ${restoreId}`), 'Removing the pin', () => this.#end(restore))
    }
    for (const [key, task] of this.#tasks) if (!task.isWanted) this.#tasks.delete(key)
    // `#startCopies` takes from the end, so the copies that have not failed start first, and failing partitions cannot crowd them out.
    this.#waitingCopies.sort((a, b) => b.task.retryAtMs - a.task.retryAtMs)
    this.#startCopies()
  }

  /** Queues the copies of the partitions that this broker leads, and reports the finished partitions to the controller. */
  #checkPartitions(image: ClusterImage, restoreId: string): void {
    const finished: RestoringPartition[] = []
    for (const restoring of this.#ledPartitions(image, restoreId)) {
      if (restoring.source.download) {
        // The replica does the download, so there is no task here. The backup is needed until the downloaded records are committed.
        const leader = this.#replicaOf(restoring)?.leader
        const isCurrent = leader?.leaderEpoch === restoring.partition.leaderEpoch
        if (isCurrent && leader.highWatermark >= restoring.remoteLog.range.endOffset) finished.push(restoring)
        continue
      }
      const task = this.#want(restoreId, copyKey(restoring))
      if (task.isCopied) finished.push(restoring)
      else if (this.#isDue(task)) this.#waitingCopies.push({ task, restoring })
    }
    if (finished.length === 0) return
    const partitions = finished
      .slice(0, RESTORE_STEP_ENTRIES_MAX)
      .map(({ topic: { topicId }, partition: { partition, leaderEpoch } }) => ({
        topicId,
        partition,
        leaderEpoch,
      }))
    this.#run(this.#want(restoreId, `finish ${restoreId}`), 'Committing the finished partitions', () =>
      commitRestoreChange(this.#context, restoreId, { type: 'finish', partitions }),
    )
  }

  #startCopies(): void {
    while (this.#copyCount < CONCURRENT_COPIES && this.#waitingCopies.length > 0) {
      const { task, restoring } = this.#waitingCopies.pop()!
      this.#copyCount++
      this.#run(task, labelOf(restoring), () =>
        this.#copy(task, restoring).finally(() => {
          this.#copyCount--
          this.#startCopies()
        }),
      )
    }
  }

  async #copy(task: Task, { topic, partition, remoteLog }: RestoringPartition): Promise<void> {
    const { stores, probe, uploader, environment, image } = this.#context
    const checkWanted = (): void => {
      if (!task.isWanted) throw new VltavaError('ABORTED')
    }
    await probe.requireReady()
    const objects = partitionObjectsOf(stores, image(), topic.topicId, partition.partition)
    let copiedBytes = 0
    await copyRange({ objects, cpu: environment.cpu }, remoteLog.range, {
      throttle: (bytes) => {
        checkWanted()
        return uploader.throttle(bytes)
      },
      onObject: ({ sizeBytes }) => {
        checkWanted()
        copiedBytes += sizeBytes
        // A retry first passes the objects that are copied already, which is no progress.
        if (copiedBytes > task.copiedBytes)
          Object.assign(task, { copiedBytes, problem: null, failureCount: 0 })
      },
    })
    // A directory that was unmounted meanwhile must not pass as the store.
    await probe.requireReady()
    task.isCopied = true
  }

  /**
   * Commits the backup's metadata in steps, from the first step that is not committed yet.
   * With `download-if-fits`, the controller decides for each topic that is not tiered whether the replicas download it, or its records stay
   * in the object store. So a step of topics carries the state of the brokers' disks, and the space that the later steps will need.
   */
  async #create(restore: RestoreState): Promise<void> {
    const catalog = catalogAt(this.#context, restore.url)
    const contents = await catalog.readContents(await catalog.readManifest(restore))
    const steps = planRestore(contents, restore)
    const singleTopic = restore.topic && { ...restore, topic: restore.topic, contents }
    // The keys that were erased from the topic since the backup must stay erased.
    const erasures = singleTopic ? await readErasures(this.#context, singleTopic) : []
    for (let index = restore.stepCount; index < steps.length && !this.#context.tasks.isStopped; index++) {
      const progress =
        singleTopic && index === 0 ? await this.#prepareTopic(singleTopic, erasures) : undefined
      const step = singleTopic
        ? await withErasures(this.#context, singleTopic, steps[index]!, erasures)
        : steps[index]!
      const disks =
        step.type === 'topics' && restore.history === 'download-if-fits'
          ? {
              brokers: await measureDisks(this.#context),
              reservedBytes: reservedBytes(this.#context.image(), steps.slice(index + 1), restore),
            }
          : undefined
      await commitRestoreChange(this.#context, restore.restoreId, {
        type: 'step',
        index,
        isLast: index === steps.length - 1,
        step,
        disks,
        progress,
      })
    }
  }

  /**
   * Brings back the timers (delayed records and schedules) of a topic that is restored by itself, and how far its groups had read it.
   * Resolves to undefined if there is nothing to report.
   */
  async #prepareTopic(
    restore: RestoreState & TopicRestore,
    erasures: readonly JournaledErasure[],
  ): Promise<Awaited<ReturnType<typeof restoreTopicProgress>> | undefined> {
    await noteOrigin(this.#context, restore)
    const warnings = await restoreTopicTimers(this.#context, restore, erasures)
    if (restore.groups === undefined)
      return warnings.length === 0 ? undefined : { groups: { count: 0, names: [] }, warnings }
    try {
      const progress = await restoreTopicProgress(this.#context, restore)
      return { ...progress, warnings: [...progress.warnings, ...warnings] }
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      throw new VltavaError(
        error.code,
        `The progress of its groups comes first; to do without it, cancel the restore and repeat it with --no-groups. ${error.message}`,
      )
    }
  }

  async #end(restore: RestoreState): Promise<void> {
    const { restoreId, backupId, partitionCount, finishedPartitionCount } = restore
    if (!(await removePins(this.#context, restore))) {
      const nowMs = this.#context.environment.clock.monotonicMs()
      if (this.#pinRefusal?.restoreId !== restoreId) this.#pinRefusal = { restoreId, sinceMs: nowMs }
      if (nowMs - this.#pinRefusal.sinceMs < PIN_REFUSAL_MAX_MS)
        throw new VltavaError(
          'REMOTE_STORAGE_UNAVAILABLE',
          'The store refuses to remove the pin of the backup.',
        )
    }
    await commitRestoreChange(this.#context, restoreId, { type: 'end' })
    this.#context.environment.log.info('restore-ended', {
      restoreId,
      backupId,
      partitionCount,
      finishedPartitionCount,
    })
  }

  #want(restoreId: string, key: string): Task {
    const task = this.#tasks.get(key) ?? {
      restoreId,
      isRunning: false,
      isWanted: true,
      retryAtMs: 0,
      failureCount: 0,
      problem: null,
      copiedBytes: 0,
      isCopied: false,
    }
    task.isWanted = true
    this.#tasks.set(key, task)
    return task
  }

  #isDue(task: Task): boolean {
    return !task.isRunning && this.#context.environment.clock.monotonicMs() >= task.retryAtMs
  }

  #run(task: Task, label: string, work: () => Promise<void>): void {
    if (this.#isDue(task))
      this.#context.tasks.spawn({ name: 'restore-step', onError: 'fatal' }, (run) =>
        this.#attempt(task, label, work, run),
      )
  }

  async #attempt(task: Task, label: string, work: () => Promise<void>, run: TaskRun): Promise<void> {
    task.isRunning = true
    try {
      await work()
      task.problem = null
      task.failureCount = 0
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      const pauseMs = backoffDelayMs(BACKOFF, ++task.failureCount)
      task.retryAtMs = this.#context.environment.clock.monotonicMs() + pauseMs
      task.problem = `${label}: ${error.message}`
      if (!task.isWanted || this.#context.tasks.isStopped) return run.skip()
      run.recordFailure(error)
      this.#log.warn('restore-stalled', { restoreId: task.restoreId, reason: task.problem })
    } finally {
      task.isRunning = false
    }
  }

  #ledPartitions(image: ClusterImage, restoreId: string): RestoringPartition[] {
    return restoringPartitions(image, restoreId).filter(
      ({ partition }) => partition.leader === this.#context.nodeId,
    )
  }

  #replicaOf({ topic, partition }: RestoringPartition): Partition | null {
    return this.#context.registry.find(partitionKey(topic.topicId, partition.partition))
  }
}

export function labelOf({ topic, partition }: Pick<RestoringPartition, 'topic' | 'partition'>): string {
  return `Partition ${partition.partition} of ${topic.name}`
}

function copyKey({ topic, partition }: RestoringPartition): string {
  return `copy ${partitionKey(topic.topicId, partition.partition)}`
}
