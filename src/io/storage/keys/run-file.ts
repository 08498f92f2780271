// Reads and writes the runs of a key index. A run is an immutable file with the entries for one range of offsets, sorted by the hash of the
// key. Its entries come from the index's tail (the newest entries, in memory), or from a merge of other runs. The file gets its final name
// only when it is complete.
//
// The file has a header block, and then blocks of entries, with a checksum each. Each entry is a few 32-bit words. The header has fences:
// samples of the sorted hashes, which tell a search where to begin. A Bloom filter in memory spares most lookups the read. Every block that
// is read is verified, so damage is an error and never a missing entry (KEY-10).
import { type Deferred, deferred } from '../../../base/async/promises.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Random } from '../../../base/random.ts'
import {
  compareEntries,
  compareToHash,
  copyEntry,
  ENTRY_WORDS,
  type KeyHash,
  offsetAt,
} from '../../../core/keys/key-entry.ts'
import {
  BLOCK_ENTRIES,
  BLOCK_WORDS,
  BlockChecksums,
  blockCountOf,
  blockPosition,
  bytesOfWords,
  decodeRunHeader,
  encodeRunHeader,
  entryCountOf,
  FENCES_MAX,
  filterBytes,
  HEADER_BLOCK,
  type RunDescription,
  RunFilter,
  type RunHeader,
  RunSearch,
  runFileName,
  UNFINISHED_RUN_SUFFIX,
} from '../../../core/keys/runs.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { OffsetRange } from '../../../model/object-storage/offset-ranges.ts'
import type { DiskSpaceLimit, ReserveUser } from '../files/disk-health.ts'
import {
  type FileHandle,
  type FileSystem,
  isOutOfDescriptors,
  joinPath,
  readFully,
  removeIfPresent,
  writeFully,
} from '../files/file-system.ts'
import type { KeyIndexBudget, SpareBlocks } from './key-index-memory.ts'

/** The size of each read of a whole run. */
const SCAN_BLOCKS = 64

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
      await this.readBlocks(block, blocks, 'scan')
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
      await this.readBlocks(block, words, 'lookup')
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
      if (i === first || at === 0) await this.readBlocks(Math.floor(i / BLOCK_ENTRIES), words, 'lookup')
      if (compareToHash(words, at, hash) !== 0 || offsetAt(words, at) >= range.endOffset) break
      offsets.push(offsetAt(words, at))
    }
    spareBlocks.release(words)
    return offsets
  }

  /**
   * Fills `target` with verified blocks. A `lookup` is a small read that the page cache will probably serve.
   * @throws UnreadableRunError
   */
  async readBlocks(firstBlock: number, target: Int32Array, kind: 'lookup' | 'scan'): Promise<void> {
    if (this.isClosed) throw new UnreadableRunError(this)
    const { handle, checksums } = this.#file
    let readBytes: number
    this.#readsInFlight++
    try {
      readBytes = await readFully(handle, bytesOfWords(target), blockPosition(firstBlock), kind === 'lookup')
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

const WRITE_BLOCKS = 128
/** A run is fsynced after this many blocks, because one large fsync would stall those of the logs. */
const BLOCKS_PER_SYNC = 16 * WRITE_BLOCKS

/** Writes the sorted entries of a tail. It needs no fsync: if a power loss damages the run, little of the log has to be read again. */
export function writeSortedRun(
  context: RunContext,
  description: RunDescription,
  sorted: Int32Array,
): Promise<RunFile> {
  return writeRun(
    context,
    { description, countMax: sorted.length / ENTRY_WORDS, syncs: false, reserveUser: 'job-outcomes' },
    async (output) => {
      for (let at = 0; at < sorted.length; at += ENTRY_WORDS) {
        output.add(sorted, at)
        if (output.isFull) await output.write()
      }
    },
  )
}

/**
 * Merges consecutive runs into one, without the entries below the log start. A result larger than a tail is fsynced, because it may cover
 * the whole log.
 */
export function mergeRuns(
  context: RunContext,
  runs: readonly RunFile[],
  logStartOffset: Offset,
): Promise<RunFile> {
  const { seed, cleanedBelow, startOffset: firstOffset } = runs[0]!.header
  const { endOffset, leaderEpoch } = runs.at(-1)!.header
  const startOffset = Math.max(firstOffset, Math.min(logStartOffset, endOffset - 1))
  const description = { startOffset, endOffset, leaderEpoch, cleanedBelow, seed }
  const countMax = entryCountOf(runs)
  return writeRun(
    context,
    { description, countMax, syncs: countMax > context.budget.runEntries },
    async (output) => {
      const inputs: RunInput[] = []
      for (const run of runs) {
        const input = new RunInput(run)
        if (await input.read()) inputs.push(input)
      }
      while (inputs.length > 0) {
        const exhausted = mergeBuffered(inputs, output, startOffset)
        if (output.isFull) await output.write()
        if (exhausted !== null && !(await exhausted.read())) inputs.splice(inputs.indexOf(exhausted), 1)
      }
    },
  )
}

/** Merges the buffered entries. Returns the input whose buffer is used up, or null if the output has filled first. */
function mergeBuffered(inputs: readonly RunInput[], output: RunOutput, startOffset: Offset): RunInput | null {
  while (!output.isFull) {
    let lowest = inputs[0]!
    for (let i = 1; i < inputs.length; i++) {
      const input = inputs[i]!
      if (
        input.head < lowest.head ||
        (input.head === lowest.head && compareEntries(input.words, input.at, lowest.words, lowest.at) < 0)
      )
        lowest = input
    }
    if (offsetAt(lowest.words, lowest.at) >= startOffset) output.add(lowest.words, lowest.at)
    if (!lowest.advance()) return lowest
  }
  return null
}

interface RunPlan {
  readonly description: RunDescription
  readonly countMax: number
  readonly syncs: boolean
  /**
   * Lets the write use the reserved space of a full disk. A tail needs that, because its log takes no appends while the tail cannot be
   * written, not even the results that drain a queue. Merges can wait.
   */
  readonly reserveUser?: ReserveUser
}

async function writeRun(
  context: RunContext,
  plan: RunPlan,
  fill: (output: RunOutput) => Promise<void>,
): Promise<RunFile> {
  const { fileSystem, directory, diskSpace, random, cpu } = context
  diskSpace.reserve(blockPosition(blockCountOf(plan.countMax)), plan.reserveUser)
  const runId = random.u32()
  const path = joinPath(directory, runFileName(plan.description.startOffset, runId))
  const unfinishedPath = path + UNFINISHED_RUN_SUFFIX
  const handle = await fileSystem.open(unfinishedPath, 'create')
  try {
    try {
      const output = new RunOutput(handle, new BlockChecksums(runId, cpu), plan)
      await fill(output)
      await output.finish()
    } finally {
      await handle.close()
    }
    await fileSystem.rename(unfinishedPath, path)
    const run = await RunFile.open(context, path, runId)
    if (run === null) throw new VltavaError('STORAGE_ERROR', 'A new file of the key index cannot be read.')
    return run
  } catch (error) {
    await removeIfPresent(fileSystem, unfinishedPath)
    await removeIfPresent(fileSystem, path)
    throw error
  }
}

/** The position, in words, of the entry after this one. After the last entry of a block, that is the start of the next block. */
function nextEntryAt(at: number): number {
  const isLastInBlock = (at & (BLOCK_WORDS - 1)) === (BLOCK_ENTRIES - 1) * ENTRY_WORDS
  return isLastInBlock ? (at | (BLOCK_WORDS - 1)) + 1 : at + ENTRY_WORDS
}

/** A cursor over the entries of one run, for a merge. `words` buffers some of its blocks, and `at` is the current entry in them. */
class RunInput {
  readonly words: Int32Array
  at = 0
  /** The first word of the current entry. */
  head = 0
  readonly #run: RunFile
  #readCount = 0
  #bufferedCount = 0

  constructor(run: RunFile) {
    this.#run = run
    this.words = new Int32Array(Math.min(SCAN_BLOCKS, blockCountOf(run.header.count)) * BLOCK_WORDS)
  }

  /** Resolves to false at the end of the run. */
  async read(): Promise<boolean> {
    const count = Math.min(SCAN_BLOCKS * BLOCK_ENTRIES, this.#run.header.count - this.#readCount)
    if (count === 0) return false
    await this.#run.readBlocks(
      this.#readCount / BLOCK_ENTRIES,
      this.words.subarray(0, blockCountOf(count) * BLOCK_WORDS),
      'scan',
    )
    this.#readCount += count
    this.#bufferedCount = count
    this.at = 0
    this.head = this.words[0]!
    return true
  }

  advance(): boolean {
    if (--this.#bufferedCount === 0) return false
    this.at = nextEntryAt(this.at)
    this.head = this.words[this.at]!
    return true
  }
}

/** Collects sorted entries into blocks. Call `write` whenever it `isFull`, and `finish` for the rest and the header. */
class RunOutput {
  readonly #handle: FileHandle
  readonly #checksums: BlockChecksums
  readonly #plan: RunPlan
  readonly #words: Int32Array
  readonly #fenceStride: number
  readonly #fences: number[] = []
  #at = 0
  #count = 0
  #writtenBlocks = 0

  constructor(handle: FileHandle, checksums: BlockChecksums, plan: RunPlan) {
    const blocksMax = Math.max(1, blockCountOf(plan.countMax))
    this.#handle = handle
    this.#checksums = checksums
    this.#plan = plan
    this.#words = new Int32Array(Math.min(WRITE_BLOCKS, blocksMax) * BLOCK_WORDS)
    this.#fenceStride = Math.ceil(blocksMax / FENCES_MAX)
  }

  get isFull(): boolean {
    return this.#at === this.#words.length
  }

  add(source: Int32Array, at: number): void {
    copyEntry(source, at, this.#words, this.#at)
    this.#at = nextEntryAt(this.#at)
    this.#count++
  }

  async write(): Promise<void> {
    const firstBlock = this.#writtenBlocks
    const blockCount = Math.ceil(this.#at / BLOCK_WORDS)
    for (let i = 0; i < blockCount; i++)
      if ((firstBlock + i) % this.#fenceStride === 0) this.#fences.push(this.#words[i * BLOCK_WORDS]!)
    await this.#writeBlocks(firstBlock, this.#words.subarray(0, blockCount * BLOCK_WORDS))
    this.#writtenBlocks += blockCount
    this.#at = 0
    if (this.#writtenBlocks % BLOCKS_PER_SYNC === 0) await this.#handle.sync()
  }

  async finish(): Promise<void> {
    if (this.#at > 0) await this.write()
    const header = {
      ...this.#plan.description,
      count: this.#count,
      fenceStride: this.#fenceStride,
      fences: Int32Array.from(this.#fences),
    }
    await this.#writeBlocks(HEADER_BLOCK, encodeRunHeader(header))
    if (this.#plan.syncs) await this.#handle.sync()
  }

  #writeBlocks(firstBlock: number, blocks: Int32Array): Promise<void> {
    this.#checksums.seal(blocks, firstBlock)
    return writeFully(this.#handle, [bytesOfWords(blocks)], blockPosition(firstBlock))
  }
}
