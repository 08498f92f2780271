// For the commands that inspect files: finds out whether a path is a node's data directory or the directory of one log, lists the logs in
// it, and summarises them from their state files, the journal and the sizes of their segments.
//
// A data directory has the partitions in `topics/<topic id>/<partition>`, and the metadata log in `metadata`. Whatever a node would not
// have written there is reported as foreign.
import { VltavaError } from '../../../model/errors.ts'
import { type Offset, type PartitionKey, partitionKey } from '../../../model/ids.ts'
import { GIT_IGNORE_NAME } from '../directory/git-ignore.ts'
import { isLockName } from '../directory/lock-owner.ts'
import { firstOffsetOfSavedTail, POINT_COPIES_DIRECTORY } from '../directory/log-copies.ts'
import { isPartitionName, isTopicId } from '../directory/topic-directories.ts'
import type { FileDependencies } from '../files/atomic-file.ts'
import { baseNameOf, directoryOf, type FileSystem, isNotFound, joinPath } from '../files/file-system.ts'
import { JOURNAL_FILE, JOURNAL_RESERVE_FILE } from '../journal/journal-file.ts'
import { baseOffsetOfLogFile, segmentFiles } from '../segment/segment-files.ts'
import { OFFSET_INDEX_ENTRY_BYTES, TIME_INDEX_ENTRY_BYTES } from '../segment/segment-indexes.ts'
import { type JournalOverview, readJournalContent } from './journal-inspection.ts'
import { checkpointOffsets, isStateFile, readStateFile, type StateFile } from './state-files.ts'

export const METADATA_LOG_KEY: PartitionKey = 'metadata/0'

export interface LogLocation {
  readonly directory: string
  /** null for a log copied out of its data directory, whose partition is unknown. */
  readonly key: PartitionKey | null
}

export interface DirectoryLayout {
  /** The data directory; null for a log outside one. */
  readonly dataPath: string | null
  readonly isDataDirectory: boolean
  readonly logs: readonly LogLocation[]
  /** Unrecognised paths, at the top level and under `topics`. */
  readonly foreign: readonly string[]
}

export async function detectLayout(fileSystem: FileSystem, path: string): Promise<DirectoryLayout> {
  const entries = await fileSystem.list(path)
  const names = new Set(entries.map(({ name }) => name))
  if (['meta.json', 'topics', 'metadata'].some((name) => names.has(name)))
    return dataDirectoryLayout(fileSystem, path)
  if (names.has('leader-epochs') || entries.some(({ name }) => baseOffsetOfLogFile(name) !== null)) {
    return logDirectoryLayout(fileSystem, path)
  }
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `${path} is no data directory and no directory of a partition: it has neither meta.json, topics nor metadata, and ` +
      'no segments. Give the log.dir of a node, or topics/<topic id>/<partition> inside of it.',
  )
}

async function dataDirectoryLayout(fileSystem: FileSystem, path: string): Promise<DirectoryLayout> {
  const logs: LogLocation[] = []
  const foreign: string[] = []
  for (const { name, isDirectory } of await fileSystem.list(path)) {
    const entryPath = joinPath(path, name)
    if (name === 'topics' && isDirectory) await collectPartitionLogs(fileSystem, entryPath, { logs, foreign })
    else if (name === POINT_COPIES_DIRECTORY) continue
    else if (name === 'metadata' && isDirectory) logs.push({ directory: entryPath, key: METADATA_LOG_KEY })
    else if (isDirectory || !isOwnFile(name)) foreign.push(entryPath)
  }
  return { dataPath: path, isDataDirectory: true, logs, foreign }
}

function isOwnFile(name: string): boolean {
  const isNamed = name === JOURNAL_FILE || name === JOURNAL_RESERVE_FILE || name === GIT_IGNORE_NAME
  return isNamed || isStateFile(name) || isLockName(name) || name.endsWith('.tmp')
}

async function collectPartitionLogs(
  fileSystem: FileSystem,
  path: string,
  found: { readonly logs: LogLocation[]; readonly foreign: string[] },
): Promise<void> {
  for (const topic of await fileSystem.list(path)) {
    const topicPath = joinPath(path, topic.name)
    if (!topic.isDirectory || !isTopicId(topic.name)) {
      found.foreign.push(topicPath)
      continue
    }
    for (const { name, isDirectory } of await fileSystem.list(topicPath)) {
      const directory = joinPath(topicPath, name)
      if (isDirectory && isPartitionName(name)) {
        found.logs.push({ directory, key: partitionKey(topic.name, Number(name)) })
      } else if (!name.endsWith('.deleted') && firstOffsetOfSavedTail(name) === null)
        found.foreign.push(directory)
    }
  }
}

/** The layout of one log's directory. If that lies in a data directory, the result has its path and the log's partition. */
export async function logDirectoryLayout(fileSystem: FileSystem, path: string): Promise<DirectoryLayout> {
  const layout = (dataPath: string | null, key: PartitionKey | null): DirectoryLayout => ({
    dataPath,
    isDataDirectory: false,
    logs: [{ directory: path, key }],
    foreign: [],
  })
  const layoutIn = async (dataPath: string, key: PartitionKey): Promise<DirectoryLayout> =>
    (await fileSystem.exists(joinPath(dataPath, 'meta.json'))) ? layout(dataPath, key) : layout(null, null)
  const parent = directoryOf(path)
  const name = baseNameOf(path)
  if (name === 'metadata') return layoutIn(parent, METADATA_LOG_KEY)
  const topic = baseNameOf(parent)
  if (!isPartitionName(name) || !isTopicId(topic)) return layout(null, null)
  return layoutIn(directoryOf(directoryOf(parent)), partitionKey(topic, Number(name)))
}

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
    dataPath === null ? new Map() : checkpointOffsets(await readStateFile(dependencies, dataPath, name))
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
    files.push({ name, content: await readStateFile(dependencies, directory, name) })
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
