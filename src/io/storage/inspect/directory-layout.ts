// For the commands that inspect files: finds out whether a path is a node's data directory or the directory of one log, and lists the logs
// in it. A data directory has the partitions in `topics/<topic id>/<partition>`, and the metadata log in `metadata`. Whatever a node would
// not have written there is reported as foreign.
import { VltavaError } from '../../../model/errors.ts'
import { type PartitionKey, partitionKey } from '../../../model/ids.ts'
import { GIT_IGNORE_NAME } from '../directory/git-ignore.ts'
import { isLockName } from '../directory/lock-owner.ts'
import { POINT_COPIES_DIRECTORY } from '../directory/point-copies.ts'
import { firstOffsetOfSavedTail } from '../directory/saved-tails.ts'
import { isPartitionName, isTopicId } from '../directory/topic-directories.ts'
import { baseNameOf, directoryOf, type FileSystem, joinPath } from '../files/file-system.ts'
import { baseOffsetOfLogFile } from '../segment/segment-files.ts'
import { isJournalName } from './journal-inspection.ts'
import { isStateFile } from './state-files.ts'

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
    else if (
      isDirectory ||
      !(
        isStateFile(name) ||
        isLockName(name) ||
        isJournalName(name) ||
        name === GIT_IGNORE_NAME ||
        name.endsWith('.tmp')
      )
    ) {
      foreign.push(entryPath)
    }
  }
  return { dataPath: path, isDataDirectory: true, logs, foreign }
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
  const standalone: DirectoryLayout = {
    dataPath: null,
    isDataDirectory: false,
    logs: [{ directory: path, key: null }],
    foreign: [],
  }
  const parent = directoryOf(path)
  const name = baseNameOf(path)
  if (name === 'metadata')
    return attachDataDirectoryIfExists(fileSystem, { standalone, dataPath: parent, key: METADATA_LOG_KEY })
  const topic = baseNameOf(parent)
  if (!isPartitionName(name) || !isTopicId(topic)) return standalone
  const dataPath = directoryOf(directoryOf(parent))
  return attachDataDirectoryIfExists(fileSystem, {
    standalone,
    dataPath,
    key: partitionKey(topic, Number(name)),
  })
}

async function attachDataDirectoryIfExists(
  fileSystem: FileSystem,
  log: { readonly standalone: DirectoryLayout; readonly dataPath: string; readonly key: PartitionKey },
): Promise<DirectoryLayout> {
  const { standalone, dataPath, key } = log
  if (!(await fileSystem.exists(joinPath(dataPath, 'meta.json')))) return standalone
  return { ...standalone, dataPath, logs: standalone.logs.map(({ directory }) => ({ directory, key })) }
}
