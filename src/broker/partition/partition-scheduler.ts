// Runs the tasks that bring a broker's partitions to the state in the metadata. The tasks of one partition never overlap, and
// each is chosen when it starts, so creation, deletion and leader changes cannot race. A role change starts at once. Disk I/O is
// queued, because thousands of concurrent fsyncs would delay those of producers.
import { type Deferred, deferred } from '../../base/async/promises.ts'
import { type PartitionKey, partitionOfKey, type TopicId } from '../../model/ids.ts'

/**
 * `role`: changes the leader or follower role, and is never queued. `recover`: opens an existing log. `create`: creates a log.
 * `cleanup`: any other disk work.
 */
export type ReconcileTaskKind = 'role' | 'recover' | 'create' | 'cleanup'

/** How urgently a log must be created. `write`: a produce request waits for it. `read`: another request needed it. */
export type LogCreationPriority = 'write' | 'read' | 'background'

type QueuedTaskKind = Exclude<ReconcileTaskKind, 'role'>

const PRIORITIES: readonly LogCreationPriority[] = ['write', 'read', 'background']

/**
 * Concurrent creations share their fsyncs, but an urgent one waits for those in flight. The data directory serializes log deletions
 * anyway, so more concurrent `cleanup` tasks would only delay log creations.
 */
const TASKS_IN_FLIGHT_MAX: Readonly<Record<QueuedTaskKind, number>> = { recover: 16, create: 64, cleanup: 1 }

export interface ReconcileTask {
  readonly kind: ReconcileTaskKind
  /** Resolves to false if the task failed and the caller will schedule the partition again. */
  run(): Promise<boolean>
}

interface PartitionSchedulerOptions {
  /** Returns the partition's next task, or null if it has reached its target state. Must have no side effects. */
  readonly nextReconcileTask: (key: PartitionKey) => ReconcileTask | null
  /** Called if a task throws. No further tasks start. */
  readonly onFailure: (error: unknown) => void
}

/** A partition with unfinished tasks. There is at most one job per partition. */
interface PartitionReconcileJob {
  readonly key: PartitionKey
  readonly done: Deferred<void>
  priority: LogCreationPriority
  /** The queue that the job waits in; null while a task of the partition is in flight. */
  queue: FairQueue | null
  queuedTaskKind: QueuedTaskKind | null
}

interface ReconcileTaskQueues {
  readonly queues: Readonly<Record<LogCreationPriority, FairQueue>>
  inFlightTaskCount: number
}

export class PartitionScheduler {
  readonly #options: PartitionSchedulerOptions
  readonly #jobs = new Map<PartitionKey, PartitionReconcileJob>()
  readonly #queues: Readonly<Record<QueuedTaskKind, ReconcileTaskQueues>> = {
    recover: newTaskQueues(),
    create: newTaskQueues(),
    cleanup: newTaskQueues(),
  }
  #isStopped = false

  constructor(options: PartitionSchedulerOptions) {
    this.#options = options
  }

  get size(): number {
    return this.#jobs.size
  }

  has(key: PartitionKey): boolean {
    return this.#jobs.has(key)
  }

  /**
   * Call it whenever a partition's next task may have changed. Resolves when no task is left, one has failed, or the scheduler
   * stops. Never rejects.
   */
  schedule(key: PartitionKey): Promise<void> {
    const existing = this.#jobs.get(key)
    const job = existing ?? {
      key,
      done: deferred<void>(),
      priority: 'background',
      queue: null,
      queuedTaskKind: null,
    }
    this.#jobs.set(key, job)
    // If a task is in flight, the next one is chosen when it finishes.
    if (existing === undefined || existing.queue !== null) this.#startOrQueueNextTask(job)
    return job.done.promise
  }

  prioritize(key: PartitionKey, priority: LogCreationPriority): void {
    const job = this.#jobs.get(key)
    if (job === undefined || PRIORITIES.indexOf(priority) >= PRIORITIES.indexOf(job.priority)) return
    job.priority = priority
    if (job.queuedTaskKind !== null) this.#enqueue(job, job.queuedTaskKind)
  }

  /** Drops the queued tasks, and resolves when those in flight have ended. */
  async stop(): Promise<void> {
    this.#isStopped = true
    for (const job of this.#jobs.values()) if (job.queue !== null) this.#finish(job)
    await Promise.all([...this.#jobs.values()].map(({ done }) => done.promise))
  }

  #startOrQueueNextTask(job: PartitionReconcileJob): void {
    const task = this.#isStopped ? null : this.#options.nextReconcileTask(job.key)
    if (task === null) this.#finish(job)
    else if (task.kind === 'role') this.#run(job, task, null)
    else {
      this.#enqueue(job, task.kind)
      this.#startQueuedTasks(task.kind)
    }
  }

  #enqueue(job: PartitionReconcileJob, queuedTaskKind: QueuedTaskKind): void {
    const queue = this.#queues[queuedTaskKind].queues[job.priority]
    if (job.queue === queue) return
    job.queue?.delete(job)
    queue.add(job)
    job.queue = queue
    job.queuedTaskKind = queuedTaskKind
  }

  #dequeue(job: PartitionReconcileJob): void {
    job.queue?.delete(job)
    job.queue = null
    job.queuedTaskKind = null
  }

  #startQueuedTasks(kind: QueuedTaskKind): void {
    const taskQueues = this.#queues[kind]
    while (taskQueues.inFlightTaskCount < TASKS_IN_FLIGHT_MAX[kind] && !this.#isStopped) {
      const { write, read, background } = taskQueues.queues
      const job = write.next() ?? read.next() ?? background.next()
      if (job === null) return
      const task = this.#options.nextReconcileTask(job.key)
      if (task?.kind === kind) this.#run(job, task, kind)
      else this.#startOrQueueNextTask(job)
    }
  }

  /** `kind` names the limit in `TASKS_IN_FLIGHT_MAX` that the task counts toward; null for a role change, which has none. */
  #run(job: PartitionReconcileJob, task: ReconcileTask, kind: QueuedTaskKind | null): void {
    this.#dequeue(job)
    if (kind !== null) this.#queues[kind].inFlightTaskCount++
    task
      .run()
      .then((hasSucceeded) => {
        if (kind !== null) this.#queues[kind].inFlightTaskCount--
        if (hasSucceeded) this.#startOrQueueNextTask(job)
        else this.#finish(job)
        if (kind !== null) this.#startQueuedTasks(kind)
      })
      .catch((error: unknown) => {
        this.#isStopped = true
        this.#finish(job)
        this.#options.onFailure(error)
      })
  }

  #finish(job: PartitionReconcileJob): void {
    this.#dequeue(job)
    this.#jobs.delete(job.key)
    job.done.resolve()
  }
}

function newTaskQueues(): ReconcileTaskQueues {
  return {
    queues: { write: new FairQueue(), read: new FairQueue(), background: new FairQueue() },
    inFlightTaskCount: 0,
  }
}

/** Round-robin over topics, so that a small topic does not wait for a large one. FIFO within a topic. */
class FairQueue {
  readonly #byTopic = new Map<TopicId, Set<PartitionReconcileJob>>()

  add(job: PartitionReconcileJob): void {
    const { topicId } = partitionOfKey(job.key)
    this.#byTopic.set(topicId, (this.#byTopic.get(topicId) ?? new Set<PartitionReconcileJob>()).add(job))
  }

  delete(job: PartitionReconcileJob): void {
    const { topicId } = partitionOfKey(job.key)
    const jobs = this.#byTopic.get(topicId)
    if (jobs?.delete(job) === true && jobs.size === 0) this.#byTopic.delete(topicId)
  }

  /** Returns the next job without removing it, and moves its topic to the back. */
  next(): PartitionReconcileJob | null {
    const [first] = this.#byTopic
    if (first === undefined) return null
    const [topicId, jobs] = first
    this.#byTopic.delete(topicId)
    this.#byTopic.set(topicId, jobs)
    const [job] = jobs
    return job!
  }
}
