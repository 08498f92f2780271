// FileSystem on node:fs. It uses raw descriptors and the callback API, which measured about 10 us faster per call than the
// FileHandle of fs/promises.
//
// On Windows, `retryWhileBusy` repeats a call for a few seconds while another process has the file open. Elsewhere it calls only once.
import { execFile } from 'node:child_process'
import {
  access,
  chmod,
  close,
  closeSync,
  constants,
  fdatasync,
  fstatSync,
  fsync,
  ftruncate,
  link,
  mkdir,
  open,
  read,
  readdir,
  readSync,
  rename,
  rmdir,
  statfs,
  unlink,
  write,
  writev,
} from 'node:fs'
import { stat } from 'node:fs/promises'
import { resolve as absolute } from 'node:path'
import { performance } from 'node:perf_hooks'
import { promisify } from 'node:util'
import type {
  DirectoryEntry,
  DirectoryIdentity,
  DiskSpace,
  FileHandle,
  FileHolds,
  FileSystem,
  OpenMode,
} from './file-system.ts'
import { InlineReads } from './inline-reads.ts'
import { retryWhileBusy } from './node-busy-files.ts'
import { NODE_FILE_HOLDS } from './node-file-holds.ts'

const chmodAsync = promisify(chmod)
const closeAsync = promisify(close)
const fdatasyncAsync = promisify(fdatasync)
const fsyncAsync = promisify(fsync)
const ftruncateAsync = promisify(ftruncate)
const linkAsync = promisify(link)
const openAsync = promisify(open)
const renameAsync = promisify(rename)
const rmdirAsync = promisify(rmdir)
const statfsAsync = promisify(statfs)
const unlinkAsync = promisify(unlink)

const OPEN_FLAGS: Readonly<Record<OpenMode, number>> = {
  read: constants.O_RDONLY,
  'read-write': constants.O_RDWR,
  create: constants.O_RDWR | constants.O_CREAT,
}

/** One read(2) or write(2) transfers less than 2 GiB. */
const IO_SYSCALL_MAX_BYTES = 2 ** 30

type BytesCallback = (error: Error | null, bytes: number) => void

function promiseCallback(resolve: (bytes: number) => void, reject: (error: Error) => void): BytesCallback {
  return (error, bytes) => (error === null ? resolve(bytes) : reject(error))
}

class NodeFileHandle implements FileHandle {
  readonly #inlineReads: InlineReads
  #fd: number

  constructor(fd: number, inlineReads: InlineReads) {
    this.#inlineReads = inlineReads
    this.#fd = fd
  }

  /** A *lookup* is a small read that the page cache will probably serve. It runs synchronously while `InlineReads` finds that faster. */
  read(target: Uint8Array, position: number, isLookup = false): Promise<number> {
    return new Promise((resolve, reject) => {
      const length = Math.min(target.length, IO_SYSCALL_MAX_BYTES)
      const startMs = isLookup ? performance.now() : null
      if (startMs !== null && this.#inlineReads.isAllowed(startMs)) {
        try {
          resolve(readSync(this.#descriptor(), target, 0, length, position))
        } finally {
          this.#inlineReads.onRead(startMs, performance.now())
        }
      } else read(this.#descriptor(), target, 0, length, position, promiseCallback(resolve, reject))
    })
  }

  write(parts: readonly Uint8Array[], position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      const fd = this.#descriptor()
      const settled = promiseCallback(resolve, reject)
      // libuv splits a write of more than IOV_MAX buffers into several calls, and reports a short write if a later one fails.
      if (parts.length === 1) write(fd, parts[0]!, 0, parts[0]!.length, position, settled)
      else writev(fd, parts, position, settled)
    })
  }

  /** On macOS libuv uses F_FULLFSYNC, which durability requires there. */
  async sync(): Promise<void> {
    await fdatasyncAsync(this.#descriptor())
  }

  async truncate(sizeBytes: number): Promise<void> {
    await ftruncateAsync(this.#descriptor(), sizeBytes)
  }

  /** Synchronous, because the kernel has the size in memory: 2 us, against 40 us or more through the thread pool. */
  async size(): Promise<number> {
    return fstatSync(this.#descriptor()).size
  }

  async close(): Promise<void> {
    const fd = this.#descriptor()
    this.#fd = -1
    await closeAsync(fd)
  }

  /** A closed handle must not use its old descriptor: the kernel reuses the number for the next file. */
  #descriptor(): number {
    if (this.#fd >= 0) return this.#fd
    throw Object.assign(new Error('EBADF: the file handle is closed'), { code: 'EBADF' })
  }
}

export class NodeFileSystem implements FileSystem {
  /** The operating system's locks on files, which show that a process is alive; undefined on a platform without them. */
  readonly holds: FileHolds | undefined = NODE_FILE_HOLDS
  readonly #blockSizes: BlockSizeCache
  readonly #inlineReads = new InlineReads()

  constructor(
    blockSizes = new BlockSizeCache(
      process.platform === 'linux' ? blockSizeFromStatCommand : async () => null,
    ),
  ) {
    this.#blockSizes = blockSizes
  }

  async open(path: string, mode: OpenMode): Promise<FileHandle> {
    // The files hold records and user credentials. Group read access is for backups (SEC-24).
    return new NodeFileHandle(
      await retryWhileBusy(() => openAsync(path, OPEN_FLAGS[mode], 0o640)),
      this.#inlineReads,
    )
  }

  /** Opens a file whose writes are durable when they return. Linux only: on macOS, O_DSYNC leaves the bytes in the drive's cache. */
  readonly openWriteThrough =
    process.platform === 'linux'
      ? async (path: string): Promise<FileHandle> =>
          new NodeFileHandle(await openAsync(path, constants.O_RDWR | constants.O_DSYNC), this.#inlineReads)
      : undefined

  list(directory: string): Promise<readonly DirectoryEntry[]> {
    return new Promise((resolve, reject) => {
      readdir(directory, { withFileTypes: true }, (error, found) => {
        if (error !== null) return reject(error)
        const entries = found.map((entry) => ({ name: entry.name, isDirectory: entry.isDirectory() }))
        return resolve(entries.sort((a, b) => (a.name < b.name ? -1 : 1)))
      })
    })
  }

  exists(path: string): Promise<boolean> {
    return new Promise((resolve, reject) => {
      access(path, constants.F_OK, (error) => {
        if (error === null) resolve(true)
        else if (error.code === 'ENOENT') resolve(false)
        // A removed file that is still open: its name is taken.
        else if (error.code === 'EPERM' && process.platform === 'win32') resolve(true)
        else reject(error)
      })
    })
  }

  link(path: string, newPath: string): Promise<void> {
    return retryWhileBusy(() => linkAsync(path, newPath))
  }

  rename(path: string, newPath: string): Promise<void> {
    return retryWhileBusy(() => renameAsync(path, newPath))
  }

  remove(path: string): Promise<void> {
    return retryWhileBusy(() => unlinkAsync(path))
  }

  makeDirectory(path: string): Promise<void> {
    return new Promise((resolve, reject) => {
      mkdir(path, { recursive: true }, (error) => (error === null ? resolve() : reject(error)))
    })
  }

  makePrivate(directory: string): Promise<void> {
    return chmodAsync(directory, 0o700)
  }

  /** Returns what tells a directory from a copy of it: its inode and, where it is reliable, its creation time. */
  async identify(directory: string): Promise<DirectoryIdentity> {
    const { ino, birthtimeNs, ctimeNs } = await stat(directory, { bigint: true })
    // Without a creation time, Node reports 0 or the time of the last change. On macOS and Windows a copy can keep the
    // creation time of its original, so only the inode tells them apart.
    const isKnown = process.platform === 'linux' && birthtimeNs > 0n && birthtimeNs !== ctimeNs
    return { inode: String(ino), createdAt: isKnown ? String(birthtimeNs) : '' }
  }

  removeDirectory(path: string): Promise<void> {
    return retryWhileBusy(() => rmdirAsync(path))
  }

  async syncDirectory(path: string): Promise<void> {
    // Windows documents no fsync for directories. NTFS journals their changes in order, but power loss can undo the latest.
    if (process.platform === 'win32') return
    const fd = await openAsync(path, constants.O_RDONLY)
    try {
      await fsyncAsync(fd)
    } finally {
      // Closing a read-only directory descriptor does no disk I/O.
      closeSync(fd)
    }
  }

  /** As df counts: blocks reserved for root are neither used nor available. */
  async space(path: string): Promise<DiskSpace> {
    const found = await statfsAsync(path)
    const { blocks, bfree, bavail } = found
    const blockBytes = await this.#blockSizes.blockSizeOf(path, found)
    return { totalBytes: (blocks - bfree + bavail) * blockBytes, availableBytes: bavail * blockBytes }
  }
}

/** How long a stalled disk may delay the first disk space check. */
const STAT_TIMEOUT_MS = 5_000

function blockSizeFromStatCommand(path: string): Promise<number | null> {
  return new Promise((settle, reject) => {
    // Pass an absolute path, which `stat` cannot mistake for an option.
    const args = ['-f', '-c', '%S', absolute(path)]
    execFile('stat', args, { timeout: STAT_TIMEOUT_MS }, (error, stdout) => {
      const blockBytes = Number(stdout)
      if (error === null) settle(Number.isSafeInteger(blockBytes) && blockBytes > 0 ? blockBytes : null)
      // `stat` is not installed, or does not support these options.
      else if (error.code === 'ENOENT' || typeof error.code === 'number') settle(null)
      else reject(error)
    })
  })
}

interface StatFsSizes {
  readonly bsize: number
  readonly frsize?: number
}

/** Resolves to null if this machine cannot report the block size; rejects if a retry may succeed. */
type QueryBlockSize = (path: string) => Promise<number | null>

/**
 * Finds `frsize`, the unit of the block counts of statfs(2). `bsize` is only the preferred transfer size; where the two differ
 * (Docker Desktop: 4 KiB and 1 MiB) the disk would seem 256 times too large. Only recent Node releases report `frsize`; otherwise
 * the `stat` command of GNU or BusyBox does. Outside Linux the two are equal.
 */
export class BlockSizeCache {
  readonly #queryBlockSize: QueryBlockSize
  readonly #blockSizeByPath = new Map<string, number | null>()

  constructor(queryBlockSize: QueryBlockSize) {
    this.#queryBlockSize = queryBlockSize
  }

  async blockSizeOf(path: string, { bsize, frsize }: StatFsSizes): Promise<number> {
    if (frsize !== undefined && frsize > 0) return frsize
    if (!this.#blockSizeByPath.has(path)) {
      try {
        this.#blockSizeByPath.set(path, await this.#queryBlockSize(path))
      } catch {
        // `stat` could not be spawned, perhaps for lack of memory or descriptors. The next check retries.
        return bsize
      }
    }
    return this.#blockSizeByPath.get(path) ?? bsize
  }
}
