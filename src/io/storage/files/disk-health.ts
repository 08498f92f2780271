// The health of a data directory's disk, which can fail in three ways. It is *failed* for good after an I/O error (StorageFailure), *full*
// until space is freed (DiskSpaceMonitor), or *slow* (DiskMeter).

import { type Clock, type Timer, untilNextTickMs } from '../../../base/clock.ts'
import { formatByteSize } from '../../../base/display.ts'
import type { Log } from '../../../base/log.ts'
import { VltavaError } from '../../../model/errors.ts'
import {
  type DiskSpace,
  type FileHandle,
  type FileSystem,
  isNotFound,
  isOutOfSpace,
  joinPath,
  readRange,
  SECTOR_BYTES,
  writeFully,
} from './file-system.ts'

/**
 * The failed state of a data directory, shared by all its logs. One failed fsync fails the directory permanently: it is unknown
 * which bytes reached the disk, and a successful retry proves nothing (STO-12).
 */
export class StorageFailure {
  readonly #listeners = new Set<(error: unknown) => void>()
  #cause: { readonly error: unknown } | null = null

  get hasFailed(): boolean {
    return this.#cause !== null
  }

  /** Marks the directory as failed. Only the first call notifies the listeners. */
  markFailed(error: unknown): void {
    if (this.#cause !== null) return
    this.#cause = { error }
    for (const listener of [...this.#listeners]) listener(error)
    this.#listeners.clear()
  }

  onFailure(listener: (error: unknown) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** The error for an operation in flight, which may or may not have reached the disk. */
  unknownOutcomeError(): VltavaError {
    return this.#createError({ definite: false })
  }

  /** @throws VltavaError STORAGE_ERROR (definite: nothing was written) if the directory has failed. */
  throwIfFailed(): void {
    if (this.#cause !== null) throw this.#createError({ definite: true })
  }

  #createError({ definite }: { definite: boolean }): VltavaError {
    const message =
      'The data directory failed and takes no more writes; check the disk, then restart the broker.'
    return new VltavaError('STORAGE_ERROR', message, { cause: this.#cause?.error, definite })
  }
}

export interface DiskSpaceSettings {
  /** `log.disk.usage.warn.percent`: disk usage at which a warning is logged. 1 to 100, default 85. */
  readonly warnPercent: number
  /** `log.disk.usage.max.percent`: disk usage at which appends are rejected. 1 to 100, default 95; 100 is no limit. */
  readonly maxPercent: number
  /** `log.disk.reserve.bytes`: on a large disk this much free space is enough, whatever the percentage. Default 10 GiB. */
  readonly reserveBytes: number
  /** How often the free space is measured. 1 or more, default 1,000. */
  readonly checkIntervalMs: number
}

export const DISK_SPACE_SETTINGS_DEFAULT: DiskSpaceSettings = {
  warnPercent: 85,
  maxPercent: 95,
  reserveBytes: 10 * 2 ** 30,
  checkIntervalMs: 1_000,
}

/**
 * The *reserve* is the free space that ordinary appends must leave (`#minFreeBytesForWrites`). These kinds of writes may use a part of it,
 * because queues (share groups) need them to drain a full disk. Each value is the share of the reserve that must stay free. Dead letters
 * and the results of jobs (`job-outcomes`) stop first, so that they cannot crowd out the acknowledgements that a coordinator stores.
 */
const RESERVE_KEPT_FREE = { 'job-outcomes': 1 / 2, coordinator: 1 / 4 } as const

export type ReserveUser = keyof typeof RESERVE_KEPT_FREE

export interface DiskSpaceLimit {
  /** Why appends are rejected; null while they are accepted. */
  readonly rejectionReason: string | null
  /** As of the last check; null if unknown. */
  readonly space: DiskSpace | null
  /** Counts the bytes as used. Throws DISK_FULL (definite, retriable) if the disk is too full. */
  reserve(bytes: number, user?: ReserveUser): void
  /** Like `reserve`, for records. Unlike background work that can wait, records that do not fit make the disk count as full. */
  reserveAppend(bytes: number, user?: ReserveUser): void
  /** Reports a failed write. Only ENOSPC and EDQUOT have an effect. */
  writeFailed(thrown: unknown): void
}

export const NO_SPACE_LIMIT: DiskSpaceLimit = {
  rejectionReason: null,
  space: null,
  reserve() {},
  reserveAppend() {},
  writeFailed() {},
}

interface DiskSpaceMonitorOptions {
  readonly fileSystem: Pick<FileSystem, 'space'>
  readonly path: string
  readonly clock: Clock
  readonly log: Log
  /**
   * The data directory's failure state. The monitor marks it as failed if the directory is removed: writes to its open files
   * would be acknowledged and then lost.
   */
  readonly failure: StorageFailure
  readonly settings: DiskSpaceSettings
  readonly onFull?: () => void
}

/**
 * A check finds the first level that applies. To leave a level takes some extra free space (HYSTERESIS_FRACTIONS).
 * - `full` rejects writes, except those of a ReserveUser. A write has recently found no space, or the free space is less than the reserve
 *   plus the largest refused append.
 * - `high` only warns. The free space is below the warning threshold.
 * - `low` is normal.
 */
type UsageLevel = 'low' | 'high' | 'full'

/** On a large disk, warn when free space falls below this multiple of the reserve (the ratio of the default percentages). */
const WARN_FREE_SPACE_RESERVE_FACTOR = 3
/**
 * Extra free space needed to end a low-space warning or a write block: the smaller of these fractions of the disk size and of
 * `log.disk.reserve.bytes`.
 */
const HYSTERESIS_FRACTIONS = { disk: 1 / 100, reserve: 1 / 4 } as const
/** After an out-of-space write error, appends are rejected for this many check intervals: statfs does not show quotas. */
const WRITE_BLOCK_CHECK_INTERVALS = 5

/**
 * Rejects appends before the disk is completely full. The remaining space is needed to free more: leader epochs, checkpoints and the
 * metadata log must stay writable so that retention and deletion can run (STO-16).
 * That remaining space is called the reserve. The monitor measures the free space periodically. In between, writers announce the size of a
 * write with the method `reserve`, and the monitor subtracts that from the last measurement.
 */
export class DiskSpaceMonitor implements DiskSpaceLimit {
  readonly #options: DiskSpaceMonitorOptions
  #currentUsageLevel: UsageLevel = 'low'
  /** The result of the last check; null before the first one, or if it failed. */
  #space: DiskSpace | null = null
  #bytesReservedSinceCheck = 0
  /** The largest refused append. The disk counts as full until a check finds space for it. */
  #refusedAppendBytes = 0
  #writesBlockedUntilMs = Number.NEGATIVE_INFINITY
  #isSpaceUnknown = false
  #isChecking = false
  #isStopped = false
  #timer: Timer | null = null

  constructor(options: DiskSpaceMonitorOptions) {
    this.#options = options
  }

  async start(): Promise<void> {
    await this.#check()
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  get space(): DiskSpace | null {
    return this.#space
  }

  /** How much can be appended before appends are rejected; null if the free space is unknown. */
  get spareBytes(): number | null {
    if (this.#currentUsageLevel === 'full') return 0
    if (this.#space === null) return null
    const { availableBytes, totalBytes } = this.#space
    const freeBytes = availableBytes - this.#bytesReservedSinceCheck
    return Math.max(0, Math.floor(freeBytes - this.#minFreeBytesForWrites(totalBytes)))
  }

  /**
   * How much new replicas may take; null if the free space is unknown. They may pass the warning threshold, so that a drain still works on
   * well-filled disks, but they leave half of the space beyond it to producers.
   */
  get roomBytes(): number | null {
    const { spareBytes } = this
    if (spareBytes === null || this.#space === null) return spareBytes
    const { totalBytes } = this.#space
    const warnedBytes = this.#minFreeBytesWithoutWarning(totalBytes) - this.#minFreeBytesForWrites(totalBytes)
    return Math.max(0, Math.floor(spareBytes - Math.max(0, warnedBytes) / 2))
  }

  get isAboveWarningLevel(): boolean {
    return this.#currentUsageLevel !== 'low'
  }

  get rejectionReason(): string | null {
    return this.#currentUsageLevel === 'full' ? this.#rejectionMessage() : null
  }

  reserve(bytes: number, user?: ReserveUser): void {
    const bytesReservedSinceCheck = this.#bytesReservedSinceCheck + bytes
    const space = this.#space
    // Between checks, estimate the free space from the bytes reserved since the last one.
    const isUsedUp =
      space !== null &&
      space.availableBytes - bytesReservedSinceCheck < this.#minFreeBytesForWrites(space.totalBytes)
    if (isUsedUp && this.#currentUsageLevel !== 'full') this.#checkSoon()
    if ((this.#currentUsageLevel === 'full' || isUsedUp) && !this.#fitsReserve(bytesReservedSinceCheck, user))
      throw new VltavaError('DISK_FULL', this.#rejectionMessage())
    this.#bytesReservedSinceCheck = bytesReservedSinceCheck
  }

  reserveAppend(bytes: number, user?: ReserveUser): void {
    try {
      this.reserve(bytes, user)
    } catch (error) {
      // The check that `reserve` has started decides, because the estimate may be too high. An append that would not even fit on
      // the empty disk must not block the others for ever.
      const totalBytes = this.#space?.totalBytes ?? 0
      if (bytes < totalBytes - this.#minFreeBytesForWrites(totalBytes))
        this.#refusedAppendBytes = Math.max(this.#refusedAppendBytes, bytes)
      throw error
    }
  }

  writeFailed(thrown: unknown): void {
    if (!isOutOfSpace(thrown)) return
    const { clock, settings } = this.#options
    this.#writesBlockedUntilMs = clock.monotonicMs() + WRITE_BLOCK_CHECK_INTERVALS * settings.checkIntervalMs
    this.#setUsageLevel('full')
    this.#checkSoon()
  }

  #fitsReserve(bytes: number, user: ReserveUser | undefined): boolean {
    if (user === undefined || this.#space === null || this.#areWritesBlocked()) return false
    const { availableBytes, totalBytes } = this.#space
    return availableBytes - bytes >= RESERVE_KEPT_FREE[user] * this.#minFreeBytesForWrites(totalBytes)
  }

  #checkSoon(): void {
    if (this.#isChecking) return
    this.#check().catch((error: unknown) => this.#options.failure.markFailed(error))
  }

  /** Measures the free disk space. Rejects only on a bug, not on file system errors. */
  async #check(): Promise<void> {
    const { fileSystem, path, clock, settings } = this.#options
    if (this.#isStopped) return
    this.#isChecking = true
    this.#timer?.cancel()
    const reservedBefore = this.#bytesReservedSinceCheck
    try {
      this.#space = await fileSystem.space(path)
      // The new measurement may not include the bytes reserved during the check.
      this.#bytesReservedSinceCheck -= reservedBefore
      this.#isSpaceUnknown = false
      this.#setUsageLevel(this.#usageLevel(this.#space))
      if (this.#currentUsageLevel !== 'full') this.#refusedAppendBytes = 0
    } catch (error) {
      this.#onSpaceCheckFailed(error)
    }
    this.#isChecking = false
    const delayMs = untilNextTickMs(clock.monotonicMs(), settings.checkIntervalMs)
    if (!this.#isStopped) this.#timer = clock.setTimer(delayMs, () => this.#checkSoon())
  }

  #onSpaceCheckFailed(error: unknown): void {
    const { path, log, failure } = this.#options
    if (isNotFound(error)) {
      failure.markFailed(
        new VltavaError(
          'STORAGE_ERROR',
          `The data directory ${path} was removed while it was in use. Restart the node: it copies the data from other replicas.`,
          { cause: error },
        ),
      )
      return
    }
    // Without a measurement, only a failed write can reveal a full disk.
    this.#space = null
    this.#setUsageLevel(this.#areWritesBlocked() ? 'full' : 'low')
    if (this.#isSpaceUnknown) return
    this.#isSpaceUnknown = true
    log.warn('disk-space-unknown', { path, error })
  }

  #usageLevel({ totalBytes, availableBytes }: DiskSpace): UsageLevel {
    const marginFor = (level: UsageLevel): number =>
      this.#currentUsageLevel === level ? this.#hysteresisBytes(totalBytes) : 0
    if (this.#areWritesBlocked()) return 'full'
    const neededBytes = this.#minFreeBytesForWrites(totalBytes) + this.#refusedAppendBytes
    if (availableBytes < neededBytes + marginFor('full')) return 'full'
    const isHigh = availableBytes < this.#minFreeBytesWithoutWarning(totalBytes) + marginFor('high')
    return isHigh ? 'high' : 'low'
  }

  #areWritesBlocked(): boolean {
    return this.#options.clock.monotonicMs() < this.#writesBlockedUntilMs
  }

  #minFreeBytesForWrites(totalBytes: number): number {
    const { maxPercent, reserveBytes } = this.#options.settings
    return Math.min((totalBytes * (100 - maxPercent)) / 100, reserveBytes)
  }

  #minFreeBytesWithoutWarning(totalBytes: number): number {
    const { warnPercent, reserveBytes } = this.#options.settings
    return Math.min((totalBytes * (100 - warnPercent)) / 100, WARN_FREE_SPACE_RESERVE_FACTOR * reserveBytes)
  }

  #hysteresisBytes(totalBytes: number): number {
    return Math.min(
      totalBytes * HYSTERESIS_FRACTIONS.disk,
      this.#options.settings.reserveBytes * HYSTERESIS_FRACTIONS.reserve,
    )
  }

  #setUsageLevel(currentUsageLevel: UsageLevel): void {
    const before = this.#currentUsageLevel
    if (currentUsageLevel === before) return
    this.#currentUsageLevel = currentUsageLevel
    const { path, log } = this.#options
    const fields = { path, ...this.#space, reason: this.#describeDiskUsage() }
    if (currentUsageLevel === 'full') {
      log.error('disk-full', fields)
      this.#options.onFull?.()
    } else if (currentUsageLevel === 'high' && before === 'low') log.warn('disk-filling', fields)
    else log.info('disk-has-room', fields)
  }

  #rejectionMessage(): string {
    return `This broker takes no records at the moment: ${this.#describeDiskUsage()}. Free space or delete records; it goes on by itself.`
  }

  #describeDiskUsage(): string {
    const space = this.#space
    if (space === null) return 'a write found no room on its disk'
    const { totalBytes, availableBytes } = space
    const usedPercent = totalBytes === 0 ? 100 : Math.floor(100 - (100 * availableBytes) / totalBytes)
    const found = `its disk is ${usedPercent} % full and has ${formatBytes(availableBytes)} left`
    if (this.#areWritesBlocked()) return `${found}, but a write found no room`
    const needed = formatBytes(this.#minFreeBytesForWrites(totalBytes))
    const refused =
      this.#refusedAppendBytes > 0 ? ` after a write of ${formatBytes(this.#refusedAppendBytes)}` : ''
    return `${found}, and ${needed} must stay free${refused} (log.disk.usage.max.percent, log.disk.reserve.bytes)`
  }
}

function formatBytes(bytes: number): string {
  return bytes < 1024 ? `${Math.floor(bytes)} bytes` : formatByteSize(bytes)
}

/** The figures of a DiskMeter cover the current period and the one before. */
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

/**
 * Times the calls on a data directory, so that its node can tell a stalled or slow disk from a busy one (ADR 121).
 *
 * A busy disk has a long queue, but keeps serving it. So the measure of a stall is not the age of the oldest call. It is the time for which
 * that call has been the oldest.
 */
export class DiskMeter {
  /** Since the start. A write that is durable when it returns counts as an fsync. */
  readonly syncTotals = { count: 0, ms: 0 }
  readonly #clock: Clock
  /** Oldest first. */
  readonly #calls = new Set<Call>()
  readonly #lastSyncsMs: [number, number, number] = [0, 0, 0]
  #oldest: Call | null = null
  #oldestSinceMs = 0
  #pendingBytes = 0
  #syncedAtMs: number
  #period: Period
  #previousPeriod: Period

  constructor(clock: Clock) {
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

/** Its content means nothing. Every release ignores the files of a data directory whose names end in `.tmp`. */
const PROBE_FILE = 'disk-probe.tmp'

/**
 * A test write for the DiskMeter to time, which shows how quick a disk is that has no other work. It writes a sector, fsyncs it and reads
 * it back. The file stays, so that later probes need no free space.
 */
export async function writeDiskProbe(fileSystem: FileSystem, directory: string): Promise<void> {
  const handle = await fileSystem.open(joinPath(directory, PROBE_FILE), 'create')
  try {
    await writeFully(handle, [new Uint8Array(SECTOR_BYTES)], 0)
    await handle.sync()
    await readRange(handle, { position: 0, endPosition: SECTOR_BYTES })
  } finally {
    await handle.close()
  }
}
