// Times the calls on a data directory, so that its node can tell a stalled or slow disk from a busy one (ADR 121).
//
// A busy disk has a long queue, but keeps serving it. So the measure of a stall is not the age of the oldest call. It is the time for which
// that call has been the oldest.
import type { Clock } from '../../../base/clock.ts'
import type { FileHandle, FileSystem } from './file-system.ts'

/** The figures cover the current period and the one before. */
const PERIOD_MS = 5_000

interface Call {
  readonly startMs: number
  readonly bytes: number
}

interface Period {
  readonly startMs: number
  longestMs: number
  bytes: number
}

export class DiskMeter {
  /** Since the start. A write that is durable when it returns counts as an fsync. */
  readonly syncTotals = { count: 0, ms: 0 }
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** Oldest first. */
  readonly #calls = new Set<Call>()
  readonly #lastSyncsMs: [number, number, number] = [0, 0, 0]
  #oldest: Call | null = null
  #oldestSinceMs = 0
  #pendingBytes = 0
  #syncedAtMs: number
  #period: Period
  #previousPeriod: Period

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
    this.#syncedAtMs = clock.monotonicMs()
    this.#period = { startMs: this.#syncedAtMs, longestMs: 0, bytes: 0 }
    this.#previousPeriod = { ...this.#period }
  }

  /** For how long the oldest unfinished call has been the oldest; 0 without one. */
  get waitingMs(): number {
    return this.#oldest === null ? 0 : this.#clock.monotonicMs() - this.#oldestSinceMs
  }

  /** The bytes that the unfinished calls read, write or fsync. */
  get pendingBytes(): number {
    return this.#pendingBytes
  }

  /** The median time of the last three fsyncs, which ignores a single late one. */
  get usualSyncMs(): number {
    return this.#lastSyncsMs.toSorted((a, b) => a - b)[1]!
  }

  get sinceSyncMs(): number {
    return this.#clock.monotonicMs() - this.#syncedAtMs
  }

  /** The longest time of a recent or unfinished call. */
  get longestMs(): number {
    const { longestMs } = this.#periodAt(this.#clock.monotonicMs())
    return Math.max(longestMs, this.#previousPeriod.longestMs, this.waitingMs)
  }

  get bytesPerSecond(): number {
    const nowMs = this.#clock.monotonicMs()
    const bytes = this.#periodAt(nowMs).bytes + this.#previousPeriod.bytes
    return (1_000 * bytes) / Math.max(PERIOD_MS, nowMs - this.#previousPeriod.startMs)
  }

  /** Removals and truncations are not timed, because a healthy disk can take seconds to free a large file. */
  wrap(base: FileSystem): FileSystem {
    const open = (opening: Promise<FileHandle>, isWriteThrough: boolean): Promise<FileHandle> =>
      this.#time(opening).then((handle) => this.#wrapHandle(handle, isWriteThrough))
    return {
      holds: base.holds,
      open: (path, mode) => open(base.open(path, mode), false),
      openWriteThrough: base.openWriteThrough && ((path) => open(base.openWriteThrough!(path), true)),
      list: (directory) => this.#time(base.list(directory)),
      exists: (path) => this.#time(base.exists(path)),
      link: (path, newPath) => this.#time(base.link(path, newPath)),
      rename: (path, newPath) => this.#time(base.rename(path, newPath)),
      makeDirectory: (path) => this.#time(base.makeDirectory(path)),
      syncDirectory: (path) => this.#time(base.syncDirectory(path)),
      remove: (path) => base.remove(path),
      removeDirectory: (path) => base.removeDirectory(path),
      space: (path) => base.space(path),
      ...(base.makePrivate && { makePrivate: (path: string) => base.makePrivate!(path) }),
      ...(base.identify && { identify: (path: string) => base.identify!(path) }),
    }
  }

  #wrapHandle(handle: FileHandle, isWriteThrough: boolean): FileHandle {
    let unsyncedBytes = 0
    return {
      read: (target, position, isLookup) =>
        this.#time(handle.read(target, position, isLookup), target.length),
      write: (parts, position) => {
        let bytes = 0
        for (const part of parts) bytes += part.length
        if (!isWriteThrough) unsyncedBytes += bytes
        return this.#time(handle.write(parts, position), bytes, isWriteThrough)
      },
      sync: () => {
        const bytes = unsyncedBytes
        unsyncedBytes = 0
        return this.#time(handle.sync(), bytes, true)
      },
      truncate: (sizeBytes) => handle.truncate(sizeBytes),
      size: () => handle.size(),
      close: () => handle.close(),
    }
  }

  /** Returns the promise that it was given, so that the caller resumes no later. */
  #time<T>(result: Promise<T>, bytes = 0, isSync = false): Promise<T> {
    const call: Call = { startMs: this.#clock.monotonicMs(), bytes }
    this.#calls.add(call)
    this.#pendingBytes += bytes
    if (this.#oldest === null) {
      this.#oldest = call
      this.#oldestSinceMs = call.startMs
    }
    result.then(
      (done) => this.#end(call, typeof done === 'number' ? done : 0, isSync),
      () => this.#end(call, 0, false),
    )
    return result
  }

  #end(call: Call, transferredBytes: number, isSync: boolean): void {
    const nowMs = this.#clock.monotonicMs()
    const tookMs = nowMs - call.startMs
    this.#calls.delete(call)
    this.#pendingBytes -= call.bytes
    if (call === this.#oldest) {
      this.#oldest = this.#calls.size === 0 ? null : this.#calls.values().next().value!
      this.#oldestSinceMs = nowMs
    }
    const period = this.#periodAt(nowMs)
    period.longestMs = Math.max(period.longestMs, tookMs)
    period.bytes += transferredBytes
    if (!isSync) return
    this.#lastSyncsMs[this.syncTotals.count++ % this.#lastSyncsMs.length] = tookMs
    this.syncTotals.ms += tookMs
    this.#syncedAtMs = nowMs
  }

  #periodAt(nowMs: number): Period {
    const ageMs = nowMs - this.#period.startMs
    if (ageMs < PERIOD_MS) return this.#period
    const next = { startMs: nowMs, longestMs: 0, bytes: 0 }
    this.#previousPeriod = ageMs < 2 * PERIOD_MS ? this.#period : { ...next }
    this.#period = next
    return next
  }
}
