// Runs a broker's background tasks on its logs: scrubbing for corruption, repair, retention, compaction and checkpoints.

import type { LogDirectory } from '../../io/storage/log-directory.ts'
import { LogScrub } from '../../io/storage/partition-log/log-scrub.ts'
import type { TopicId } from '../../model/ids.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { AuthorizingRouter } from '../../security/acl/native-policy.ts'
import { type ControllerAddress, knownControllers } from '../cluster/controller-channel.ts'
import { VoterClockReader } from '../cluster/voter-clock-reader.ts'
import type { BrokerSettings, ConnectPeer } from '../common/broker-environment.ts'
import { checkpointLogs, startCheckpoints } from './checkpointer.ts'
import { ClockCheck } from './clock-check.ts'
import { CompactionPeers } from './compaction-peers.ts'
import { LetterEraser } from './letter-eraser.ts'
import { LogCleaner } from './log-cleaner.ts'
import { LogEraser } from './log-eraser.ts'
import { logProblems, savedTailProblems, unusedLogProblems } from './log-problems.ts'
import { addRecordLossHandlers, type RecordLossOptions } from './record-loss.ts'
import { ReplicaRepairer } from './replica-repairer.ts'
import { RetentionCheck, type RetentionCheckOptions } from './retention-check.ts'

export interface LogMaintenanceOptions
  extends RecordLossOptions,
    Pick<RetentionCheckOptions, 'requestTieredRetention' | 'queueRetention'> {
  readonly settings: BrokerSettings
  readonly connectPeer: ConnectPeer
  readonly directory: LogDirectory
  readonly voters: readonly Omit<ControllerAddress, 'isVoter'>[]
}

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
  readonly #options: LogMaintenanceOptions
  readonly #repairer: ReplicaRepairer
  readonly #scrub: LogScrub
  readonly #retention: RetentionCheck
  readonly #cleaner: LogCleaner
  /** When this directory was first used after a forced recovery; 0 if it has no logs from before one. */
  readonly #firstRunAtMs: number
  readonly #startupTopics: ReadonlySet<TopicId>

  constructor(options: LogMaintenanceOptions) {
    const { environment, settings, registry, voters } = options
    this.#options = options
    const { recovery } = options.directory
    // The stage `unsorted` means that this is that first run: the logs from before the recovery have yet to be sorted out.
    this.#firstRunAtMs =
      recovery?.stage === 'unsorted' ? environment.clock.wallMs() : (recovery?.sortedAtMs ?? 0)
    this.#startupTopics = new Set(options.directory.partitions().map(({ topicId }) => topicId))
    this.#repairer = new ReplicaRepairer(options)
    this.#scrub = new LogScrub({
      ...environment,
      settings: settings.scrub,
      logs: () => Array.from(registry.hostedPartitions, ({ log }) => log),
    })
    this.voterClockReader = new VoterClockReader({
      ...options,
      clock: environment.clock,
      controllers: () => knownControllers(voters, registry.appliedImage),
    })
    const clockCheck = new ClockCheck({ environment, registry, voterClockReader: this.voterClockReader })
    this.clockCheck = clockCheck
    const isHeld = (): boolean => this.#isCleanupHeld
    this.#retention = new RetentionCheck({ ...options, clockCheck, isHeld })
    const peers = new CompactionPeers(options)
    this.compactionPeers = peers
    const cleaning = { ...options, settings: settings.cleaner, clockCheck }
    this.eraser = new LogEraser(cleaning)
    this.letters = new LetterEraser({ ...cleaning, onUrgent: () => this.#cleaner.eraseNow() })
    this.#cleaner = new LogCleaner({ ...cleaning, peers, isHeld, eraser: this.eraser, letters: this.letters })
  }

  addHandlers(router: AuthorizingRouter): void {
    addRecordLossHandlers(router, this.#options, this.#repairer)
  }

  memory(): { readonly compaction: MemoryUse } {
    return { compaction: this.#cleaner.memory }
  }

  *problems(): Iterable<NodeFinding> {
    yield* logProblems(this.#options.identity.nodeId, this.#options.registry, this.#scrub)
    yield* unusedLogProblems(this.#options.identity.nodeId, this.#options, this.#startupTopics)
    yield* savedTailProblems(this.#options.identity.nodeId, this.#options)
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
    const { tasks } = this.#options
    this.#retention.start()
    this.#repairer.wake()
    startCheckpoints(tasks, this.#options)
    tasks.spawn({ name: 'log-scrub', onError: 'fatal' }, (run) => {
      // The scrubber logs the outcome of each pass itself.
      run.skip()
      return this.#scrub.run()
    })
  }

  /** Call it when corruption was found, or may have become repairable. */
  startRepair(): void {
    this.#repairer.wake()
  }

  onImage(): void {
    if (this.#options.registry.damagedLogs.length > 0) this.startRepair()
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
    await this.#options.tasks.stop()
    await checkpointLogs(this.#options)
  }

  /**
   * Whether retention and compaction are suspended, as they are for a while after a forced recovery. The recovered metadata may have missed
   * a longer retention, so an operator gets time to check the configs.
   */
  get #isCleanupHeld(): boolean {
    const { environment, settings, registry } = this.#options
    const { recovery } = registry.appliedImage
    if (recovery === undefined || settings.recoveryCleanupHoldMs === 0) return false
    const sinceMs = Math.max(recovery.atMs, this.#firstRunAtMs)
    return environment.clock.wallMs() < sinceMs + settings.recoveryCleanupHoldMs
  }
}
