// The write-ahead journal of a data directory (ADR 40). Small appends of all logs go into this one file, so that one fsync makes them all
// durable; their segments are written later. Journal decides which appends the journal takes, knows which logs have live entries
// (entries that a replay would apply), and frees space with checkpoints. Until `start`, it takes no appends. JournalWriter writes and
// fsyncs the entries.
//
// The file is a ring of sectors with ascending sequence numbers, and one write of it is a round. A fence is an entry that voids the earlier
// entries of one log. The reserve is disk space that is set aside for writing the journaled records to their segments.
//
// A checkpoint notes the next sequence number, writes and fsyncs the segments of all logs with live entries, and then durably moves the
// start of the journal to that number. Appends continue meanwhile.
//
// Freed sectors still hold records that may be deleted or erased later. A busy journal overwrites them by itself. A journal that reaches
// its checkpoint interval, or closes, wipes them with zeros.

import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { type Deferred, deferred } from '../../../base/async/promises.ts'
import type { Timer } from '../../../base/clock.ts'
import type { Offset } from '../../../model/ids.ts'
import type { MemoryUse } from '../../../model/memory-budgets.ts'
import type { DirectoryContext } from '../files/directory-context.ts'
import { isOutOfSpace, isTransientFailure, SECTOR_BYTES } from '../files/file-system.ts'
import type { WriteBufferUsage } from '../segment/open-segment.ts'
import {
  type DiskReserve,
  ENTRY_OVERHEAD_MAX_BYTES,
  type JournalBatches,
  type JournalFile,
  RoundEncoder,
} from './journal-file.ts'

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

/** A fence is written in two rounds, so that one corrupt sector cannot hide it. Each round may have a sector to itself. */
const FENCE_SECTORS = 2
/** The two round buffers take at most a quarter of `bufferBytes`. */
const ROUND_BUFFER_DIVISOR = 8
/** Low, so that a checkpoint leaves threads and disk time to appends. */
const CHECKPOINT_CONCURRENCY = 2
const CHECKPOINT_RETRY_MS = 1_000

const NO_OFFSET = -1

/** The journal's view of a log. It calls `onJournalWritten` and `onJournalSynced` in one loop for all logs, so they must not throw. */
export interface JournaledLog {
  onJournalWritten(endOffset: Offset): void
  readonly flusher: { onJournalSynced(endOffset: Offset): void }
  /** Writes the buffered bytes to the segment file. */
  writeBack(): Promise<void>
  /** Like `writeBack`, and fsyncs the segment. */
  syncSegment(): Promise<void>
}

/**
 * How far the entries of one log have come. They are queued, being written, written, and then being fsynced. Each stage has an end offset,
 * which is NO_OFFSET while the log has no entries in that stage.
 */
export class JournalProgress {
  /** The partition key in UTF-8. */
  readonly encodedKey: Uint8Array
  readonly owner: JournaledLog
  /** The round of the log's last entry; -1 if it has no live entries. Only the journal sets it. */
  lastSequence = -1
  queuedEndOffset: Offset = NO_OFFSET
  writingEndOffset: Offset = NO_OFFSET
  writtenEndOffset: Offset = NO_OFFSET
  syncingEndOffset: Offset = NO_OFFSET

  constructor(encodedKey: Uint8Array, owner: JournaledLog) {
    this.encodedKey = encodedKey
    this.owner = owner
  }

  /** Call before a truncation: a later fsync must not report offsets that other records have taken by then. */
  forgetUnsynced(): void {
    this.writtenEndOffset = NO_OFFSET
    this.syncingEndOffset = NO_OFFSET
  }
}

export interface JournalStats {
  readonly rounds: number
  readonly writtenBytes: number
  readonly syncs: number
  readonly checkpoints: number
  readonly isActive: boolean
  /** The part of the file that a checkpoint has not freed yet. */
  readonly usedBytes: number
  readonly sizeBytes: number
  /** Small appends that went to their segments, mostly because the journal or its memory was full. */
  readonly overflowAppends: number
}

export class Journal {
  /** A log's write buffer holds its journaled bytes that are not in its segment file yet. All those buffers count their memory here. */
  readonly writeBuffers: WriteBufferUsage = { usedBytes: 0 }
  readonly #context: DirectoryContext
  readonly #settings: JournalSettings
  /**
   * A file that occupies the reserved space. It is released if a write-back finds the disk full. The journal takes appends only while it is
   * held.
   */
  readonly #reserve: DiskReserve
  readonly #liveLogs = new Set<JournalProgress>()
  readonly #writeBuffersMaxBytes: number
  readonly #roundMaxSectors: number
  #checkpoints = 0
  #overflowAppends = 0
  #active: { readonly file: JournalFile; readonly writer: JournalWriter } | null = null
  #startSequence = 0
  /** The sectors below this one have been wiped or overwritten. It starts at 0, because a crash wipes nothing. */
  #wipedSequence = 0
  #checkpointTimer: Timer | null = null
  #isCheckpointDue = false
  /** Whether the last checkpoint failed for lack of space or descriptors; the timer retries it. */
  #isBackingOff = false
  /** The checkpoint or write-back in progress; never rejects. */
  #maintenance: Promise<void> | null = null
  #isClosing = false

  constructor(context: DirectoryContext, settings: JournalSettings, reserve: DiskReserve) {
    const { bufferBytes } = settings
    const roundMaxBytes = 2 ** Math.floor(Math.log2(bufferBytes / ROUND_BUFFER_DIVISOR))
    this.#context = context
    this.#settings = settings
    this.#reserve = reserve
    this.#roundMaxSectors = roundMaxBytes / SECTOR_BYTES
    this.#writeBuffersMaxBytes = bufferBytes - 2 * roundMaxBytes
  }

  /** @param startSequence as in the durable header of the file, which has no entries. */
  start(file: JournalFile, startSequence: number): void {
    const writer = new JournalWriter(this.#context, file, startSequence, () => this.#maintainIfDue())
    this.#startSequence = startSequence
    this.#active = { file, writer }
    this.#maintainIfDue()
  }

  get isStarted(): boolean {
    return this.#active !== null
  }

  get memory(): MemoryUse {
    const usedBytes = this.writeBuffers.usedBytes + (this.#active?.writer.memoryBytes ?? 0)
    return { usedBytes, limitBytes: this.#settings.bufferBytes }
  }

  get stats(): JournalStats {
    const writer = this.#active?.writer
    return {
      rounds: writer?.rounds ?? 0,
      writtenBytes: writer?.writtenBytes ?? 0,
      syncs: writer?.syncs ?? 0,
      checkpoints: this.#checkpoints,
      isActive: this.isStarted && this.#reserve.isHeld,
      usedBytes: this.#usedSectors * SECTOR_BYTES,
      sizeBytes: (this.#active?.file.ringSectors ?? 0) * SECTOR_BYTES,
      overflowAppends: this.#overflowAppends,
    }
  }

  /**
   * Whether the journal takes an append now. If not, the log writes it to its segment. With `isAckedOnWrite`, the call also keeps the next
   * rounds from being written through.
   * @param bufferGrowthBytes by how much the log's write buffer would grow.
   * @param isAckedOnWrite whether a producer waits for the write and must not wait for an fsync.
   */
  accepts(sizeBytes: number, bufferGrowthBytes: number, isAckedOnWrite: boolean): boolean {
    if (this.#active === null || sizeBytes > this.#settings.appendMaxBytes || !this.#reserve.isHeld)
      return false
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
    if (this.isStarted && sizeBytes <= this.#settings.appendMaxBytes) this.#overflowAppends++
  }

  /** Call only if `accepts` has just returned true. Resolves when the entry is written. */
  append(log: JournalProgress, batches: JournalBatches, endOffset: Offset): Promise<void> {
    const { writer } = this.#active!
    if (log.lastSequence < 0) this.#liveLogs.add(log)
    log.lastSequence = writer.nextSequence
    return writer.addBatches(log, batches, endOffset)
  }

  requestSync(): void {
    this.#active?.writer.requestSync()
  }

  /** Resolves when all entries added so far are durable. */
  async sync(): Promise<void> {
    await this.#active?.writer.sync()
  }

  /** Durably voids the entries of a log. They must all be written, and the log must not append meanwhile. */
  async fence(log: JournalProgress): Promise<void> {
    log.forgetUnsynced()
    for (let copy = 0; copy < FENCE_SECTORS && log.lastSequence >= 0; copy++) {
      const { writer } = this.#active!
      this.#context.failure.throwIfFailed()
      await writer.addFence(log)
      await writer.sync()
    }
    this.#removeLiveLog(log)
  }

  /** Call when a write-back has failed. Resolves to whether space was freed, so that a retry may succeed. */
  async onWriteBackFailed(error: unknown): Promise<boolean> {
    const { diskSpace, failure } = this.#context
    // The records are acknowledged and cannot be rolled back. A restart replays them from the journal.
    if (!isTransientFailure(error)) failure.markFailed(error)
    if (!isOutOfSpace(error)) return false
    diskSpace.writeFailed(error)
    await this.#reserve.release()
    return true
  }

  /**
   * Moves all journaled records into their segments, durably, and wipes their entries. The journal also does this by itself. Rejects if
   * the disk is full or the directory has failed.
   */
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
      if (this.#liveLogs.size > 0 || this.#context.failure.hasFailed) return
      await file.writeHeader({ startSequence: writer.nextSequence, isClosed: true })
      await this.#wipeBelow(writer.nextSequence).catch((error: unknown) => {
        if (!isTransientFailure(error)) throw error
        this.#context.log.warn('journal-checkpoint-failed', { error })
      })
    } finally {
      await file.close()
    }
  }

  get #usedSectors(): number {
    return this.#active === null ? 0 : this.#active.writer.nextSequence - this.#startSequence
  }

  /**
   * Starts the first that applies: a checkpoint and a wipe once the timer has fired, a checkpoint if the ring is half full, a write-back if
   * the write buffers are half full, or the timer if any sector is not wiped yet.
   */
  #maintainIfDue(): void {
    const { failure } = this.#context
    if (this.#maintenance !== null || this.#isBackingOff || this.#isClosing || failure.hasFailed) return
    const claimedSectors = this.#usedSectors + this.#liveLogs.size * FENCE_SECTORS
    if (this.#isCheckpointDue) this.#maintain(this.#checkpointAndWipe()).catch(() => {})
    else if (claimedSectors >= this.#active!.file.ringSectors / 2)
      this.#maintain(this.#checkpoint()).catch(() => {})
    else if (this.writeBuffers.usedBytes >= this.#writeBuffersMaxBytes / 2)
      this.#maintain(this.#forEachLiveLog((log) => log.writeBack())).catch(() => {})
    else if (this.#active!.writer.nextSequence > this.#wipedSequence && this.#checkpointTimer === null)
      this.#checkpointAfter(this.#settings.checkpointIntervalMs)
  }

  #checkpointAfter(delayMs: number): void {
    this.#checkpointTimer?.cancel()
    this.#checkpointTimer = this.#context.clock.setTimer(delayMs, () => {
      this.#checkpointTimer = null
      this.#isCheckpointDue = true
      this.#isBackingOff = false
      this.#maintainIfDue()
    })
  }

  /**
   * Records `work` as the maintenance in progress, and returns it. A transient failure sets the retry timer; any other fails the directory.
   */
  #maintain(work: Promise<void>): Promise<void> {
    const { failure, log } = this.#context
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
      this.#context.failure.markFailed(error)
      throw error
    })
    this.#startSequence = startSequence
    for (const log of this.#liveLogs) if (log.lastSequence < startSequence) this.#removeLiveLog(log)
    this.#checkpoints++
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
      if (this.#liveLogs.has(log)) await work(log.owner)
    })
  }

  #removeLiveLog(log: JournalProgress): void {
    this.#liveLogs.delete(log)
    log.lastSequence = -1
  }
}

/** After an append whose producer waits only for the write, this many rounds keep write and fsync apart. */
const SEPARATE_SYNC_ROUNDS = 256

interface Round {
  readonly encoder: RoundEncoder
  readonly logs: JournalProgress[]
  readonly written: Deferred<void>
}

/**
 * Writes the journal with group commit. One write is called a round, and fills sectors that have ascending sequence numbers. One round is
 * in flight at a time, and the entries that arrive meanwhile share the next one. An fsync may overlap later writes, and covers the rounds
 * that were written before it started. Where possible, a round is written through (O_DSYNC), which writes and syncs it in one call.
 */
class JournalWriter {
  rounds = 0
  writtenBytes = 0
  syncs = 0
  readonly #context: DirectoryContext
  readonly #file: JournalFile
  readonly #onRoundWritten: () => void
  /** The first encoder collects the next round, while the second holds the round in flight. */
  readonly #encoders = [new RoundEncoder(), new RoundEncoder()]
  #queuedRound: Round | null = null
  #roundInFlight: Round | null = null
  #isWritingThrough = false
  #separateSyncRoundsLeft = 0
  /** Sequence numbers: synced <= written <= next. The queued round will start at `next`. */
  #nextSequence: number
  #writtenSequence: number
  #syncedSequence: number
  /** An fsync is due until the sectors below this sequence number are synced. */
  #requestedSyncSequence = 0
  #isSyncing = false
  #unsyncedLogs: JournalProgress[] = []
  /** Sorted by ascending sequence number. */
  readonly #syncWaiters: { readonly sequence: number; readonly done: Deferred<void> }[] = []

  constructor(
    context: DirectoryContext,
    file: JournalFile,
    startSequence: number,
    onRoundWritten: () => void,
  ) {
    this.#context = context
    this.#file = file
    this.#onRoundWritten = onRoundWritten
    this.#nextSequence = startSequence
    this.#writtenSequence = startSequence
    this.#syncedSequence = startSequence
    context.failure.onFailure(() => this.#rejectAll())
  }

  get nextSequence(): number {
    return this.#nextSequence
  }

  /** Whether an entry that is added now would have to wait for an fsync before its own write can start. */
  get isWritingThrough(): boolean {
    return this.#isWritingThrough
  }

  get memoryBytes(): number {
    return this.#encoders[0]!.memoryBytes + this.#encoders[1]!.memoryBytes
  }

  queuedSectorsWith(addedBytes: number): number {
    return this.#encoders[0]!.sectorsWith(addedBytes)
  }

  /** Resolves when the round is written. All entries of a round share the promise. */
  addBatches(log: JournalProgress, batches: JournalBatches, endOffset: Offset): Promise<void> {
    const round = this.#queuedRound ?? this.#beginRound()
    round.encoder.addBatches(log.encodedKey, batches)
    if (log.queuedEndOffset === NO_OFFSET) round.logs.push(log)
    log.queuedEndOffset = endOffset
    return round.written.promise
  }

  /** Adds a fence, an entry that voids the log's earlier entries in the journal. Resolves when the round is written. */
  addFence(log: JournalProgress): Promise<void> {
    const round = this.#queuedRound ?? this.#beginRound()
    round.encoder.addFence(log.encodedKey)
    return round.written.promise
  }

  /** Call for an append that is acknowledged after its write, and so must not share a file call with an fsync. */
  keepSyncsSeparate(): void {
    this.#separateSyncRoundsLeft = SEPARATE_SYNC_ROUNDS
  }

  /** Requests an fsync of all entries added so far. */
  requestSync(): void {
    // The size of the queued round is not final, but a round is synced as a whole, so its first sector stands for it.
    this.#requestedSyncSequence = this.#nextSequence + (this.#queuedRound === null ? 0 : 1)
    if (this.#queuedRound === null) this.#startSyncLoop()
  }

  /** Resolves when all entries added so far are durable; rejects with STORAGE_ERROR if the directory fails first. */
  sync(): Promise<void> {
    const { failure } = this.#context
    if (failure.hasFailed) return Promise.reject(failure.unknownOutcomeError())
    this.requestSync()
    if (this.#syncedSequence >= this.#requestedSyncSequence) return Promise.resolve()
    const waiter = { sequence: this.#requestedSyncSequence, done: deferred<void>() }
    this.#syncWaiters.push(waiter)
    return waiter.done.promise
  }

  #beginRound(): Round {
    const round: Round = { encoder: this.#encoders[0]!, logs: [], written: deferred() }
    this.#queuedRound = round
    if (this.#roundInFlight === null) this.#scheduleWrite()
    return round
  }

  /** Waits for pending socket reads, so that their appends join the round. */
  #scheduleWrite(): void {
    this.#context.clock.afterPendingIo(this.#startWrite)
  }

  readonly #startWrite = (): void => {
    if (!this.#context.failure.hasFailed) this.#writeRound().catch(this.#failDirectory)
  }

  readonly #failDirectory = (error: unknown): void => this.#context.failure.markFailed(error)

  async #writeRound(): Promise<void> {
    const { cpu, failure } = this.#context
    const round = this.#queuedRound!
    const sequence = this.#nextSequence
    const sectors = round.encoder.finish(sequence, this.#syncedSequence, cpu)
    this.#queuedRound = null
    this.#roundInFlight = round
    this.#encoders.reverse()
    this.#nextSequence += sectors.length / SECTOR_BYTES
    for (const log of round.logs) {
      log.writingEndOffset = log.queuedEndOffset
      log.queuedEndOffset = NO_OFFSET
    }
    const isWriteThrough = this.#mayWriteThrough(sequence)
    this.#isWritingThrough = isWriteThrough
    if (this.#separateSyncRoundsLeft > 0) this.#separateSyncRoundsLeft--
    await this.#file.writeSectors(sectors, sequence, isWriteThrough)
    if (failure.hasFailed) return
    this.rounds++
    this.writtenBytes += sectors.length
    this.#roundInFlight = null
    this.#isWritingThrough = false
    this.#writtenSequence = this.#nextSequence
    if (this.#queuedRound !== null) this.#scheduleWrite()
    this.#completeRound(round, isWriteThrough)
    this.#onRoundWritten()
  }

  /** A write-through makes only its own sectors durable, so all earlier ones must be synced already. */
  #mayWriteThrough(sequence: number): boolean {
    return (
      this.#file.canWriteThrough &&
      this.#requestedSyncSequence > sequence &&
      this.#syncedSequence === sequence &&
      this.#separateSyncRoundsLeft === 0
    )
  }

  #completeRound({ logs, written }: Round, isSynced: boolean): void {
    const endSequence = this.#writtenSequence
    for (const log of logs) {
      const endOffset = log.writingEndOffset
      log.writingEndOffset = NO_OFFSET
      if (!isSynced) {
        if (log.writtenEndOffset === NO_OFFSET) this.#unsyncedLogs.push(log)
        log.writtenEndOffset = endOffset
      }
      log.owner.onJournalWritten(endOffset)
      if (isSynced) log.owner.flusher.onJournalSynced(endOffset)
    }
    written.resolve()
    if (isSynced) this.#onSynced(endSequence)
    else this.#startSyncLoop()
  }

  /** An fsync starts only once it would cover something for which one was requested. */
  get #isSyncDue(): boolean {
    const coveredSequence = Math.min(this.#requestedSyncSequence, this.#writtenSequence)
    return this.#syncedSequence < coveredSequence && !this.#context.failure.hasFailed
  }

  #startSyncLoop(): void {
    if (this.#isSyncing || !this.#isSyncDue) return
    this.#isSyncing = true
    this.#syncLoop().catch(this.#failDirectory)
  }

  async #syncLoop(): Promise<void> {
    const { failure } = this.#context
    while (this.#isSyncDue) {
      const sequence = this.#writtenSequence
      const logs = this.#unsyncedLogs
      this.#unsyncedLogs = []
      for (const log of logs) {
        log.syncingEndOffset = Math.max(log.syncingEndOffset, log.writtenEndOffset)
        log.writtenEndOffset = NO_OFFSET
      }
      await this.#file.sync()
      if (failure.hasFailed) return
      for (const log of logs) {
        const endOffset = log.syncingEndOffset
        log.syncingEndOffset = NO_OFFSET
        if (endOffset !== NO_OFFSET) log.owner.flusher.onJournalSynced(endOffset)
      }
      this.#onSynced(sequence)
    }
    this.#isSyncing = false
  }

  #onSynced(sequence: number): void {
    this.syncs++
    this.#syncedSequence = sequence
    while (this.#syncWaiters.length > 0 && this.#syncWaiters[0]!.sequence <= sequence)
      this.#syncWaiters.shift()!.done.resolve()
  }

  #rejectAll(): void {
    const error = this.#context.failure.unknownOutcomeError()
    for (const round of [this.#roundInFlight, this.#queuedRound]) {
      // A producer with acks=0 does not await the promise; its rejection must not count as unhandled.
      round?.written.promise.catch(() => {})
      round?.written.reject(error)
    }
    for (const { done } of this.#syncWaiters.splice(0)) done.reject(error)
  }
}
