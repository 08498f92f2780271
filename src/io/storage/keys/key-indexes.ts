// The key indexes of a broker, and the background tasks that serve them all. An index keeps its newest entries in memory (its tail), and
// the older ones in sorted files (runs). Five tasks read logs into tails, write tails as runs, merge small runs, rewrite large runs, and
// load the Bloom filters of runs. Each task is a `#loop` over all indexes, in which `#nextStep` chooses the work and `#runStep` does it.
//
// Each task does only one or two steps at a time, which bounds the memory and the threads in use however many partitions there are. Large
// rewrites have their own task, so that small runs do not pile up meanwhile. An index is *awaited* while a lookup waits for it to catch up,
// and the tasks that read and write serve awaited indexes first.
//
// A truncation can come at any `await`, so each step checks that its result still belongs to the index, whose `revision` rises whenever it
// withdraws entries. *Queued* appends are those that the log has accepted, but not written yet.
import { AssertionError } from '../../../base/assert.ts'
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { NEVER, type TaskLoop, type TaskScope } from '../../../base/async/task-scope.ts'
import { ThresholdWaiters } from '../../../base/async/waiting.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import type { Random } from '../../../base/random.ts'
import { hasSpace, indexBatches } from '../../../core/keys/index-batches.ts'
import { HASH_SEED_WORDS, keyHasher } from '../../../core/keys/key-entry.ts'
import { KeyTail } from '../../../core/keys/key-tail.ts'
import {
  isMostlyDeleted,
  planMerge,
  planReindex,
  runIdOfFile,
  selectRuns,
  UNFINISHED_RUN_SUFFIX,
} from '../../../core/keys/runs.ts'
import { ERRORS, VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { fileErrorCodeOf, joinPath, removeIfPresent } from '../files/file-system.ts'
import type { PartitionLog } from '../partition-log/partition-log.ts'
import { KeyIndex } from './key-index.ts'
import { KeyIndexBudget, SpareBlocks } from './key-index-memory.ts'
import { mergeRuns, RunFile, UnreadableRunError, writeSortedRun } from './run-file.ts'

/** How soon the tasks notice retention, compaction and commits, and retry a failed step. */
const CHECK_INTERVAL_MS = 1_000
/** An index counts as stalled after this many failures in a row. A single failure is usually a read that retention has overtaken. */
const STALLED_FAILURES = 2
/** The delay after a failed rewrite. It is long, because a rewrite that fails late has wasted much work. */
const REWRITE_RETRY_MS = 30_000
/** A tail that covers this much of the log becomes a run, so that a restart is quick even with large records. */
const TAIL_LOG_MAX_BYTES = 64 * 1024 * 1024
/** The fewest entries that are written as a run to free memory. It is less than what the budget guarantees to each tail. */
const RUN_ENTRIES_MIN = 16
/** A run of up to this many tails counts as small. */
const SMALL_RUN_TAILS = 16
/** After this many steps for awaited indexes, one step goes to an index that is not awaited, so that long rebuilds cannot starve it. */
const AWAITED_STEPS_MAX = 8

/** Each with the number of steps that it runs at a time. */
const TASKS = [
  ['key-index-read', 2],
  ['key-index-write', 2],
  ['key-index-merge', 1],
  ['key-index-rewrite', 1],
  ['key-index-filter', 1],
] as const

type TaskName = (typeof TASKS)[number][0]
type Step = () => Promise<void>

interface HostedIndex {
  readonly index: KeyIndex
  readonly highWatermark: () => Offset
  /** File work that must end before the log's directory is closed or deleted. */
  readonly inFlight: Set<Promise<void>>
  /** The inputs of the merges in progress. */
  readonly busyRuns: Set<RunFile>
  readonly failures: Map<TaskName, IndexFailure>
  /** The tasks that have a step of this index in progress. */
  readonly running: Set<TaskName>
  /** The callers that wait until `stepCount`, the number of finished steps, has reached some value. */
  readonly steps: ThresholdWaiters
  stepCount: number
}

interface IndexFailure {
  readonly reason: string
  readonly count: number
  readonly retryAtMs: number
}

interface KeyIndexesOptions {
  readonly environment: { readonly clock: Clock; readonly random: Random; readonly log: Log }
  readonly tasks: TaskScope
  readonly maxBytes: number
}

export class KeyIndexes {
  readonly budget: KeyIndexBudget
  /** The runs that were found damaged since the start. */
  damageCount = 0
  readonly #options: KeyIndexesOptions
  readonly #hosted = new Map<KeyIndex, HostedIndex>()
  /**
   * The offset that each awaited index must reach, in the order in which they are served. An entry outlasts the request that caused it,
   * because the client will retry.
   */
  readonly #awaited = new Map<HostedIndex, Offset>()
  readonly #spareBlocks = new SpareBlocks()
  /** Started with the first index. */
  #loops: readonly TaskLoop[] = []

  constructor(options: KeyIndexesOptions) {
    this.#options = options
    this.budget = new KeyIndexBudget(options.maxBytes)
  }

  get all(): Iterable<KeyIndex> {
    return this.#hosted.keys()
  }

  /** Why a step of the index has failed repeatedly; null if none has. */
  stallOf(index: KeyIndex): string | null {
    const failures = [...(this.#hosted.get(index)?.failures.values() ?? [])]
    return failures.find(({ count }) => count >= STALLED_FAILURES)?.reason ?? null
  }

  /** The index is loaded in the background. It reads the appends that are queued now once they are in the log. */
  open(log: PartitionLog, highWatermark: () => Offset): KeyIndex {
    const { clock, random, log: events } = this.#options.environment
    const { fileSystem, directory, cpu } = log.context.segments.context
    const index: KeyIndex = new KeyIndex({
      log,
      context: {
        fileSystem,
        directory,
        cpu,
        random,
        diskSpace: log.context.diskSpace,
        budget: this.budget,
        spareBlocks: this.#spareBlocks,
      },
      events,
      onChange: () => {
        if (!index.isCurrent || this.#isTailDue(index)) this.#wake()
      },
      onLookupRefused: () => this.#markAwaited(index),
      onRunsDropped: (runs) => {
        // The next start removes a file that is left behind.
        for (const run of runs) track(hosted, run.remove()).catch(() => {})
      },
      onDamage: () => this.damageCount++,
    })
    const hosted: HostedIndex = {
      index,
      highWatermark,
      inFlight: new Set(),
      busyRuns: new Set(),
      failures: new Map(),
      running: new Set(),
      steps: new ThresholdWaiters(clock, 0),
      stepCount: 0,
    }
    this.#hosted.set(index, hosted)
    log.setAppendListener(index)
    if (this.#loops.length === 0)
      this.#loops = TASKS.map(([name, concurrency]) => this.#loop(name, concurrency))
    this.#wake()
    return index
  }

  async close(index: KeyIndex): Promise<void> {
    const hosted = this.#hosted.get(index)
    if (hosted === undefined) return
    this.#hosted.delete(index)
    this.#awaited.delete(hosted)
    index.log.setAppendListener(null)
    hosted.steps.close()
    // Closing its inputs ends a merge. A load in flight opens the index once more.
    do await Promise.allSettled([...index.close().map((run) => run.close()), ...hosted.inFlight])
    while (hosted.inFlight.size > 0 || index.isOpen)
  }

  /**
   * Moves the index ahead of the others, and resolves after its next background step, or at the deadline.
   * @throws VltavaError KEY_INDEX_LOADING if the deadline has passed
   */
  async whenAdvanced(index: KeyIndex, deadlineMs: number): Promise<void> {
    const { clock } = this.#options.environment
    const hosted = this.#hosted.get(index)
    const waitMs = deadlineMs - clock.monotonicMs()
    if (hosted === undefined || waitMs <= 0) throw index.loadingError()
    this.#markAwaited(index)
    await hosted.steps.waitUntilReached(hosted.stepCount + 1, waitMs)
  }

  /**
   * Slows down a writer whose records arrive faster than the index takes them, which `isOutrun` reports. Resolves once the index has
   * reached the offset, when it is no longer outrun, or at the deadline. The index is not moved ahead of the others.
   */
  async whenCaughtUp(index: KeyIndex, offset: Offset, deadlineMs: number): Promise<void> {
    while (index.isOutrun && index.coveredBelow < offset && !this.#options.tasks.isStopped) {
      const hosted = this.#hosted.get(index)
      const waitMs = deadlineMs - this.#options.environment.clock.monotonicMs()
      if (hosted === undefined || waitMs <= 0) return
      await hosted.steps.waitUntilReached(hosted.stepCount + 1, waitMs)
    }
  }

  #markAwaited(index: KeyIndex): void {
    const hosted = this.#hosted.get(index)
    if (hosted !== undefined) this.#awaited.set(hosted, index.log.endOffsetWithQueued)
  }

  #wake(): void {
    for (const loop of this.#loops) loop.wake()
  }

  #loop(name: TaskName, concurrency: number): TaskLoop {
    const awaitedStepsMax = name === 'key-index-read' || name === 'key-index-write' ? AWAITED_STEPS_MAX : 0
    return this.#options.tasks.whenWoken({ name, onError: 'fatal' }, async () => {
      // A wake comes from within an append or a truncation, which must end first.
      await this.#yieldToIo()
      const due = [...this.#hosted.values()].filter((hosted) => this.#dueStep(hosted, name) !== null)
      await forEachConcurrently(due, concurrency, async (hosted) => {
        for (let i = 0; i < awaitedStepsMax; i++) {
          const awaited = this.#takeTurnOfAwaited(name)
          if (awaited === null) break
          await this.#serve(awaited, name)
        }
        await this.#serve(hosted, name)
      })
      return this.#hosted.size === 0 ? NEVER : CHECK_INTERVAL_MS
    })
  }

  /** The first awaited index with a due step, which moves to the end of the queue. On the way, it drops those that have caught up. */
  #takeTurnOfAwaited(name: TaskName): HostedIndex | null {
    for (const [hosted, offset] of this.#awaited) {
      const isReached = hosted.index.isCurrent || hosted.index.coveredBelow >= offset
      if (isReached) this.#awaited.delete(hosted)
      else if (this.#dueStep(hosted, name) !== null) {
        this.#awaited.delete(hosted)
        this.#awaited.set(hosted, offset)
        return hosted
      }
    }
    return null
  }

  async #serve(hosted: HostedIndex, name: TaskName): Promise<void> {
    const step = this.#dueStep(hosted, name)
    if (step === null) return
    await track(hosted, this.#runStep(hosted, name, step))
    // The read may have taken the budget's reserve, which the next index needs.
    if (name === 'key-index-read' && this.budget.isLow) await this.#serve(hosted, 'key-index-write')
  }

  #dueStep(hosted: HostedIndex, name: TaskName): Step | null {
    const { tasks, environment } = this.#options
    const failure = hosted.failures.get(name)
    if (tasks.isStopped || !this.#hosted.has(hosted.index) || hosted.running.has(name)) return null
    if (failure !== undefined && failure.retryAtMs > environment.clock.monotonicMs()) return null
    const step = this.#nextStep(hosted, name)
    if (step === null && failure !== undefined) setFailure(hosted, name, null)
    return step
  }

  #nextStep(hosted: HostedIndex, name: TaskName): Step | null {
    const { index } = hosted
    switch (name) {
      case 'key-index-read':
        return this.#nextRead(hosted)
      case 'key-index-write':
        return this.#isTailDue(index) && hasWrittenTail(index) ? () => writeTail(index) : null
      case 'key-index-merge':
        return this.#nextMerge(hosted, SMALL_RUN_TAILS * this.budget.runEntries)
      case 'key-index-rewrite':
        return this.#nextRewrite(hosted)
      case 'key-index-filter':
        return nextFilter(hosted)
    }
  }

  /**
   * An unreadable run goes to the index, which drops it if it still has it. Any other error delays the task, unless the revision has
   * changed.
   */
  async #runStep(hosted: HostedIndex, name: TaskName, step: Step): Promise<void> {
    const { index } = hosted
    const { revision } = index
    hosted.running.add(name)
    try {
      await step()
      setFailure(hosted, name, null)
    } catch (error) {
      if (error instanceof AssertionError) throw error
      if (error instanceof UnreadableRunError && (error.run.isClosed || index.runs.includes(error.run)))
        index.onReadError(error)
      else if (revision === index.revision) this.#onFailure(hosted, name, error)
    }
    hosted.running.delete(name)
    hosted.steps.advanceTo(++hosted.stepCount)
    this.#wake()
    // Reads from the tail cache would otherwise never yield.
    if (name === 'key-index-read') await this.#yieldToIo()
  }

  #onFailure(hosted: HostedIndex, name: TaskName, error: unknown): void {
    const { clock, log } = this.#options.environment
    const { topicId, partition } = hosted.index.log
    const count = (hosted.failures.get(name)?.count ?? 0) + 1
    if (count === STALLED_FAILURES) log.warn('key-index-stalled', { topicId, partition, task: name, error })
    // Clients see the reason, so it must not contain file paths.
    const reason =
      error instanceof VltavaError
        ? `${error.code}: ${ERRORS[error.code].message}`
        : `A file operation failed with ${fileErrorCodeOf(error) ?? 'an error'}.`
    const delayMs = name === 'key-index-rewrite' ? REWRITE_RETRY_MS : CHECK_INTERVAL_MS / 2
    setFailure(hosted, name, { reason, count, retryAtMs: clock.monotonicMs() + delayMs })
  }

  /**
   * Loads the index if it is not open, and otherwise reads the log into the tail. There is no step while the index has caught up
   * (`isCurrent`), has no memory, or needs records that are not on this disk.
   */
  #nextRead({ index }: HostedIndex): Step | null {
    const { localLogStartOffset, logStartOffset } = index.log
    if (!index.isOpen) return () => loadIndex(index)
    index.followLogStart()
    if (localLogStartOffset > logStartOffset || index.isCurrent || !index.hasSpace || !index.canContinue)
      return null
    return () => readLog(index)
  }

  #isTailDue(index: KeyIndex): boolean {
    const { budget } = this
    const { count, sizeBytes } = index.tail
    if (count >= budget.runEntries || index.tailLogBytes >= TAIL_LOG_MAX_BYTES) return true
    // A small tail waits for the memory of larger ones, because a file costs as much as thousands of entries.
    const isAtLeastAverage = sizeBytes * this.#hosted.size >= budget.tailBytes
    return budget.isLow && count >= RUN_ENTRIES_MIN && isAtLeastAverage
  }

  /** Merges only runs after the last busy one, while `#nextRewrite` takes those before the first. So the two never share a run. */
  #nextMerge(hosted: HostedIndex, entriesMax: number): Step | null {
    if (hosted.index.runs.length < 2) return null
    const runs = committedRuns(hosted)
    const inputs = planMerge(
      runs.slice(runs.findLastIndex((run) => hosted.busyRuns.has(run)) + 1),
      entriesMax,
    )
    return withBusyRuns(hosted, inputs, () => merge(hosted.index, inputs))
  }

  /**
   * Chooses the first that applies: rebuild the runs whose records compaction has changed, rewrite the oldest run if most of its records
   * are deleted, or merge runs of any size.
   */
  #nextRewrite(hosted: HostedIndex): Step | null {
    const { index, busyRuns } = hosted
    const { log } = index
    if (index.runs.length === 0) return null
    const committed = committedRuns(hosted)
    const firstBusy = committed.findIndex((run) => busyRuns.has(run))
    const runs = firstBusy < 0 ? committed : committed.slice(0, firstBusy)
    const compacted = planReindex(runs, log.compaction.level.cleanedBelow)
    const pace = { entriesMax: this.budget.runEntries, pause: () => this.#yieldToIo() }
    if (compacted.length > 0 && index.isCurrent)
      return withBusyRuns(hosted, compacted, () => reindex(index, compacted, pace))
    const deleted = runs
      .slice(0, 1)
      .filter((run) => run.header.endOffset > log.logStartOffset && isMostlyDeleted(run, log.logStartOffset))
    const inputs = deleted.length > 0 ? deleted : planMerge(runs, Number.POSITIVE_INFINITY)
    return withBusyRuns(hosted, inputs, () => merge(index, inputs))
  }

  #yieldToIo(): Promise<void> {
    return new Promise((resolve) => this.#options.environment.clock.afterPendingIo(resolve))
  }
}

function nextFilter({ index }: HostedIndex): Step | null {
  const run = index.runs.findLast(({ wantsFilter }) => wantsFilter)
  return run === undefined ? null : () => run.loadFilter()
}

/** The runs below the high watermark. Only they are merged, so that an ordinary truncation never drops a large run. */
function committedRuns({ index, highWatermark }: HostedIndex): readonly RunFile[] {
  const committedBelow = highWatermark()
  return index.runs.filter(({ header }) => header.endOffset <= committedBelow)
}

function hasWrittenTail({ tail, log }: KeyIndex): boolean {
  return Math.min(tail.endOffset, log.logEndOffset) > tail.startOffset
}

function withBusyRuns({ busyRuns }: HostedIndex, runs: readonly RunFile[], step: Step): Step | null {
  if (runs.length === 0) return null
  return () => {
    for (const run of runs) busyRuns.add(run)
    return step().finally(() => {
      for (const run of runs) busyRuns.delete(run)
    })
  }
}

function setFailure({ index, failures }: HostedIndex, name: TaskName, failure: IndexFailure | null): void {
  if (failure === null) failures.delete(name)
  else failures.set(name, failure)
  index.problem = (failures.get('key-index-read') ?? failures.get('key-index-write'))?.reason ?? null
}

function track({ inFlight }: HostedIndex, work: Promise<void>): Promise<void> {
  const tracked = work.finally(() => inFlight.delete(tracked))
  inFlight.add(tracked)
  return tracked
}

const READ_BYTES = 512 * 1024

/** Opens the index with the runs on disk that still match the log, and deletes all other run files. */
async function loadIndex(index: KeyIndex): Promise<void> {
  const { context, log } = index
  const { fileSystem, directory, random } = context
  const found: RunFile[] = []
  try {
    for (const { name } of await fileSystem.list(directory)) {
      const runId = runIdOfFile(name)
      if (runId === null) continue
      const path = joinPath(directory, name)
      const run = name.endsWith(UNFINISHED_RUN_SUFFIX) ? null : await RunFile.open(context, path, runId)
      if (run === null) await removeIfPresent(fileSystem, path)
      else found.push(run)
    }
  } catch (error) {
    for (const run of found) await run.close()
    throw error
  }
  const runs = selectRuns(found, {
    logStartOffset: log.logStartOffset,
    logEndOffset: index.unchangedBelow,
    epochs: log.epochs,
  })
  index.open(
    runs,
    keyHasher(runs[0]?.header.seed ?? Array.from({ length: HASH_SEED_WORDS }, () => random.u32() | 0)),
  )
  for (const run of found) if (!runs.includes(run)) await run.remove()
}

/** Brings the tail one read closer to the end of the log. */
async function readLog(index: KeyIndex): Promise<void> {
  index.followLogStart()
  const { log, tail, revision } = index
  if (tail.endOffset < log.logEndOffset) {
    const parts = await readFrom(index, tail.endOffset)
    if (revision !== index.revision) return
    for (const batches of parts) index.add(batches)
    log.context.readBuffers.recycle(parts)
  }
  if (tail.endOffset >= log.logEndOffset) index.addQueued()
}

/** Writes the tail as a run. It leaves out queued appends: if their write fails, other records get their offsets in the same epoch. */
async function writeTail(index: KeyIndex): Promise<void> {
  const { log, tail, revision } = index
  const run = await toRun(index, tail, Math.min(tail.endOffset, log.logEndOffset), 0)
  if (revision === index.revision) index.addRun(run)
  else await run.remove()
}

async function merge(index: KeyIndex, runs: readonly RunFile[]): Promise<void> {
  index.replaceRuns(runs, [await mergeRuns(index.context, runs, index.log.logStartOffset)])
}

/**
 * Builds the oldest runs again from the log, without the records that compaction has removed. The old runs serve lookups meanwhile. It
 * fills a tail of its own, writes that as a run whenever it is full, and merges the new runs as they accumulate.
 */
async function reindex(
  index: KeyIndex,
  old: readonly RunFile[],
  pace: { readonly entriesMax: number; pause(): Promise<void> },
): Promise<void> {
  const { log, context, hasher } = index
  const { endOffset } = old.at(-1)!.header
  const cleanedBelow = Math.min(endOffset, log.compaction.level.cleanedBelow)
  const tail = new KeyTail(log.logStartOffset)
  const target = { tail, hasher, cpu: context.cpu, entriesMax: pace.entriesMax }
  const built: RunFile[] = []
  const isObsolete = (): boolean => old.some((run) => run.isClosed)
  try {
    while (tail.startOffset < endOffset) {
      const parts = await readFrom(index, tail.endOffset)
      for (const batches of parts) indexBatches(batches, target)
      log.context.readBuffers.recycle(parts)
      await pace.pause()
      if (isObsolete()) return
      if (hasSpace(target) && tail.endOffset < endOffset) continue
      built.push(await toRun(index, tail, Math.min(tail.endOffset, endOffset), cleanedBelow))
      tail.removeBelow(built.at(-1)!.header.endOffset)
      const inputs = planMerge(built, Number.POSITIVE_INFINITY)
      if (inputs.length === 0) continue
      built.splice(built.indexOf(inputs[0]!), inputs.length, await mergeRuns(context, inputs, 0))
      await Promise.all(inputs.map((run) => run.remove()))
    }
    index.replaceRuns(old, built.splice(0))
  } finally {
    await Promise.all(built.map((run) => run.remove()))
  }
}

async function readFrom({ log }: KeyIndex, offset: Offset): Promise<Uint8Array[]> {
  const parts = await log.read({
    offset,
    endOffset: log.logEndOffset,
    maxBytes: READ_BYTES,
    atLeastOneBatch: true,
  })
  if (parts.length === 0)
    throw new VltavaError('OFFSET_NOT_AVAILABLE', `Offset ${offset} cannot be read yet.`)
  return parts
}

function toRun(
  { context, log, hasher }: KeyIndex,
  tail: KeyTail,
  endOffset: Offset,
  cleanedBelow: Offset,
): Promise<RunFile> {
  const leaderEpoch = log.epochs.epochAt(endOffset - 1)
  const description = {
    startOffset: tail.startOffset,
    endOffset,
    leaderEpoch,
    cleanedBelow,
    seed: hasher.seed,
  }
  return writeSortedRun(context, description, tail.sortedBelow(endOffset))
}
