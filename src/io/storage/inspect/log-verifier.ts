// Verifies the directory of one log for `vltava log verify`: its segments, every batch in them, the leader epochs and the transactions. It
// changes nothing, and reports what it finds to `context.findings`. A broker may be using the directory meanwhile.

import { runIdOfFile } from '../../../core/keys/run-format.ts'
import { type EpochEntry, EpochHistory } from '../../../core/log/epoch-history.ts'
import type { Offset } from '../../../model/ids.ts'
import { fileErrorCodeOf, isNotFound, joinPath } from '../files/file-system.ts'
import { baseOffsetOfLogFile, segmentFiles, swapRangeOf } from '../segment/segment-files.ts'
import { decodeEpochs, TRANSACTIONS_FLAG_FILE } from '../state/write-ahead-state.ts'
import {
  type CheckedSegment,
  type LeaderEpochBatchRange,
  RESTORE_REPLICA_ADVICE,
  type SegmentCheckOptions,
  type VerifyContext,
  verifySegment,
} from './segment-check.ts'
import { isStateFile, readStateFile } from './state-files.ts'
import { TransactionCheck } from './transaction-check.ts'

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
    const { fileSystem } = this.#context
    const { directory } = this.#log
    let baseOffsets: Offset[] = []
    const entries = await fileSystem.list(directory)
    const logs = new Set(entries.flatMap(({ name }) => baseOffsetOfLogFile(name) ?? []))
    for (const { name, isDirectory } of entries) {
      const baseOffset = isDirectory ? null : baseOffsetOfLogFile(name)
      if (baseOffset !== null) baseOffsets.push(baseOffset)
      else if (isDirectory || !isStateFile(name)) {
        const what = this.#describeUnexpectedFile(name, { isDirectory, logs })
        if (what !== null) this.#reportInfoNote(name, what)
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

  /** Explains a file that is not a segment's log file; null if the file is expected. */
  #describeUnexpectedFile(
    name: string,
    { isDirectory, logs }: { readonly isDirectory: boolean; readonly logs: ReadonlySet<Offset> },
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

  #reportInfoNote(name: string, what: string): void {
    const path = joinPath(this.#log.directory, name)
    this.#context.findings.add({ severity: 'note', path, position: null, offset: null, what, advice: null })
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
        this.#reportInfoNote(files.log.slice(directory.length + 1), 'was removed while the check ran')
        return null
      }
      if (fileErrorCodeOf(error) !== 'EIO') throw error
      const what = `the disk cannot read it: ${String(error)}`
      this.#addCorruption({ path: files.log, offset: segment.baseOffset, what })
      return null
    }
  }

  /** @returns null if the file is missing or corrupt. */
  async #readEpochs(): Promise<EpochHistory | null> {
    const { directory } = this.#log
    const file = await readStateFile(this.#context, { directory, name: 'leader-epochs' })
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
        this.#addCorruption({ path: range.path, position: range.position, offset, what })
        break
      }
    }
    const beyond = stored.entries.find(({ startOffset }: EpochEntry) => startOffset > endOffset)
    if (beyond === undefined || this.#context.isDirectoryInUse) return
    this.#context.findings.add({
      severity: 'warning',
      path: joinPath(this.#log.directory, 'leader-epochs'),
      position: null,
      offset: beyond.startOffset,
      what: `epoch ${beyond.epoch} begins at offset ${beyond.startOffset}, but the log ends at ${endOffset}`,
      advice: 'The next start drops it, as it does after a tail was lost.',
    })
  }

  #checkAgainstCheckpoints(segments: number, endOffset: Offset): void {
    const { directory, recoveryPoint, highWatermark } = this.#log
    if (segments === 0) {
      const what = `there is no segment, but all below offset ${recoveryPoint} had been flushed`
      if (recoveryPoint > 0) this.#addCorruption({ path: directory, offset: 0, what })
      return
    }
    if (highWatermark === null || highWatermark <= endOffset) return
    this.#context.findings.add({
      severity: 'warning',
      path: directory,
      position: null,
      offset: endOffset,
      what: `the log ends at offset ${endOffset}, but its high watermark was ${highWatermark}`,
      advice:
        'After a loss of power the rest comes from the leader. Otherwise check the other replicas before this one leads.',
    })
  }

  #addCorruption(finding: {
    readonly path: string
    readonly position?: number
    readonly offset: Offset
    readonly what: string
  }): void {
    this.#context.findings.add({
      severity: 'damage',
      position: null,
      ...finding,
      advice: RESTORE_REPLICA_ADVICE,
    })
  }
}
