// Reads one run of a key index. A run is an immutable file with the entries for one range of offsets, sorted by the hash of the key, in
// blocks with a checksum each. A Bloom filter in memory spares most lookups the read. Every block that is read is verified, so damage is an
// error and never a missing entry (KEY-10).
import { type Deferred, deferred } from '../../../base/async/deferred.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Random } from '../../../base/random.ts'
import {
  compareToHash,
  ENTRY_WORDS,
  type KeyHash,
  type OffsetRange,
  offsetAt,
} from '../../../core/keys/key-entry.ts'
import { filterBytes, RunFilter } from '../../../core/keys/run-filter.ts'
import {
  BLOCK_ENTRIES,
  BLOCK_WORDS,
  BlockChecksums,
  blockCountOf,
  blockPosition,
  bytesOfWords,
  decodeRunHeader,
  HEADER_BLOCK,
  type RunHeader,
} from '../../../core/keys/run-format.ts'
import { RunSearch } from '../../../core/keys/run-search.ts'
import type { Offset } from '../../../model/ids.ts'
import type { DiskSpaceLimit } from '../files/disk-health.ts'
import {
  type FileHandle,
  type FileSystem,
  isOutOfDescriptors,
  readFully,
  removeIfPresent,
} from '../files/file-system.ts'
import type { KeyIndexBudget } from './key-index-budget.ts'
import type { SpareBlocks } from './spare-blocks.ts'

/** The size of each read of a whole run. */
export const SCAN_BLOCKS = 64

export interface RunContext {
  readonly fileSystem: FileSystem
  readonly directory: string
  readonly diskSpace: DiskSpaceLimit
  readonly cpu: ChecksumsAndCodecs
  readonly random: Random
  readonly spareBlocks: SpareBlocks
  readonly budget: KeyIndexBudget
}

/** The run is damaged, or was closed during the read. */
export class UnreadableRunError extends Error {
  override readonly name = 'UnreadableRunError'
  readonly run: RunFile

  constructor(run: RunFile, cause?: unknown) {
    super('A file of the key index cannot be read.', { cause })
    this.run = run
  }
}

interface OpenRun {
  readonly path: string
  readonly handle: FileHandle
  readonly checksums: BlockChecksums
  readonly header: RunHeader
}

export class RunFile {
  readonly path: string
  readonly header: RunHeader
  readonly #context: RunContext
  readonly #file: OpenRun
  #filter: RunFilter | null = null
  #readsInFlight = 0
  /** Set by `close`, which must not free a descriptor that a read still uses. */
  #drained: Deferred<void> | null = null

  private constructor(context: RunContext, file: OpenRun) {
    this.path = file.path
    this.header = file.header
    this.#context = context
    this.#file = file
  }

  /** Resolves to null if the header cannot be read. */
  static async open(context: RunContext, path: string, runId: number): Promise<RunFile | null> {
    const handle = await context.fileSystem.open(path, 'read')
    const checksums = new BlockChecksums(runId, context.cpu)
    const block = new Int32Array(BLOCK_WORDS)
    const readBytes = await readFully(handle, bytesOfWords(block), 0).catch(() => 0)
    const header =
      readBytes === block.byteLength && checksums.areValid(block, HEADER_BLOCK)
        ? decodeRunHeader(block)
        : null
    if (header !== null) return new RunFile(context, { path, handle, checksums, header })
    await handle.close()
    return null
  }

  get isClosed(): boolean {
    return this.#drained !== null
  }

  /** Whether the run has no filter, and the budget has space for one. */
  get wantsFilter(): boolean {
    return this.#filter === null && this.#context.budget.admitsFilter(filterBytes(this.header.count))
  }

  mayContain(hash: KeyHash): boolean {
    return this.#filter?.mayContain(hash) ?? true
  }

  async loadFilter(): Promise<void> {
    const { count } = this.header
    const filter = new RunFilter(count)
    const blockCount = blockCountOf(count)
    const buffer = new Int32Array(Math.min(SCAN_BLOCKS, blockCount) * BLOCK_WORDS)
    for (let block = 0; block < blockCount; block += SCAN_BLOCKS) {
      const blocks = buffer.subarray(0, (blockCount - block) * BLOCK_WORDS)
      await this.readBlocks(block, blocks, false)
      filter.addBlocks(blocks)
    }
    if (this.isClosed) return
    this.#filter = filter
    this.#context.budget.filterBytes += filterBytes(count)
  }

  /** Finds the place of a hash and an offset among the sorted entries. `RunSearch` chooses the blocks to read, and holds the result. */
  async search(hash: KeyHash, offset: Offset): Promise<RunSearch> {
    const { spareBlocks } = this.#context
    const search = new RunSearch(this.header, hash, offset)
    const words = spareBlocks.take()
    for (let block = search.nextBlock; block >= 0; block = search.nextBlock) {
      await this.readBlocks(block, words, true)
      search.onBlock(block, words)
    }
    spareBlocks.release(words)
    return search
  }

  /** The first offsets of the hash in the range. */
  async offsetsOf(hash: KeyHash, range: OffsetRange, limit: number): Promise<Offset[]> {
    const { spareBlocks } = this.#context
    const { countBefore: first } = await this.search(hash, range.startOffset)
    const words = spareBlocks.take()
    const offsets: Offset[] = []
    for (let i = first; i < this.header.count && offsets.length < limit; i++) {
      const at = (i % BLOCK_ENTRIES) * ENTRY_WORDS
      if (i === first || at === 0) await this.readBlocks(Math.floor(i / BLOCK_ENTRIES), words, true)
      if (compareToHash(words, at, hash) !== 0 || offsetAt(words, at) >= range.endOffset) break
      offsets.push(offsetAt(words, at))
    }
    spareBlocks.release(words)
    return offsets
  }

  /**
   * Fills `target` with verified blocks. `isLookup` marks a small read that the page cache will probably serve.
   * @throws UnreadableRunError
   */
  async readBlocks(firstBlock: number, target: Int32Array, isLookup: boolean): Promise<void> {
    if (this.isClosed) throw new UnreadableRunError(this)
    const { handle, checksums } = this.#file
    let readBytes: number
    this.#readsInFlight++
    try {
      readBytes = await readFully(handle, bytesOfWords(target), blockPosition(firstBlock), isLookup)
    } catch (error) {
      throw isOutOfDescriptors(error) ? error : new UnreadableRunError(this, error)
    } finally {
      if (--this.#readsInFlight === 0) this.#drained?.resolve()
    }
    if (readBytes < target.byteLength || !checksums.areValid(target, firstBlock))
      throw new UnreadableRunError(this)
  }

  async close(): Promise<void> {
    if (this.isClosed) return
    this.#drained = deferred()
    if (this.#filter !== null) this.#context.budget.filterBytes -= filterBytes(this.header.count)
    if (this.#readsInFlight > 0) await this.#drained.promise
    await this.#file.handle.close()
  }

  async remove(): Promise<void> {
    await this.close()
    await removeIfPresent(this.#context.fileSystem, this.path)
  }
}
