// An in-memory FileSystem with the durability of a disk: power loss drops some or all unsynced bytes and directory entries. Tests
// can delay or fail any operation, shorten writes and limit the space. The synchronous test helpers (`peek`, `flip`, `plant` and
// so on) bypass `onOperation` and are not counted as operations.

import { assert } from '../../../base/assert.ts'
import type { Random } from '../../../base/random.ts'
import {
  baseNameOf,
  type DirectoryEntry,
  type DiskSpace,
  directoryOf,
  type FileHandle,
  type FileSystem,
  type OpenMode,
  pathComponents,
  posixError,
  SECTOR_BYTES,
} from './file-system.ts'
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

/** What power loss does to an unsynced sector. Garbage is possible only where the file has grown. */
type SectorOutcome = 'lost' | 'kept' | 'garbage'

/** Decides which unsynced changes survive power loss. If a method is omitted, all changes of that kind are lost. */
export interface PowerLoss {
  sector?(path: string, index: number): SectorOutcome
  /** The size of the file afterwards, between the two given sizes (inclusive). */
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

type FileTreeNode = MemoryFile | MemoryDirectory
/** Directory entries that change atomically; null removes an entry. */
type DirectoryEntryChange = readonly (readonly [name: string, node: FileTreeNode | null])[]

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
    return this.#afterCrash(options, treeAfterPowerLoss(this.#root, loss, '', new Map()))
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

/** @param copies maps each processed file to its copy, so that hard links stay one file. */
function treeAfterPowerLoss(
  directory: MemoryDirectory,
  loss: PowerLoss,
  path: string,
  copies: Map<MemoryFile, MemoryFile>,
): MemoryDirectory {
  const names = new Map(directory.durableEntries)
  const kept = loss.names?.(path === '' ? '/' : path, directory.unsyncedChanges.length) ?? 0
  for (const { change } of directory.unsyncedChanges.slice(0, kept)) applyChange(names, change)
  const left = new MemoryDirectory()
  for (const [name, node] of names) {
    const child = `${path}/${name}`
    const survivor =
      node instanceof MemoryDirectory
        ? treeAfterPowerLoss(node, loss, child, copies)
        : (copies.get(node) ?? node.afterPowerLoss(loss, child))
    if (node instanceof MemoryFile) copies.set(node, survivor as MemoryFile)
    left.entriesByName.set(name, survivor)
    left.durableEntries.set(name, survivor)
  }
  return left
}

/** The content at the start of a sync, which is durable once the sync completes. */
interface SyncSnapshot {
  readonly version: number
  readonly sizeBytes: number
  readonly dirtyRuns: readonly (SectorRun & { readonly bytes: Uint8Array })[]
}

/** Adjacent sectors (`end` exclusive) that the same change made dirty. */
interface SectorRun {
  readonly first: number
  end: number
  readonly version: number
}

/** One file of MemoryFileSystem: its current bytes, its durable bytes, and the dirty 512-byte sectors in which they differ. */
export class MemoryFile {
  /** The buffer may be longer than the file; bytes beyond the file size are zero. */
  #content = new Uint8Array(0)
  #sizeBytes = 0
  /** A view of the start of its buffer, the rest of which is zero. */
  #durableContent = new Uint8Array(0)
  /** Counts changes, so that overlapping syncs that complete out of order never restore older bytes. */
  #changeCount = 0
  #durableChangeCount = 0
  /** By sector. A *version* is the value of `#changeCount` at a change: here the last one, and in the next map the last durable one. */
  readonly #dirtySectorVersions = new Map<number, number>()
  readonly #durableSectorVersions = new Map<number, number>()
  /** Injected bit flips by position: the byte as written, and as it reads now. */
  readonly #bitFlips = new Map<number, { readonly written: number; readonly flipped: number }>()

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** A view of the current content; the next write may change it. */
  get view(): Uint8Array {
    return this.#content.subarray(0, this.#sizeBytes)
  }

  get contentWithoutBitFlips(): Uint8Array {
    const flips = this.flippedPositions
    if (flips.length === 0) return this.view
    const bytes = this.view.slice()
    for (const position of flips) bytes[position] = this.#bitFlips.get(position)!.written
    return bytes
  }

  get hasBitFlips(): boolean {
    return this.flippedPositions.length > 0
  }

  flipBits(position: number, mask: number): boolean {
    const isSynced =
      position < this.#durableContent.length &&
      !this.#dirtySectorVersions.has(Math.floor(position / SECTOR_BYTES))
    if (position >= this.#sizeBytes || !isSynced) return false
    const written = this.#content[position]!
    const flipped = written ^ mask
    this.#bitFlips.set(position, { written, flipped })
    this.#content[position] = flipped
    this.#durableContent[position] = flipped
    return true
  }

  get flippedPositions(): readonly number[] {
    return [...this.#bitFlips.keys()].filter(
      (position) =>
        position < this.#sizeBytes && this.#content[position] === this.#bitFlips.get(position)!.flipped,
    )
  }

  isDurable({ start, end }: { readonly start: number; readonly end: number }): boolean {
    if (end > this.#durableContent.length || end > this.#sizeBytes) return false
    for (let i = start; i < end; i++) if (this.#content[i] !== this.#durableContent[i]) return false
    return true
  }

  read(target: Uint8Array, position: number): number {
    const found = this.#content.subarray(position, Math.min(position + target.length, this.#sizeBytes))
    target.set(found)
    return found.length
  }

  write(bytes: Uint8Array, position: number): void {
    const end = position + bytes.length
    this.#ensureCapacity(end)
    // The gap left by a write beyond the end of the file is dirty too.
    this.#markDirty(Math.min(position, this.#sizeBytes), end)
    this.#content.set(bytes, position)
    this.#sizeBytes = Math.max(this.#sizeBytes, end)
  }

  truncate(sizeBytes: number): void {
    this.#ensureCapacity(sizeBytes)
    for (const position of this.#bitFlips.keys()) if (position >= sizeBytes) this.#bitFlips.delete(position)
    const before = this.#sizeBytes
    if (sizeBytes < before) {
      this.#content.fill(0, sizeBytes, before)
      for (const sector of this.#dirtySectorVersions.keys()) {
        if (sector * SECTOR_BYTES >= sizeBytes) this.#dirtySectorVersions.delete(sector)
      }
      if (sizeBytes % SECTOR_BYTES !== 0) this.#markDirty(sizeBytes - 1, sizeBytes)
    } else this.#markDirty(before, sizeBytes)
    this.#changeCount++
    this.#sizeBytes = sizeBytes
  }

  /** @param range only the sectors of these bytes are synced; by default, all. */
  beginSync({ start, end } = { start: 0, end: Number.POSITIVE_INFINITY }): SyncSnapshot {
    const runs: SectorRun[] = []
    for (const [sector, version] of this.#dirtySectorVersions) {
      if ((sector + 1) * SECTOR_BYTES <= start || sector * SECTOR_BYTES >= end) continue
      const last = runs.at(-1)
      if (last?.end === sector && last.version === version) last.end++
      else runs.push({ first: sector, end: sector + 1, version })
    }
    const dirtyRuns = runs.map((run) => ({ ...run, bytes: this.#copyOfSectors(run.first, run.end) }))
    return { version: this.#changeCount, sizeBytes: this.#sizeBytes, dirtyRuns }
  }

  completeSync(snapshot: SyncSnapshot): void {
    if (snapshot.version >= this.#durableChangeCount) {
      this.#durableChangeCount = snapshot.version
      if (snapshot.sizeBytes !== this.#durableContent.length) this.#resizeDurableContent(snapshot.sizeBytes)
    }
    this.#markClean(snapshot)
    for (const { first, end, version, bytes } of snapshot.dirtyRuns) {
      for (let sector = first; sector < end; sector++) {
        if ((this.#durableSectorVersions.get(sector) ?? -1) >= version) continue
        this.#durableSectorVersions.set(sector, version)
        const start = sector * SECTOR_BYTES
        const startInRun = (sector - first) * SECTOR_BYTES
        const length = Math.min(SECTOR_BYTES, this.#durableContent.length - start)
        if (length > 0) this.#durableContent.set(bytes.subarray(startInRun, startInRun + length), start)
      }
    }
  }

  /** Simulates a failed fsync on Linux: the bytes stay readable and are marked clean, but never reach the disk. */
  failSync(snapshot: SyncSnapshot): void {
    this.#markClean(snapshot)
  }

  /** A copy including unsynced bytes, as the next process would see the file after a kill. */
  copy(): MemoryFile {
    const file = new MemoryFile()
    file.#content = this.#content.slice(0, this.#sizeBytes)
    file.#sizeBytes = this.#sizeBytes
    file.#durableContent = this.#durableContent.slice()
    this.#copyBitFlips(file)
    file.#changeCount = this.#changeCount
    file.#durableChangeCount = this.#durableChangeCount
    for (const [sector, version] of this.#dirtySectorVersions) file.#dirtySectorVersions.set(sector, version)
    for (const [sector, version] of this.#durableSectorVersions)
      file.#durableSectorVersions.set(sector, version)
    return file
  }

  afterPowerLoss(loss: PowerLoss, path: string): MemoryFile {
    const sizeBytes =
      this.#sizeBytes === this.#durableContent.length
        ? this.#sizeBytes
        : (loss.size?.(path, this.#durableContent.length, this.#sizeBytes) ?? this.#durableContent.length)
    const content = resizedCopy(this.#durableContent, sizeBytes)
    for (const sector of [...this.#dirtySectorVersions.keys()].sort((a, b) => a - b)) {
      const start = sector * SECTOR_BYTES
      if (start >= sizeBytes) continue
      const target = content.subarray(start, start + SECTOR_BYTES)
      const outcome = loss.sector?.(path, sector) ?? 'lost'
      if (outcome === 'kept') target.set(this.#copyOfSectors(sector, sector + 1).subarray(0, target.length))
      if (outcome !== 'garbage') continue
      if (loss.random === undefined) throw new Error('a power loss with garbage needs a random source')
      // Garbage affects only appended bytes; overwritten synced bytes keep their old or new value.
      loss.random.fill(target.subarray(Math.max(0, this.#durableContent.length - start)))
    }
    const file = new MemoryFile()
    file.#content = content
    file.#sizeBytes = sizeBytes
    file.#durableContent = content.slice()
    this.#copyBitFlips(file)
    return file
  }

  #copyBitFlips(to: MemoryFile): void {
    for (const [position, flip] of this.#bitFlips) to.#bitFlips.set(position, flip)
  }

  #copyOfSectors(first: number, end: number): Uint8Array {
    return this.#content.slice(first * SECTOR_BYTES, Math.min(end * SECTOR_BYTES, this.#sizeBytes))
  }

  /** A sector that has changed since the snapshot stays dirty. */
  #markClean(snapshot: SyncSnapshot): void {
    for (const { first, end, version } of snapshot.dirtyRuns) {
      for (let sector = first; sector < end; sector++) {
        if (this.#dirtySectorVersions.get(sector) === version) this.#dirtySectorVersions.delete(sector)
      }
    }
  }

  #markDirty(start: number, end: number): void {
    this.#changeCount++
    for (let sector = Math.floor(start / SECTOR_BYTES); sector * SECTOR_BYTES < end; sector++) {
      this.#dirtySectorVersions.set(sector, this.#changeCount)
    }
  }

  /** The buffer doubles, because a copy at every sync would make appending to a file quadratic. */
  #resizeDurableContent(sizeBytes: number): void {
    const old = this.#durableContent.fill(0, sizeBytes)
    const capacityBytes = old.buffer.byteLength
    const { buffer } =
      sizeBytes > capacityBytes ? resizedCopy(old, Math.max(sizeBytes, 2 * capacityBytes)) : old
    this.#durableContent = new Uint8Array(buffer, 0, sizeBytes)
  }

  #ensureCapacity(bytes: number): void {
    if (bytes > this.#content.length)
      this.#content = resizedCopy(this.#content, Math.max(bytes, 2 * this.#content.length))
  }
}

function resizedCopy(bytes: Uint8Array, length: number): Uint8Array<ArrayBuffer> {
  assert(length >= 0, `a file cannot have ${length} bytes`)
  const copy = new Uint8Array(length)
  copy.set(bytes.subarray(0, length))
  return copy
}
