// Implements `log dump`: yields the content of a file or directory item by item. The broker may be running.
//
// The journal has entries with batches, and *fences*, which void the earlier entries of one log. A *saved tail* is a file of records that a
// follower copied before it truncated them; it has the format of a segment.

import type { AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import {
  type BatchHeader,
  type RecordView,
  readBatchHeader,
  readRecords,
} from '../../../formats/record/batch-reader.ts'
import { readMarker } from '../../../formats/record/special-batches.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { TransactionMarker } from '../../../model/transactions.ts'
import { isLockName } from '../directory/lock-owner.ts'
import { firstOffsetOfSavedTail } from '../directory/log-copies.ts'
import { AtomicFile, type FileDependencies } from '../files/atomic-file.ts'
import {
  baseNameOf,
  directoryOf,
  type FileHandle,
  type FileSystem,
  fileErrorCodeOf,
  joinPath,
  readSmallFile,
} from '../files/file-system.ts'
import { readOnlyFileSystem } from '../files/file-system-views.ts'
import { JOURNAL_FILE, type JournalBatches } from '../journal/journal-file.ts'
import { lastBaseOffsetOf, segmentFiles } from '../segment/segment-files.ts'
import type { OffsetPosition, TimeIndexEntry } from '../segment/segment-indexes.ts'
import { ABORTED_INDEX_FORMAT, ABORTED_INDEX_VERSION, decodeAborts } from '../state/producer-snapshot.ts'
import { type CrcCheckedBatch, walkBatches } from './batch-walk.ts'
import { type DirectoryOverview, logDirectoryLayout, readOverview } from './directory-layout.ts'
import { type JournalItem, walkJournal } from './journal-inspection.ts'
import { parseOffsetEntries, parseTimeEntries } from './segment-check.ts'
import { isStateFile, readStateFile, STATE_FILE_NAMES, type StateFile } from './state-files.ts'

interface DumpOptions extends FileDependencies {
  readonly path: string
  readonly records: boolean
  /** Skips batches, records and index entries below this offset. */
  readonly fromOffset: Offset
}

export type DumpItem =
  | {
      readonly type: 'batch'
      readonly position: number
      readonly header: BatchHeader
      readonly marker: TransactionMarker | null
      readonly isCrcRight: boolean
      readonly isFromJournal: boolean
    }
  | { readonly type: 'record'; readonly record: RecordView }
  /** Records that could not be decoded. */
  | { readonly type: 'unshown'; readonly count: number; readonly reason: string }
  | { readonly type: 'garbage'; readonly position: number; readonly bytes: number; readonly reason: string }
  | { readonly type: 'offset-entry'; readonly entry: OffsetPosition }
  | { readonly type: 'time-entry'; readonly entry: TimeIndexEntry }
  | { readonly type: 'aborted-transaction'; readonly entry: AbortedTransaction }
  | { readonly type: 'small-file'; readonly name: string; readonly content: StateFile }
  | { readonly type: 'lock'; readonly text: string }
  | { readonly type: 'directory'; readonly overview: DirectoryOverview }
  | JournalItem

/** @throws VltavaError INVALID_ARGUMENT if the file name is not recognised; file system errors. */
export async function* dump(options: DumpOptions): AsyncGenerator<DumpItem> {
  const { cpu, path, fromOffset } = options
  const fileSystem = readOnlyFileSystem(options.fileSystem)
  if (await isDirectory(fileSystem, path)) {
    yield { type: 'directory', overview: await readOverview({ fileSystem, cpu }, path) }
    return
  }
  const directory = directoryOf(path)
  const name = baseNameOf(path)
  const plainName = name.replace(/\.(tmp|corrupt|(\d+\.)?deleted)$/, '')
  const segment = /^(\d{20})\.(log|index|timeindex|txnindex)$/.exec(plainName)
  const tailOffset = firstOffsetOfSavedTail(name)
  const baseOffset = tailOffset ?? Number(segment?.[1])
  if (segment?.[2] === 'log' || tailOffset !== null)
    yield* dumpSegment({ ...options, fileSystem }, baseOffset)
  else if (segment?.[2] === 'index') {
    for (const entry of parseOffsetEntries(await readOrEmpty(fileSystem, path), baseOffset)) {
      if (entry.offset >= fromOffset) yield { type: 'offset-entry', entry }
    }
  } else if (segment?.[2] === 'timeindex') {
    for (const entry of parseTimeEntries(await readOrEmpty(fileSystem, path), baseOffset)) {
      if (entry.offset >= fromOffset) yield { type: 'time-entry', entry }
    }
  } else if (segment?.[2] === 'txnindex') yield* dumpAbortedIndex({ ...options, fileSystem }, name)
  else if (plainName === JOURNAL_FILE) yield* dumpJournal({ ...options, fileSystem })
  else if (isStateFile(plainName)) {
    yield {
      type: 'small-file',
      name,
      content: await readStateFile({ fileSystem, cpu }, directory, name, plainName),
    }
  } else if (isLockName(name)) {
    yield { type: 'lock', text: cpu.decodeUtf8(await readOrEmpty(fileSystem, path)).trim() }
  } else throw unknownFileError(path)
}

function unknownFileError(path: string): VltavaError {
  return new VltavaError(
    'INVALID_ARGUMENT',
    `${path}: the name is none of a file of Vltava's. Files are told apart by their names: <base offset in 20 digits>.log, ` +
      `.index, .timeindex or .txnindex, ${STATE_FILE_NAMES.join(', ')}, journal, lock. Give a copy the name of the original.`,
  )
}

async function isDirectory(fileSystem: FileSystem, path: string): Promise<boolean> {
  try {
    await fileSystem.list(path)
    return true
  } catch (error) {
    if (fileErrorCodeOf(error) === 'ENOTDIR') return false
    throw error
  }
}

async function readOrEmpty(fileSystem: FileSystem, path: string): Promise<Uint8Array> {
  return (await readSmallFile(fileSystem, path)) ?? new Uint8Array(0)
}

async function* dumpAbortedIndex(
  { fileSystem, cpu, path, fromOffset }: DumpOptions,
  name: string,
): AsyncGenerator<DumpItem> {
  const content = await new AtomicFile(
    { fileSystem, cpu },
    path,
    ABORTED_INDEX_FORMAT,
    ABORTED_INDEX_VERSION,
  ).read()
  const entries = content.status === 'ok' ? decodeAborts(content.data) : null
  if (entries !== null) {
    for (const entry of entries)
      if (entry.lastOffset >= fromOffset) yield { type: 'aborted-transaction', entry }
  } else if (content.status === 'damaged') {
    const whenDamaged = 'The first read that needs it rebuilds it from the log; nothing to do.'
    yield { type: 'small-file', name, content: { ...content, isVital: false, whenDamaged } }
  } else yield { type: 'small-file', name, content }
}

/** The batches of the file, followed by those that only the journal has. */
async function* dumpSegment(options: DumpOptions, baseOffset: Offset): AsyncGenerator<DumpItem> {
  const { fileSystem, cpu, path, fromOffset } = options
  // The journal is read first, because a checkpoint may move batches from there to the file at any moment.
  const journaled = await journaledBatchesOfSegment(options, baseOffset)
  const handle = await fileSystem.open(path, 'read')
  try {
    const endPosition = await handle.size()
    const position = await dumpStartPosition(options, handle, baseOffset)
    for await (const found of walkBatches(handle, cpu, { position, endPosition })) {
      if (found.kind === 'garbage') {
        const bytes = found.endPosition - found.position
        yield { type: 'garbage', position: found.position, bytes, reason: found.reason }
      } else if (found.nextOffset > fromOffset) {
        if (found.isCrcRight) journaled.delete(found.position)
        yield* batchItems(options, found, false)
      }
    }
  } finally {
    await handle.close()
  }
  for (const found of journaled.values()) yield* batchItems(options, found, true)
}

/** The batches that a replay would write to this file, by position. Like replay, it considers only a log's last segment. */
async function journaledBatchesOfSegment(
  options: DumpOptions,
  baseOffset: Offset,
): Promise<Map<number, CrcCheckedBatch>> {
  const { fileSystem, path } = options
  const batches = new Map<number, CrcCheckedBatch>()
  const directory = directoryOf(path)
  const { dataPath, logs } = await logDirectoryLayout(fileSystem, directory)
  if (dataPath === null || path !== segmentFiles(directory, baseOffset).log) return batches
  if (lastBaseOffsetOf(await fileSystem.list(directory)) !== baseOffset) return batches
  const journalPath = joinPath(dataPath, JOURNAL_FILE)
  if (!(await fileSystem.exists(journalPath))) return batches
  for await (const item of walkJournal(options, journalPath)) {
    if (item.type === 'journal' || item.entry.kind === 'fence' || item.isVoid) continue
    if (item.entry.key !== logs[0]!.key || item.entry.segmentBaseOffset !== baseOffset) continue
    for (const found of await journaledBatches(options, item.entry)) batches.set(found.position, found)
  }
  return batches
}

/** Each entry is followed by its batches, whose positions are those in the segment file. */
async function* dumpJournal(options: DumpOptions): AsyncGenerator<DumpItem> {
  for await (const item of walkJournal(options, options.path)) {
    if (item.type === 'journal' || item.entry.kind === 'fence') yield item
    else {
      const batches = await journaledBatches(options, item.entry)
      if (batches.length > 0) yield item
      for (const found of batches) yield* batchItems(options, found, true)
    }
  }
}

async function journaledBatches(
  { cpu, fromOffset }: DumpOptions,
  { position, bytes }: JournalBatches,
): Promise<CrcCheckedBatch[]> {
  const read = async (target: Uint8Array, at: number): Promise<number> => {
    const part = bytes.subarray(at - position, at - position + target.length)
    target.set(part)
    return part.length
  }
  const batches: CrcCheckedBatch[] = []
  for await (const found of walkBatches({ read }, cpu, { position, endPosition: position + bytes.length }))
    if (found.kind === 'batch' && found.nextOffset > fromOffset) batches.push(found)
  return batches
}

function* batchItems(
  options: DumpOptions,
  found: CrcCheckedBatch,
  isFromJournal: boolean,
): Generator<DumpItem> {
  const { bytes, at, position, isCrcRight } = found
  try {
    yield {
      type: 'batch',
      position,
      header: readBatchHeader(bytes, at),
      marker: readMarker(bytes, at),
      isCrcRight,
      isFromJournal,
    }
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    yield { type: 'garbage', position, bytes: bytes.length, reason: error.message }
  }
  if (options.records) yield* recordItems(options, found)
}

function* recordItems({ cpu, fromOffset }: DumpOptions, found: CrcCheckedBatch): Generator<DumpItem> {
  const { bytes, at, sizeBytes, nextOffset, baseOffset } = found
  try {
    for (const record of readRecords(bytes.subarray(at, at + sizeBytes), { cpu })) {
      if (record.offset >= fromOffset) yield { type: 'record', record }
    }
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    yield { type: 'unshown', count: nextOffset - baseOffset, reason: error.message }
  }
}

/** Where to start dumping: at the last index entry at or below `fromOffset` if that entry is correct, else at 0. */
async function dumpStartPosition(
  { fileSystem, cpu, path, fromOffset }: DumpOptions,
  handle: FileHandle,
  baseOffset: Offset,
): Promise<number> {
  if (fromOffset <= baseOffset) return 0
  const { offsetIndex } = segmentFiles(directoryOf(path), baseOffset)
  const bytes = await readSmallFile(fileSystem, offsetIndex)
  const entry = parseOffsetEntries(bytes ?? new Uint8Array(0), baseOffset).findLast(
    ({ offset }) => offset <= fromOffset,
  )
  if (entry === undefined) return 0
  const endPosition = await handle.size()
  const first = await walkBatches(handle, cpu, { position: entry.position, endPosition }).next()
  const isEntryValid =
    first.done !== true && first.value.kind === 'batch' && first.value.baseOffset === entry.offset
  return isEntryValid ? entry.position : 0
}
