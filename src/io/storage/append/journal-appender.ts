// One log's use of the journal. A small append goes to the journal, which makes it durable, and to the segment's write buffer in memory.
// That buffer is written back to the segment file later. Other appends bypass the journal, and go straight to the file.
// After a crash, the journal's entries are replayed into the segment files. So before those files are truncated or closed, the log adds a
// fence to the journal, which voids its earlier entries.
import type { Offset } from '../../../model/ids.ts'
import type { Journal, JournaledLog } from '../journal/journal.ts'
import { type JournalListener, JournalProgress } from '../journal/journal-writer.ts'
import type { LocalLog } from '../segment/local-log.ts'
import type { Append, CoalescedAppends } from './append-queue.ts'
import type { Flusher } from './flusher.ts'

/** A busy log writes its buffer back at this size, without waiting for a checkpoint. */
const WRITE_BACK_BYTES = 256 * 1024

interface JournalAppenderOptions {
  /** null for a log that never uses the journal. */
  readonly journal: Journal | null
  /** The partition key in UTF-8. */
  readonly encodedKey: Uint8Array
  readonly localLog: LocalLog
  readonly flusher: Flusher
  /** Called when the records below the offset would survive a kill of the process. */
  readonly onWritten: (endOffset: Offset) => void
}

export class JournalAppender implements JournaledLog, JournalListener {
  readonly progress: JournalProgress
  /** The journal write that has this log's last entry; -1 if the log has no live entries. The journal sets it. */
  lastSequence = -1
  readonly #journal: Journal | null
  readonly #localLog: LocalLog
  readonly #flusher: Flusher
  readonly #onWritten: (endOffset: Offset) => void
  /** The journal write of the last append; null once it has completed. */
  #pendingWrite: Promise<void> | null = null
  #pendingEndOffset: Offset = 0
  /**
   * How far before the segment's end its last nonzero byte lies; 0 unless the last append bypassed the journal. The next journal entry
   * carries this distance. If replay finds a zero at that place, the bypassing write was lost.
   */
  #witnessDistance = 0
  #isWritingBack = false

  constructor({ journal, encodedKey, localLog, flusher, onWritten }: JournalAppenderOptions) {
    this.progress = new JournalProgress(encodedKey, this)
    this.#journal = journal
    this.#localLog = localLog
    this.#flusher = flusher
    this.#onWritten = onWritten
  }

  get isJournalStarted(): boolean {
    return this.#journal?.isStarted === true
  }

  get pendingWrite(): Promise<void> | null {
    return this.#pendingWrite
  }

  /** Whether an append may go through the journal. `isAckedOnWrite` says that a producer waits for the write, but for no fsync. */
  accepts(sizeBytes: number, isAckedOnWrite: boolean): boolean {
    if (this.#journal === null) return false
    return this.#journal.accepts(sizeBytes, this.#localLog.writeBuffer.growthFor(sizeBytes), isAckedOnWrite)
  }

  /** Call only if `accepts` has just returned true. The batches are then part of the segment; resolves when they are written. */
  append({ bytes, endOffset }: Append): Promise<void> {
    const localLog = this.#localLog
    const { baseOffset: segmentBaseOffset, sizeBytes: position } = localLog.activeSegmentView
    const witnessDistance = this.#flusher.hasUnsyncedBypassedRecords ? this.#witnessDistance : 0
    const batches = { segmentBaseOffset, position, witnessDistance, bytes }
    this.#witnessDistance = 0
    this.#pendingWrite = this.#journal!.append(this, batches, endOffset)
    this.#pendingEndOffset = endOffset
    localLog.appendToWriteBuffer(bytes, endOffset)
    if (localLog.writeBuffer.length >= WRITE_BACK_BYTES && !this.#isWritingBack) this.#startWriteBack()
    return this.#pendingWrite
  }

  /** Call after batches were written straight to the segment. */
  onBypassed({ appends, sizeBytes }: CoalescedAppends): void {
    this.#journal?.onBypassed(sizeBytes)
    const batches = appends.at(-1)!.bytes
    let last = batches.length - 1
    // The loop ends at the magic byte at the latest.
    while (batches[last] === 0) last--
    this.#witnessDistance = batches.length - last
  }

  onJournalWritten(endOffset: Offset): void {
    if (endOffset === this.#pendingEndOffset) this.#pendingWrite = null
    this.#onWritten(endOffset)
  }

  onJournalSynced(endOffset: Offset): void {
    this.#flusher.onJournalSynced(endOffset)
  }

  readonly onWrittenBack = (endOffset: Offset): void => {
    this.#onWritten(endOffset)
    this.#flusher.onWrittenBack(endOffset)
  }

  async writeBack(): Promise<void> {
    if (!this.#localLog.hasBufferedBytes) return
    for (let isRetry = false; ; isRetry = true) {
      try {
        return await this.#localLog.writeBack(this.onWrittenBack)
      } catch (error) {
        const hasFreedSpace = await this.#journal!.onWriteBackFailed(error)
        if (isRetry || !hasFreedSpace) throw error
      }
    }
  }

  async syncSegment(): Promise<void> {
    await this.writeBack()
    await this.#flusher.syncSegment()
  }

  /**
   * Makes the segment files independent of the journal, and voids the log's entries. Call inside `runBetweenWrites`, before the
   * files are truncated or closed. If it fails, the entries stay valid.
   */
  async syncAndFence(): Promise<void> {
    if (this.lastSequence >= 0) await this.syncSegment()
    await this.fence()
  }

  /** Voids the log's entries, although their records may be nowhere else. Only for a log that is being deleted. */
  async fence(): Promise<void> {
    await this.#journal?.fence(this)
  }

  #startWriteBack(): void {
    this.#isWritingBack = true
    const onSettled = (): void => {
      this.#isWritingBack = false
    }
    // After a transient error the bytes stay in the buffer, and the next append or checkpoint tries again.
    this.writeBack().then(onSettled, onSettled)
  }
}
