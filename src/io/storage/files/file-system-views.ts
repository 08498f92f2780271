// Two views of a file system that leave the disk as it was: a copy-on-write overlay for dry runs, and a read-only wrapper for inspection.
import {
  baseNameOf,
  type DirectoryEntry,
  type DiskSpace,
  directoryOf,
  type FileHandle,
  type FileHolds,
  type FileSystem,
  type OpenMode,
  posixError,
  readFully,
} from './file-system.ts'

const PAGE_BYTES = 4096

interface OverlayFile {
  /** The real file that has the first `baseBytes`, except for the changed pages. */
  readonly basePath: string
  baseBytes: number
  sizeBytes: number
  readonly pages: Map<number, Uint8Array>
}

type Entry = OverlayFile | 'directory' | 'removed'

/**
 * A copy-on-write view of a file system: it reads the real files, and keeps every change in memory. So a dry run can replay the
 * journal and recover the logs with the code that a start uses, and leave the disk as it was.
 *
 * Renames only files, not directories.
 */
export class OverlayFileSystem implements FileSystem {
  /** The operating system's locks on files. The overlay sees those of other processes, but takes none. */
  readonly holds: FileHolds | undefined
  /** Reports the identity of the real file, whatever the overlay has changed. */
  readonly identify?: NonNullable<FileSystem['identify']>
  readonly #base: FileSystem
  /** By directory and name. */
  readonly #entries = new Map<string, Map<string, Entry>>()

  constructor(base: FileSystem) {
    this.#base = base
    this.holds = base.holds && { ...base.holds, hold: () => null }
    if (base.identify !== undefined) this.identify = base.identify.bind(base)
  }

  async open(path: string, mode: OpenMode): Promise<FileHandle> {
    if (mode === 'create' && !(await this.exists(path)))
      this.#set(path, { basePath: path, baseBytes: 0, sizeBytes: 0, pages: new Map() })
    const file = await this.#file(path)
    return new OverlayHandle(file, file.baseBytes === 0 ? null : await this.#base.open(file.basePath, 'read'))
  }

  async list(directory: string): Promise<readonly DirectoryEntry[]> {
    const entry = this.#get(directory)
    if (entry === 'removed') throw posixError('ENOENT', directory)
    const isNew = entry === 'directory' && !(await this.#base.exists(directory))
    const changed = this.#entries.get(directory) ?? new Map<string, Entry>()
    const listed = (isNew ? [] : await this.#base.list(directory)).filter(({ name }) => !changed.has(name))
    for (const [name, each] of changed)
      if (each !== 'removed') listed.push({ name, isDirectory: each === 'directory' })
    return listed.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  async exists(path: string): Promise<boolean> {
    const entry = this.#get(path)
    return entry === undefined ? await this.#base.exists(path) : entry !== 'removed'
  }

  async link(path: string, newPath: string): Promise<void> {
    if (await this.exists(newPath)) throw posixError('EEXIST', newPath)
    this.#set(newPath, await this.#file(path))
  }

  async rename(path: string, newPath: string): Promise<void> {
    const file = await this.#file(path)
    this.#set(path, 'removed')
    this.#set(newPath, file)
  }

  async remove(path: string): Promise<void> {
    if (!(await this.exists(path))) throw posixError('ENOENT', path)
    this.#set(path, 'removed')
  }

  async makeDirectory(path: string): Promise<void> {
    for (let at = path; !(await this.exists(at)); at = directoryOf(at)) this.#set(at, 'directory')
  }

  async removeDirectory(path: string): Promise<void> {
    if ((await this.list(path)).length > 0) throw posixError('ENOTEMPTY', path)
    this.#set(path, 'removed')
  }

  syncDirectory(): Promise<void> {
    return Promise.resolve()
  }

  space(path: string): Promise<DiskSpace> {
    return this.#base.space(path)
  }

  #get(path: string): Entry | undefined {
    return this.#entries.get(directoryOf(path))?.get(baseNameOf(path))
  }

  #set(path: string, entry: Entry): void {
    const directory = directoryOf(path)
    this.#entries.set(directory, (this.#entries.get(directory) ?? new Map()).set(baseNameOf(path), entry))
  }

  /** The overlay's entry for a file. The first use of a real file creates it, without any changed page. */
  async #file(path: string): Promise<OverlayFile> {
    if (this.#get(path) === undefined) {
      const handle = await this.#base.open(path, 'read')
      let sizeBytes: number
      try {
        sizeBytes = await handle.size()
      } finally {
        await handle.close()
      }
      if (this.#get(path) === undefined)
        this.#set(path, { basePath: path, baseBytes: sizeBytes, sizeBytes, pages: new Map() })
    }
    const entry = this.#get(path)!
    if (typeof entry === 'string') throw posixError(entry === 'removed' ? 'ENOENT' : 'EISDIR', path)
    return entry
  }
}

class OverlayHandle implements FileHandle {
  readonly #file: OverlayFile
  readonly #base: FileHandle | null

  constructor(file: OverlayFile, base: FileHandle | null) {
    this.#file = file
    this.#base = base
  }

  async read(target: Uint8Array, position: number): Promise<number> {
    const { sizeBytes, baseBytes, pages } = this.#file
    const bytes = target.subarray(0, Math.max(0, sizeBytes - position)).fill(0)
    if (this.#base !== null && position < baseBytes)
      await readFully(this.#base, bytes.subarray(0, baseBytes - position), position)
    for (const { index, inPage, inRange, length } of pagesOf(position, bytes.length)) {
      const page = pages.get(index)
      if (page !== undefined) bytes.set(page.subarray(inPage, inPage + length), inRange)
    }
    return bytes.length
  }

  async write(parts: readonly Uint8Array[], position: number): Promise<number> {
    let at = position
    for (const part of parts) {
      await this.#writePart(part, at)
      at += part.length
    }
    return at - position
  }

  sync(): Promise<void> {
    return Promise.resolve()
  }

  truncate(sizeBytes: number): Promise<void> {
    const file = this.#file
    file.sizeBytes = sizeBytes
    file.baseBytes = Math.min(file.baseBytes, sizeBytes)
    for (const [index, page] of file.pages) page.fill(0, Math.max(0, sizeBytes - index * PAGE_BYTES))
    return Promise.resolve()
  }

  size(): Promise<number> {
    return Promise.resolve(this.#file.sizeBytes)
  }

  async close(): Promise<void> {
    await this.#base?.close()
  }

  /** Keeps only the pages that differ, because recovery rewrites whole segments with the bytes that they already have. */
  async #writePart(part: Uint8Array, position: number): Promise<void> {
    const file = this.#file
    const start = position - (position % PAGE_BYTES)
    const before = new Uint8Array(Math.ceil((position + part.length - start) / PAGE_BYTES) * PAGE_BYTES)
    await this.read(before, start)
    for (const { index, inPage, inRange, length } of pagesOf(position, part.length)) {
      const pageStart = index * PAGE_BYTES - start
      const page = file.pages.get(index) ?? before.slice(pageStart, pageStart + PAGE_BYTES)
      const written = part.subarray(inRange, inRange + length)
      if (written.every((byte, i) => byte === page[inPage + i])) continue
      page.set(written, inPage)
      file.pages.set(index, page)
    }
    file.sizeBytes = Math.max(file.sizeBytes, position + part.length)
  }
}

interface PagePart {
  readonly index: number
  readonly inPage: number
  readonly inRange: number
  readonly length: number
}

function* pagesOf(position: number, rangeBytes: number): Generator<PagePart> {
  for (let inRange = 0; inRange < rangeBytes; ) {
    const inPage = (position + inRange) % PAGE_BYTES
    const length = Math.min(PAGE_BYTES - inPage, rangeBytes - inRange)
    yield { index: Math.floor((position + inRange) / PAGE_BYTES), inPage, inRange, length }
    inRange += length
  }
}

/** A file system wrapper that rejects writes, so that inspection commands cannot modify the data directory of a running broker. */
export function readOnlyFileSystem(fileSystem: FileSystem): FileSystem {
  return {
    holds: fileSystem.holds && { ...fileSystem.holds, hold: () => null },
    async open(path, mode) {
      if (mode !== 'read') return rejectReadOnly(`open of ${path} for writing`)
      return readOnlyHandle(await fileSystem.open(path, 'read'), path)
    },
    list: (directory) => fileSystem.list(directory),
    exists: (path) => fileSystem.exists(path),
    space: (path) => fileSystem.space(path),
    link: (path) => rejectReadOnly(`link of ${path}`),
    rename: (path) => rejectReadOnly(`rename of ${path}`),
    remove: (path) => rejectReadOnly(`removal of ${path}`),
    makeDirectory: (path) => rejectReadOnly(`making of ${path}`),
    removeDirectory: (path) => rejectReadOnly(`removal of ${path}`),
    syncDirectory: (path) => rejectReadOnly(`sync of ${path}`),
  }
}

function readOnlyHandle(handle: FileHandle, path: string): FileHandle {
  return {
    read: (target, position) => handle.read(target, position),
    write: () => rejectReadOnly(`write to ${path}`),
    sync: () => rejectReadOnly(`sync of ${path}`),
    truncate: () => rejectReadOnly(`truncation of ${path}`),
    size: () => handle.size(),
    close: () => handle.close(),
  }
}

function rejectReadOnly(operation: string): Promise<never> {
  return Promise.reject(posixError('EROFS', `${operation}, but this file system is only read`))
}
