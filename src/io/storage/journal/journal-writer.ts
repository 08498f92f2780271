// Writes the journal with group commit. One write is called a round, and fills sectors that have ascending sequence numbers. One round is
// in flight at a time, and the entries that arrive meanwhile share the next one. An fsync may overlap later writes, and covers the rounds
// that were written before it started. Where possible, a round is written through (O_DSYNC), which writes and syncs it in one call.
import { type Deferred, deferred } from '../../../base/async/deferred.ts'
import type { Clock } from '../../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Offset } from '../../../model/ids.ts'
import { SECTOR_BYTES } from '../files/file-system.ts'
import type { StorageFailure } from '../files/storage-failure.ts'
import type { JournalFile } from './journal-file.ts'
import { type JournalBatches, RoundEncoder } from './journal-format.ts'

/** After an append whose producer waits only for the write, this many rounds keep write and fsync apart. */
const SEPARATE_SYNC_ROUNDS = 256

const NO_OFFSET = -1

/** Called in one synchronous loop for all logs of a round. The callbacks must not throw. */
export interface JournalListener {
  onJournalWritten(endOffset: Offset): void
  onJournalSynced(endOffset: Offset): void
}

/** How far the entries of one log have come. Each offset is NO_OFFSET while the log has no entries in that stage. */
export class JournalProgress {
  readonly encodedKey: Uint8Array
  readonly listener: JournalListener
  queuedEndOffset: Offset = NO_OFFSET
  writingEndOffset: Offset = NO_OFFSET
  writtenEndOffset: Offset = NO_OFFSET
  syncingEndOffset: Offset = NO_OFFSET

  constructor(encodedKey: Uint8Array, listener: JournalListener) {
    this.encodedKey = encodedKey
    this.listener = listener
  }

  /** Call before a truncation: a later fsync must not report offsets that other records have taken by then. */
  forgetUnsynced(): void {
    this.writtenEndOffset = NO_OFFSET
    this.syncingEndOffset = NO_OFFSET
  }
}

interface Round {
  readonly encoder: RoundEncoder
  readonly logs: JournalProgress[]
  readonly written: Deferred<void>
}

export interface JournalCounters {
  rounds: number
  writtenBytes: number
  syncs: number
  checkpoints: number
}

interface JournalWriterOptions {
  readonly file: JournalFile
  readonly startSequence: number
  readonly clock: Clock
  readonly cpu: ChecksumsAndCodecs
  readonly failure: StorageFailure
  readonly counters: JournalCounters
  readonly onRoundWritten: () => void
}

export class JournalWriter {
  readonly #options: JournalWriterOptions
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

  constructor(options: JournalWriterOptions) {
    this.#options = options
    this.#nextSequence = options.startSequence
    this.#writtenSequence = options.startSequence
    this.#syncedSequence = options.startSequence
    options.failure.onFailure(() => this.#rejectAll())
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
    this.#requestedSyncSequence = this.#nextSequence + (this.#queuedRound === null ? 0 : 1)
    if (this.#queuedRound === null) this.#startSyncLoop()
  }

  /** Resolves when all entries added so far are durable; rejects with STORAGE_ERROR if the directory fails first. */
  sync(): Promise<void> {
    const { failure } = this.#options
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
    this.#options.clock.afterPendingIo(this.#startWrite)
  }

  readonly #startWrite = (): void => {
    if (!this.#options.failure.hasFailed) this.#writeRound().catch(this.#failDirectory)
  }

  readonly #failDirectory = (error: unknown): void => this.#options.failure.markFailed(error)

  async #writeRound(): Promise<void> {
    const { file, cpu, failure, counters, onRoundWritten } = this.#options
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
    await file.writeSectors(sectors, sequence, isWriteThrough)
    if (failure.hasFailed) return
    counters.rounds++
    counters.writtenBytes += sectors.length
    this.#roundInFlight = null
    this.#isWritingThrough = false
    this.#writtenSequence = this.#nextSequence
    if (this.#queuedRound !== null) this.#scheduleWrite()
    this.#completeRound(round, isWriteThrough)
    onRoundWritten()
  }

  /** A write-through makes only its own sectors durable, so all earlier ones must be synced already. */
  #mayWriteThrough(sequence: number): boolean {
    return (
      this.#options.file.canWriteThrough &&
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
      log.listener.onJournalWritten(endOffset)
      if (isSynced) log.listener.onJournalSynced(endOffset)
    }
    written.resolve()
    if (isSynced) this.#onSynced(endSequence)
    else this.#startSyncLoop()
  }

  /** An fsync starts only once it would cover something for which one was requested. */
  get #isSyncDue(): boolean {
    const coveredSequence = Math.min(this.#requestedSyncSequence, this.#writtenSequence)
    return this.#syncedSequence < coveredSequence && !this.#options.failure.hasFailed
  }

  #startSyncLoop(): void {
    if (this.#isSyncing || !this.#isSyncDue) return
    this.#isSyncing = true
    this.#syncLoop().catch(this.#failDirectory)
  }

  async #syncLoop(): Promise<void> {
    const { file, failure } = this.#options
    while (this.#isSyncDue) {
      const sequence = this.#writtenSequence
      const logs = this.#unsyncedLogs
      this.#unsyncedLogs = []
      for (const log of logs) {
        log.syncingEndOffset = Math.max(log.syncingEndOffset, log.writtenEndOffset)
        log.writtenEndOffset = NO_OFFSET
      }
      await file.sync()
      if (failure.hasFailed) return
      for (const log of logs) {
        const endOffset = log.syncingEndOffset
        log.syncingEndOffset = NO_OFFSET
        if (endOffset !== NO_OFFSET) log.listener.onJournalSynced(endOffset)
      }
      this.#onSynced(sequence)
    }
    this.#isSyncing = false
  }

  #onSynced(sequence: number): void {
    this.#options.counters.syncs++
    this.#syncedSequence = sequence
    while (this.#syncWaiters.length > 0 && this.#syncWaiters[0]!.sequence <= sequence)
      this.#syncWaiters.shift()!.done.resolve()
  }

  #rejectAll(): void {
    const error = this.#options.failure.unknownOutcomeError()
    for (const round of [this.#roundInFlight, this.#queuedRound]) {
      // A producer with acks=0 does not await the promise; its rejection must not count as unhandled.
      round?.written.promise.catch(() => {})
      round?.written.reject(error)
    }
    for (const { done } of this.#syncWaiters.splice(0)) done.reject(error)
  }
}
