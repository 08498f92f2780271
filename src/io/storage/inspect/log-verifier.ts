// Verifies the directory of one log for `vltava log verify`: its segments, every batch in them, the leader epochs and the transactions. It
// changes nothing, and reports what it finds to `context.findings`. A broker may be using the directory meanwhile.

import { runIdOfFile } from '../../../core/keys/runs.ts'
import type {
  AbortedIndexFile,
  AbortedIndexSnapshot,
  AbortedTransaction,
} from '../../../core/log/aborted-transactions.ts'
import { type EpochEntry, EpochHistory, type ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import { TransactionScan } from '../../../core/log/transaction-state.ts'
import { isControl } from '../../../formats/record/batch-format.ts'
import { readMarker } from '../../../formats/record/special-batches.ts'
import type { Offset } from '../../../model/ids.ts'
import { fileErrorCodeOf, isNotFound, joinPath } from '../files/file-system.ts'
import { baseOffsetOfLogFile, segmentFiles, swapRangeOf } from '../segment/segment-files.ts'
import {
  abortedIndexFile,
  decodeProducers,
  PRODUCER_STATE_FILE,
  readAbortedIndexFile,
} from '../state/producer-snapshot.ts'
import { decodeEpochs, TRANSACTIONS_FLAG_FILE } from '../state/write-ahead-state.ts'
import type { CrcCheckedBatch } from './batch-walk.ts'
import {
  type CheckedSegment,
  type LeaderEpochBatchRange,
  type SegmentCheckOptions,
  verifySegment,
} from './segment-check.ts'
import { isStateFile, readStateFile } from './state-files.ts'
import { RESTORE_REPLICA_ADVICE, type VerifyContext } from './verification-issues.ts'

interface LogToVerify {
  readonly directory: string
  /** All records below this offset were flushed; 0 if unknown. */
  readonly recoveryPoint: Offset
  readonly highWatermark: Offset | null
  /** The end of the log's records in the journal, which the segments may lack; 0 if it has none. */
  readonly journalEndOffset: Offset
}

export interface VerifiedLog {
  readonly segmentCount: number
  readonly logStartOffset: Offset
  readonly logEndOffset: Offset
  readonly lastEpoch: number
}

/** @throws file system errors, except ENOENT and EIO on a segment, which become findings. */
export async function verifyLog(context: VerifyContext, log: LogToVerify): Promise<VerifiedLog> {
  return new LogVerifier(context, log).run()
}

class LogVerifier {
  readonly #context: VerifyContext
  readonly #log: LogToVerify
  readonly #transactions: TransactionCheck
  /** The `.swap` files that stand for a segment, by base offset. Such a file is the finished output of a compaction, not yet renamed. */
  readonly #swapPaths = new Map<Offset, string>()

  constructor(context: VerifyContext, log: LogToVerify) {
    this.#context = context
    this.#log = log
    this.#transactions = new TransactionCheck(context, log.directory)
  }

  async run(): Promise<VerifiedLog> {
    const baseOffsets = await this.#findSegments()
    const stored = await this.#readEpochs()
    await this.#transactions.readIndex(stored)
    const epochRanges: LeaderEpochBatchRange[] = []
    let endOffset = baseOffsets[0] ?? 0
    let leaderEpoch = -1
    for (const [i, baseOffset] of baseOffsets.entries()) {
      const checked = await this.#verifySegment({
        baseOffset,
        nextBaseOffset: baseOffsets[i + 1] ?? null,
        leaderEpoch,
        epochs: stored,
      })
      await this.#transactions.finishSegment()
      if (checked === null) {
        endOffset = baseOffsets[i + 1] ?? endOffset
        continue
      }
      epochRanges.push(...checked.leaderEpochRanges)
      endOffset = checked.endOffset
      leaderEpoch = checked.leaderEpoch
    }
    await this.#transactions.checkIndexFiles(baseOffsets[0] ?? 0)
    endOffset = Math.max(endOffset, this.#log.journalEndOffset)
    // Re-read the epochs if a broker is running: it may have started an epoch since, and writes the file before the batches.
    this.#checkEpochs(
      this.#context.isDirectoryInUse ? await this.#readEpochs() : stored,
      epochRanges,
      endOffset,
    )
    this.#checkAgainstCheckpoints(baseOffsets.length, endOffset)
    return {
      segmentCount: baseOffsets.length,
      logStartOffset: baseOffsets[0] ?? 0,
      logEndOffset: endOffset,
      lastEpoch: leaderEpoch,
    }
  }

  async #findSegments(): Promise<readonly Offset[]> {
    const { fileSystem, findings } = this.#context
    const { directory } = this.#log
    let baseOffsets: Offset[] = []
    const entries = await fileSystem.list(directory)
    const logs = new Set(entries.flatMap(({ name }) => baseOffsetOfLogFile(name) ?? []))
    for (const { name, isDirectory } of entries) {
      const baseOffset = isDirectory ? null : baseOffsetOfLogFile(name)
      if (baseOffset !== null) baseOffsets.push(baseOffset)
      else if (isDirectory || !isStateFile(name)) {
        const what = describeUnexpectedFile(name, isDirectory, logs)
        if (what !== null) findings.note(joinPath(directory, name), what)
      }
    }
    // Once a compaction has begun to rename the old segments, only its output has all their offsets.
    for (const { name } of entries) {
      const range = swapRangeOf(name)
      if (range === null || logs.has(range.baseOffset)) continue
      baseOffsets = baseOffsets.filter((offset) => offset < range.baseOffset || offset >= range.endOffset)
      baseOffsets.push(range.baseOffset)
      this.#swapPaths.set(range.baseOffset, joinPath(directory, name))
    }
    return baseOffsets.sort((a, b) => a - b)
  }

  /** @returns null when the file was removed meanwhile or the disk cannot read it. */
  async #verifySegment(
    segment: Pick<SegmentCheckOptions, 'baseOffset' | 'nextBaseOffset' | 'leaderEpoch' | 'epochs'>,
  ): Promise<CheckedSegment | null> {
    const { directory, recoveryPoint } = this.#log
    const inPlace = segmentFiles(directory, segment.baseOffset)
    const files = { ...inPlace, log: this.#swapPaths.get(segment.baseOffset) ?? inPlace.log }
    const onBatch: VerifyContext['onBatch'] = (batch) => {
      this.#transactions.addBatch(batch, files.log)
      this.#context.onBatch(batch)
    }
    try {
      return await verifySegment({ ...this.#context, ...segment, files, recoveryPoint, onBatch })
    } catch (error) {
      if (isNotFound(error)) {
        this.#context.findings.note(files.log, 'was removed while the check ran')
        return null
      }
      if (fileErrorCodeOf(error) !== 'EIO') throw error
      const what = `the disk cannot read it: ${String(error)}`
      this.#context.findings.damage(files.log, what, RESTORE_REPLICA_ADVICE, { offset: segment.baseOffset })
      return null
    }
  }

  /** @returns null if the file is missing or corrupt. */
  async #readEpochs(): Promise<EpochHistory | null> {
    const { directory } = this.#log
    const file = await readStateFile(this.#context, directory, 'leader-epochs')
    const entries = file.status === 'ok' ? decodeEpochs(file.data) : null
    return entries === null ? null : new EpochHistory(entries)
  }

  #checkEpochs(
    stored: EpochHistory | null,
    epochRanges: readonly LeaderEpochBatchRange[],
    endOffset: Offset,
  ): void {
    if (stored === null) return
    const first = stored.entries[0]
    for (const range of epochRanges) {
      for (const offset of [range.startOffset, range.lastOffset]) {
        const epoch = stored.epochAt(offset)
        if (epoch === range.epoch) continue
        // The leader-epochs file omits epochs below the log start offset; those are never newer than its first entry.
        if (epoch === -1 && range.epoch <= (first?.epoch ?? range.epoch)) continue
        const what = `the batches of the offsets ${range.startOffset} to ${range.lastOffset} have the leader epoch ${range.epoch}, but leader-epochs says ${epoch} at offset ${offset}`
        this.#context.findings.damage(range.path, what, RESTORE_REPLICA_ADVICE, {
          position: range.position,
          offset,
        })
        break
      }
    }
    const beyond = stored.entries.find(({ startOffset }: EpochEntry) => startOffset > endOffset)
    if (beyond === undefined || this.#context.isDirectoryInUse) return
    this.#context.findings.warning(
      joinPath(this.#log.directory, 'leader-epochs'),
      `epoch ${beyond.epoch} begins at offset ${beyond.startOffset}, but the log ends at ${endOffset}`,
      'The next start drops it, as it does after a tail was lost.',
      { offset: beyond.startOffset },
    )
  }

  #checkAgainstCheckpoints(segments: number, endOffset: Offset): void {
    const { directory, recoveryPoint, highWatermark } = this.#log
    if (segments === 0) {
      const what = `there is no segment, but all below offset ${recoveryPoint} had been flushed`
      if (recoveryPoint > 0)
        this.#context.findings.damage(directory, what, RESTORE_REPLICA_ADVICE, { offset: 0 })
      return
    }
    if (highWatermark === null || highWatermark <= endOffset) return
    this.#context.findings.warning(
      directory,
      `the log ends at offset ${endOffset}, but its high watermark was ${highWatermark}`,
      'After a loss of power the rest comes from the leader. Otherwise check the other replicas before this one leads.',
      { offset: endOffset },
    )
  }
}

/** Explains a file that is not a segment's log file; null if the file is expected. */
function describeUnexpectedFile(
  name: string,
  isDirectory: boolean,
  logs: ReadonlySet<Offset>,
): string | null {
  if (!isDirectory && (name === TRANSACTIONS_FLAG_FILE || /^\d{20}\.txnindex$/.test(name))) return null
  // A broker verifies each block of a key index when it reads it, and rebuilds a damaged file.
  if (!isDirectory && runIdOfFile(name) !== null) return null
  const stem = /^(\d{20})\.(index|timeindex)$/.exec(name)?.[1]
  if (!isDirectory && stem !== undefined) {
    return logs.has(Number(stem)) ? null : 'an index without its log file; no process reads it'
  }
  if (/^\d+\.log$/.test(name)) {
    return 'the name of a segment is its base offset in 20 digits; no process reads this file'
  }
  if (name.endsWith('.tmp')) return 'was being written when a process ended; no process reads it'
  if (name.endsWith('.corrupt')) return 'was set aside as damaged; no process reads it'
  if (name.endsWith('.deleted')) return 'left the log and waits for its removal'
  if (name.endsWith('.cleaned')) return 'was being compacted; the next start removes it'
  if (name.endsWith('.swap')) return 'is compacted; the next start puts it in the place of what it replaces'
  if (name.endsWith('.repair')) return 'was being repaired; no process reads it'
  return 'is no file of a log; it is left alone'
}

const WRONG_INDEX_ADVICE = `Stop the broker and remove ${PRODUCER_STATE_FILE} of this partition: the next start rebuilds the index from the log.`

interface EndedTransaction extends AbortedTransaction {
  readonly isAborted: boolean
}

/**
 * Checks the commit and abort markers of one log, and compares the stored index of aborted transactions with them.
 *
 * The log's producer state file has a *snapshot* of that index. It lists the index files, and has the `recent` entries that are in no file
 * yet. The caller reads the index, and then passes every batch in order, and the end of every segment.
 */
class TransactionCheck {
  readonly #context: VerifyContext & { readonly directory: string }
  #index: AbortedIndexSnapshot = { files: [], recent: [], startOffset: 0 }
  /** The stored index must be right for the markers below this offset. A start replays the later ones. At 0, nothing is compared. */
  #indexEndOffset: Offset = 0
  /** The transactions that ended in the current segment. */
  readonly #ended: EndedTransaction[] = []
  readonly #scan = new TransactionScan(({ producerId, firstOffset, lastOffset }, isAborted) => {
    if (lastOffset >= this.#index.startOffset && lastOffset < this.#indexEndOffset)
      this.#ended.push({ producerId, firstOffset, lastOffset, isAborted })
  })
  #nextOffset: Offset | null = null

  constructor(context: VerifyContext, directory: string) {
    this.#context = { ...context, directory }
  }

  /**
   * Loads the stored index; call it first. It ignores a snapshot from before a truncation, which ends in another leader epoch than the log.
   */
  async readIndex(epochs: ReadonlyEpochHistory | null): Promise<void> {
    const { directory, findings } = this.#context
    const content = await readStateFile(this.#context, directory, PRODUCER_STATE_FILE)
    const snapshot = content.status === 'ok' ? decodeProducers(content.data, 0) : null
    if (
      snapshot?.transactions === undefined ||
      epochs?.epochAt(snapshot.endOffset - 1) !== snapshot.leaderEpoch
    )
      return
    const { aborted, pendingRebuild } = snapshot.transactions
    this.#index = aborted
    this.#indexEndOffset = pendingRebuild?.validBelow ?? snapshot.endOffset
    if (pendingRebuild === null) return
    findings.warning(
      joinPath(directory, PRODUCER_STATE_FILE),
      `the transactions from offset ${pendingRebuild.fromOffset} on must be rebuilt; read_committed consumers wait there`,
      'The broker does that once no later batch is damaged. If no replica can repair one, delete the records up to it.',
      { offset: pendingRebuild.fromOffset },
    )
  }

  addBatch({ bytes, at, position, baseOffset, nextOffset, isCrcRight }: CrcCheckedBatch, path: string): void {
    if (!isCrcRight) return
    // A gap in the offsets means damage, which is reported anyway. After it, no transaction is compared with the index.
    if (this.#nextOffset !== null && baseOffset !== this.#nextOffset) this.#indexEndOffset = 0
    this.#nextOffset = nextOffset
    this.#scan.apply(bytes, at, 0)
    if (!isControl(bytes, at) || readMarker(bytes, at) !== null) return
    const what = `the control batch at offset ${baseOffset} is neither a commit marker nor an abort marker`
    this.#context.findings.damage(path, what, RESTORE_REPLICA_ADVICE, { position, offset: baseOffset })
  }

  /** Compares the transactions that ended in a segment with the index. */
  async finishSegment(): Promise<void> {
    const ended = this.#ended.splice(0)
    if (ended.length === 0) return
    // Both lists are in offset order. Each index file gets the transactions that ended below its end, and `recent` gets the rest.
    let next = 0
    for (const file of this.#index.files) {
      const first = next
      while (next < ended.length && ended[next]!.lastOffset < file.endOffset) next++
      const entries = next === first ? null : await readAbortedIndexFile(this.#context, file)
      if (entries !== null) this.#compare(ended.slice(first, next), entries)
    }
    this.#compare(ended.slice(next), this.#index.recent)
  }

  /**
   * Reports the index files that are missing or corrupt.
   * @param startOffset the snapshot may still list files below it, which were removed with their records.
   */
  async checkIndexFiles(startOffset: Offset): Promise<void> {
    for (const file of this.#index.files) {
      this.#context.signal.throwIfAborted()
      if (file.endOffset > startOffset && (await readAbortedIndexFile(this.#context, file)) === null)
        await this.#reportUnusable(file)
    }
  }

  async #reportUnusable({ baseOffset }: AbortedIndexFile): Promise<void> {
    const { path } = abortedIndexFile(this.#context, baseOffset)
    const { fileSystem, findings } = this.#context
    const advice = 'Nothing to do: the first read that needs it rebuilds it from the log.'
    if (await fileSystem.exists(path))
      findings.warning(path, 'its checksum is wrong', advice, { offset: baseOffset })
    else findings.note(path, 'is missing; it is made again if a read needs it', { offset: baseOffset })
  }

  #compare(ended: readonly EndedTransaction[], entries: readonly AbortedTransaction[]): void {
    const { findings, directory, isDirectoryInUse } = this.#context
    const entryByMarker = new Map(entries.map((entry) => [entry.lastOffset, entry]))
    for (const { producerId, firstOffset, lastOffset, isAborted } of ended) {
      const entry = entryByMarker.get(lastOffset)
      // An entry starts earlier if batches were removed since, and may omit those that count as deleted.
      const isListed = entry?.producerId === producerId && entry.firstOffset <= firstOffset
      const mayBeOmitted = firstOffset < this.#index.startOffset
      const isIndexRight = isAborted ? isListed || mayBeOmitted : entry === undefined
      if (isIndexRight) continue
      const outcome = isAborted
        ? 'aborted, but the index lacks it'
        : 'committed, but the index lists it as aborted'
      const what = `the transaction of producer ${producerId} at the offsets ${firstOffset} to ${lastOffset} was ${outcome}`
      // A running broker may have truncated or repaired the log since the snapshot was read.
      const severity = isDirectoryInUse ? 'warning' : 'damage'
      findings.add(severity, joinPath(directory, PRODUCER_STATE_FILE), what, WRONG_INDEX_ADVICE, {
        offset: firstOffset,
      })
    }
  }
}
