// Compacts the logs of compacted topics one at a time, the largest dirty ratio first. Each replica compacts independently, below
// its own last stable offset. The work is done in small steps that yield to the rest of the broker. Erasures run in the same
// loop, and so share its memory and its I/O limit.
//
// An *erasure* is a request to remove all records of one key. Before it looks for a compaction, the loop removes the bytes of erased keys:
// first their dead letters (`letters`), and then their own records (`eraser`).

import type { TaskLoop, TaskRun, TaskScope } from '../../base/async/task-scope.ts'
import { valuesWhere } from '../../base/layered-map.ts'
import { type RetentionClockReading, wallTimeAt } from '../../core/log/retention.ts'
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, type PartitionKey, partitionKey } from '../../model/ids.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import type { ClockCheck } from './clock-check.ts'
import type { CompactionPeers } from './compaction-peers.ts'
import type { LetterEraser } from './letter-eraser.ts'
import type { CleanerResources, LogEraser } from './log-eraser.ts'

/** The backoff for a log whose compaction failed, because of corruption or a full disk. */
const FAILED_COMPACTION_BACKOFF_MS = 10 * 60_000

interface CleanerParts {
  readonly clockCheck: Pick<ClockCheck, 'now'>
  /** While it returns true, no compaction begins. Erasures go on. */
  readonly isHeld?: () => boolean
  /** A tombstone or a transaction marker is removed only once all replicas have compacted past it, so without `peers` none is removed. */
  readonly peers?: CompactionPeers
  readonly eraser?: LogEraser
  readonly letters?: LetterEraser
}

interface DueCompaction {
  readonly partition: Partition
  readonly dirtyRatio: number
  readonly dirtyEndOffset: Offset
}

export class LogCleaner {
  readonly #context: HostingContext
  readonly #parts: CleanerParts
  readonly #tasks: TaskScope
  readonly #loop: TaskLoop
  readonly #backoffUntilMsByPartition = new Map<PartitionKey, number>()
  #isStarted = false
  /** Whether any hosted topic was compacted at the last turn. */
  #isActive = false
  #polledAtMs = Number.NEGATIVE_INFINITY
  #erasedAtMs = Number.NEGATIVE_INFINITY
  /** How long the cleaner must sleep to get back to the rate that `ioMaxBytesPerSecond` allows. */
  #throttleDebtMs = 0
  #keyMapBytes = 0

  constructor(context: HostingContext, parts: CleanerParts) {
    this.#context = context
    this.#parts = parts
    this.#tasks = context.tasks.child()
    // A test cluster can skip time. The poll and the erasures are then due at once.
    this.#tasks.listenToSkips({
      cleanUp: () => {
        this.#polledAtMs = Number.NEGATIVE_INFINITY
        this.#erasedAtMs = Number.NEGATIVE_INFINITY
        parts.letters?.endPauses()
      },
    })
    this.#loop = this.#tasks.whenWoken({ name: 'log-compaction', onError: 'fatal', isCleanup: true }, (run) =>
      this.#cleanNext(run),
    )
  }

  /** The cleaner's memory use. During a compaction the whole dedupe buffer counts as used, although it is allocated lazily. */
  get memory(): MemoryUse {
    return { usedBytes: this.#keyMapBytes, limitBytes: this.#context.settings.cleaner.dedupeBufferBytes }
  }

  /** Starts the cleaner loop, and wakes it when the first compacted topic appears. */
  partitionsChanged(): void {
    if (!this.#isStarted || (!this.#isActive && this.#hostsCompactedTopic())) this.#loop.wake()
    this.#isStarted = true
  }

  /** Runs the erasures in the next turn, and begins that turn at once. */
  eraseNow(): void {
    this.#erasedAtMs = Number.NEGATIVE_INFINITY
    if (this.#isStarted) this.#loop.wake()
  }

  settingsChanged(): void {
    this.#tasks.wake()
    if (this.#isStarted) this.#loop.wake()
  }

  /** Runs at each change of the metadata, so it does not look at every partition. */
  #hostsCompactedTopic(): boolean {
    const { registry } = this.#context
    return valuesWhere(registry.appliedImage.topics, isCompacted).some(({ topicId, partitions }) =>
      partitions.some(
        ({ partition }) => registry.find(partitionKey(topicId, partition))?.log.compaction.isEnabled,
      ),
    )
  }

  #compactedPartitions(): Partition[] {
    return [...this.#context.registry.hostedPartitions].filter(({ log }) => log.compaction.isEnabled)
  }

  /**
   * Whether a backup forbids new compactions. One could remove a record below the backup's end offset in favour of one above it. A
   * compaction that is already in progress may go on, because it ends below that offset.
   */
  get #isPausedForBackup(): boolean {
    const backups = this.#context.registry.appliedImage.backups.values()
    return [...backups].some(({ progress }) => progress.pausesCompaction)
  }

  /** One turn of the loop: runs the erasures that are due, and at most one compaction. Resolves to the pause before the next turn. */
  async #cleanNext(run: TaskRun): Promise<number> {
    const { environment, settings } = this.#context
    const { peers } = this.#parts
    // Remove all expired backoffs here, not only those of hosted partitions, so that entries of deleted topics do not leak.
    for (const [key, notBeforeMs] of this.#backoffUntilMsByPartition)
      if (notBeforeMs <= environment.clock.monotonicMs()) this.#backoffUntilMsByPartition.delete(key)
    if (environment.clock.monotonicMs() - this.#erasedAtMs >= settings.cleaner.backoffMs)
      await this.#eraseDue(run)
    this.#isActive = this.#compactedPartitions().length > 0
    if (!this.#isActive) {
      peers?.clear()
      if (this.#backoffUntilMsByPartition.size > 0) run.skip()
      return settings.cleaner.backoffMs
    }
    const time = await this.#parts.clockCheck.now()
    if (
      environment.clock.monotonicMs() - this.#polledAtMs >= settings.cleaner.backoffMs &&
      !this.#tasks.isStopped
    ) {
      await peers?.poll(time.isTrusted ? time.wallMs : null)
      this.#polledAtMs = environment.clock.monotonicMs()
    }
    const next = await this.#findDirtiestPartition(time, run)
    if (this.#backoffUntilMsByPartition.size > 0) run.skip()
    if (next !== null && !this.#isPausedForBackup && this.#parts.isHeld?.() !== true) {
      await this.#compact(next, time, run)
      this.#loop.wake()
    }
    return settings.cleaner.backoffMs
  }

  async #eraseDue(run: TaskRun): Promise<void> {
    const { eraser } = this.#parts
    this.#erasedAtMs = this.#context.environment.clock.monotonicMs()
    // Dead letters come first. A letter that was written without its key is recognized most easily from its source record, which the
    // erasure is about to remove.
    await this.#eraseLetters(run)
    for (const due of (await eraser?.findDue()) ?? []) {
      if (this.#tasks.isStopped || this.#isPausedForBackup) return
      if (this.#backoffUntilMsByPartition.has(due.partition.key)) continue
      await eraser!
        .erase(due, this.#takeResources())
        .catch((error: unknown) => this.#onCompactionFailed(due.partition, error, run))
      this.#keyMapBytes = 0
    }
  }

  async #eraseLetters(run: TaskRun): Promise<void> {
    const steps = this.#parts.letters?.startRound({
      pause: (bytes) => this.#yieldAndThrottle(bytes),
      isStopped: () => this.#tasks.isStopped,
      mayRewrite: () => !this.#isPausedForBackup,
    })
    for (const { partition, erase } of steps ?? []) {
      if (this.#tasks.isStopped) return
      // The LetterEraser has its own backoff, so that a failure here does not hold up the partition's own erasures.
      await erase(FAILED_COMPACTION_BACKOFF_MS).catch((error: unknown) =>
        this.#reportFailure(partition, error, run),
      )
    }
  }

  #takeResources(): CleanerResources {
    const { random } = this.#context.environment
    this.#keyMapBytes = this.#context.settings.cleaner.dedupeBufferBytes
    return {
      keyMapBytes: this.#keyMapBytes,
      seed: [random.below(2 ** 32) | 0, random.below(2 ** 32) | 0],
      pause: (bytes) => this.#yieldAndThrottle(bytes),
      isStopped: () => this.#tasks.isStopped,
    }
  }

  async #findDirtiestPartition(time: RetentionClockReading, run: TaskRun): Promise<DueCompaction | null> {
    let dirtiest: DueCompaction | null = null
    for (const partition of this.#compactedPartitions()) {
      if (this.#tasks.isStopped) return null
      if (this.#backoffUntilMsByPartition.has(partition.key)) continue
      const { log, compactableBelow: highWatermark } = partition
      try {
        const { isDue, dirtyRatio, dirtyEndOffset } = await log.compaction.plan({
          highWatermark,
          cleanedByAllBelow: this.#parts.peers?.cleanedByAllBelow(partition.key) ?? 0,
          nowMs: time.isTrusted ? time.wallMs : null,
        })
        if (isDue && dirtyRatio > (dirtiest?.dirtyRatio ?? -1))
          dirtiest = { partition, dirtyRatio, dirtyEndOffset }
      } catch (error) {
        this.#onCompactionFailed(partition, error, run)
      }
    }
    return dirtiest
  }

  async #compact(
    { partition, dirtyEndOffset }: DueCompaction,
    time: RetentionClockReading,
    run: TaskRun,
  ): Promise<void> {
    const { environment, settings } = this.#context
    const { clock, log } = environment
    const { topicId, partition: index } = partition.log
    const startedMs = clock.monotonicMs()
    try {
      const outcome = await partition.log.compaction.run({
        highWatermark: partition.compactableBelow,
        cleanedByAllBelow: this.#parts.peers?.cleanedByAllBelow(partition.key) ?? 0,
        dirtyEndOffset,
        // Extrapolate from the wall time checked at the start: a compaction may take hours, in which the wall clock may jump.
        nowMs: () => wallTimeAt(time, clock.monotonicMs()),
        ...this.#takeResources(),
      })
      this.#keyMapBytes = 0
      if (outcome === null) {
        // The log was truncated or closed during the compaction. Back off in case that repeats.
        await this.#tasks.sleep(settings.cleaner.backoffMs)
        return
      }
      const tookMs = Math.round(clock.monotonicMs() - startedMs)
      log.info('log-compacted', { topicId, partition: index, ...outcome, tookMs })
    } catch (error) {
      this.#keyMapBytes = 0
      this.#onCompactionFailed(partition, error, run)
    }
  }

  #onCompactionFailed(partition: Partition, error: unknown, run: TaskRun): void {
    const { clock } = this.#context.environment
    this.#backoffUntilMsByPartition.set(partition.key, clock.monotonicMs() + FAILED_COMPACTION_BACKOFF_MS)
    this.#reportFailure(partition, error, run)
  }

  #reportFailure({ log: { topicId, partition } }: Partition, error: unknown, run: TaskRun): void {
    run.recordFailure(error)
    const { log } = this.#context.environment
    const fields = { topicId, partition, error, triedAgainAfterMs: FAILED_COMPACTION_BACKOFF_MS }
    if (error instanceof VltavaError) log.warn('compaction-failed', fields)
    else log.error('compaction-failed', fields)
  }

  /** Yields to pending I/O, and enforces `ioMaxBytesPerSecond`. */
  async #yieldAndThrottle(bytes: number): Promise<void> {
    const { environment, settings } = this.#context
    const { ioMaxBytesPerSecond } = settings.cleaner
    if (ioMaxBytesPerSecond !== null) this.#throttleDebtMs += (bytes / ioMaxBytesPerSecond) * 1_000
    const pauseMs = Math.floor(this.#throttleDebtMs)
    this.#throttleDebtMs -= pauseMs
    if (pauseMs >= 1) await this.#tasks.sleep(pauseMs)
    else await new Promise<void>((resolve) => environment.clock.afterPendingIo(resolve))
  }
}

function isCompacted({ configs }: TopicImage): boolean {
  return configs.get('cleanup.policy')?.includes('compact') === true
}
