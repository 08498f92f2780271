// The write-ahead journal of a data directory (ADR 40). Small appends of all logs go into this one file, so that one fsync makes them all
// durable; their segments are written later. This class decides which appends the journal takes, knows which logs have live entries
// (entries that a replay would apply), and frees space with checkpoints. Until `start`, it takes no appends.
//
// The file is a ring of sectors with ascending sequence numbers, and one write of it is a round. A fence is an entry that voids the earlier
// entries of one log. The reserve is disk space that is set aside for writing the journaled records to their segments.
//
// A checkpoint notes the next sequence number, writes and fsyncs the segments of all logs with live entries, and then durably moves the
// start of the journal to that number. Appends continue meanwhile.
//
// Freed sectors still hold records that may be deleted or erased later. A busy journal overwrites them by itself. A journal that reaches
// its checkpoint interval, or closes, wipes them with zeros.
import { forEachConcurrently } from '../../../base/async/for-each-concurrently.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Log } from '../../../base/log.ts'
import type { Offset } from '../../../model/ids.ts'
import type { MemoryUse } from '../../../model/memory-budgets.ts'
import type { DiskSpaceLimit } from '../files/disk-space-monitor.ts'
import { isOutOfSpace, SECTOR_BYTES } from '../files/file-system.ts'
import { isTransientFailure, type StorageFailure } from '../files/storage-failure.ts'
import type { WriteBufferUsage } from '../segment/write-buffer.ts'
import type { DiskReserve } from './disk-reserve.ts'
import type { JournalFile } from './journal-file.ts'
import { ENTRY_OVERHEAD_MAX_BYTES, type JournalBatches } from './journal-format.ts'
import { type JournalCounters, type JournalProgress, JournalWriter } from './journal-writer.ts'

export interface JournalSettings {
  /** `log.journal.bytes`: the size of the journal file; 0 turns the journal off. Default 64 MiB. */
  readonly fileBytes: number
  /** `log.journal.buffer.bytes`: memory for journaled bytes that are not in their segments yet. Default 16 MiB. */
  readonly bufferBytes: number
  /** `log.journal.append.max.bytes`: larger appends bypass the journal. Default 32 KiB. */
  readonly appendMaxBytes: number
  /** `log.journal.checkpoint.interval.ms`: the longest time from an entry to the start of a checkpoint. Default 60 s. */
  readonly checkpointIntervalMs: number
}

export const JOURNAL_SETTINGS_DEFAULT: JournalSettings = {
  fileBytes: 64 * 1024 * 1024,
  bufferBytes: 16 * 1024 * 1024,
  appendMaxBytes: 32 * 1024,
  checkpointIntervalMs: 60_000,
}

/** A fence is written in two rounds, which may have a sector each to themselves. */
const FENCE_SECTORS = 2
/** The two round buffers take at most a quarter of `bufferBytes`. */
const ROUND_BUFFER_DIVISOR = 8
/** Low, so that a checkpoint leaves threads and disk time to appends. */
const CHECKPOINT_CONCURRENCY = 2
const CHECKPOINT_RETRY_MS = 1_000

/** The journal's view of a log. */
export interface JournaledLog {
  readonly progress: JournalProgress
  /** The round of the log's last entry; -1 if it has no live entries. Only the journal sets it. */
  lastSequence: number
  /** Writes the buffered bytes to the segment file. */
  writeBack(): Promise<void>
  /** Like `writeBack`, and fsyncs the segment. */
  syncSegment(): Promise<void>
}

export interface JournalStats extends Readonly<JournalCounters> {
  readonly isActive: boolean
  /** The part of the file that a checkpoint has not freed yet. */
  readonly usedBytes: number
  readonly sizeBytes: number
  /** Small appends that went to their segments, mostly because the journal or its memory was full. */
  readonly overflowAppends: number
}

interface JournalOptions {
  readonly settings: JournalSettings
  readonly clock: Clock
  readonly cpu: ChecksumsAndCodecs
  readonly log: Log
  readonly failure: StorageFailure
  readonly diskSpace: DiskSpaceLimit
  readonly reserve: DiskReserve
}

export class Journal {
  readonly writeBuffers: WriteBufferUsage = { usedBytes: 0 }
  readonly #options: JournalOptions
  readonly #counters: JournalCounters = { rounds: 0, writtenBytes: 0, syncs: 0, checkpoints: 0 }
  readonly #liveLogs = new Set<JournaledLog>()
  readonly #writeBuffersMaxBytes: number
  readonly #roundMaxSectors: number
  #overflowAppends = 0
  #active: { readonly file: JournalFile; readonly writer: JournalWriter } | null = null
  #startSequence = 0
  /** No sector below this one is left in the file. It starts at 0, because a crash wipes nothing. */
  #wipedSequence = 0
  #checkpointTimer: Timer | null = null
  #isCheckpointDue = false
  /** Whether the last checkpoint failed for lack of space or descriptors; the timer retries it. */
  #isBackingOff = false
  /** The checkpoint or write-back in progress; never rejects. */
  #maintenance: Promise<void> | null = null
  #isClosing = false

  constructor(options: JournalOptions) {
    const { bufferBytes } = options.settings
    const roundMaxBytes = 2 ** Math.floor(Math.log2(bufferBytes / ROUND_BUFFER_DIVISOR))
    this.#options = options
    this.#roundMaxSectors = roundMaxBytes / SECTOR_BYTES
    this.#writeBuffersMaxBytes = bufferBytes - 2 * roundMaxBytes
  }

  /** @param startSequence as in the durable header of the file, which has no entries. */
  start(file: JournalFile, startSequence: number): void {
    const { clock, cpu, failure } = this.#options
    const onRoundWritten = (): void => this.#maintainIfDue()
    const counters = this.#counters
    const writer = new JournalWriter({ file, startSequence, clock, cpu, failure, counters, onRoundWritten })
    this.#startSequence = startSequence
    this.#active = { file, writer }
    this.#maintainIfDue()
  }

  get isStarted(): boolean {
    return this.#active !== null
  }

  get memory(): MemoryUse {
    const usedBytes = this.writeBuffers.usedBytes + (this.#active?.writer.memoryBytes ?? 0)
    return { usedBytes, limitBytes: this.#options.settings.bufferBytes }
  }

  get stats(): JournalStats {
    return {
      ...this.#counters,
      isActive: this.isStarted && this.#options.reserve.isHeld,
      usedBytes: this.#usedSectors * SECTOR_BYTES,
      sizeBytes: (this.#active?.file.ringSectors ?? 0) * SECTOR_BYTES,
      overflowAppends: this.#overflowAppends,
    }
  }

  /**
   * Whether the journal takes an append now. If not, the log writes it to its segment.
   * @param bufferGrowthBytes by how much the log's write buffer would grow.
   * @param isAckedOnWrite whether a producer waits for the write and must not wait for an fsync.
   */
  accepts(sizeBytes: number, bufferGrowthBytes: number, isAckedOnWrite: boolean): boolean {
    const { settings, reserve } = this.#options
    if (this.#active === null || sizeBytes > settings.appendMaxBytes || !reserve.isHeld) return false
    const { file, writer } = this.#active
    if (isAckedOnWrite) {
      writer.keepSyncsSeparate()
      if (writer.isWritingThrough) return false
    }
    const roundSectors = writer.queuedSectorsWith(sizeBytes + ENTRY_OVERHEAD_MAX_BYTES)
    // Keep space for a fence of every log with live entries, including this one, so that a fence never has to wait.
    const fenceSectors = (this.#liveLogs.size + 1) * FENCE_SECTORS
    return (
      roundSectors <= this.#roundMaxSectors &&
      this.#usedSectors + roundSectors + fenceSectors <= file.ringSectors &&
      this.writeBuffers.usedBytes + bufferGrowthBytes <= this.#writeBuffersMaxBytes
    )
  }

  /** Call for each write that has gone straight to a segment. */
  onBypassed(sizeBytes: number): void {
    if (this.isStarted && sizeBytes <= this.#options.settings.appendMaxBytes) this.#overflowAppends++
  }

  /** Call only if `accepts` has just returned true. Resolves when the entry is written. */
  append(log: JournaledLog, batches: JournalBatches, endOffset: Offset): Promise<void> {
    const { writer } = this.#active!
    if (log.lastSequence < 0) this.#liveLogs.add(log)
    log.lastSequence = writer.nextSequence
    return writer.addBatches(log.progress, batches, endOffset)
  }

  requestSync(): void {
    this.#active?.writer.requestSync()
  }

  /** Resolves when all entries added so far are durable. */
  async sync(): Promise<void> {
    await this.#active?.writer.sync()
  }

  /** Durably voids the entries of a log. They must all be written, and the log must not append meanwhile. */
  async fence(log: JournaledLog): Promise<void> {
    log.progress.forgetUnsynced()
    for (let copy = 0; copy < FENCE_SECTORS && log.lastSequence >= 0; copy++) {
      const { writer } = this.#active!
      this.#options.failure.throwIfFailed()
      await writer.addFence(log.progress)
      await writer.sync()
    }
    this.#removeLiveLog(log)
  }

  /** Call when a write-back has failed. Resolves to whether space was freed, so that a retry may succeed. */
  async onWriteBackFailed(error: unknown): Promise<boolean> {
    const { diskSpace, reserve, failure } = this.#options
    // The records are acknowledged and cannot be rolled back. A restart replays them from the journal.
    if (!isTransientFailure(error)) failure.markFailed(error)
    if (!isOutOfSpace(error)) return false
    diskSpace.writeFailed(error)
    await reserve.release()
    return true
  }

  /** Frees and wipes all entries that exist now. Rejects if the disk is full or the directory has failed. */
  async checkpoint(): Promise<void> {
    while (this.#maintenance !== null) await this.#maintenance
    if (this.#active !== null) await this.#maintain(this.#checkpointAndWipe())
  }

  /** Stops checkpoints. Call before the logs close. */
  async stopMaintenance(): Promise<void> {
    this.#isClosing = true
    this.#checkpointTimer?.cancel()
    await this.#maintenance
  }

  /** Call after the logs have closed. Marks the file as empty, unless a log could not flush its entries. */
  async close(): Promise<void> {
    if (this.#active === null) return
    const { file, writer } = this.#active
    try {
      if (this.#liveLogs.size > 0 || this.#options.failure.hasFailed) return
      await file.writeHeader({ startSequence: writer.nextSequence, isClosed: true })
      await this.#wipeBelow(writer.nextSequence).catch((error: unknown) => {
        if (!isTransientFailure(error)) throw error
        this.#options.log.warn('journal-checkpoint-failed', { error })
      })
    } finally {
      await file.close()
    }
  }

  get #usedSectors(): number {
    return this.#active === null ? 0 : this.#active.writer.nextSequence - this.#startSequence
  }

  #maintainIfDue(): void {
    const { settings, failure } = this.#options
    if (this.#maintenance !== null || this.#isBackingOff || this.#isClosing || failure.hasFailed) return
    const claimedSectors = this.#usedSectors + this.#liveLogs.size * FENCE_SECTORS
    if (this.#isCheckpointDue) this.#maintain(this.#checkpointAndWipe()).catch(() => {})
    else if (claimedSectors >= this.#active!.file.ringSectors / 2)
      this.#maintain(this.#checkpoint()).catch(() => {})
    else if (this.writeBuffers.usedBytes >= this.#writeBuffersMaxBytes / 2)
      this.#maintain(this.#forEachLiveLog((log) => log.writeBack())).catch(() => {})
    else if (this.#active!.writer.nextSequence > this.#wipedSequence && this.#checkpointTimer === null)
      this.#checkpointAfter(settings.checkpointIntervalMs)
  }

  #checkpointAfter(delayMs: number): void {
    this.#checkpointTimer?.cancel()
    this.#checkpointTimer = this.#options.clock.setTimer(delayMs, () => {
      this.#checkpointTimer = null
      this.#isCheckpointDue = true
      this.#isBackingOff = false
      this.#maintainIfDue()
    })
  }

  #maintain(work: Promise<void>): Promise<void> {
    const { failure, log } = this.#options
    this.#maintenance = work
      .catch((error: unknown) => {
        if (!isTransientFailure(error)) failure.markFailed(error)
        if (failure.hasFailed || this.#isClosing) return
        log.warn('journal-checkpoint-failed', { error })
        this.#isBackingOff = true
        this.#checkpointAfter(CHECKPOINT_RETRY_MS)
      })
      .then(() => {
        this.#maintenance = null
        this.#maintainIfDue()
      })
    return work
  }

  async #checkpoint(): Promise<void> {
    const { file, writer } = this.#active!
    const startSequence = writer.nextSequence
    this.#isCheckpointDue = false
    this.#checkpointTimer?.cancel()
    this.#checkpointTimer = null
    await this.#forEachLiveLog((log) => log.syncSegment())
    // No round below the new start may be in flight once its sectors can be reused.
    await writer.sync()
    await file.writeHeader({ startSequence, isClosed: false }).catch((error: unknown) => {
      this.#options.failure.markFailed(error)
      throw error
    })
    this.#startSequence = startSequence
    for (const log of this.#liveLogs) if (log.lastSequence < startSequence) this.#removeLiveLog(log)
    this.#counters.checkpoints++
  }

  async #checkpointAndWipe(): Promise<void> {
    await this.#checkpoint()
    await this.#wipeBelow(this.#startSequence)
  }

  async #wipeBelow(sequence: number): Promise<void> {
    const { file, writer } = this.#active!
    await file.wipe(this.#wipedSequence, sequence, () => writer.nextSequence)
    this.#wipedSequence = sequence
  }

  #forEachLiveLog(work: (log: JournaledLog) => Promise<void>): Promise<void> {
    return forEachConcurrently([...this.#liveLogs], CHECKPOINT_CONCURRENCY, async (log) => {
      if (this.#liveLogs.has(log)) await work(log)
    })
  }

  #removeLiveLog(log: JournaledLog): void {
    this.#liveLogs.delete(log)
    log.lastSequence = -1
  }
}
