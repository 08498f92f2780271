// The open journal file: a header, and a ring of sectors. Sectors have ever-growing sequence numbers, and reuse the slots of the ring. One
// write of the journal is a round. To wipe sectors is to overwrite them with zeros, so that deleted records do not linger there.
// The whole file is written when it is created, so later writes allocate no blocks and an fsync has no metadata to commit. Its fsyncs
// bypass the FlushLimiter: appends must not queue behind the fsyncs of a checkpoint.
import { isZero } from '../../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { messageWithCauses } from '../../../base/error-causes.ts'
import { VltavaError } from '../../../model/errors.ts'
import { readRange, writeFully } from '../files/file-io.ts'
import { type FileHandle, type FileSystem, isOutOfSpace, SECTOR_BYTES } from '../files/file-system.ts'
import type { DiskReserve } from './disk-reserve.ts'
import { encodeHeader, HEADER_POSITIONS, type JournalHeader, RING_POSITION } from './journal-format.ts'
import { positionOfSector } from './journal-scan.ts'

/** A wipe writes this many sectors at a time. Few, because the fsync of a round may have to flush them too. */
const WIPE_CHUNK_SECTORS = 512

interface JournalFileOptions {
  readonly fileSystem: FileSystem
  readonly path: string
  readonly cpu: ChecksumsAndCodecs
  readonly ringSectors: number
  /** Disk space that was set aside. It is released if a write finds the disk full. */
  readonly reserve: DiskReserve
}

export function ringSectorsOf(fileBytes: number): number {
  return Math.floor((fileBytes - RING_POSITION) / SECTOR_BYTES)
}

/** Writes both copies of the header, without an fsync. */
export async function writeHeader(
  handle: FileHandle,
  header: JournalHeader,
  cpu: ChecksumsAndCodecs,
): Promise<void> {
  const bytes = new Uint8Array(RING_POSITION)
  for (const position of HEADER_POSITIONS) bytes.set(encodeHeader(header, cpu), position)
  await writeFully(handle, [bytes], 0)
}

export class JournalFile {
  readonly ringSectors: number
  readonly #options: JournalFileOptions
  readonly #handle: FileHandle
  readonly #writeThroughHandle: FileHandle | null
  /** The zeros that are being written, and the first sequence number that reuses their slots. `done` never rejects. */
  #wipe: { readonly reusedAt: number; readonly done: Promise<unknown> } | null = null

  private constructor(options: JournalFileOptions, handle: FileHandle, writeThrough: FileHandle | null) {
    this.ringSectors = options.ringSectors
    this.#options = options
    this.#handle = handle
    this.#writeThroughHandle = writeThrough
  }

  static async open(options: JournalFileOptions): Promise<JournalFile> {
    const { fileSystem, path } = options
    const handle = await fileSystem.open(path, 'read-write')
    try {
      return new JournalFile(options, handle, (await fileSystem.openWriteThrough?.(path)) ?? null)
    } catch (error) {
      await handle.close()
      throw error
    }
  }

  /** Whether one file call can both write and sync a round. */
  get canWriteThrough(): boolean {
    return this.#writeThroughHandle !== null
  }

  /** With `isWriteThrough`, these sectors are durable afterwards, but not those of earlier writes. */
  async writeSectors(sectors: Uint8Array, sequence: number, isWriteThrough: boolean): Promise<void> {
    if (this.#wipe !== null && sequence + sectors.length / SECTOR_BYTES > this.#wipe.reusedAt)
      await this.#wipe.done
    const handle = isWriteThrough ? this.#writeThroughHandle! : this.#handle
    const position = positionOfSector(sequence, this.ringSectors)
    const bytesToRingEnd = RING_POSITION + this.ringSectors * SECTOR_BYTES - position
    if (sectors.length <= bytesToRingEnd) {
      // Nearly every round takes one call. After a short write or a full disk, all of it is written again below.
      try {
        if ((await handle.write([sectors], position)) === sectors.length) return
      } catch (error) {
        if (!isOutOfSpace(error)) throw error
        await this.#options.reserve.release()
      }
    }
    await this.#retryIfOutOfSpace(async () => {
      await writeFully(handle, [sectors.subarray(0, bytesToRingEnd)], position)
      if (sectors.length > bytesToRingEnd)
        await writeFully(handle, [sectors.subarray(bytesToRingEnd)], RING_POSITION)
    })
  }

  /**
   * Durably overwrites freed sectors with zeros, which a scan treats as never written. Calls must not overlap.
   * @param nextSequence returns the sequence number of the next round. Slots that earlier rounds have reused are left out.
   */
  async wipe(sequence: number, endSequence: number, nextSequence: () => number): Promise<void> {
    const { ringSectors } = this
    const firstUnused = (from: number): number => Math.max(from, nextSequence() - ringSectors)
    for (let start = firstUnused(sequence), end = start; start < endSequence; start = firstUnused(end)) {
      end = Math.min(endSequence, start + WIPE_CHUNK_SECTORS, start + ringSectors - (start % ringSectors))
      const position = positionOfSector(start, ringSectors)
      const bytes = await readRange(this.#handle, {
        position,
        endPosition: position + (end - start) * SECTOR_BYTES,
      })
      const first = firstUnused(start)
      if (first >= end || isZero(bytes, 0, bytes.length)) continue
      const zeros = new Uint8Array((end - first) * SECTOR_BYTES)
      const written = writeFully(this.#handle, [zeros], positionOfSector(first, ringSectors))
      this.#wipe = { reusedAt: first + ringSectors, done: Promise.allSettled([written]) }
      await written.finally(() => {
        this.#wipe = null
      })
      // Never treat a failure here as transient. The kernel reports a failed write-back only once, and it may have been that of a round.
      await this.sync().catch((cause: unknown) => {
        throw new VltavaError(
          'STORAGE_ERROR',
          `The fsync of ${this.#options.path} failed: ${messageWithCauses(cause)}`,
        )
      })
    }
  }

  /** Durably sets where replay starts. */
  async writeHeader(header: Omit<JournalHeader, 'ringSectors'>): Promise<void> {
    const { ringSectors, cpu } = this.#options
    await this.#retryIfOutOfSpace(() => writeHeader(this.#handle, { ...header, ringSectors }, cpu))
    await this.sync()
  }

  sync(): Promise<void> {
    return this.#handle.sync()
  }

  async close(): Promise<void> {
    await Promise.all([this.#handle.close(), this.#writeThroughHandle?.close()])
  }

  /** A copy-on-write file system needs free space even to overwrite. */
  async #retryIfOutOfSpace(write: () => Promise<void>): Promise<void> {
    try {
      await write()
    } catch (error) {
      if (!isOutOfSpace(error)) throw error
      await this.#options.reserve.release()
      await write()
    }
  }
}
