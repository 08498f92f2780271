// Only one process may use a data directory. Node has no flock, so the lock is a file that names its owner:
//
//   {"id":"...","bootId":"...","pid":4711,"startTime":"8234234","directory":"/var/lib/vltava","pidNamespace":"...","hostName":"..."}
//
// The lock is created atomically with its content, as a hard link to a complete temporary file, so only one process gets it. A process that
// wants the lock is a starter. To take over the lock of a dead process, a starter creates the successor file `lock.after-<id of that
// lock>`, which only one starter can do, and renames it to `lock`. If it dies before the rename, the next starter takes over from the
// successor file in the same way. Before the rename, a starter checks that `lock` is unchanged; if another takeover finished meanwhile, it
// starts again.
//
// A starter has three ways to tell whether the owner is dead:
// - The pid. But a pid means nothing in another container, and on Windows and macOS it may have been reused.
// - The hold. The owner keeps a lock of the operating system on the file `lock.<id>`, from before `lock` appears until after it is gone.
//   The kernel ends a hold when its process dies (lock-owner.ts). This proves nothing about another machine.
// - The probe. The starter creates `lock.probe-<id>`, which a running owner removes. The owner may write only for a few seconds after each
//   check for probes (its lease), so an owner that ignores a probe for longer has stopped writing (LockLease).
import { type Clock, type Timer, untilNextTickMs } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import type { Process } from '../../../base/process.ts'
import { type Random, randomId } from '../../../base/random.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { FileDependencies } from '../files/atomic-file.ts'
import {
  type FileHandle,
  type FileSystem,
  fileErrorCodeOf,
  isOutOfDescriptors,
  joinPath,
  readSmallFile,
  removeIfPresent,
  writeFully,
} from '../files/file-system.ts'
import {
  holdName,
  isInOtherPidNamespace,
  LOCK_NAME,
  type LockOwner,
  ownerLiveness,
  parseLockOwner,
  probeName,
  readLockOwner,
  readLockOwnerPid,
  successorName,
} from './lock-owner.ts'

interface DirectoryLockOptions extends FileDependencies {
  readonly directory: string
  readonly process: Process
  readonly random: Random
  readonly clock: Clock
  readonly log: Log
  /** How long to wait for a running owner to stop. Default 0. */
  readonly lockTimeoutMs?: number | undefined
  /** Called once if the lock is taken over or removed. From then on, `fileSystem` refuses every change. */
  readonly onLost: (error: VltavaError) => void
}

/** A probe that the lock's owner has ignored for too long. It permits a takeover only while the probe file still names `starterId`. */
interface ExpiredProbe {
  readonly path: string
  readonly starterId: string
}

/** The running owner, or `changed` if the files changed meanwhile and the attempt must be repeated. */
type Attempt = LockOwner | 'acquired' | 'changed'

const POLL_INTERVAL_MS = 250

export class DirectoryLock {
  /** Every change to the directory must go through this file system, which refuses changes once the lock is lost. */
  readonly fileSystem: FileSystem
  readonly #options: DirectoryLockOptions
  readonly #owner: LockOwner
  readonly #path: string
  /** Null if no other container or machine can reach the disk, as with the in-memory file system. */
  readonly #lease: LockLease | null
  #endHold: (() => void) | null = null
  #isAcquired = false

  private constructor(options: DirectoryLockOptions) {
    const { directory, fileSystem } = options
    const { identity, pidNamespace, hostName } = options.process
    this.#options = options
    this.#owner = { id: randomId(options.random), ...identity, directory, pidNamespace, hostName }
    this.#path = joinPath(directory, LOCK_NAME)
    const onLost = (error: VltavaError): void => {
      if (this.#isAcquired) options.onLost(error)
    }
    this.#lease = pidNamespace === undefined ? null : new LockLease({ ...options, onLost }, this.#owner)
    this.fileSystem = this.#lease === null ? fileSystem : leasedFileSystem(fileSystem, this.#lease)
  }

  /** Locks an existing directory. Throws INVALID_REQUEST if a running process still holds the lock after `lockTimeoutMs`. */
  static async acquire(options: DirectoryLockOptions): Promise<DirectoryLock> {
    const { clock, log, directory, lockTimeoutMs = 0 } = options
    const deadlineMs = clock.monotonicMs() + lockTimeoutMs
    let isWaiting = false
    for (;;) {
      // Each attempt has its own id. Otherwise another starter could mistake its probe for an earlier one that the owner removed.
      const lock = new DirectoryLock(options)
      const outcome = await lock.#acquire()
      if (outcome === 'acquired') return lock
      if (outcome === 'changed') continue
      if (clock.monotonicMs() >= deadlineMs) throw inUseError(options, outcome)
      if (!isWaiting) log.warn('data-directory-in-use', { path: directory, pid: outcome.pid, lockTimeoutMs })
      isWaiting = true
      do await nextPoll(clock)
      while (clock.monotonicMs() < deadlineMs && (await readLockOwnerPid(options, directory)) !== null)
    }
  }

  get id(): string {
    return this.#owner.id
  }

  /** Checks the lock now, instead of at the next renewal. */
  async verify(): Promise<void> {
    await this.#lease?.renew()
  }

  async release(): Promise<void> {
    this.#isAcquired = false
    try {
      const owner = await this.#read(this.#path)
      if (owner?.id === this.#owner.id) await this.fileSystem.remove(this.#path)
    } finally {
      await this.#lease?.stop()
      await this.#releaseHold()
    }
  }

  /** One attempt: writes the temporary lock file, takes the hold unless the pid alone shows a death, and competes for `lock`. */
  async #acquire(): Promise<Attempt> {
    const { fileSystem } = this.#options
    const tempLockPath = this.#pathOf(this.#tempLockName)
    try {
      await this.#writeTempLock(tempLockPath)
      const isPidConclusive = this.#lease === null && this.#owner.startTime !== ''
      if (!isPidConclusive)
        this.#endHold = fileSystem.holds?.hold(this.#pathOf(holdName(this.#owner))) ?? null
      const outcome = await this.#tryAcquire(tempLockPath)
      if (typeof outcome === 'object') await this.#refuseCopy(outcome)
      if (outcome !== 'acquired') return outcome
      // A starter that was frozen during its takeover may have been overtaken.
      await this.#lease?.whenValid()
      this.#isAcquired = true
      return outcome
    } finally {
      if (!this.#isAcquired) await this.#releaseHold()
      await removeIfPresent(fileSystem, tempLockPath)
    }
  }

  async #releaseHold(): Promise<void> {
    if (this.#endHold === null) return
    this.#endHold()
    this.#endHold = null
    await removeIfPresent(this.#options.fileSystem, this.#pathOf(holdName(this.#owner)))
  }

  get #tempLockName(): string {
    return `lock.${this.#owner.id}.tmp`
  }

  async #writeTempLock(path: string): Promise<void> {
    const { fileSystem, cpu } = this.#options
    const handle = await fileSystem.open(path, 'create')
    try {
      await writeFully(handle, [cpu.encodeUtf8(`${JSON.stringify(this.#owner)}\n`)], 0)
      // Fsync, so that the lock file is not empty after power loss.
      await handle.sync()
    } finally {
      await handle.close()
    }
  }

  /**
   * Tries to link this starter's file as `lock`. If that exists and its owner is dead, it tries that owner's successor file, and so on
   * along the chain of dead starters. It then renames the file that it has won to `lock`.
   */
  async #tryAcquire(tempLockPath: string): Promise<Attempt> {
    const { fileSystem, directory } = this.#options
    const deadOwners: LockOwner[] = []
    const probes: ExpiredProbe[] = []
    let name = this.#path
    while (!(await this.#tryHardLink(tempLockPath, name))) {
      const owner = await this.#read(name)
      if (owner === null) return 'changed'
      const liveness = ownerLiveness(this.#options, directory, owner)
      const outcome = liveness === 'unknown' ? await this.#probe(owner, name) : liveness
      if (outcome === 'alive') return owner
      if (outcome === 'changed') return outcome
      if (outcome !== 'dead') probes.push(outcome)
      deadOwners.push(owner)
      name = this.#pathOf(successorName(owner))
    }
    if (deadOwners.length === 0) return 'acquired'
    // This starter has won a successor file. It takes over only if no owner has removed its probe since, and `lock` is still the same.
    let isUnchanged = true
    for (const { path, starterId } of probes) isUnchanged &&= (await this.#read(path))?.id === starterId
    if (!isUnchanged || (await this.#read(this.#path))?.id !== deadOwners[0]!.id) {
      await removeIfPresent(fileSystem, name)
      return 'changed'
    }
    await fileSystem.rename(name, this.#path)
    for (const owner of deadOwners) {
      await removeIfPresent(fileSystem, this.#pathOf(successorName(owner)))
      if (fileSystem.holds !== undefined) await removeIfPresent(fileSystem, this.#pathOf(holdName(owner)))
      if (this.#lease !== null) await removeIfPresent(fileSystem, this.#pathOf(probeName(owner)))
    }
    return 'acquired'
  }

  /**
   * Waits for a sign of life from the owner that the file at `ownerPath` names. Concurrent starters share one probe. The result is `alive`
   * if the probe is gone or the owner writes a checkpoint, `dead` if the pid or the hold shows that meanwhile, and `changed` if the file no
   * longer names this owner. After PROBE_WAIT_MS without any of these, it is the expired probe.
   */
  async #probe(owner: LockOwner, ownerPath: string): Promise<ExpiredProbe | 'alive' | 'dead' | 'changed'> {
    const { fileSystem, directory, clock, log } = this.#options
    const path = this.#pathOf(probeName(owner))
    await this.#tryHardLink(this.#pathOf(this.#tempLockName), path)
    const starterId = (await this.#read(path))?.id
    const checkpoint = await this.#checkpointVersion()
    const deadlineMs = clock.monotonicMs() + PROBE_WAIT_MS
    log.info('lock-owner-probed', { path: directory, pid: owner.pid, waitMs: PROBE_WAIT_MS })
    for (;;) {
      await nextPoll(clock)
      const isAnswered = starterId === undefined || (await this.#read(path))?.id !== starterId
      const isWriting = (await this.#checkpointVersion()) !== checkpoint
      const hasChanged = (await this.#read(ownerPath))?.id !== owner.id
      if (isAnswered || isWriting || hasChanged) {
        await removeIfPresent(fileSystem, path)
        return hasChanged ? 'changed' : 'alive'
      }
      if (ownerLiveness(this.#options, directory, owner) === 'dead') return 'dead'
      if (clock.monotonicMs() >= deadlineMs) return { path, starterId }
    }
  }

  /**
   * A second sign of life: the inode of `recovery-points`, which a running broker replaces every 5 s. It is needed because the probe
   * of a dry run never reaches the disk, and because the owner of a lock that a release before 0.5.0 wrote ignores probes.
   */
  async #checkpointVersion(): Promise<string | undefined> {
    const identity = await this.#options.fileSystem
      .identify?.(this.#pathOf('recovery-points'))
      .catch(() => undefined)
    return identity?.inode
  }

  async #tryHardLink(tempLockPath: string, name: string): Promise<boolean> {
    try {
      await this.#options.fileSystem.link(tempLockPath, name)
      return true
    } catch (error) {
      const code = fileErrorCodeOf(error)
      if (code === 'EEXIST') return false
      // How Linux, macOS and Windows report a volume without hard links.
      if (code !== 'EPERM' && code !== 'ENOTSUP' && code !== 'EISDIR') throw error
      throw new VltavaError(
        'STORAGE_ERROR',
        `The data directory ${this.#options.directory} cannot be locked, because a hard link was refused (${code}). FAT, exFAT ` +
          'and some shared folders have no hard links; use a directory on a local ext4, XFS, APFS or NTFS volume.',
        { cause: error },
      )
    }
  }

  #pathOf(name: string): string {
    return joinPath(this.#options.directory, name)
  }

  async #read(path: string): Promise<LockOwner | null> {
    const { fileSystem, cpu } = this.#options
    const bytes = await readSmallFile(fileSystem, path)
    if (bytes === null) return null
    const owner = parseLockOwner(cpu.decodeUtf8(bytes))
    if (owner !== null) return owner
    throw new VltavaError(
      'INVALID_REQUEST',
      `The lock file ${path} is damaged. If no process uses this data directory, remove the file and start again.`,
    )
  }

  async #refuseCopy(owner: LockOwner): Promise<void> {
    const { directory } = this.#options
    const original = owner.directory
    if (original !== null && (await this.#isCopyOfDirectory(original, owner))) {
      throw new VltavaError(
        'INVALID_REQUEST',
        `The data directory ${directory} is a copy of ${original}, made while a node used that one. To use the copy, ` +
          `remove ${this.#path} and start again; it must have files of its own (no hard links) and must not take part ` +
          'in the cluster of the original.',
      )
    }
  }

  /**
   * Whether this directory, lock file included, was copied from the lock owner's. If both paths led to one directory, our
   * temporary lock file would appear under both. Unlike comparing inodes, this works through any mount.
   */
  async #isCopyOfDirectory(original: string, owner: LockOwner): Promise<boolean> {
    try {
      if (await this.#options.fileSystem.exists(joinPath(original, this.#tempLockName))) return false
      return (await this.#read(joinPath(original, LOCK_NAME)))?.id === owner.id
    } catch {
      // If the other directory cannot be read, report this one as in use.
      return false
    }
  }
}

function nextPoll(clock: Clock): Promise<void> {
  return new Promise((wake) => clock.setTimer(POLL_INTERVAL_MS, wake))
}

function inUseError(options: DirectoryLockOptions, owner: LockOwner): VltavaError {
  const { directory, process } = options
  const host = owner.hostName === undefined ? '' : ` (host ${owner.hostName})`
  const isVisible = !isInOtherPidNamespace(options, owner) && process.isRunning(owner)
  const place = isVisible ? '' : ` of another container or machine${host}`
  const alias = (owner.directory ?? directory) === directory ? '' : ` as ${owner.directory}`
  return new VltavaError(
    'INVALID_REQUEST',
    `The data directory ${directory} is in use by the process with pid ${owner.pid}${place}${alias} ` +
      `(${joinPath(directory, LOCK_NAME)}). Stop that process, or give this one another data directory.`,
  )
}

const RENEW_INTERVAL_MS = 1_000
const LEASE_MS = 5_000
/** Longer than LEASE_MS, so that writes in flight at the end of the lease can finish. Other releases rely on both values. */
const PROBE_WAIT_MS = 10_000

/**
 * Keeps the owner of the lock from writing after another process has taken it over (ADR 98). A starter that cannot tell whether the owner
 * runs creates a probe file, and takes over if the file is still there after PROBE_WAIT_MS.
 *
 * Every second, the owner checks for a probe and removes it. That renews its lease: it may write until LEASE_MS after the start of the
 * check. A renewal needs no disk space and no fsync, and the clocks of the two processes need not agree on the time.
 */
class LockLease {
  readonly #options: DirectoryLockOptions
  readonly #owner: LockOwner
  #untilMs = Number.NEGATIVE_INFINITY
  /** The lease also ends by the wall clock, because the monotonic clock stands still while the machine is suspended. */
  #untilWallMs = Number.NEGATIVE_INFINITY
  #renewal: Promise<void> | null = null
  #endedBy: VltavaError | null = null
  #timer: Timer | null = null

  constructor(options: DirectoryLockOptions, owner: LockOwner) {
    this.#options = options
    this.#owner = owner
  }

  get isValid(): boolean {
    const { clock } = this.#options
    return this.#endedBy === null && clock.monotonicMs() < this.#untilMs && clock.wallMs() < this.#untilWallMs
  }

  /** Renews an expired lease. Rejects if the lock is lost. */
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
    const { fileSystem, directory } = this.#options
    const owner = this.#owner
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

/**
 * Keeps a process that has lost the lock from changing the directory (STO-22): another process may take the lock over while this one is
 * frozen. Once the lease has expired, a change waits for a new check, and fails if the lock is lost.
 */
function leasedFileSystem(base: FileSystem, lease: LockLease): FileSystem {
  const change = <T>(run: () => Promise<T>): Promise<T> =>
    lease.isValid ? run() : lease.whenValid().then(run)
  // Check again after a write or an fsync. If it ended after a takeover, it must not be acknowledged: the new owner may not have seen it.
  const confirm = <T>(result: T): T | Promise<T> =>
    lease.isValid ? result : lease.whenValid().then(() => result)
  const leased = (handle: FileHandle): FileHandle => ({
    read: (target, position, isLookup) => handle.read(target, position, isLookup),
    write: (parts, position) => change(() => handle.write(parts, position)).then(confirm),
    sync: () => change(() => handle.sync()).then(confirm),
    truncate: (sizeBytes) => change(() => handle.truncate(sizeBytes)),
    size: () => handle.size(),
    close: () => handle.close(),
  })
  return {
    open: (path, mode) =>
      mode === 'read' ? base.open(path, mode) : change(() => base.open(path, mode)).then(leased),
    openWriteThrough: base.openWriteThrough && ((path) => base.openWriteThrough!(path).then(leased)),
    list: (directory) => base.list(directory),
    exists: (path) => base.exists(path),
    space: (path) => base.space(path),
    link: (path, newPath) => change(() => base.link(path, newPath)),
    rename: (path, newPath) => change(() => base.rename(path, newPath)),
    remove: (path) => change(() => base.remove(path)),
    makeDirectory: (path) => change(() => base.makeDirectory(path)),
    removeDirectory: (path) => change(() => base.removeDirectory(path)),
    syncDirectory: (path) => change(() => base.syncDirectory(path)).then(confirm),
    ...(base.makePrivate && { makePrivate: (path: string) => change(() => base.makePrivate!(path)) }),
    ...(base.identify && { identify: (path: string) => base.identify!(path) }),
  }
}
