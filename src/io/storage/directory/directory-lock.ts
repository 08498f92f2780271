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
//   check for probes (its lease), so an owner that ignores a probe for longer has stopped writing (lock-lease.ts).
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import type { Process } from '../../../base/process.ts'
import { type Random, randomId } from '../../../base/random.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { FileDependencies } from '../files/atomic-file.ts'
import {
  type FileSystem,
  fileErrorCodeOf,
  joinPath,
  readSmallFile,
  removeIfPresent,
  writeFully,
} from '../files/file-system.ts'
import { leasedFileSystem } from '../files/leased-file-system.ts'
import { LockLease, PROBE_WAIT_MS } from './lock-lease.ts'
import {
  holdName,
  isInOtherPidNamespace,
  LOCK_NAME,
  type LockOwner,
  ownerLiveness,
  parseLockOwner,
  probeName,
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
    this.#lease =
      pidNamespace === undefined ? null : new LockLease({ ...options, owner: this.#owner, onLost })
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

  /** Waits for a sign of life from the owner that the file at `ownerPath` names. Concurrent starters share one probe. */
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
