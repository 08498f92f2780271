// Keeps the producer state of one log in step with its batches, and saves snapshots of it. A snapshot spares the next start the
// reading of the log, and outlasts the batches that retention deletes. No append waits for one: a start compares the snapshot
// with the leader epochs of the log, and reads the batches behind it (partition-log/producer-replay.ts).

import type { Clock } from '../../base/clock.ts'
import type { EpochView } from '../../log/epoch-history.ts'
import type { ProducerBudget } from '../../log/producer-budget.ts'
import { NO_PRODUCERS, ProducerState } from '../../log/producer-state.ts'
import type { Offset } from '../../model/ids.ts'
import type { AtomicFile } from '../files/atomic-file.ts'
import type { LogSegments } from '../segment/log-segment.ts'
import { decodeProducers, encodeProducers, type ProducerSnapshot } from './producer-snapshot.ts'

/** Bytes of batches between two snapshots of a busy log. A start after a crash reads that much in about 40 ms. */
export const SNAPSHOT_INTERVAL_BYTES = 32 * 1024 * 1024
/** The time between two snapshots of a slow log. */
const SNAPSHOT_INTERVAL_MS = 300_000
/** Reading fewer bytes costs less than the two fsyncs of a snapshot. */
const SNAPSHOT_MIN_BYTES = 256 * 1024

interface LogProducersOptions {
  readonly segments: LogSegments
  readonly epochs: EpochView
  readonly clock: Clock
  readonly budget: ProducerBudget
  /** null for a log without producers: the metadata log. */
  readonly file: AtomicFile | null
  readonly hasFile: boolean
}

export class LogProducers {
  readonly state: ProducerState
  readonly #options: LogProducersOptions
  /** Exclusive: the state knows the batches below it. The log end offset, once the log is open. */
  #endOffset: Offset = 0
  /** The end offset of the snapshot in the file; 0 without one. */
  #savedOffset: Offset = 0
  #savedAtMs: number
  #unsavedBytes = 0
  /** The file and the batches behind it would give another state than this one. */
  #isStale = false
  #hasFile: boolean
  #isClosed = false
  /** Changes of the file, one after the other. Never rejects. */
  #saving: Promise<unknown> = Promise.resolve()

  constructor(options: LogProducersOptions) {
    this.#options = options
    this.state = new ProducerState(options.budget)
    this.#hasFile = options.hasFile
    this.#savedAtMs = options.clock.monotonicMs()
  }

  /**
   * Takes over the snapshot, as far as the log confirms it.
   * @returns the offset from which the batches of the log must follow; null without a file.
   */
  async load(startOffset: Offset): Promise<Offset | null> {
    const { file, clock, segments } = this.#options
    this.#endOffset = startOffset
    if (file === null) return segments.active.endOffset
    if (!this.#hasFile) return null
    const content = await file.read()
    const snapshot =
      content.status === 'ok' ? decodeProducers(content.data, clock.monotonicMs(), clock.wallMs()) : null
    const confirmedOffset = snapshot === null ? null : this.#confirmedOffset(snapshot, startOffset)
    if (snapshot === null || confirmedOffset === null) {
      const reason = snapshot === null ? 'it cannot be read' : 'the log no longer has its last record'
      segments.context.log.info('producer-state-rebuilt', { path: file.path, reason })
      this.#isStale = true
      return startOffset
    }
    this.state.restore(snapshot)
    this.state.truncateTo(confirmedOffset)
    this.#savedOffset = snapshot.endOffset
    this.#isStale = confirmedOffset < snapshot.endOffset
    this.#endOffset = confirmedOffset
    return confirmedOffset
  }

  /** The leader gave its offsets to an append. */
  queued(bytes: Uint8Array): void {
    this.state.queued(bytes, this.#options.clock.monotonicMs())
  }

  /** Notes the next batches of the log, which end at the offset. */
  written(bytes: Uint8Array, endOffset: Offset): void {
    this.#note(bytes)
    this.#endOffset = endOffset
    this.#unsavedBytes += bytes.length
    if (this.#unsavedBytes >= SNAPSHOT_INTERVAL_BYTES) this.#save()
  }

  /** Notes batches that a start could not read, because they were damaged. */
  async repaired(batches: readonly Uint8Array[]): Promise<void> {
    for (const batch of batches) this.#note(batch)
    if (!batches.some((batch) => this.state.remembers(batch))) return
    this.#save()
    await this.#saving
  }

  /** The log ends here from now on. */
  truncated(endOffset: Offset): void {
    this.state.truncateTo(endOffset)
    this.#endOffset = endOffset
    if (this.#savedOffset > endOffset) this.#save()
  }

  /** The log begins anew at the offset. To be awaited before its leader epochs go, which could show that the file is wrong. */
  async emptied(endOffset: Offset): Promise<void> {
    this.state.restore(NO_PRODUCERS)
    this.#endOffset = endOffset
    await this.#remove()
  }

  /** Forgets batches that may never have been committed: a retry of one must not count as stored. */
  distrust(fromOffset: Offset, endOffset: Offset): void {
    if (this.state.forget(fromOffset, endOffset)) this.#isStale = true
  }

  /** To be awaited before the log start moves here: no start can read the batches below it again. Works on a full disk. */
  async beforeTrim(startOffset: Offset): Promise<void> {
    const isNeeded = this.#savedOffset < startOffset && (this.#hasFile || !this.state.isEmpty)
    if (isNeeded || this.#isStale) this.#save()
    await this.#saving
    if (this.#isStale) await this.#remove()
  }

  /** Forgets idle producers, and saves a snapshot when one is due. */
  async checkpoint(expirationMs: number): Promise<void> {
    const nowMs = this.#options.clock.monotonicMs()
    this.state.expire(nowMs - expirationMs)
    if (this.#isStale || (this.#isWorthSaving && nowMs - this.#savedAtMs >= SNAPSHOT_INTERVAL_MS))
      this.#save()
    await this.#saving
  }

  /** Resolves when the file changes no more. */
  async close({ save }: { readonly save: boolean }): Promise<void> {
    if (save && (this.#isStale || this.#isWorthSaving)) this.#save()
    this.#isClosed = true
    this.state.release()
    await this.#saving
  }

  #note(bytes: Uint8Array): void {
    const { clock } = this.#options
    this.state.written(bytes, clock.monotonicMs(), clock.wallMs())
  }

  /** Whether a start would read many bytes, or open sealed segments. */
  get #isWorthSaving(): boolean {
    if (this.#unsavedBytes >= SNAPSHOT_MIN_BYTES) return true
    const { first, active } = this.#options.segments
    return first !== active && this.#savedOffset < active.baseOffset
  }

  /** Two logs with a record of the same leader epoch at one offset are equal up to it. @returns null when nothing is confirmed. */
  #confirmedOffset({ endOffset, leaderEpoch }: ProducerSnapshot, startOffset: Offset): Offset | null {
    const { epochs, segments } = this.#options
    if (endOffset <= startOffset) return endOffset === startOffset ? startOffset : null
    const epochEnd = epochs.endOffsetFor(leaderEpoch, segments.active.endOffset)
    if (epochEnd === null) return null
    const confirmedOffset = Math.min(endOffset, epochEnd.endOffset)
    return epochs.epochAt(confirmedOffset - 1) === leaderEpoch ? confirmedOffset : null
  }

  /** Saves the state as it is now. A failure only makes the file stale; the next checkpoint tries again. */
  #save(): void {
    const { file, epochs, clock, segments } = this.#options
    this.#unsavedBytes = 0
    if (file === null || this.#isClosed) return
    const endOffset = this.#endOffset
    const nowMs = clock.monotonicMs()
    // The copy stays packed until it is written: all logs may save at once, and encoded it takes several times the memory.
    const snapshot = { endOffset, leaderEpoch: epochs.epochAt(endOffset - 1), ...this.state.snapshot() }
    this.#savedAtMs = nowMs
    this.#savedOffset = endOffset
    this.#isStale = false
    this.#hasFile = true
    this.#saving = this.#saving
      .then(() => file.write(encodeProducers(snapshot, nowMs)))
      .catch((error: unknown) => {
        this.#isStale = true
        segments.context.log.warn('producer-state-not-saved', { path: file.path, error })
      })
  }

  async #remove(): Promise<void> {
    const { file } = this.#options
    if (file === null || !this.#hasFile) return
    this.#savedOffset = 0
    const removed = this.#saving.then(() => file.remove())
    this.#saving = removed.catch(() => {})
    await removed
  }
}
