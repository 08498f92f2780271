// Summarises a data directory or one log directory from its state files, journal and segment sizes, without reading segments.
import type { Offset } from '../../../model/ids.ts'
import type { FileDependencies } from '../files/atomic-file.ts'
import { type FileSystem, isNotFound, joinPath } from '../files/file-system.ts'
import { JOURNAL_FILE } from '../journal/journal-file.ts'
import { baseOffsetOfLogFile, segmentFiles } from '../segment/segment-files.ts'
import { OFFSET_INDEX_ENTRY_BYTES, TIME_INDEX_ENTRY_BYTES } from '../segment/segment-indexes.ts'
import { detectLayout, type LogLocation } from './directory-layout.ts'
import { type JournalOverview, readJournalContent } from './journal-inspection.ts'
import { checkpointOffsets, isStateFile, readStateFile, type StateFile } from './state-files.ts'

interface SegmentOverview {
  readonly baseOffset: Offset
  readonly sizeBytes: number
  /** The number of entries in the offset index; null if the index file is missing. */
  readonly offsetEntries: number | null
  readonly timeEntries: number | null
}

export interface LogOverview extends LogLocation {
  readonly segments: readonly SegmentOverview[]
  /** The offset below which the segments are fsynced. It and the high watermark are null if no checkpoint has them. */
  readonly recoveryPoint: Offset | null
  readonly highWatermark: Offset | null
  /** The end of the log's records in the journal; null if it has none there. */
  readonly journalEndOffset: Offset | null
  readonly smallFiles: readonly NamedStateFile[]
}

interface NamedStateFile {
  readonly name: string
  readonly content: StateFile
}

export interface DirectoryOverview {
  readonly path: string
  readonly isDataDirectory: boolean
  /** The top-level state files of the data directory; empty for a single log. */
  readonly smallFiles: readonly NamedStateFile[]
  /** null if the data directory has none. */
  readonly journal: JournalOverview | null
  readonly logs: readonly LogOverview[]
  /** The paths in the data directory that Vltava does not recognize. */
  readonly foreign: readonly string[]
}

/** @throws VltavaError INVALID_ARGUMENT if the path is neither a data directory nor a log directory. */
export async function readOverview(dependencies: FileDependencies, path: string): Promise<DirectoryOverview> {
  const { dataPath, isDataDirectory, logs, foreign } = await detectLayout(dependencies.fileSystem, path)
  const offsets = async (name: string): Promise<ReadonlyMap<string, Offset>> =>
    dataPath === null
      ? new Map()
      : checkpointOffsets(await readStateFile(dependencies, { directory: dataPath, name }))
  const recoveryPoints = await offsets('recovery-points')
  const highWatermarks = await offsets('high-watermarks')
  const content =
    dataPath === null ? null : await readJournalContent(dependencies, joinPath(dataPath, JOURNAL_FILE))
  const found: LogOverview[] = []
  for (const { directory, key } of logs) {
    found.push({
      directory,
      key,
      segments: await listSegments(dependencies, directory),
      recoveryPoint: recoveryPoints.get(key ?? '') ?? null,
      highWatermark: highWatermarks.get(key ?? '') ?? null,
      journalEndOffset: content?.endOffsets.get(key ?? '') ?? null,
      smallFiles: await readStateFiles(dependencies, directory),
    })
  }
  const smallFiles = isDataDirectory ? await readStateFiles(dependencies, path) : []
  return { path, isDataDirectory, smallFiles, journal: content?.overview ?? null, logs: found, foreign }
}

async function readStateFiles(
  dependencies: FileDependencies,
  directory: string,
): Promise<readonly NamedStateFile[]> {
  const files: NamedStateFile[] = []
  for (const { name, isDirectory } of await dependencies.fileSystem.list(directory)) {
    if (isDirectory || !isStateFile(name)) continue
    files.push({ name, content: await readStateFile(dependencies, { directory, name }) })
  }
  return files
}

async function listSegments(
  { fileSystem }: FileDependencies,
  directory: string,
): Promise<readonly SegmentOverview[]> {
  const segments: SegmentOverview[] = []
  for (const { name, isDirectory } of await fileSystem.list(directory)) {
    const baseOffset = isDirectory ? null : baseOffsetOfLogFile(name)
    if (baseOffset === null) continue
    const files = segmentFiles(directory, baseOffset)
    const sizeBytes = await fileSize(fileSystem, joinPath(directory, name))
    if (sizeBytes === null) continue
    segments.push({
      baseOffset,
      sizeBytes,
      offsetEntries: entryCount(await fileSize(fileSystem, files.offsetIndex), OFFSET_INDEX_ENTRY_BYTES),
      timeEntries: timeEntryCount(await fileSize(fileSystem, files.timeIndex)),
    })
  }
  return segments
}

/** The last entry of a time index file is its checksum, and is not counted. */
function timeEntryCount(sizeBytes: number | null): number | null {
  const entries = entryCount(sizeBytes, TIME_INDEX_ENTRY_BYTES)
  return entries === null ? null : Math.max(0, entries - 1)
}

function entryCount(sizeBytes: number | null, entryBytes: number): number | null {
  return sizeBytes === null ? null : Math.floor(sizeBytes / entryBytes)
}

/** @returns null if the file is missing: a running broker may have removed it. */
async function fileSize(fileSystem: FileSystem, path: string): Promise<number | null> {
  try {
    const handle = await fileSystem.open(path, 'read')
    try {
      return await handle.size()
    } finally {
      await handle.close()
    }
  } catch (error) {
    if (isNotFound(error)) return null
    throw error
  }
}
