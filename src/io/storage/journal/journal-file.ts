// The journal's file: its layout (docs/reference/storage-format.md), and the writes to it. It has two copies of a header, then a ring of
// 512-byte sectors. One write of the journal is a *round*, which fills whole sectors. Sectors are numbered without end, and sector n lies
// in slot n mod the ring size. The quotient is its generation, so a sector left over from an earlier pass never has the expected sequence
// number. DiskReserve, at the end, manages a second file, which only sets disk space aside.

import { isZero, viewOf } from '../../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { messageWithCauses } from '../../../base/errors.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset, PartitionKey } from '../../../model/ids.ts'
import type { DirectoryContext } from '../files/directory-context.ts'
import {
  type FileHandle,
  type FileSystem,
  fillFile,
  isOutOfSpace,
  joinPath,
  readRange,
  removeIfPresent,
  SECTOR_BYTES,
  writeFully,
} from '../files/file-system.ts'

export const JOURNAL_FILE = 'journal'
/** The header copies lie in different pages, so that one bad page cannot destroy both. */
export const HEADER_POSITIONS = [0, 4096] as const
export const RING_POSITION = 8192
export const JOURNAL_MIN_BYTES = 2 * RING_POSITION

/** A sector starts with the CRC-32C of its other bytes (4), its sequence number (6), and flags and payload length (2). */
const CRC_BYTES = 4
const SEQUENCE_BYTES = 6
const SECTOR_HEADER_BYTES = 12
const SECTOR_PAYLOAD_BYTES = SECTOR_BYTES - SECTOR_HEADER_BYTES
const FIRST_SECTOR_FLAG = 0x8000
const LAST_SECTOR_FLAG = 0x4000
const PAYLOAD_LENGTH_MASK = 0x01ff

const BATCHES_KIND = 1
const FENCE_KIND = 2
/** Kind (1) and the length of the partition key (1). */
const ENTRY_PREFIX_BYTES = 2
/** Segment base offset (8), position (4), witness distance (4) and length (4). */
const BATCHES_FIELDS_BYTES = 20
/** The most that an entry takes besides its batches. A partition key has at most 33 characters. */
export const ENTRY_OVERHEAD_MAX_BYTES = 64

/** "VJNL" */
const MAGIC = 0x564a4e4c

export interface JournalHeader {
  readonly ringSectors: number
  /** Replay starts at this sector; the entries before it are in fsynced segments. */
  readonly startSequence: number
  /** Set by a clean stop: there are no entries, so the ring need not be scanned. */
  readonly isClosed: boolean
}

/** Record batches, and their place in a segment file. */
export interface JournalBatches {
  readonly segmentBaseOffset: Offset
  readonly position: number
  /**
   * Not 0 if the bytes before `position` bypassed the journal and were not fsynced yet: the distance back to the last of them that is
   * not zero. If replay finds zero there, that write was lost, and these batches must not follow it.
   */
  readonly witnessDistance: number
  readonly bytes: Uint8Array
}

export type JournalEntry =
  | ({ readonly kind: 'batches'; readonly key: PartitionKey } & JournalBatches)
  /** Voids the entries of the log in this round and all earlier ones. */
  | { readonly kind: 'fence'; readonly key: PartitionKey }

type Sector =
  | {
      readonly state: 'valid'
      readonly isFirst: boolean
      readonly isLast: boolean
      readonly payload: Uint8Array
    }
  /** Stale: intact, but never written or from an earlier generation. */
  | { readonly state: 'stale' | 'corrupt' }

export function positionOfSector(sequence: number, ringSectors: number): number {
  return RING_POSITION + (sequence % ringSectors) * SECTOR_BYTES
}

export function ringSectorsOf(fileBytes: number): number {
  return Math.floor((fileBytes - RING_POSITION) / SECTOR_BYTES)
}

function encodeHeader(header: JournalHeader, cpu: ChecksumsAndCodecs): Uint8Array {
  const bytes = new Uint8Array(SECTOR_BYTES)
  const view = viewOf(bytes)
  view.setUint32(4, MAGIC)
  view.setUint32(8, header.ringSectors)
  setSequence(view, 12, header.startSequence)
  view.setUint8(18, header.isClosed ? 1 : 0)
  view.setUint32(0, cpu.crc32c(bytes.subarray(CRC_BYTES)))
  return bytes
}

/** @returns null if the sector is corrupt. */
export function decodeHeader(bytes: Uint8Array, cpu: ChecksumsAndCodecs): JournalHeader | null {
  const view = viewOf(bytes)
  if (bytes.length !== SECTOR_BYTES || !hasValidCrc(bytes, cpu) || view.getUint32(4) !== MAGIC) return null
  return { ringSectors: view.getUint32(8), startSequence: getSequence(view, 12), isClosed: bytes[18] === 1 }
}

export function decodeSector(bytes: Uint8Array, sequence: number, cpu: ChecksumsAndCodecs): Sector {
  if (bytes.length !== SECTOR_BYTES) return { state: 'corrupt' }
  if (!hasValidCrc(bytes, cpu)) return { state: isZero(bytes, 0, bytes.length) ? 'stale' : 'corrupt' }
  const view = viewOf(bytes)
  if (getSequence(view, CRC_BYTES) !== sequence) return { state: 'stale' }
  const flags = view.getUint16(CRC_BYTES + SEQUENCE_BYTES)
  return {
    state: 'valid',
    isFirst: (flags & FIRST_SECTOR_FLAG) !== 0,
    isLast: (flags & LAST_SECTOR_FLAG) !== 0,
    payload: bytes.subarray(SECTOR_HEADER_BYTES, SECTOR_HEADER_BYTES + (flags & PAYLOAD_LENGTH_MASK)),
  }
}

/** All sectors below this sequence number were durable when the round was written. */
export function syncedSequenceOf(roundPayload: Uint8Array): number {
  return getSequence(viewOf(roundPayload), 0)
}

export function* decodeEntries(roundPayload: Uint8Array, cpu: ChecksumsAndCodecs): Generator<JournalEntry> {
  const view = viewOf(roundPayload)
  for (let at = SEQUENCE_BYTES; at < roundPayload.length; ) {
    const isFence = roundPayload[at] === FENCE_KIND
    const keyEnd = at + ENTRY_PREFIX_BYTES + roundPayload[at + 1]!
    const key = cpu.decodeUtf8(roundPayload.subarray(at + ENTRY_PREFIX_BYTES, keyEnd)) as PartitionKey
    if (isFence) {
      at = keyEnd
      yield { kind: 'fence', key }
      continue
    }
    const start = keyEnd + BATCHES_FIELDS_BYTES
    at = start + view.getUint32(keyEnd + 16)
    yield {
      kind: 'batches',
      key,
      segmentBaseOffset: view.getUint32(keyEnd) * 2 ** 32 + view.getUint32(keyEnd + 4),
      position: view.getUint32(keyEnd + 8),
      witnessDistance: view.getUint32(keyEnd + 12),
      bytes: roundPayload.subarray(start, at),
    }
  }
}

/** Collects the entries of one round. The buffer is reused for later rounds. */
export class RoundEncoder {
  #bytes = new Uint8Array(0)
  #view = viewOf(this.#bytes)
  #payloadBytes = SEQUENCE_BYTES

  get memoryBytes(): number {
    return this.#bytes.length
  }

  /** The size of the round if `addedBytes` more are added. */
  sectorsWith(addedBytes: number): number {
    return Math.ceil((this.#payloadBytes + addedBytes) / SECTOR_PAYLOAD_BYTES)
  }

  /** @param key a partition key in UTF-8. */
  addBatches(key: Uint8Array, { segmentBaseOffset, position, witnessDistance, bytes }: JournalBatches): void {
    const at = this.#addEntry(BATCHES_KIND, key, BATCHES_FIELDS_BYTES + bytes.length)
    const view = this.#view
    view.setUint32(at, Math.floor(segmentBaseOffset / 2 ** 32))
    view.setUint32(at + 4, segmentBaseOffset % 2 ** 32)
    view.setUint32(at + 8, position)
    view.setUint32(at + 12, witnessDistance)
    view.setUint32(at + 16, bytes.length)
    this.#bytes.set(bytes, at + BATCHES_FIELDS_BYTES)
  }

  addFence(key: Uint8Array): void {
    this.#addEntry(FENCE_KIND, key, 0)
  }

  /** Returns the sectors of the round, which stay valid until the next entry is added. */
  finish(sequence: number, syncedSequence: number, cpu: ChecksumsAndCodecs): Uint8Array {
    const bytes = this.#bytes
    const view = this.#view
    const count = this.sectorsWith(0)
    setSequence(view, 0, syncedSequence)
    // Spread the payload in place. Each piece moves towards the end, so the last one must move first.
    for (let i = count - 1; i >= 0; i--) {
      const from = i * SECTOR_PAYLOAD_BYTES
      const length = Math.min(SECTOR_PAYLOAD_BYTES, this.#payloadBytes - from)
      const at = i * SECTOR_BYTES
      const isLast = i === count - 1
      bytes.copyWithin(at + SECTOR_HEADER_BYTES, from, from + length)
      if (isLast) bytes.fill(0, at + SECTOR_HEADER_BYTES + length, at + SECTOR_BYTES)
      setSequence(view, at + CRC_BYTES, sequence + i)
      const flags = (i === 0 ? FIRST_SECTOR_FLAG : 0) | (isLast ? LAST_SECTOR_FLAG : 0)
      view.setUint16(at + CRC_BYTES + SEQUENCE_BYTES, flags | length)
      view.setUint32(at, cpu.crc32c(bytes.subarray(at + CRC_BYTES, at + SECTOR_BYTES)))
    }
    this.#payloadBytes = SEQUENCE_BYTES
    return bytes.subarray(0, count * SECTOR_BYTES)
  }

  /** Writes kind and key, and returns the position of the `restBytes` that follow them. */
  #addEntry(kind: number, key: Uint8Array, restBytes: number): number {
    const at = this.#payloadBytes
    const entryBytes = ENTRY_PREFIX_BYTES + key.length + restBytes
    const neededBytes = this.sectorsWith(entryBytes) * SECTOR_BYTES
    if (neededBytes > this.#bytes.length) {
      const grown = new Uint8Array(2 ** Math.ceil(Math.log2(neededBytes)))
      grown.set(this.#bytes)
      this.#bytes = grown
      this.#view = viewOf(grown)
    }
    this.#bytes[at] = kind
    this.#bytes[at + 1] = key.length
    this.#bytes.set(key, at + ENTRY_PREFIX_BYTES)
    this.#payloadBytes += entryBytes
    return at + ENTRY_PREFIX_BYTES + key.length
  }
}

function hasValidCrc(sector: Uint8Array, cpu: ChecksumsAndCodecs): boolean {
  return viewOf(sector).getUint32(0) === cpu.crc32c(sector.subarray(CRC_BYTES))
}

function setSequence(view: DataView, at: number, sequence: number): void {
  view.setUint16(at, Math.floor(sequence / 2 ** 32))
  view.setUint32(at + 2, sequence % 2 ** 32)
}

function getSequence(view: DataView, at: number): number {
  return view.getUint16(at) * 2 ** 32 + view.getUint32(at + 2)
}

/** A wipe writes this many sectors at a time. Few, because the fsync of a round may have to flush them too. */
const WIPE_CHUNK_SECTORS = 512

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

/**
 * The open journal file. The whole file is written when it is created, so later writes allocate no blocks and an fsync has no metadata to
 * commit. Its fsyncs bypass the FlushLimiter: appends must not queue behind the fsyncs of a checkpoint.
 *
 * To *wipe* sectors is to overwrite them with zeros, so that deleted records do not linger there.
 */
export class JournalFile {
  readonly ringSectors: number
  readonly #context: DirectoryContext
  /** Disk space that was set aside. It is released if a write finds the disk full. */
  readonly #reserve: DiskReserve
  readonly #handle: FileHandle
  readonly #writeThroughHandle: FileHandle | null
  /** The zeros that are being written, and the first sequence number that reuses their slots. `done` never rejects. */
  #wipe: { readonly reusedAt: number; readonly done: Promise<unknown> } | null = null

  private constructor(
    context: DirectoryContext,
    ringSectors: number,
    reserve: DiskReserve,
    handle: FileHandle,
    writeThrough: FileHandle | null,
  ) {
    this.ringSectors = ringSectors
    this.#context = context
    this.#reserve = reserve
    this.#handle = handle
    this.#writeThroughHandle = writeThrough
  }

  static async open(
    context: DirectoryContext,
    ringSectors: number,
    reserve: DiskReserve,
  ): Promise<JournalFile> {
    const fileSystem = context.unpooledFileSystem
    const path = joinPath(context.path, JOURNAL_FILE)
    const handle = await fileSystem.open(path, 'read-write')
    try {
      const writeThrough = (await fileSystem.openWriteThrough?.(path)) ?? null
      return new JournalFile(context, ringSectors, reserve, handle, writeThrough)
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
        await this.#reserve.release()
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
   * @param nextSequence returns the sequence number of the next round. Slots that the rounds before it have reused are left out.
   */
  async wipe(sequence: number, endSequence: number, nextSequence: () => number): Promise<void> {
    const { ringSectors } = this
    // The first sector from `from` on whose slot no later round has reused. Appends go on, so this can rise during every await.
    const firstUnused = (from: number): number => Math.max(from, nextSequence() - ringSectors)
    // Each chunk is read first, and is written only if it is not all zeros. Meanwhile `#wipe` holds back a round that would reuse its
    // slots.
    for (let start = firstUnused(sequence), end = start; start < endSequence; start = firstUnused(end)) {
      const ringEnd = start + ringSectors - (start % ringSectors)
      end = Math.min(endSequence, start + WIPE_CHUNK_SECTORS, ringEnd)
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
          `The fsync of ${joinPath(this.#context.path, JOURNAL_FILE)} failed: ${messageWithCauses(cause)}`,
        )
      })
    }
  }

  /** Durably sets where replay starts. */
  async writeHeader(header: Omit<JournalHeader, 'ringSectors'>): Promise<void> {
    const { ringSectors } = this
    await this.#retryIfOutOfSpace(() =>
      writeHeader(this.#handle, { ...header, ringSectors }, this.#context.cpu),
    )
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
      await this.#reserve.release()
      await write()
    }
  }
}

export const JOURNAL_RESERVE_FILE = 'journal-reserve'

/**
 * A file that holds disk space for the journaled bytes that are not in their segments yet. Those records are acknowledged, so a
 * checkpoint or a replay must be able to write them even if another process has filled the disk.
 */
export class DiskReserve {
  readonly #fileSystem: FileSystem
  readonly #path: string
  readonly #sizeBytes: number
  #isHeld = false
  #pendingRelease: Promise<void> | null = null

  constructor(fileSystem: FileSystem, directory: string, sizeBytes: number) {
    this.#fileSystem = fileSystem
    this.#path = joinPath(directory, JOURNAL_RESERVE_FILE)
    this.#sizeBytes = sizeBytes
  }

  /** The journal accepts appends only while this is true. */
  get isHeld(): boolean {
    return this.#isHeld
  }

  /** Creates the file, unless it exists with the right size. Leaves no file if it fails or is stopped. */
  async acquire(isStopped: () => boolean): Promise<void> {
    await this.#pendingRelease
    this.#pendingRelease = null
    const isFilled = await fillFile(this.#fileSystem, {
      path: this.#path,
      sizeBytes: this.#sizeBytes,
      isStopped,
    })
    this.#isHeld = isFilled && this.#pendingRelease === null
  }

  /** Gives the space back to the file system. */
  release(): Promise<void> {
    this.#isHeld = false
    // A reserve that cannot be removed only means that the write which needs its space fails again.
    this.#pendingRelease ??= removeIfPresent(this.#fileSystem, this.#path).catch(() => {})
    return this.#pendingRelease
  }
}
