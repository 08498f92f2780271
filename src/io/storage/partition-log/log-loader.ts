// Loads a log from its directory (Kafka: LogLoader): finishes operations that a crash interrupted, recovers the active segment,
// and reconciles the state files with the segments.
//
// Two flags about the log's end are stored with its corrupt ranges. `tailDropped`: recovery has cut off the end after an unclean stop.
// `endLost`: after such a stop, the active segment was corrupt up to the end of its file. The recovery of the journal can set both too.

import type { Log } from '../../../base/log.ts'
import { type EpochEntry, EpochHistory } from '../../../core/log/epoch-history.ts'
import { wholeLogStart } from '../../../core/log/remote-part.ts'
import type { Offset } from '../../../model/ids.ts'
import { ARRIVALS_FILE, ARRIVALS_VERSION, ArrivalsFile } from '../append/arrivals-file.ts'
import { decodeEpochs, encodeEpochs, LeaderEpochsFile } from '../append/leader-epochs-file.ts'
import { LogProducers } from '../append/log-producers.ts'
import { PRODUCER_STATE_FILE, PRODUCER_STATE_VERSION } from '../append/producer-snapshot.ts'
import { SEGMENT_TIMES_FILE, SEGMENT_TIMES_VERSION, SegmentTimes } from '../append/segment-times.ts'
import { TRANSACTIONS_FLAG_FILE, TransactionsFlag } from '../append/transactions-flag.ts'
import { AtomicFile } from '../files/atomic-file.ts'
import { joinPath } from '../files/file-system.ts'
import { CorruptLogError, scanBatches } from '../segment/batch-scan.ts'
import { LocalLog } from '../segment/local-log.ts'
import { findLogFiles } from '../segment/segment-files.ts'
import type { RecoveredSegment } from '../segment/segment-recovery.ts'
import { recoverSwaps } from '../segment/segment-swap.ts'
import { COMPACTION_FILE, COMPACTION_VERSION, CompactionState } from '../upkeep/compaction-state.ts'
import { CorruptRangesFile, NO_CORRUPTION, type StoredCorruption } from '../upkeep/corrupt-ranges.ts'
import {
  findCorruption,
  type PersistedCorruptionState,
  toCorruptRange,
} from '../upkeep/log-corruption-tracker.ts'
import { type LogEnvironment, PartitionLog, type PartitionLogOptions } from './partition-log.ts'
import { replayState } from './state-replay.ts'

export interface OpenLogOptions extends PartitionLogOptions {
  /** The log directory, which must exist. Unknown files in it are left alone. */
  readonly path: string
  /** All records below this offset were flushed; 0 if unknown. */
  readonly recoveryPoint: Offset
  /** Whether to open a corrupt log, to be repaired from another replica. False for the metadata log, which has no repair. */
  readonly toleratesCorruption: boolean
  /** Whether to track idempotent producers. Default true; false for the metadata log. */
  readonly hasProducers?: boolean
  /** Whether the log was closed cleanly, so that it ends at the recovery point. */
  readonly wasClosedCleanly: boolean
}

const EPOCHS_VERSION = 1

const NEW_SEGMENT: RecoveredSegment = {
  endOffset: 0,
  recoveryTruncation: null,
  corruptions: [],
  isCorruptToEndOfFile: false,
}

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
  readonly #corruptRangesFile: CorruptRangesFile

  constructor(environment: LogEnvironment, options: OpenLogOptions) {
    const { fileSystem, cpu } = environment
    const { topicId, partition, path } = options
    this.#environment = environment
    this.#options = options
    this.#log = environment.log.child({ topicId, partition })
    this.#epochsFile = this.#atomicFile('leader-epochs', EPOCHS_VERSION)
    this.#corruptRangesFile = new CorruptRangesFile({ fileSystem, cpu, log: this.#log, directory: path })
  }

  async load(): Promise<PartitionLog> {
    const names = await this.#fileNames()
    const compactionState = await this.#readCompactionState(names)
    const localLog = this.#createLocalLog(names)
    const log = await this.#recover(localLog, compactionState, names)
    try {
      await replayState(log.producers.snapshotManager, log, localLog)
      await log.transactions.onLoaded(names)
      return log
    } catch (error) {
      await log.close({ flush: false })
      throw error
    }
  }

  async #recover(
    localLog: LocalLog,
    compactionState: CompactionState,
    names: readonly string[],
  ): Promise<PartitionLog> {
    const isNew = names.length === 0 && localLog.active.baseOffset === 0
    // A new log needs no directory fsync: without its segment it opens as empty again. Before its first record is written, it saves
    // the leader epochs, which fsyncs the directory.
    await localLog.open({ syncsDirectory: !isNew })
    try {
      const storedEpochs = isNew ? null : await this.#readEpochs()
      const storedCorruption = isNew ? NO_CORRUPTION : await this.#corruptRangesFile.read()
      let { tailDropped } = storedCorruption
      const recovered = isNew
        ? NEW_SEGMENT
        : await localLog.recover({
            recoveryPoint: this.#options.recoveryPoint,
            epochs: storedEpochs === null ? null : new EpochHistory(storedEpochs),
            cpu: this.#environment.cpu,
            toleratesCorruption: this.#options.toleratesCorruption,
            beforeTruncate: async () => {
              if (!this.#mustReportRecoveryTruncation) return
              tailDropped = true
              // Persist `tailDropped` before truncating: afterwards nothing else shows that a tail was dropped.
              await this.#corruptRangesFile.write({ ...storedCorruption, tailDropped })
            },
          })
      this.#logRecoveryTruncation(recovered)
      const startOffset = Math.max(localLog.first.baseOffset, this.#options.logStart.offset)
      if (startOffset > recovered.endOffset) {
        // The records between the log's end and its start offset were never flushed and are lost; those on disk count as deleted.
        this.#log.warn('log-lost-above-start', { startOffset, logEndOffset: recovered.endOffset })
        await localLog.restartAt(startOffset)
      }
      const epochs = await this.#reconcileEpochs(localLog, storedEpochs, startOffset)
      await compactionState.rewriteIfCorrupt(recovered.endOffset)
      const corruption = await this.#loadCorruption(localLog, {
        epochs,
        recovered,
        startOffset,
        storedCorruption: { ...storedCorruption, tailDropped },
      })
      if (recovered.isCorruptToEndOfFile) await localLog.rollCorruptActiveSegment()
      const { recoveryTruncation } = recovered
      const producers = this.#createProducers(localLog, epochs, names)
      const loaded = {
        localLog,
        epochs,
        arrivals: await this.#readArrivals(names),
        segmentTimes: this.#createSegmentTimes(localLog, epochs, names),
        producers,
        compactionState,
        startOffset,
        corruption,
        recoveryTruncation,
      }
      return new PartitionLog(this.#environment, this.#options, loaded)
    } catch (error) {
      await localLog.close()
      throw error
    }
  }

  #createProducers(localLog: LocalLog, epochs: LeaderEpochsFile, names: readonly string[]): LogProducers {
    const { hasProducers = true } = this.#options
    const snapshotOptions = {
      segments: localLog,
      epochs: epochs.view,
      clock: this.#environment.clock,
      file: hasProducers ? this.#atomicFile(PRODUCER_STATE_FILE, PRODUCER_STATE_VERSION) : null,
      hasSnapshotFile: names.includes(PRODUCER_STATE_FILE),
    }
    const flag = new TransactionsFlag(localLog.context, names.includes(TRANSACTIONS_FLAG_FILE))
    return new LogProducers(this.#environment.producerBudget, snapshotOptions, flag)
  }

  /**
   * Whether to tell the controller that recovery has cut off the log's end, which may have had acknowledged records. That is not needed
   * after a clean shutdown, nor for the metadata log, which has no ISR.
   */
  get #mustReportRecoveryTruncation(): boolean {
    return this.#options.toleratesCorruption && !this.#options.wasClosedCleanly
  }

  /** Collects the corruption found by recovery, and re-verifies the segments that were corrupt before. */
  async #loadCorruption(
    localLog: LocalLog,
    opened: {
      readonly epochs: LeaderEpochsFile
      readonly recovered: RecoveredSegment
      readonly startOffset: Offset
      readonly storedCorruption: StoredCorruption
    },
  ): Promise<PersistedCorruptionState> {
    const { epochs, recovered, startOffset, storedCorruption } = opened
    const { tailDropped } = storedCorruption
    const { cpu } = this.#environment
    const { active } = localLog
    const found = recovered.corruptions.map((corruption) => toCorruptRange(active, corruption))
    const endLost =
      storedCorruption.endLost || (recovered.isCorruptToEndOfFile && !this.#options.wasClosedCleanly)
    for (const segment of localLog.all) {
      const wasCorrupt = storedCorruption.ranges.some(([offset]) => localLog.floor(offset) === segment)
      if (!wasCorrupt || (segment === active && found.length > 0)) continue
      found.push(...(await findCorruption(segment, { cpu, epochs: epochs.view })))
    }
    // Keep corrupt ranges below the log start offset if their segment still exists: reads must skip them.
    const firstBase = localLog.floor(startOffset)?.baseOffset ?? startOffset
    const ranges = found.filter(({ endOffset }) => endOffset > firstBase)
    ranges.sort((a, b) => a.offset - b.offset)
    const stored = ranges.map((range) => [range.offset, range.endOffset] as const)
    await this.#corruptRangesFile.write({ ranges: stored, endLost, tailDropped })
    return { file: this.#corruptRangesFile, ranges, endLost, tailDropped }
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

  async #readCompactionState(names: readonly string[]): Promise<CompactionState> {
    const file = this.#atomicFile(COMPACTION_FILE, COMPACTION_VERSION)
    // Most logs have no such file; skipping the read speeds up a startup with thousands of logs.
    return names.includes(COMPACTION_FILE)
      ? CompactionState.load(file, this.#log)
      : CompactionState.neverCompacted(file)
  }

  async #readArrivals(names: readonly string[]): Promise<ArrivalsFile> {
    const file = this.#atomicFile(ARRIVALS_FILE, ARRIVALS_VERSION)
    return names.includes(ARRIVALS_FILE)
      ? ArrivalsFile.load(file, this.#log, this.#environment.clock.wallMs())
      : new ArrivalsFile(file)
  }

  #createSegmentTimes(segments: LocalLog, epochs: LeaderEpochsFile, names: readonly string[]): SegmentTimes {
    const file = this.#atomicFile(SEGMENT_TIMES_FILE, SEGMENT_TIMES_VERSION)
    return new SegmentTimes({ segments, epochs, file, hasFile: names.includes(SEGMENT_TIMES_FILE) })
  }

  #createLocalLog(names: readonly string[]): LocalLog {
    const { fileSystem, cache, cpu, failure, removals } = this.#environment
    const { path, recoveryPoint, logStart, settings, journal } = this.#options
    const { baseOffsets, leftoverPaths } = findLogFiles(names, {
      path,
      startOffset: logStart.offset,
    })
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
      writeBuffers: journal?.writeBuffers,
    }
    // Without segments the log is new, or a crash interrupted a full truncation.
    const localLog = new LocalLog(context, baseOffsets.length === 0 ? [logStart.offset] : baseOffsets)
    localLog.removeFilesLater(leftoverPaths, 0)
    return localLog
  }

  /** Returns null if the file is absent or corrupt; the epochs can be rebuilt from the batches. */
  async #readEpochs(): Promise<EpochEntry[] | null> {
    const content = await this.#epochsFile.read()
    switch (content.status) {
      case 'absent':
        return null
      case 'newer':
        throw this.#epochsFile.unsupportedVersionError(content.version)
      case 'damaged':
        this.#log.warn('leader-epochs-damaged', { path: this.#epochsFile.path, reason: content.reason })
        return null
      case 'ok':
        return decodeEpochs(content.data)
    }
  }

  #logRecoveryTruncation({ recoveryTruncation }: RecoveredSegment): void {
    if (recoveryTruncation === null) return
    const { offset, bytes, reason } = recoveryTruncation
    this.#log.info('log-tail-truncated', {
      bytes,
      offset,
      reason: 'unacknowledged tail',
      found: reason,
    })
  }

  async #reconcileEpochs(
    localLog: LocalLog,
    stored: EpochEntry[] | null,
    startOffset: Offset,
  ): Promise<LeaderEpochsFile> {
    const entries = stored ?? (await this.#rebuildEpochs(localLog))
    const history = new EpochHistory(entries)
    history.truncateFromStart(wholeLogStart(this.#options.remoteRange ?? null, startOffset))
    history.truncateFromEnd(localLog.active.endOffset)
    const isLost = stored === null && history.entries.length > 0
    if (isLost || !sameEntries(history.entries, entries)) {
      await this.#epochsFile.write(encodeEpochs(history.entries))
    }
    return new LeaderEpochsFile(this.#epochsFile, history.entries)
  }

  async #rebuildEpochs(localLog: LocalLog): Promise<EpochEntry[]> {
    const entries: EpochEntry[] = []
    for (const segment of localLog.all) {
      if (segment.endOffset === segment.baseOffset) continue
      await segment.use(async (open) => {
        const { end, corruption } = await scanBatches({
          handle: open.handle,
          start: { position: 0, offset: segment.baseOffset, leaderEpoch: entries.at(-1)?.epoch ?? -1 },
          endPosition: open.sizeBytes,
          readsWholeBatches: false,
          visit({ leaderEpoch, baseOffset }) {
            if (leaderEpoch > (entries.at(-1)?.epoch ?? -1))
              entries.push({ epoch: leaderEpoch, startOffset: baseOffset })
            return undefined
          },
        })
        if (corruption !== null) throw new CorruptLogError(open.path, end, corruption)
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
