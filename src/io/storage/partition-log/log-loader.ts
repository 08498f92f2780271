// Loads a log from its directory (Kafka: LogLoader): finishes operations that a crash interrupted, recovers the active segment,
// reconciles the state files with the segments, and replays the batches after the snapshot of the producers.
//
// Two flags about the log's end are stored with its corrupt ranges. `tailDropped`: recovery has cut off the end after an unclean stop.
// `endLost`: after such a stop, the active segment was corrupt up to the end of its file. The recovery of the journal can set both too.
//
// The *journal* is the write-ahead file that all logs of a data directory share. A *tiered* partition keeps its older records as objects in
// an object store.

import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import { type EpochEntry, EpochHistory } from '../../../core/log/epoch-history.ts'
import type { ProducerBudget } from '../../../core/log/producer-state.ts'
import { wholeLogStart } from '../../../core/log/remote-part.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset, TopicPartition } from '../../../model/ids.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { AtomicFile } from '../files/atomic-file.ts'
import { type DiskSpaceLimit, NO_SPACE_LIMIT } from '../files/disk-health.ts'
import { joinPath } from '../files/file-system.ts'
import type { Journal } from '../journal/journal.ts'
import { CorruptLogError, scanBatches } from '../segment/batch-scan.ts'
import { LocalLog } from '../segment/local-log.ts'
import type { SegmentView } from '../segment/open-segment.ts'
import type { ReadBuffers } from '../segment/read-buffers.ts'
import type { SegmentContext } from '../segment/segment.ts'
import { findLogFiles, recoverSwaps } from '../segment/segment-files.ts'
import type { RecoveredSegment } from '../segment/segment-recovery.ts'
import { offsetAfter, TailCache, type TailCacheBudget } from '../segment/tail-cache.ts'
import { COMPACTION_FILE, COMPACTION_VERSION, CompactionState } from '../state/compaction-state.ts'
import { LogProducers, SNAPSHOT_INTERVAL_BYTES } from '../state/log-producers.ts'
import { PRODUCER_STATE_FILE, PRODUCER_STATE_VERSION } from '../state/producer-snapshot.ts'
import { SEGMENT_TIMES_FILE, SEGMENT_TIMES_VERSION, SegmentTimes } from '../state/segment-times.ts'
import {
  ARRIVALS_FILE,
  ARRIVALS_VERSION,
  ArrivalsFile,
  decodeEpochs,
  encodeEpochs,
  LeaderEpochsFile,
} from '../state/write-ahead-state.ts'
import type { LogContext, LogObserver, LogSettings, LogStartCheckpoint } from './log-context.ts'
import {
  CorruptRangesFile,
  findCorruption,
  NO_CORRUPTION,
  type PersistedCorruptionState,
  type StoredCorruption,
  toCorruptRange,
} from './log-corruption.ts'
import { PartitionLog } from './partition-log.ts'

/** Shared by all logs of a data directory. A failed fsync on its `fileSystem` marks the whole directory as failed. */
export interface LogEnvironment
  extends Omit<SegmentContext, 'directory' | 'indexIntervalBytes' | 'writeBuffers'> {
  readonly clock: Clock
  readonly tailCacheBudget: TailCacheBudget
  readonly readBuffers: ReadBuffers
  readonly producerBudget: ProducerBudget
}

export interface OpenLogOptions extends TopicPartition {
  readonly settings: LogSettings
  readonly lowerRecoveryPoint: LogContext['lowerRecoveryPoint']
  readonly logStart: LogStartCheckpoint
  readonly observer?: LogObserver
  readonly diskSpace?: DiskSpaceLimit
  readonly journal?: Journal
  /** The committed objects of a tiered partition. Recovery keeps their leader epochs. */
  readonly remoteRange?: RemoteRange | null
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
    const { topicId, partition, path } = options
    this.#environment = environment
    this.#options = options
    this.#log = environment.log.child({ topicId, partition })
    this.#epochsFile = this.#atomicFile('leader-epochs', EPOCHS_VERSION)
    this.#corruptRangesFile = new CorruptRangesFile(environment, path, this.#log)
  }

  async load(): Promise<PartitionLog> {
    const names = await this.#fileNames()
    const compactionState = await this.#readCompactionState(names)
    const segments = this.#createLocalLog(names)
    const log = await this.#recover(segments, compactionState, names)
    try {
      await replayState(log)
      await log.transactions.onLoaded(names)
      return log
    } catch (error) {
      await log.close({ flush: false })
      throw error
    }
  }

  /**
   * Recovers the active segment, and then fits the leader epochs, the compaction state and the corrupt ranges to the end that it has found.
   * The producers stay empty until `replayState`.
   */
  async #recover(
    segments: LocalLog,
    compactionState: CompactionState,
    names: readonly string[],
  ): Promise<PartitionLog> {
    const isNew = names.length === 0 && segments.active.baseOffset === 0
    // A new log needs no directory fsync: without its segment it opens as empty again. Before its first record is written, it saves
    // the leader epochs, which fsyncs the directory.
    await segments.open({ syncsDirectory: !isNew })
    try {
      const storedEpochs = isNew ? null : await this.#readEpochs()
      const storedCorruption = isNew ? NO_CORRUPTION : await this.#corruptRangesFile.read()
      let { tailDropped } = storedCorruption
      const recovered = isNew
        ? NEW_SEGMENT
        : await segments.recover({
            recoveryPoint: this.#options.recoveryPoint,
            epochs: storedEpochs === null ? null : new EpochHistory(storedEpochs),
            cpu: this.#environment.cpu,
            toleratesCorruption: this.#options.toleratesCorruption,
            beforeTruncate: async () => {
              // The controller must learn of a truncation that may have taken acknowledged records. That is not needed after a clean
              // shutdown, nor for the metadata log, which has no ISR.
              if (!this.#options.toleratesCorruption || this.#options.wasClosedCleanly) return
              tailDropped = true
              // Persist `tailDropped` before truncating: afterwards nothing else shows that a tail was dropped.
              await this.#corruptRangesFile.write({ ...storedCorruption, tailDropped })
            },
          })
      this.#logRecoveryTruncation(recovered)
      const startOffset = Math.max(segments.first.baseOffset, this.#options.logStart.offset)
      if (startOffset > recovered.endOffset) {
        // The records between the log's end and its start offset were never flushed and are lost; those on disk count as deleted.
        this.#log.warn('log-lost-above-start', { startOffset, logEndOffset: recovered.endOffset })
        await segments.restartAt(startOffset)
      }
      const epochs = await this.#reconcileEpochs(segments, storedEpochs, startOffset)
      await compactionState.rewriteIfCorrupt(recovered.endOffset)
      const corruption = await this.#loadCorruption(segments, epochs, recovered, startOffset, {
        ...storedCorruption,
        tailDropped,
      })
      if (recovered.isCorruptToEndOfFile) await segments.rollCorruptActiveSegment()
      segments.startOffset = startOffset
      segments.remoteRange = this.#options.remoteRange ?? null
      const producers = this.#createProducers(segments, epochs, names)
      // Arrivals say at which offsets the leader's log ended at certain times. Retention uses them where timestamps are old or in the
      // future.
      const arrivals = await this.#readArrivals(names)
      const context = this.#createContext(names, { segments, epochs, producers, arrivals, compactionState })
      return new PartitionLog(context, corruption, recovered.recoveryTruncation)
    } catch (error) {
      await segments.close()
      throw error
    }
  }

  #createProducers(segments: LocalLog, epochs: LeaderEpochsFile, names: readonly string[]): LogProducers {
    const { clock, producerBudget: budget } = this.#environment
    const { hasProducers = true } = this.#options
    const file = hasProducers ? this.#atomicFile(PRODUCER_STATE_FILE, PRODUCER_STATE_VERSION) : null
    return new LogProducers({ segments, epochs: epochs.view, clock, budget, file, names })
  }

  /** Uses no spread, which would give the context of each log its own V8 hidden class. */
  #createContext(
    names: readonly string[],
    loaded: Pick<LogContext, 'segments' | 'epochs' | 'producers' | 'arrivals' | 'compactionState'>,
  ): LogContext {
    const { clock, cpu, failure, readBuffers, tailCacheBudget } = this.#environment
    const { topicId, partition, settings, logStart, lowerRecoveryPoint } = this.#options
    const { diskSpace = NO_SPACE_LIMIT, journal = null, observer = {} } = this.#options
    const { segments, epochs, producers, arrivals, compactionState } = loaded
    const timesFile = this.#atomicFile(SEGMENT_TIMES_FILE, SEGMENT_TIMES_VERSION)
    return {
      topicId,
      partition,
      clock,
      cpu,
      log: this.#log,
      failure,
      diskSpace,
      journal,
      readBuffers,
      receiveBuffers: tailCacheBudget.receiveBuffers,
      segments,
      tailCache: new TailCache(tailCacheBudget),
      epochs,
      arrivals,
      // These are upper bounds of the timestamps of the sealed segments, with which a lookup by time skips segments.
      segmentTimes: new SegmentTimes(segments, epochs.view, timesFile, names.includes(SEGMENT_TIMES_FILE)),
      producers,
      compactionState,
      logStart,
      lowerRecoveryPoint,
      observer,
      settings,
      isClosed: false,
    }
  }

  /** Collects the corruption found by recovery, and re-verifies the segments that were corrupt before. */
  async #loadCorruption(
    segments: LocalLog,
    epochs: LeaderEpochsFile,
    recovered: RecoveredSegment,
    startOffset: Offset,
    storedCorruption: StoredCorruption,
  ): Promise<PersistedCorruptionState> {
    const { tailDropped } = storedCorruption
    const { cpu } = this.#environment
    const { active } = segments
    const found = recovered.corruptions.map((corruption) => toCorruptRange(active, corruption))
    const endLost =
      storedCorruption.endLost || (recovered.isCorruptToEndOfFile && !this.#options.wasClosedCleanly)
    for (const segment of segments.all) {
      const wasCorrupt = storedCorruption.ranges.some(([offset]) => segments.floor(offset) === segment)
      if (!wasCorrupt || (segment === active && found.length > 0)) continue
      found.push(...(await findCorruption(segment, { cpu, epochs: epochs.view })))
    }
    // Keep corrupt ranges below the log start offset if their segment still exists: reads must skip them.
    const firstBase = segments.floor(startOffset)?.baseOffset ?? startOffset
    const ranges = found.filter(({ endOffset }) => endOffset > firstBase)
    ranges.sort((a, b) => a.offset - b.offset)
    const stored = ranges.map((range) => [range.offset, range.endOffset] as const)
    await this.#corruptRangesFile.write({ ranges: stored, endLost, tailDropped })
    return { file: this.#corruptRangesFile, ranges, endLost, tailDropped }
  }

  #atomicFile(format: string, version: number): AtomicFile {
    return new AtomicFile(this.#environment, joinPath(this.#options.path, format), format, version)
  }

  /** Lists the log directory, after completing or rolling back an interrupted compaction. */
  async #fileNames(): Promise<readonly string[]> {
    const { fileSystem } = this.#environment
    const { path } = this.#options
    const list = async (): Promise<string[]> =>
      (await fileSystem.list(path)).filter(({ isDirectory }) => !isDirectory).map(({ name }) => name)
    const names = await list()
    const changed = await recoverSwaps(fileSystem, path, names)
    return changed ? list() : names
  }

  async #readCompactionState(names: readonly string[]): Promise<CompactionState> {
    const file = this.#atomicFile(COMPACTION_FILE, COMPACTION_VERSION)
    // Most logs have no such file; skipping the read speeds up a startup with thousands of logs.
    return names.includes(COMPACTION_FILE) ? CompactionState.load(file, this.#log) : new CompactionState(file)
  }

  async #readArrivals(names: readonly string[]): Promise<ArrivalsFile> {
    const file = this.#atomicFile(ARRIVALS_FILE, ARRIVALS_VERSION)
    return names.includes(ARRIVALS_FILE)
      ? ArrivalsFile.load(file, this.#log, this.#environment.clock.wallMs())
      : new ArrivalsFile(file)
  }

  #createLocalLog(names: readonly string[]): LocalLog {
    const { fileSystem, cache, cpu, failure, removals } = this.#environment
    const { path, recoveryPoint, logStart, settings, journal } = this.#options
    const { baseOffsets, leftoverPaths } = findLogFiles(path, names, logStart.offset)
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
    const segments = new LocalLog(context, baseOffsets.length === 0 ? [logStart.offset] : baseOffsets)
    segments.removeFilesLater(leftoverPaths, 0)
    return segments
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
    segments: LocalLog,
    stored: EpochEntry[] | null,
    startOffset: Offset,
  ): Promise<LeaderEpochsFile> {
    const entries = stored ?? (await this.#rebuildEpochs(segments))
    const history = new EpochHistory(entries)
    // A tiered log begins with its first object, which may lie below the local start offset.
    history.truncateFromStart(wholeLogStart(this.#options.remoteRange ?? null, startOffset))
    history.truncateFromEnd(segments.active.endOffset)
    const isLost = stored === null && history.entries.length > 0
    if (isLost || !sameEntries(history.entries, entries)) {
      await this.#epochsFile.write(encodeEpochs(history.entries))
    }
    return new LeaderEpochsFile(this.#epochsFile, history.entries)
  }

  async #rebuildEpochs(segments: LocalLog): Promise<EpochEntry[]> {
    const entries: EpochEntry[] = []
    for (const segment of segments.all) {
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

const REPLAY_READ_BYTES = 1024 * 1024

/**
 * How far back a log without a snapshot is replayed. Current releases write a snapshot before a log is this long. A log from
 * release 0.1.0 can hold terabytes, but no idempotent batches. A log with transactions is replayed whole.
 */
const REPLAY_WITHOUT_SNAPSHOT_MAX_BYTES = 2 * SNAPSHOT_INTERVAL_BYTES

/**
 * Rebuilds the idempotent producers and the transactions: restores their snapshot, and replays the batches after it (STO-35). Where that
 * cannot give the right transactions, as after a corrupt batch, it marks them as invalid from that offset on, and LogTransactions rebuilds
 * them later. Corrupt ranges are skipped until they are repaired. Throws file system errors.
 */
async function replayState(log: PartitionLog): Promise<void> {
  const { localLogStartOffset: logStartOffset, logEndOffset: endOffset, producers } = log
  const { segments } = log.context
  const { state, transactionsFlag } = producers
  // Start after the snapshot. Without one, replay the whole log if it has ever had transactions (the flag), and otherwise only its end.
  const replayStart =
    (await producers.load(logStartOffset)) ?? (transactionsFlag.isSet ? logStartOffset : null)
  let offset = replayStart ?? Math.max(logStartOffset, await findReplayStart(segments))
  // Where the batches begin that the replay has not seen, because they are too old or corrupt; null while it has seen all.
  let firstSkippedOffset = replayStart === null && offset > logStartOffset ? logStartOffset : null
  if (transactionsFlag.isSet || state.transactions !== null) reconcileTransactions(log, offset)
  while (offset < endOffset) {
    const parts = await readValidBatches(log, offset)
    if (parts.length === 0) {
      firstSkippedOffset ??= offset
      if (transactionsFlag.isSet || state.transactions !== null)
        state.useTransactions().invalidateFrom(offset)
      const corrupt = log.health.corruptRangeAt(offset)
      offset = corrupt?.endOffset ?? segments.floor(offset)!.endOffset
    }
    for (const bytes of parts) {
      offset = offsetAfter([bytes])
      // A transactional batch without the file `has-transactions` means that the file was lost. So the skipped batches may be transactional
      // after all.
      if (firstSkippedOffset !== null && transactionsFlag.mustSetBefore(bytes))
        state.useTransactions().invalidateFrom(firstSkippedOffset)
      producers.apply(bytes, offset)
    }
    await log.transactions.writeDueIndexFiles()
  }
}

/** Requires a rebuild if the log has changed since the snapshot in a way that a replay would not notice. */
function reconcileTransactions(log: PartitionLog, replayStart: Offset): void {
  const { localLogStartOffset: logStartOffset, logEndOffset, compaction } = log
  const transactions = log.producers.state.useTransactions()
  // Deleted records reappear if the `log-start-offsets` file is lost.
  if (transactions.aborted.startOffset > logStartOffset) transactions.invalidateFrom(logStartOffset)
  transactions.aborted.startOffset = logStartOffset
  // Compaction may have removed the marker of a transaction that is open in the snapshot.
  if (transactions.open.size > 0 && replayStart < Math.min(compaction.compactedBelow, logEndOffset))
    transactions.invalidateFrom(replayStart)
}

/** @returns no batches if the offset is in a corrupt range. */
async function readValidBatches(log: PartitionLog, offset: Offset): Promise<readonly Uint8Array[]> {
  try {
    return await log.read({
      offset,
      endOffset: log.logEndOffset,
      maxBytes: REPLAY_READ_BYTES,
      atLeastOneBatch: true,
    })
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    if (error.code === 'CORRUPT_MESSAGE') return []
    // The caller needs the file system error to distinguish a transient failure from a lost log.
    throw error.cause ?? error
  }
}

/** An offset about REPLAY_WITHOUT_SNAPSHOT_MAX_BYTES before the log end, or the first offset of a shorter log. */
async function findReplayStart(segments: LocalLog): Promise<Offset> {
  let leftBytes = REPLAY_WITHOUT_SNAPSHOT_MAX_BYTES
  for (const segment of segments.all.toReversed()) {
    const found = await segment.use(async (open) => {
      leftBytes -= open.sizeBytes
      return leftBytes > 0 ? null : indexedOffsetAtOrBefore(open, -leftBytes)
    })
    if (found !== null) return found
  }
  return segments.first.baseOffset
}

function indexedOffsetAtOrBefore({ offsetIndex }: SegmentView, position: number): Offset {
  let entry = offsetIndex.last
  while (entry.position > position) entry = offsetIndex.floor(entry.offset - 1)
  return entry.offset
}
