// Runs a broker's background tasks on its logs: scrubbing for corruption, repair, retention, compaction, the removal of erased keys, and
// checkpoints. A *forced recovery* is an operator's restart of the cluster from the metadata that is left, which may be outdated.

import { AssertionError } from '../../base/assert.ts'
import type { TaskRun } from '../../base/async/task-scope.ts'
import { LogScrub } from '../../io/storage/partition-log/log-scrub.ts'
import type { TopicId } from '../../model/ids.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { AuthorizingRouter } from '../../security/acl/native-policy.ts'
import type { RemoteReads } from '../object-storage/reads/remote-reads.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import { ClockCheck, VoterClockReader } from './clock-check.ts'
import { CompactionPeers } from './compaction-peers.ts'
import { LetterEraser } from './letter-eraser.ts'
import { LogCleaner } from './log-cleaner.ts'
import { LogEraser } from './log-eraser.ts'
import { logProblems } from './log-problems.ts'
import { addRecordLossHandlers } from './record-loss.ts'
import { ReplicaRepairer } from './replica-repairer.ts'
import { RetentionCheck, type RetentionFeatures } from './retention-check.ts'

export class LogMaintenance {
  readonly clockCheck: ClockCheck
  /** Reads the controllers' clocks, with which `clockCheck` decides whether this broker's clock may be trusted for deletions. */
  readonly voterClockReader: VoterClockReader
  /** Finds out how far the other replicas have compacted, which limits the removal of tombstones. */
  readonly compactionPeers: CompactionPeers
  /** Rewrites segments without the records of erased keys. */
  readonly eraser: LogEraser
  /** Removes the copies of erased records in other topics: dead letters and their replays. */
  readonly letters: LetterEraser
  readonly #context: HostingContext
  readonly #repairer: ReplicaRepairer
  readonly #scrub: LogScrub
  readonly #retention: RetentionCheck
  readonly #cleaner: LogCleaner
  /** When this directory was first used after a forced recovery; 0 if it has no logs from before one. */
  readonly #firstRunAtMs: number
  /**
   * The topics that had logs at startup. Only their logs can be reported as unknown to the metadata after a forced recovery, because a
   * later log may exist before this broker publishes the metadata with its topic.
   */
  readonly #startupTopics: ReadonlySet<TopicId>

  /** @param features lets queues limit what retention deletes, and lets tiering apply the retention of its partitions. */
  constructor(context: HostingContext, remoteReads: RemoteReads, features: RetentionFeatures) {
    const { environment, settings, registry, directory } = context
    this.#context = context
    const { recovery } = directory
    // The stage `unsorted` means that this is that first run: the logs from before the recovery have yet to be sorted out.
    this.#firstRunAtMs =
      recovery?.stage === 'unsorted' ? environment.clock.wallMs() : (recovery?.sortedAtMs ?? 0)
    this.#startupTopics = new Set(directory.partitions().map(({ topicId }) => topicId))
    this.#repairer = new ReplicaRepairer(context, remoteReads)
    this.#scrub = new LogScrub(environment.clock, environment.log, settings.scrub, () =>
      Array.from(registry.hostedPartitions, ({ log }) => log),
    )
    this.voterClockReader = new VoterClockReader(context)
    this.clockCheck = new ClockCheck(context, this.voterClockReader)
    const { clockCheck } = this
    const isHeld = (): boolean => this.#isCleanupHeld
    this.#retention = new RetentionCheck(context, { ...features, clockCheck, isHeld })
    this.compactionPeers = new CompactionPeers(context)
    this.eraser = new LogEraser(context, clockCheck)
    this.letters = new LetterEraser(context, () => this.#cleaner.eraseNow())
    const { compactionPeers: peers, eraser, letters } = this
    this.#cleaner = new LogCleaner(context, { clockCheck, isHeld, peers, eraser, letters })
  }

  addHandlers(router: AuthorizingRouter): void {
    addRecordLossHandlers(router, this.#context, this.#repairer)
  }

  memory(): { readonly compaction: MemoryUse } {
    return { compaction: this.#cleaner.memory }
  }

  *problems(): Iterable<NodeFinding> {
    yield* logProblems(this.#context, this.#scrub, this.#startupTopics)
    yield* this.eraser.problems()
    if (!this.#isCleanupHeld) return
    yield {
      code: 'cleanup-held',
      message:
        'Retention and compaction wait, because the forced recovery may have brought back outdated topic configs',
      advice:
        'Check the retention and the cleanup policy of every topic. Both resume after recovery.cleanup.hold.ms, which you can raise or lower.',
    }
  }

  start(): void {
    const { tasks, settings } = this.#context
    this.#retention.start()
    this.#repairer.wake()
    tasks.every(
      { name: 'log-checkpoint', onError: 'fatal' },
      () => settings.checkpointIntervalMs,
      (run) => checkpointLogs(this.#context, run),
    )
    tasks.spawn({ name: 'log-scrub', onError: 'fatal' }, (run) => {
      // The scrubber logs the outcome of each pass itself, so `skip` keeps this run from counting as a success of the task.
      run.skip()
      return this.#scrub.run()
    })
  }

  /** Call it when corruption was found, or may have become repairable. */
  startRepair(): void {
    this.#repairer.wake()
  }

  onImage(): void {
    if (this.#context.registry.damagedLogs.length > 0) this.startRepair()
    this.#cleaner.partitionsChanged()
  }

  settingsChanged(): void {
    this.#retention.settingsChanged()
    this.#cleaner.settingsChanged()
  }

  stop(): void {
    this.#scrub.stop()
  }

  /** Call after `stop`. Waits for the work in flight, so that no older checkpoint can overwrite this one. */
  async writeLastCheckpoint(): Promise<void> {
    await this.#context.tasks.stop()
    await checkpointLogs(this.#context)
  }

  /**
   * Whether retention and compaction are suspended, as they are for a while after a forced recovery. The recovered metadata may have missed
   * a longer retention, so an operator gets time to check the configs.
   */
  get #isCleanupHeld(): boolean {
    const { environment, settings, registry } = this.#context
    const { recovery } = registry.appliedImage
    if (recovery === undefined || settings.recoveryCleanupHoldMs === 0) return false
    const sinceMs = Math.max(recovery.atMs, this.#firstRunAtMs)
    return environment.clock.wallMs() < sinceMs + settings.recoveryCleanupHoldMs
  }
}

/**
 * Stores the high watermarks and the producer state. It also removes the saved tails of deleted topics: the files into which a follower has
 * copied records before it truncated them. Rejects only after a failed assertion.
 */
async function checkpointLogs(
  { directory, environment, settings, registry }: HostingContext,
  run?: TaskRun,
): Promise<void> {
  // A follower lowers its high watermark only when its truncation has ended, so meanwhile that can be above the log end.
  const highWatermarks = new Map(
    [...registry.hostedPartitions].map(({ key, highWatermark, log }) => [
      key,
      Math.min(highWatermark, log.logEndOffset),
    ]),
  )
  try {
    await directory.checkpoint(highWatermarks)
    for (const { log } of [...registry.hostedPartitions])
      await log.producers.checkpoint(settings.producerIdExpirationMs)
    await directory.topicDirectories.savedTails.prune((topicId) =>
      registry.appliedImage.deletedTopics.has(topicId),
    )
  } catch (error) {
    if (error instanceof AssertionError) throw error
    run?.recordFailure(error)
    environment.log.error('checkpoint-failed', { error })
  }
}
