// Keeps the owner of a data directory's lock from writing after another process has taken the lock over (ADR 98). A starter (a process that
// wants the lock) may be unable to tell whether the owner runs, for example on another machine. It then creates a probe file, and takes
// over if the file is still there after PROBE_WAIT_MS.
// This file is the owner's side. Every second, the owner checks for a probe and removes it. That renews its lease: it may write until
// LEASE_MS after the start of the check. A renewal needs no disk space and no fsync, and the clocks of the two processes need not agree on
// the time.
import type { Clock, Timer } from '../../../base/clock.ts'
import { untilNextTickMs } from '../../../base/ticks.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { FileDependencies } from '../files/atomic-file.ts'
import { isOutOfDescriptors, joinPath, removeIfPresent } from '../files/file-system.ts'
import type { WriteLease } from '../files/leased-file-system.ts'
import { type LockOwner, probeName, readLockOwner, successorName } from './lock-owner.ts'

const RENEW_INTERVAL_MS = 1_000
const LEASE_MS = 5_000
/** Longer than LEASE_MS, so that writes in flight at the end of the lease can finish. Other releases rely on both values. */
export const PROBE_WAIT_MS = 10_000

interface LockLeaseOptions extends FileDependencies {
  readonly directory: string
  readonly owner: LockOwner
  readonly clock: Clock
  readonly onLost: (error: VltavaError) => void
}

export class LockLease implements WriteLease {
  readonly #options: LockLeaseOptions
  #untilMs = Number.NEGATIVE_INFINITY
  /** The lease also ends by the wall clock, because the monotonic clock stands still while the machine is suspended. */
  #untilWallMs = Number.NEGATIVE_INFINITY
  #renewal: Promise<void> | null = null
  #endedBy: VltavaError | null = null
  #timer: Timer | null = null

  constructor(options: LockLeaseOptions) {
    this.#options = options
  }

  get isValid(): boolean {
    const { clock } = this.#options
    return this.#endedBy === null && clock.monotonicMs() < this.#untilMs && clock.wallMs() < this.#untilWallMs
  }

  async whenValid(): Promise<void> {
    while (!this.isValid) {
      if (this.#endedBy !== null) throw this.#endedBy
      await this.renew()
    }
  }

  /** Also schedules the next renewal. Never rejects: a lost lock is reported to `onLost`. */
  renew(): Promise<void> {
    if (this.#endedBy !== null) return Promise.resolve()
    this.#renewal ??= this.#renew()
    return this.#renewal
  }

  async stop(): Promise<void> {
    const detail = `The data directory ${this.#options.directory} is closed.`
    this.#endedBy ??= new VltavaError('STORAGE_ERROR', detail)
    this.#timer?.cancel()
    await this.#renewal
  }

  async #renew(): Promise<void> {
    const { clock } = this.#options
    const [startMs, startWallMs] = [clock.monotonicMs(), clock.wallMs()]
    this.#timer?.cancel()
    try {
      if (await this.#defendLock()) {
        this.#untilMs = startMs + LEASE_MS
        this.#untilWallMs = startWallMs + LEASE_MS
      } else this.#lose('another process took it over, or it was removed while it was in use')
    } catch (error) {
      if (!this.isValid) this.#lose('it could not be checked in time', error)
    }
    this.#renewal = null
    const delayMs = untilNextTickMs(clock.monotonicMs(), RENEW_INTERVAL_MS)
    if (this.#endedBy === null) this.#timer = clock.setTimer(delayMs, () => void this.renew())
  }

  /**
   * Removes any probe, and returns whether this process still owns the lock. To take over, a starter creates a successor file, checks that
   * its probe is still there, and renames the successor file to `lock`. The owner goes through the probe, the successor file and the lock
   * in this order, so it either stops that takeover or sees it.
   */
  async #defendLock(): Promise<boolean> {
    const { fileSystem, directory, owner } = this.#options
    const probePath = joinPath(directory, probeName(owner))
    try {
      // A listing makes an NFS client revalidate the directory; a lookup may be served from its cache.
      let entries = await fileSystem.list(directory)
      if (entries.some(({ name }) => name === probeName(owner))) {
        await removeIfPresent(fileSystem, probePath)
        entries = await fileSystem.list(directory)
      }
      if (entries.some(({ name }) => name === successorName(owner))) return false
      return (await readLockOwner(this.#options, directory))?.id === owner.id
    } catch (error) {
      if (!isOutOfDescriptors(error)) throw error
      // Without a free descriptor, only remove the probe. That is enough while the lease is unbroken: no probe can have timed out.
      await removeIfPresent(fileSystem, probePath)
      if (!this.isValid) throw error
      return true
    }
  }

  #lose(reason: string, cause?: unknown): void {
    if (this.#endedBy !== null) return
    const { directory, onLost } = this.#options
    this.#endedBy = new VltavaError(
      'STORAGE_ERROR',
      `This node has lost the lock of its data directory ${directory}: ${reason}. It writes nothing more. Start it again once no other node uses the directory.`,
      { cause },
    )
    onLost(this.#endedBy)
  }
}
