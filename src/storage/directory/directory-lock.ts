// Only one process may use a data directory. Node has no flock, so the lock is a file that names its owner:
//
//   {"id":"...","bootId":"...","pid":4711,"startTime":"8234234","directory":"/var/lib/vltava"}
//
// The lock is created atomically with its content, as a hard link to a complete temporary file, so only one process gets it. To take
// over the lock of a dead process, a process creates `lock.after-<id of that lock>`, which only one can, and renames it to
// `lock`. If it dies before the rename, the next process takes over from that file in the same way. Before the rename a process
// checks that `lock` is unchanged; if another takeover finished meanwhile, it starts again.
//
// On Windows and macOS a pid does not show whether it was reused. There the owner also holds the empty file `lock.<id>`, from before
// its lock appears until after it is gone. If that file exists and nobody holds it, the owner is dead, whoever has its pid now.
//
// Only processes on the same machine and in the same pid namespace are detected. Two containers or machines that share a volume
// are not protected from each other.
import { toBase64Url } from '../../base/bytes.ts'
import type { Process, ProcessIdentity } from '../../base/process.ts'
import type { Random } from '../../base/random.ts'
import { VltavaError } from '../../model/errors.ts'
import { type FileDependencies, isObject } from '../files/atomic-file.ts'
import { readSmallFile, removeIfPresent, writeFully } from '../files/file-io.ts'
import { fileErrorCodeOf, joinPath } from '../files/file-system.ts'

interface DirectoryLockOptions extends FileDependencies {
  readonly directory: string
  readonly process: Process
  readonly random: Random
}

interface LockReader extends FileDependencies {
  readonly process: Pick<Process, 'isRunning'>
}

interface LockOwner extends ProcessIdentity {
  /** Random; unique to one acquisition of the lock. */
  readonly id: string
  /** The absolute path of the directory as its owner sees it; null in a lock written by release 0.1.0. */
  readonly directory: string | null
}

export class DirectoryLock {
  readonly #options: DirectoryLockOptions
  readonly #owner: LockOwner
  readonly #path: string
  #endHold: (() => void) | null = null

  private constructor(options: DirectoryLockOptions) {
    const { bootId, pid, startTime } = options.process.identity
    const id = new Uint8Array(16)
    options.random.fill(id)
    this.#options = options
    this.#owner = { id: toBase64Url(id), bootId, pid, startTime, directory: options.directory }
    this.#path = joinPath(options.directory, 'lock')
  }

  /** Locks an existing directory. Throws INVALID_REQUEST if a running process holds the lock. */
  static async acquire(options: DirectoryLockOptions): Promise<DirectoryLock> {
    const lock = new DirectoryLock(options)
    const tempLockPath = joinPath(options.directory, lock.#tempLockName)
    try {
      await lock.#writeTempLock(tempLockPath)
      lock.#endHold = options.fileSystem.holds?.hold(holdPath(options.directory, lock.#owner)) ?? null
      while (!(await lock.#tryAcquire(tempLockPath)));
    } catch (error) {
      await lock.#releaseHold()
      throw error
    } finally {
      await removeIfPresent(options.fileSystem, tempLockPath)
    }
    return lock
  }

  get id(): string {
    return this.#owner.id
  }

  async release(): Promise<void> {
    const owner = await this.#read(this.#path)
    if (owner?.id === this.#owner.id) await this.#options.fileSystem.remove(this.#path)
    await this.#releaseHold()
  }

  async #releaseHold(): Promise<void> {
    if (this.#endHold === null) return
    this.#endHold()
    this.#endHold = null
    await removeIfPresent(this.#options.fileSystem, holdPath(this.#options.directory, this.#owner))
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

  /** @returns false if the lock changed owner meanwhile; the caller then retries. */
  async #tryAcquire(tempLockPath: string): Promise<boolean> {
    const { fileSystem, directory } = this.#options
    const deadOwners: LockOwner[] = []
    let name = this.#path
    while (!(await this.#tryHardLink(tempLockPath, name))) {
      const owner = await this.#read(name)
      if (owner === null) return false
      if (isOwnerAlive(this.#options, directory, owner)) throw await this.#lockedError(owner)
      deadOwners.push(owner)
      name = this.#staleLockReplacementPath(owner)
    }
    if (deadOwners.length === 0) return true
    const first = await this.#read(this.#path)
    if (first?.id !== deadOwners[0]!.id) {
      await fileSystem.remove(name)
      return false
    }
    await fileSystem.rename(name, this.#path)
    for (const owner of deadOwners) {
      await removeIfPresent(fileSystem, this.#staleLockReplacementPath(owner))
      if (fileSystem.holds !== undefined) await removeIfPresent(fileSystem, holdPath(directory, owner))
    }
    return true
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

  #staleLockReplacementPath(owner: LockOwner): string {
    return `${this.#path}.after-${owner.id}`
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

  async #lockedError(owner: LockOwner): Promise<VltavaError> {
    const { directory } = this.#options
    const original = owner.directory
    if (original !== null && (await this.#isCopyOfDirectory(original, owner))) {
      return new VltavaError(
        'INVALID_REQUEST',
        `The data directory ${directory} is a copy of ${original}, made while a node used that one. To use the copy, ` +
          `remove ${this.#path} and start again; it must have files of its own (no hard links) and must not take part ` +
          'in the cluster of the original.',
      )
    }
    const elsewhere = original === null || original === directory ? '' : ` as ${original}`
    return new VltavaError(
      'INVALID_REQUEST',
      `The data directory ${directory} is in use by the process with pid ${owner.pid}${elsewhere} ` +
        `(${this.#path}). Stop that process, or give this one another data directory.`,
    )
  }

  /**
   * Whether this directory, lock file included, was copied from the lock owner's. If both paths led to one directory, our
   * temporary lock file would appear under both. Unlike comparing inodes, this works through any mount.
   */
  async #isCopyOfDirectory(original: string, owner: LockOwner): Promise<boolean> {
    try {
      if (await this.#options.fileSystem.exists(joinPath(original, this.#tempLockName))) return false
      return (await this.#read(joinPath(original, 'lock')))?.id === owner.id
    } catch {
      // If the other directory cannot be read, report this one as in use.
      return false
    }
  }
}

function holdPath(directory: string, { id }: LockOwner): string {
  return joinPath(directory, `${LOCK_NAME}.${id}`)
}

/** In doubt the owner counts as alive. */
function isOwnerAlive(
  { fileSystem: { holds }, process }: LockReader,
  directory: string,
  owner: LockOwner,
): boolean {
  if (!process.isRunning(owner)) return false
  if (holds?.isHeld(holdPath(directory, owner)) !== false) return true
  // Nobody holds the file in a copy of the directory, but a copy must not start unnoticed beside its original.
  const original = owner.directory ?? directory
  return original !== directory && holds.isHeld(holdPath(original, owner)) === true
}

export function parseLockOwner(json: string): LockOwner | null {
  let content: unknown
  try {
    content = JSON.parse(json)
  } catch {
    return null
  }
  if (!isObject(content)) return null
  const { id, bootId, pid, startTime, directory } = content
  if (typeof id !== 'string' || !/^[A-Za-z0-9_-]+$/.test(id)) return null
  if (typeof bootId !== 'string' || typeof pid !== 'number' || typeof startTime !== 'string') return null
  return { id, bootId, pid, startTime, directory: typeof directory === 'string' ? directory : null }
}

const LOCK_NAME = 'lock'

export function isLockName(name: string): boolean {
  return name === LOCK_NAME || /^lock\.(after-)?[A-Za-z0-9_-]+(\.tmp)?$/.test(name)
}

/** @returns the pid of the running process that holds the lock, or null. */
export async function readLockOwnerPid(dependencies: LockReader, dataPath: string): Promise<number | null> {
  const bytes = await readSmallFile(dependencies.fileSystem, joinPath(dataPath, LOCK_NAME))
  const owner = bytes === null ? null : parseLockOwner(dependencies.cpu.decodeUtf8(bytes))
  return owner !== null && isOwnerAlive(dependencies, dataPath, owner) ? owner.pid : null
}
