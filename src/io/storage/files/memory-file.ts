// One file of MemoryFileSystem: its current bytes, its durable bytes, and the dirty 512-byte sectors in which they differ.
import { assert } from '../../../base/assert.ts'
import { SECTOR_BYTES } from './file-system.ts'

/** What power loss does to an unsynced sector. Garbage is possible only where the file has grown. */
export type SectorOutcome = 'lost' | 'kept' | 'garbage'

export interface FilePowerLoss {
  sectorOutcome(index: number): SectorOutcome
  /** Chooses the file size after the power loss, between the two arguments (inclusive). */
  resultingSizeBytes(durableBytes: number, writtenBytes: number): number
  fillWithGarbage(target: Uint8Array): void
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

export class MemoryFile {
  /** The buffer may be longer than the file; bytes beyond the file size are zero. */
  #content = new Uint8Array(0)
  #sizeBytes = 0
  /** A view of the start of its buffer, the rest of which is zero. */
  #durableContent = new Uint8Array(0)
  /** Counts changes, so that overlapping syncs that complete out of order never restore older bytes. */
  #changeCount = 0
  #durableChangeCount = 0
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

  afterPowerLoss(loss: FilePowerLoss): MemoryFile {
    const sizeBytes =
      this.#sizeBytes === this.#durableContent.length
        ? this.#sizeBytes
        : loss.resultingSizeBytes(this.#durableContent.length, this.#sizeBytes)
    const content = resizedCopy(this.#durableContent, sizeBytes)
    for (const sector of [...this.#dirtySectorVersions.keys()].sort((a, b) => a - b)) {
      const start = sector * SECTOR_BYTES
      if (start >= sizeBytes) continue
      const target = content.subarray(start, start + SECTOR_BYTES)
      const outcome = loss.sectorOutcome(sector)
      if (outcome === 'kept') target.set(this.#copyOfSectors(sector, sector + 1).subarray(0, target.length))
      // Garbage affects only appended bytes; overwritten synced bytes keep their old or new value.
      if (outcome === 'garbage')
        loss.fillWithGarbage(target.subarray(Math.max(0, this.#durableContent.length - start)))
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
