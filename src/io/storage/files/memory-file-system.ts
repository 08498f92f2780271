// An in-memory FileSystem with the durability of a disk: power loss drops some or all unsynced bytes and directory entries. Tests
// can delay or fail any operation, shorten writes and limit the space. The synchronous test helpers (`peek`, `flip`, `plant` and
// so on) bypass `onOperation` and are not counted as operations.
import type { Random } from '../../../base/random.ts'
import type { DirectoryEntry, DiskSpace, FileHandle, FileSystem, OpenMode } from './file-system.ts'
import { baseNameOf, directoryOf, pathComponents, SECTOR_BYTES } from './file-system.ts'
import { type FilePowerLoss, MemoryFile, type SectorOutcome } from './memory-file.ts'
import { WindowsRules, windowsRefusal } from './windows-rules.ts'

export type FileOperationKind =
  | keyof FileHandle
  | Exclude<keyof FileSystem, 'openWriteThrough' | 'identify' | 'holds'>

export interface FileOperation {
  readonly kind: FileOperationKind
  readonly path: string
  /** Numbers the operations from 1. */
  readonly sequence: number
}

/** An Error makes the operation fail without effect; `writeBytes` makes a write short. */
export type InjectedFault = Error | { readonly writeBytes: number } | undefined

export type FileRules = 'posix' | 'windows'

export interface MemoryFileSystemOptions {
  /** With 'windows', calls that Windows refuses fail with EPERM. Default: 'posix', or after a crash the rules before it. */
  readonly rules?: FileRules | undefined
  /** Runs before each operation takes effect. A returned promise delays it; one that never resolves simulates a crash there. */
  readonly onOperation?: (operation: FileOperation) => InjectedFault | Promise<InjectedFault>
}

/** Decides which unsynced changes survive power loss. If a method is omitted, all changes of that kind are lost. */
export interface PowerLoss {
  sector?(path: string, index: number): SectorOutcome
  size?(path: string, durableBytes: number, writtenBytes: number): number
  /** How many of the unsynced changes to a directory survive, oldest first. */
  names?(path: string, changes: number): number
  /** Required if `sector` can return 'garbage'. */
  readonly random?: Random
}

/** A random power loss, within the assumptions of file-system.ts. */
export function randomPowerLoss(random: Random): PowerLoss {
  return {
    random,
    sector: () => (random.below(2) === 0 ? 'lost' : 'kept'),
    size(_path, durableBytes, writtenBytes) {
      const choice = random.below(3)
      if (choice === 0) return durableBytes
      if (choice === 1 || writtenBytes < durableBytes) return writtenBytes
      return durableBytes + random.below(writtenBytes - durableBytes + 1)
    },
    names: (_path, changes) => random.below(changes + 1),
  }
}

export function posixError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code })
}

type FileTreeNode = MemoryFile | MemoryDirectory
/** Directory entries that change atomically; null removes an entry. */
type DirectoryEntryChange = readonly (readonly [name: string, node: FileTreeNode | null])[]

class MemoryDirectory {
  readonly entriesByName = new Map<string, FileTreeNode>()
  /** The directory entries that survive power loss. */
  readonly durableEntries = new Map<string, FileTreeNode>()
  readonly unsyncedChanges: { readonly version: number; readonly change: DirectoryEntryChange }[] = []
  version = 0

  change(change: DirectoryEntryChange): void {
    this.unsyncedChanges.push({ version: ++this.version, change })
    applyChange(this.entriesByName, change)
  }

  completeSync(version: number): void {
    while (this.unsyncedChanges.length > 0 && this.unsyncedChanges[0]!.version <= version) {
      applyChange(this.durableEntries, this.unsyncedChanges.shift()!.change)
    }
  }
}

function applyChange(names: Map<string, FileTreeNode>, change: DirectoryEntryChange): void {
  for (const [name, node] of change) {
    if (node === null) names.delete(name)
    else names.set(name, node)
  }
}

/** The reported size of a disk whose `capacityBytes` is null. */
const UNLIMITED_BYTES = 2 ** 46

/** Files are kept in memory as a whole; tests with positions beyond 2^32 need real disks. */
const FILE_MAX_BYTES = 2 ** 30

export class MemoryFileSystem implements FileSystem {
  readonly #onOperation: MemoryFileSystemOptions['onOperation']
  readonly #windows: WindowsRules | null
  #root = new MemoryDirectory()
  readonly #handleCountByFile = new Map<MemoryFile, number>()
  #operationCount = 0
  #isHalted = false
  /**
   * The disk size; null is unlimited. Each file and directory takes one sector, plus the sectors of a file's content, until it is
   * unlinked and closed. May be set below the used space, to simulate another process filling the disk.
   */
  capacityBytes: number | null = null
  /**
   * The descriptor limit; null is unlimited. An open file takes one, and listing or syncing a directory takes one briefly. May be
   * set below the number in use.
   */
  descriptorsMax: number | null = null
  #openDescriptors = 0

  constructor(options: MemoryFileSystemOptions = {}) {
    this.#onOperation = options.onOperation
    this.#windows = options.rules === 'windows' ? new WindowsRules() : null
  }

  /** The number of operations started so far. */
  get operations(): number {
    return this.#operationCount
  }

  get openDescriptors(): number {
    return this.#openDescriptors
  }

  /** The current entries of a directory; empty if it does not exist. */
  peekNames(path: string): readonly string[] {
    const node = this.#find(path)
    return node instanceof MemoryDirectory ? [...node.entriesByName.keys()].sort() : []
  }

  /** The content of a file as written, without injected bit flips; null if it does not exist. Valid until the next write. */
  peek(path: string): Uint8Array | null {
    const node = this.#find(path)
    return node instanceof MemoryFile ? node.contentWithoutBitFlips : null
  }

  /** XORs one byte with `mask` (1 to 255). Returns false, with nothing changed, if the byte does not exist or is not synced. */
  flip(path: string, position: number, mask: number): boolean {
    const node = this.#find(path)
    return node instanceof MemoryFile && node.flipBits(position, mask)
  }

  /** Whether a byte range (`end` exclusive) would survive power loss unchanged. */
  isDurable(path: string, range: { readonly start: number; readonly end: number }): boolean {
    const node = this.#find(path)
    return node instanceof MemoryFile && node.isDurable(range)
  }

  flippedNames(path: string): readonly string[] {
    const node = this.#find(path)
    if (!(node instanceof MemoryDirectory)) return []
    return [...node.entriesByName]
      .filter(([, file]) => file instanceof MemoryFile && file.hasBitFlips)
      .map(([name]) => name)
  }

  flippedPositions(path: string): readonly number[] {
    const node = this.#find(path)
    return node instanceof MemoryFile ? node.flippedPositions : []
  }

  /** Creates or replaces a file durably, including its parent directories. */
  plant(path: string, bytes: Uint8Array): void {
    const names = pathComponents(path)
    let directory = this.#root
    for (const name of names.slice(0, -1)) {
      const next = directory.entriesByName.get(name) ?? new MemoryDirectory()
      if (next instanceof MemoryFile) throw posixError('ENOTDIR', path)
      directory.entriesByName.set(name, next)
      directory.durableEntries.set(name, next)
      directory = next
    }
    const file = new MemoryFile()
    file.write(bytes, 0)
    file.completeSync(file.beginSync())
    directory.entriesByName.set(names.at(-1)!, file)
    directory.durableEntries.set(names.at(-1)!, file)
  }

  /** Simulates the death of the process: no further operation takes effect or settles. */
  halt(): void {
    this.#isHalted = true
  }

  /** Halts this file system, and returns the disk after a process kill, which loses no writes. */
  afterKill(options: MemoryFileSystemOptions = {}): MemoryFileSystem {
    return this.#afterCrash(options, copyTree(this.#root, new Map()))
  }

  /** Halts this file system, and returns the disk after power loss. May be called again for another outcome. */
  afterPowerLoss(loss: PowerLoss = {}, options: MemoryFileSystemOptions = {}): MemoryFileSystem {
    return this.#afterCrash(options, treeAfterPowerLoss(this.#root, { loss, path: '', copies: new Map() }))
  }

  /** A copy with everything that was written so far. This file system goes on. */
  snapshot(options: MemoryFileSystemOptions = {}): MemoryFileSystem {
    return this.#withRoot(options, copyTree(this.#root, new Map()))
  }

  #afterCrash(options: MemoryFileSystemOptions, root: MemoryDirectory): MemoryFileSystem {
    this.halt()
    return this.#withRoot(options, root)
  }

  #withRoot(options: MemoryFileSystemOptions, root: MemoryDirectory): MemoryFileSystem {
    const rules = options.rules ?? (this.#windows === null ? 'posix' : 'windows')
    const successor = new MemoryFileSystem({ ...options, rules })
    successor.#root = root
    successor.capacityBytes = this.capacityBytes
    successor.descriptorsMax = this.descriptorsMax
    return successor
  }

  async open(path: string, mode: OpenMode): Promise<FileHandle> {
    await this.gate('open', path)
    this.#windows?.checkNotPending(path)
    this.#requireFreeDescriptor(path)
    const directory = this.#directory(directoryOf(path))
    let node = directory.entriesByName.get(baseNameOf(path))
    if (node === undefined && mode === 'create') {
      this.#requireFreeSector(path)
      this.#windows?.checkNewName(baseNameOf(path), directory.entriesByName.keys())
      node = new MemoryFile()
      directory.change([[baseNameOf(path), node]])
    }
    if (node === undefined) throw posixError('ENOENT', path)
    if (node instanceof MemoryDirectory) throw posixError('EISDIR', path)
    const file = node
    this.#openDescriptors++
    this.#handleCountByFile.set(file, (this.#handleCountByFile.get(file) ?? 0) + 1)
    const untrack = this.#windows?.onOpen(path)
    const onClose = (): void => {
      untrack?.()
      this.#openDescriptors--
      const left = this.#handleCountByFile.get(file)! - 1
      if (left > 0) this.#handleCountByFile.set(file, left)
      else this.#handleCountByFile.delete(file)
    }
    const writable = mode !== 'read'
    const canSync = writable || this.#windows === null
    return new MemoryFileHandle({ fileSystem: this, file, path, writable, canSync, onClose })
  }

  /** Each write counts as two operations, a write and a sync, and makes only its own sectors durable. */
  async openWriteThrough(path: string): Promise<FileHandle> {
    const handle = (await this.open(path, 'read-write')) as MemoryFileHandle
    handle.isWriteThrough = true
    return handle
  }

  async list(directory: string): Promise<readonly DirectoryEntry[]> {
    await this.gate('list', directory)
    this.#requireFreeDescriptor(directory)
    const entries = [...this.#directory(directory).entriesByName]
    return entries
      .map(([name, node]) => ({ name, isDirectory: node instanceof MemoryDirectory }))
      .concat(this.#windows?.pendingNamesIn(directory).map((name) => ({ name, isDirectory: false })) ?? [])
      .sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  async exists(path: string): Promise<boolean> {
    await this.gate('exists', path)
    return this.#find(path) !== undefined || this.#windows?.isDeletePending(path) === true
  }

  async link(path: string, newPath: string): Promise<void> {
    await this.gate('link', newPath)
    const file = this.#file(path)
    const directory = this.#directory(directoryOf(newPath))
    if (directory.entriesByName.has(baseNameOf(newPath))) throw posixError('EEXIST', newPath)
    this.#windows?.checkNotPending(newPath)
    this.#windows?.checkNewName(baseNameOf(newPath), directory.entriesByName.keys())
    directory.change([[baseNameOf(newPath), file]])
  }

  async rename(path: string, newPath: string): Promise<void> {
    await this.gate('rename', path)
    this.#windows?.checkNotPending(path)
    if (directoryOf(path) !== directoryOf(newPath)) throw posixError('EXDEV', newPath)
    const directory = this.#directory(directoryOf(path))
    const node = directory.entriesByName.get(baseNameOf(path))
    if (node === undefined) throw posixError('ENOENT', path)
    const target = directory.entriesByName.get(baseNameOf(newPath))
    this.#windows?.checkNewName(baseNameOf(newPath), directory.entriesByName.keys())
    this.#windows?.onRename(path, { path: newPath, isDirectory: target instanceof MemoryDirectory })
    if (target instanceof MemoryDirectory && target.entriesByName.size > 0)
      throw posixError('ENOTEMPTY', newPath)
    directory.change([
      [baseNameOf(path), null],
      [baseNameOf(newPath), node],
    ])
  }

  async remove(path: string): Promise<void> {
    await this.gate('remove', path)
    this.#windows?.checkNotPending(path)
    this.#file(path)
    this.#windows?.onRemove(path)
    this.#directory(directoryOf(path)).change([[baseNameOf(path), null]])
  }

  async makeDirectory(path: string): Promise<void> {
    await this.gate('makeDirectory', path)
    let directory = this.#root
    for (const name of pathComponents(path)) {
      let next = directory.entriesByName.get(name)
      if (next === undefined) {
        this.#requireFreeSector(path)
        this.#windows?.checkNewName(name, directory.entriesByName.keys())
        next = new MemoryDirectory()
        directory.change([[name, next]])
      }
      if (next instanceof MemoryFile) throw posixError('EEXIST', path)
      directory = next
    }
  }

  async removeDirectory(path: string): Promise<void> {
    await this.gate('removeDirectory', path)
    const pendingNames = this.#windows?.pendingNamesIn(path) ?? []
    if (this.#directory(path).entriesByName.size + pendingNames.length > 0)
      throw posixError('ENOTEMPTY', path)
    this.#directory(directoryOf(path)).change([[baseNameOf(path), null]])
  }

  async syncDirectory(path: string): Promise<void> {
    const directory = this.#find(path)
    const version = directory instanceof MemoryDirectory ? directory.version : 0
    await this.gate('syncDirectory', path)
    this.#requireFreeDescriptor(path)
    this.#directory(path).completeSync(version)
  }

  async space(path: string): Promise<DiskSpace> {
    await this.gate('space', path)
    if (this.#find(path) === undefined) throw posixError('ENOENT', path)
    const totalBytes = this.capacityBytes ?? UNLIMITED_BYTES
    return { totalBytes, availableBytes: Math.max(0, totalBytes - this.#usedBytes()) }
  }

  /** The number of bytes that can be written to the file at this position before the disk is full. */
  roomAt(file: MemoryFile, position: number): number {
    if (this.capacityBytes === null) return Number.POSITIVE_INFINITY
    const freeBytes = Math.max(0, this.capacityBytes - this.#usedBytes())
    return Math.max(0, roundUpToSectors(file.sizeBytes) + roundDownToSectors(freeBytes) - position)
  }

  #requireFreeDescriptor(path: string): void {
    if (this.descriptorsMax !== null && this.#openDescriptors >= this.descriptorsMax)
      throw posixError('EMFILE', path)
  }

  #requireFreeSector(path: string): void {
    if (this.capacityBytes === null || this.capacityBytes - this.#usedBytes() >= SECTOR_BYTES) return
    throw posixError('ENOSPC', path)
  }

  #usedBytes(): number {
    const nodes = new Set<FileTreeNode>(this.#handleCountByFile.keys())
    collectTreeNodes(this.#root, nodes)
    let bytes = 0
    for (const node of nodes)
      bytes += SECTOR_BYTES + (node instanceof MemoryFile ? roundUpToSectors(node.sizeBytes) : 0)
    return bytes
  }

  /** Counts an operation and runs the fault hook. Never returns once this file system is halted. */
  async gate(kind: FileOperationKind, path: string): Promise<InjectedFault> {
    if (this.#isHalted) await hangForever()
    const fault = await this.#onOperation?.({ kind, path, sequence: ++this.#operationCount })
    if (this.#isHalted) await hangForever()
    // A failed `sync` is thrown by MemoryFileHandle.sync, which must first drop the dirty sectors.
    if (fault instanceof Error && kind !== 'sync') throw fault
    return fault
  }

  #find(path: string): FileTreeNode | undefined {
    let node: FileTreeNode | undefined = this.#root
    for (const name of pathComponents(path)) {
      if (node instanceof MemoryFile) throw posixError('ENOTDIR', path)
      node = node?.entriesByName.get(name)
    }
    return node
  }

  #directory(path: string): MemoryDirectory {
    const node = this.#find(path)
    if (node === undefined) throw posixError('ENOENT', path)
    if (node instanceof MemoryFile) throw posixError('ENOTDIR', path)
    return node
  }

  #file(path: string): MemoryFile {
    const node = this.#find(path)
    if (node === undefined) throw posixError('ENOENT', path)
    if (node instanceof MemoryDirectory) throw posixError('EISDIR', path)
    return node
  }
}

class MemoryFileHandle implements FileHandle {
  isWriteThrough = false
  readonly #fileSystem: MemoryFileSystem
  readonly #file: MemoryFile
  readonly #path: string
  readonly #writable: boolean
  readonly #canSync: boolean
  readonly #onClose: () => void
  #closed = false

  constructor(options: {
    fileSystem: MemoryFileSystem
    file: MemoryFile
    path: string
    writable: boolean
    canSync: boolean
    onClose: () => void
  }) {
    this.#onClose = options.onClose
    this.#fileSystem = options.fileSystem
    this.#file = options.file
    this.#path = options.path
    this.#writable = options.writable
    this.#canSync = options.canSync
  }

  async read(target: Uint8Array, position: number): Promise<number> {
    await this.#beginOperation('read')
    return this.#file.read(target, position)
  }

  /** Copies the bytes on completion, not on call, which exposes callers that modify their buffers too early. */
  async write(parts: readonly Uint8Array[], position: number): Promise<number> {
    const fault = await this.#beginOperation('write')
    if (!this.#writable) throw posixError('EBADF', this.#path)
    const wantedBytes = parts.reduce((bytes, part) => bytes + part.length, 0)
    if (position + wantedBytes > FILE_MAX_BYTES) throw posixError('EFBIG', this.#path)
    let freeBytes = this.#fileSystem.roomAt(this.#file, position)
    // As on a real disk, the part that fits is written, and only the next write fails.
    if (freeBytes === 0 && wantedBytes > 0) throw posixError('ENOSPC', this.#path)
    if (fault !== undefined && 'writeBytes' in fault) freeBytes = Math.min(freeBytes, fault.writeBytes)
    let at = position
    for (const part of parts) {
      const taken = part.subarray(0, Math.min(part.length, freeBytes))
      if (taken.length === 0) continue
      this.#file.write(taken, at)
      at += taken.length
      freeBytes -= taken.length
    }
    if (this.isWriteThrough) await this.#sync({ start: position, end: at })
    return at - position
  }

  sync(): Promise<void> {
    return this.#sync()
  }

  async #sync(range?: { readonly start: number; readonly end: number }): Promise<void> {
    if (!this.#canSync) throw windowsRefusal(this.#path, 'a read-only handle cannot be fsynced')
    const snapshot = this.#file.beginSync(range)
    const fault = await this.#beginOperation('sync')
    if (!(fault instanceof Error)) return this.#file.completeSync(snapshot)
    this.#file.failSync(snapshot)
    throw fault
  }

  async truncate(sizeBytes: number): Promise<void> {
    await this.#beginOperation('truncate')
    if (!this.#writable) throw posixError('EBADF', this.#path)
    if (sizeBytes > FILE_MAX_BYTES) throw posixError('EFBIG', this.#path)
    if (sizeBytes > this.#file.sizeBytes + this.#fileSystem.roomAt(this.#file, this.#file.sizeBytes))
      throw posixError('ENOSPC', this.#path)
    this.#file.truncate(sizeBytes)
  }

  async size(): Promise<number> {
    await this.#beginOperation('size')
    return this.#file.sizeBytes
  }

  async close(): Promise<void> {
    await this.#beginOperation('close')
    if (this.#closed) throw posixError('EBADF', this.#path)
    this.#closed = true
    this.#onClose()
  }

  #beginOperation(kind: keyof FileHandle): Promise<InjectedFault> {
    if (this.#closed) return Promise.reject(posixError('EBADF', this.#path))
    return this.#fileSystem.gate(kind, this.#path)
  }
}

function roundUpToSectors(bytes: number): number {
  return Math.ceil(bytes / SECTOR_BYTES) * SECTOR_BYTES
}

function roundDownToSectors(bytes: number): number {
  return Math.floor(bytes / SECTOR_BYTES) * SECTOR_BYTES
}

function collectTreeNodes(directory: MemoryDirectory, nodes: Set<FileTreeNode>): void {
  for (const node of directory.entriesByName.values()) {
    nodes.add(node)
    if (node instanceof MemoryDirectory) collectTreeNodes(node, nodes)
  }
}

function hangForever(): Promise<never> {
  return new Promise(() => {})
}

function copyTree(directory: MemoryDirectory, copies: Map<FileTreeNode, FileTreeNode>): MemoryDirectory {
  const copied = (node: FileTreeNode): FileTreeNode => {
    const before = copies.get(node)
    if (before !== undefined) return before
    if (node instanceof MemoryDirectory) return copyTree(node, copies)
    const file = node.copy()
    copies.set(node, file)
    return file
  }
  const copy = new MemoryDirectory()
  copies.set(directory, copy)
  for (const [name, node] of directory.entriesByName) copy.entriesByName.set(name, copied(node))
  for (const [name, node] of directory.durableEntries) copy.durableEntries.set(name, copied(node))
  copy.version = directory.version
  for (const { version, change } of directory.unsyncedChanges) {
    const nodes = change.map(([name, node]) => [name, node === null ? null : copied(node)] as const)
    copy.unsyncedChanges.push({ version, change: nodes })
  }
  return copy
}

interface PowerLossContext {
  readonly loss: PowerLoss
  readonly path: string
  /** Maps each processed file to its copy, so that hard links stay one file. */
  readonly copies: Map<MemoryFile, MemoryFile>
}

function treeAfterPowerLoss(
  directory: MemoryDirectory,
  { loss, path, copies }: PowerLossContext,
): MemoryDirectory {
  const names = new Map(directory.durableEntries)
  const kept = loss.names?.(path === '' ? '/' : path, directory.unsyncedChanges.length) ?? 0
  for (const { change } of directory.unsyncedChanges.slice(0, kept)) applyChange(names, change)
  const left = new MemoryDirectory()
  for (const [name, node] of names) {
    const child = `${path}/${name}`
    const survivor =
      node instanceof MemoryDirectory
        ? treeAfterPowerLoss(node, { loss, path: child, copies })
        : (copies.get(node) ?? node.afterPowerLoss(powerLossForFile(loss, child)))
    if (node instanceof MemoryFile) copies.set(node, survivor as MemoryFile)
    left.entriesByName.set(name, survivor)
    left.durableEntries.set(name, survivor)
  }
  return left
}

function powerLossForFile(loss: PowerLoss, path: string): FilePowerLoss {
  return {
    sectorOutcome: (index) => loss.sector?.(path, index) ?? 'lost',
    resultingSizeBytes: (durableBytes, writtenBytes) =>
      loss.size?.(path, durableBytes, writtenBytes) ?? durableBytes,
    fillWithGarbage(target) {
      if (loss.random === undefined) throw new Error('a power loss with garbage needs a random source')
      loss.random.fill(target)
    },
  }
}
