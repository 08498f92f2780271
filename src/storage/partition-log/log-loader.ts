// Loads a log from its directory (Kafka: LogLoader): finishes operations that a crash interrupted, recovers the active segment,
// and reconciles the state files with the segments.

import type { Log } from '../../base/log.ts'
import { type EpochEntry, EpochHistory } from '../../log/epoch-history.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { decodeEpochs, encodeEpochs, LeaderEpochsFile } from '../append/leader-epochs-file.ts'
import { LogProducers } from '../append/log-producers.ts'
import { PRODUCER_STATE_FILE, PRODUCER_STATE_VERSION } from '../append/producer-snapshot.ts'
import { AtomicFile } from '../files/atomic-file.ts'
import { joinPath } from '../files/file-system.ts'
import { CorruptLogError, scanBatches } from '../segment/batch-scan.ts'
import { LocalLog } from '../segment/local-log.ts'
import { findLogFiles } from '../segment/segment-files.ts'
import { type RecoveredSegment } from '../segment/segment-recovery.ts'
import { recoverSwaps } from '../segment/segment-swap.ts'
import { COMPACTION_FILE, COMPACTION_VERSION, CompactionState } from '../upkeep/compaction-state.ts'
import { DamageFile, type StoredDamage } from '../upkeep/damaged-ranges.ts'
import { type FoundDamage, findDamage, rangeOf } from '../upkeep/log-health.ts'
import { type LogEnvironment, PartitionLog, type PartitionLogOptions } from './partition-log.ts'
import { replayState } from './state-replay.ts'

export interface OpenLogOptions extends PartitionLogOptions {
  /** The log directory, which must exist. Unknown files in it are left alone. */
  readonly path: string
  /** All records below this offset were flushed; 0 if unknown. */
  readonly recoveryPoint: Offset
  /** Whether to open a corrupt log, to be repaired from another replica. False for the metadata log, which has no repair. */
  readonly toleratesDamage: boolean
  /** Whether to track idempotent producers. Default true; false for the metadata log. */
  readonly hasProducers?: boolean
  /** Whether the log was closed cleanly, so that it ends at the recovery point. */
  readonly endIsKnown: boolean
}

const EPOCHS_VERSION = 1

/**
 * Opens a log, or creates an empty one if the directory has no segments. Corruption is reported through its `health`.
 * @throws CorruptLogError, with nothing changed, if possibly acknowledged records are corrupt and that is not tolerated or leaves
 * nothing to open. VltavaError UNSUPPORTED_VERSION if a newer release wrote the directory.
 */
export async function openLog(environment: LogEnvironment, options: OpenLogOptions): Promise<PartitionLog> {
  return new LogLoader(environment, options).load()
}

class LogLoader {
  readonly #environment: LogEnvironment
  readonly #options: OpenLogOptions
  readonly #log: Log
  readonly #epochsFile: AtomicFile
  readonly #damageFile: DamageFile

  constructor(environment: LogEnvironment, options: OpenLogOptions) {
    const { fileSystem, cpu } = environment
    const { topicId, partition, path } = options
    this.#environment = environment
    this.#options = options
    this.#log = environment.log.child({ topicId, partition })
    this.#epochsFile = this.#atomicFile('leader-epochs', EPOCHS_VERSION)
    this.#damageFile = new DamageFile({ fileSystem, cpu, log: this.#log, directory: path })
  }

  async load(): Promise<PartitionLog> {
    const names = await this.#fileNames()
    const marks = await this.#readCompaction(names)
    const segments = this.#findSegments(names)
    const log = await this.#recover(segments, marks, names)
    try {
      await replayState(log.producers.manager, log, segments)
      return log
    } catch (error) {
      await log.close({ flush: false })
      throw error
    }
  }

  async #recover(
    segments: LocalLog,
    marks: CompactionState,
    names: readonly string[],
  ): Promise<PartitionLog> {
    await segments.open()
    try {
      const storedEpochs = await this.#readEpochs()
      const known = await this.#damageFile.read()
      let { tailDropped } = known
      const recovered = await segments.recover({
        recoveryPoint: this.#options.recoveryPoint,
        epochs: storedEpochs === null ? null : new EpochHistory(storedEpochs),
        cpu: this.#environment.cpu,
        toleratesDamage: this.#options.toleratesDamage,
        beforeCut: async () => {
          if (!this.#reportsCuts) return
          tailDropped = true
          // Persist this first, because the truncation leaves no trace.
          await this.#damageFile.write({ ...known, tailDropped })
        },
      })
      this.#report(recovered)
      const startOffset = Math.max(segments.first.baseOffset, this.#options.logStart.offset)
      if (startOffset > recovered.endOffset) {
        // The remaining records are all deleted ones; those above the log start were never flushed.
        this.#log.warn('log-lost-above-start', { startOffset, logEndOffset: recovered.endOffset })
        await segments.restartAt(startOffset)
      }
      const epochs = await this.#settleEpochs(segments, storedEpochs, startOffset)
      await marks.settle(recovered.endOffset)
      const damage = await this.#settleDamage(segments, {
        epochs,
        recovered,
        startOffset,
        known: { ...known, tailDropped },
      })
      if (recovered.isEndLost) await segments.rollCorrupt()
      const { droppedTail } = recovered
      const { hasProducers = true } = this.#options
      const producers = new LogProducers(this.#environment.producerBudget, {
        segments,
        epochs: epochs.view,
        clock: this.#environment.clock,
        file: hasProducers ? this.#atomicFile(PRODUCER_STATE_FILE, PRODUCER_STATE_VERSION) : null,
        hasFile: names.includes(PRODUCER_STATE_FILE),
      })
      const loaded = { segments, epochs, producers, marks, startOffset, damage, droppedTail }
      return new PartitionLog(this.#environment, this.#options, loaded)
    } catch (error) {
      await segments.close()
      throw error
    }
  }

  /** Not after a clean shutdown, which loses nothing, nor for the metadata log, which has no ISR. */
  get #reportsCuts(): boolean {
    return this.#options.toleratesDamage && !this.#options.endIsKnown
  }

  /** Collects the corruption found by recovery, and re-verifies the segments that were corrupt before. */
  async #settleDamage(
    segments: LocalLog,
    opened: {
      readonly epochs: LeaderEpochsFile
      readonly recovered: RecoveredSegment
      readonly startOffset: Offset
      readonly known: StoredDamage
    },
  ): Promise<FoundDamage> {
    const { epochs, recovered, startOffset, known } = opened
    const { tailDropped } = known
    const { cpu } = this.#environment
    const { active } = segments
    const found = recovered.damages.map((damage) => rangeOf(active, damage))
    const endLost = known.endLost || (recovered.isEndLost && !this.#options.endIsKnown)
    for (const segment of segments.all) {
      const isKnown = known.ranges.some(([offset]) => segments.floor(offset) === segment)
      if (!isKnown || (segment === active && found.length > 0)) continue
      found.push(...(await findDamage(segment, { cpu, epochs: epochs.view })))
    }
    // Keep ranges below the log start offset if they are in its segment: reads must still skip them.
    const firstBase = segments.floor(startOffset)?.baseOffset ?? startOffset
    const ranges = found.filter(({ endOffset }) => endOffset > firstBase)
    ranges.sort((a, b) => a.offset - b.offset)
    const stored = ranges.map((one) => [one.offset, one.endOffset] as const)
    await this.#damageFile.write({ ranges: stored, endLost, tailDropped })
    return { file: this.#damageFile, ranges, endLost, tailDropped }
  }

  #atomicFile(format: string, version: number): AtomicFile {
    const { fileSystem, cpu } = this.#environment
    return new AtomicFile({ fileSystem, cpu, path: joinPath(this.#options.path, format), format, version })
  }

  /** Lists the log directory, after completing or rolling back an interrupted compaction. */
  async #fileNames(): Promise<readonly string[]> {
    const { fileSystem } = this.#environment
    const { path } = this.#options
    const list = async (): Promise<string[]> =>
      (await fileSystem.list(path)).filter(({ isDirectory }) => !isDirectory).map(({ name }) => name)
    const names = await list()
    const changed = await recoverSwaps(fileSystem, { directory: path, names })
    return changed ? list() : names
  }

  async #readCompaction(names: readonly string[]): Promise<CompactionState> {
    const file = this.#atomicFile(COMPACTION_FILE, COMPACTION_VERSION)
    // Most logs have no such file; skipping the read speeds up a startup with thousands of logs.
    return names.includes(COMPACTION_FILE)
      ? CompactionState.load(file, this.#log)
      : CompactionState.none(file)
  }

  #findSegments(names: readonly string[]): LocalLog {
    const { fileSystem, cache, cpu, failure, removals } = this.#environment
    const { path, recoveryPoint, logStart, settings } = this.#options
    const { baseOffsets, leftovers } = findLogFiles(names, { path, startOffset: logStart.offset })
    if (baseOffsets.length === 0 && recoveryPoint > 0) {
      const reason = `there is no segment, but all below offset ${recoveryPoint} had been flushed`
      throw new CorruptLogError(path, { position: 0, offset: 0 }, reason)
    }
    const { indexIntervalBytes } = settings
    const context = {
      fileSystem,
      cache,
      cpu,
      failure,
      removals,
      directory: path,
      log: this.#log,
      indexIntervalBytes,
    }
    // Without segments the log is new, or a crash interrupted a full truncation.
    const segments = new LocalLog(context, baseOffsets.length === 0 ? [logStart.offset] : baseOffsets)
    segments.removeFilesLater(leftovers, 0)
    return segments
  }

  /** @returns null if the file is absent or corrupt; the epochs can be rebuilt from the batches. */
  async #readEpochs(): Promise<EpochEntry[] | null> {
    const content = await this.#epochsFile.read()
    const { path } = this.#epochsFile
    switch (content.status) {
      case 'absent':
        return null
      case 'newer':
        throw new VltavaError(
          'UNSUPPORTED_VERSION',
          `${path} has format version ${content.version}; this release reads up to ${EPOCHS_VERSION}. ` +
            'Start the release that wrote it or a later one.',
        )
      case 'damaged':
        this.#log.warn('leader-epochs-damaged', { path, reason: content.reason })
        return null
      case 'ok':
        return decodeEpochs(content.data)
    }
  }

  #report({ droppedTail }: RecoveredSegment): void {
    if (droppedTail === null) return
    const { offset, bytes, reason } = droppedTail
    this.#log.info('log-tail-truncated', {
      bytes,
      offset,
      reason: 'unacknowledged tail',
      found: reason,
    })
  }

  /** Rebuilds the epochs if their file is lost, and drops those outside the log. */
  async #settleEpochs(
    segments: LocalLog,
    stored: EpochEntry[] | null,
    startOffset: Offset,
  ): Promise<LeaderEpochsFile> {
    const entries = stored ?? (await this.#epochsOfBatches(segments))
    const history = new EpochHistory(entries)
    history.truncateFromStart(startOffset)
    history.truncateFromEnd(segments.active.endOffset)
    const isLost = stored === null && history.entries.length > 0
    if (isLost || !sameEntries(history.entries, entries)) {
      await this.#epochsFile.write(encodeEpochs(history.entries))
    }
    return new LeaderEpochsFile(this.#epochsFile, history.entries)
  }

  /** Rebuilds the leader epochs from the headers of all batches. */
  async #epochsOfBatches(segments: LocalLog): Promise<EpochEntry[]> {
    const entries: EpochEntry[] = []
    for (const segment of segments.all) {
      if (segment.endOffset === segment.baseOffset) continue
      await segment.use(async (open) => {
        const { end, damage } = await scanBatches({
          handle: open.handle,
          start: { position: 0, offset: segment.baseOffset, leaderEpoch: entries.at(-1)?.epoch ?? -1 },
          endPosition: open.sizeBytes,
          wholeBatches: false,
          visit({ leaderEpoch, baseOffset }) {
            if (leaderEpoch > (entries.at(-1)?.epoch ?? -1))
              entries.push({ epoch: leaderEpoch, startOffset: baseOffset })
            return undefined
          },
        })
        if (damage !== null) throw new CorruptLogError(open.path, end, damage)
      })
    }
    if (entries.length > 0) this.#log.info('leader-epochs-rebuilt', { epochs: entries.length })
    return entries
  }
}

function sameEntries(a: readonly EpochEntry[], b: readonly EpochEntry[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ epoch, startOffset }, i) => epoch === b[i]!.epoch && startOffset === b[i]!.startOffset)
  )
}
