// Runs a broker's background tasks on its logs: scrubbing for corruption, repair, retention and compaction.
import type { MemoryUse } from '../../model/memory-budgets.ts'
import { LogScrub } from '../../storage/upkeep/log-scrub.ts'
import { type ControllerAddress, knownControllers } from '../cluster/controller-channel.ts'
import { VoterClockReader } from '../cluster/voter-clock-reader.ts'
import type { BrokerSettings, ConnectPeer } from '../common/broker-environment.ts'
import { ClockCheck } from './clock-check.ts'
import { CompactionPeers } from './compaction-peers.ts'
import { LogCleaner } from './log-cleaner.ts'
import { ReplicaRepairer, type ReplicaRepairerOptions } from './replica-repairer.ts'
import { RetentionCheck, type RetentionCheckOptions } from './retention-check.ts'

export interface LogMaintenanceOptions
  extends ReplicaRepairerOptions,
    Pick<RetentionCheckOptions, 'requestTieredRetention'> {
  readonly settings: BrokerSettings
  readonly connectPeer: ConnectPeer
  readonly voters: readonly Omit<ControllerAddress, 'isVoter'>[]
}

export class LogMaintenance {
  readonly clockCheck: ClockCheck
  readonly voterClockReader: VoterClockReader
  readonly compactionPeers: CompactionPeers
  readonly #repairer: ReplicaRepairer
  readonly #scrub: LogScrub
  readonly #retention: RetentionCheck
  readonly #cleaner: LogCleaner

  constructor(options: LogMaintenanceOptions) {
    const { environment, settings, registry, voters } = options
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
    this.#retention = new RetentionCheck({ ...options, clockCheck })
    const peers = new CompactionPeers(options)
    this.compactionPeers = peers
    this.#cleaner = new LogCleaner({ environment, settings: settings.cleaner, registry, clockCheck, peers })
  }

  get compactionMemory(): MemoryUse {
    return this.#cleaner.memory
  }

  async run(): Promise<void> {
    this.#retention.start()
    await Promise.all([this.#repairer.run(), this.#scrub.run()])
  }

  /** Call it when corruption was found, or may have become repairable. */
  startRepair(): void {
    this.#repairer.wake()
  }

  partitionsChanged(): void {
    this.#cleaner.partitionsChanged()
  }

  settingsChanged(): void {
    this.#retention.settingsChanged()
    this.#cleaner.settingsChanged()
  }

  async stop(): Promise<void> {
    this.#repairer.stop()
    this.#scrub.stop()
    this.voterClockReader.stop()
    await this.#retention.stop()
    await this.#cleaner.stop()
  }
}
