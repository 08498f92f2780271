// One file of MemoryFileSystem: its current bytes, its durable bytes, and the dirty 512-byte sectors in which they differ.
import { assert } from '../../base/assert.ts'

export const SECTOR_BYTES = 512

/** What power loss does to an unsynced sector. Garbage is possible only where the file has grown. */
export type SectorOutcome = 'lost' | 'kept' | 'garbage'

export interface FilePowerLoss {
  sector(index: number): SectorOutcome
  /** Chooses the file size after the power loss, between the two arguments (inclusive). */
  size(durableBytes: number, writtenBytes: number): number
  garbage(target: Uint8Array): void
}

/** The content at the start of a sync, which is durable once the sync completes. */
interface SyncSnapshot {
  readonly version: number
  readonly sizeBytes: number
  readonly sectors: ReadonlyMap<number, { readonly version: number; readonly bytes: Uint8Array }>
}

export class MemoryFile {
  /** The buffer may be longer than the file; bytes beyond the file size are zero. */
  #bytes = new Uint8Array(0)
  #sizeBytes = 0
  #durableBytes = new Uint8Array(0)
  /** Counts changes, so that overlapping syncs that complete out of order never restore older bytes. */
  #version = 0
  #durableVersion = 0
  readonly #dirtySectorVersions = new Map<number, number>()
  readonly #durableSectorVersions = new Map<number, number>()
  /** Injected bit flips by position: the byte as written, and as it reads now. */
  readonly #bitFlips = new Map<number, { readonly written: number; readonly flipped: number }>()

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** A view of the current content; the next write may change it. */
  get view(): Uint8Array {
    return this.#bytes.subarray(0, this.#sizeBytes)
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

  flip(position: number, mask: number): boolean {
    const isSynced =
      position < this.#durableBytes.length &&
      !this.#dirtySectorVersions.has(Math.floor(position / SECTOR_BYTES))
    if (position >= this.#sizeBytes || !isSynced) return false
    const written = this.#bytes[position]!
    const flipped = written ^ mask
    this.#bitFlips.set(position, { written, flipped })
    this.#bytes[position] = flipped
    this.#durableBytes[position] = flipped
    return true
  }

  get flippedPositions(): readonly number[] {
    return [...this.#bitFlips.keys()].filter(
      (position) =>
        position < this.#sizeBytes && this.#bytes[position] === this.#bitFlips.get(position)!.flipped,
    )
  }

  isDurable({ start, end }: { readonly start: number; readonly end: number }): boolean {
    if (end > this.#durableBytes.length || end > this.#sizeBytes) return false
    for (let i = start; i < end; i++) if (this.#bytes[i] !== this.#durableBytes[i]) return false
    return true
  }

  read(target: Uint8Array, position: number): number {
    const found = this.#bytes.subarray(position, Math.min(position + target.length, this.#sizeBytes))
    target.set(found)
    return found.length
  }

  write(bytes: Uint8Array, position: number): void {
    const end = position + bytes.length
    this.#reserve(end)
    // The gap left by a write beyond the end of the file is dirty too.
    this.#markDirty(Math.min(position, this.#sizeBytes), end)
    this.#bytes.set(bytes, position)
    this.#sizeBytes = Math.max(this.#sizeBytes, end)
  }

  truncate(sizeBytes: number): void {
    this.#reserve(sizeBytes)
    for (const position of this.#bitFlips.keys()) if (position >= sizeBytes) this.#bitFlips.delete(position)
    const before = this.#sizeBytes
    if (sizeBytes < before) {
      this.#bytes.fill(0, sizeBytes, before)
      for (const sector of this.#dirtySectorVersions.keys()) {
        if (sector * SECTOR_BYTES >= sizeBytes) this.#dirtySectorVersions.delete(sector)
      }
      if (sizeBytes % SECTOR_BYTES !== 0) this.#markDirty(sizeBytes - 1, sizeBytes)
    } else this.#markDirty(before, sizeBytes)
    this.#version++
    this.#sizeBytes = sizeBytes
  }

  beginSync(): SyncSnapshot {
    const sectors = new Map<number, { version: number; bytes: Uint8Array }>()
    for (const [sector, version] of this.#dirtySectorVersions)
      sectors.set(sector, { version, bytes: this.#sectorBytes(sector) })
    return { version: this.#version, sizeBytes: this.#sizeBytes, sectors }
  }

  completeSync(snapshot: SyncSnapshot): void {
    if (snapshot.version >= this.#durableVersion) {
      this.#durableVersion = snapshot.version
      this.#durableBytes = resizedCopy(this.#durableBytes, snapshot.sizeBytes)
    }
    for (const [sector, { version, bytes }] of snapshot.sectors) {
      if (this.#dirtySectorVersions.get(sector) === version) this.#dirtySectorVersions.delete(sector)
      if ((this.#durableSectorVersions.get(sector) ?? -1) >= version) continue
      this.#durableSectorVersions.set(sector, version)
      const start = sector * SECTOR_BYTES
      if (start < this.#durableBytes.length)
        this.#durableBytes.set(bytes.subarray(0, this.#durableBytes.length - start), start)
    }
  }

  /** Simulates a failed fsync on Linux: the bytes stay readable and are marked clean, but never reach the disk. */
  failSync(snapshot: SyncSnapshot): void {
    for (const [sector, { version }] of snapshot.sectors) {
      if (this.#dirtySectorVersions.get(sector) === version) this.#dirtySectorVersions.delete(sector)
    }
  }

  /** A copy including unsynced bytes, as the next process would see the file after a kill. */
  copy(): MemoryFile {
    const file = new MemoryFile()
    file.#bytes = this.#bytes.slice(0, this.#sizeBytes)
    file.#sizeBytes = this.#sizeBytes
    file.#durableBytes = this.#durableBytes.slice()
    this.#copyBitFlips(file)
    file.#version = this.#version
    file.#durableVersion = this.#durableVersion
    for (const [sector, version] of this.#dirtySectorVersions) file.#dirtySectorVersions.set(sector, version)
    for (const [sector, version] of this.#durableSectorVersions)
      file.#durableSectorVersions.set(sector, version)
    return file
  }

  afterPowerLoss(loss: FilePowerLoss): MemoryFile {
    const sizeBytes =
      this.#sizeBytes === this.#durableBytes.length
        ? this.#sizeBytes
        : loss.size(this.#durableBytes.length, this.#sizeBytes)
    const bytes = resizedCopy(this.#durableBytes, sizeBytes)
    for (const sector of [...this.#dirtySectorVersions.keys()].sort((a, b) => a - b)) {
      const start = sector * SECTOR_BYTES
      if (start >= sizeBytes) continue
      const target = bytes.subarray(start, start + SECTOR_BYTES)
      const outcome = loss.sector(sector)
      if (outcome === 'kept') target.set(this.#sectorBytes(sector).subarray(0, target.length))
      // Garbage affects only appended bytes; overwritten synced bytes keep their old or new value.
      if (outcome === 'garbage') loss.garbage(target.subarray(Math.max(0, this.#durableBytes.length - start)))
    }
    const file = new MemoryFile()
    file.#bytes = bytes
    file.#sizeBytes = sizeBytes
    file.#durableBytes = bytes.slice()
    this.#copyBitFlips(file)
    return file
  }

  #copyBitFlips(to: MemoryFile): void {
    for (const [position, flip] of this.#bitFlips) to.#bitFlips.set(position, flip)
  }

  #sectorBytes(sector: number): Uint8Array {
    const start = sector * SECTOR_BYTES
    return this.#bytes.slice(start, Math.min(start + SECTOR_BYTES, this.#sizeBytes))
  }

  #markDirty(start: number, end: number): void {
    this.#version++
    for (let sector = Math.floor(start / SECTOR_BYTES); sector * SECTOR_BYTES < end; sector++) {
      this.#dirtySectorVersions.set(sector, this.#version)
    }
  }

  #reserve(bytes: number): void {
    if (bytes > this.#bytes.length)
      this.#bytes = resizedCopy(this.#bytes, Math.max(bytes, 2 * this.#bytes.length))
  }
}

function resizedCopy(bytes: Uint8Array, length: number): Uint8Array<ArrayBuffer> {
  assert(length >= 0, `a file cannot have ${length} bytes`)
  const copy = new Uint8Array(length)
  copy.set(bytes.subarray(0, length))
  return copy
}
