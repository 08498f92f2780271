// Opens the data directory of a stopped node for a forced recovery. It does so as a start would: locked, with the journal replayed and the
// logs recovered.
import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { toLogSettings } from '../../broker/partition/local-logs.ts'
import { rangeInPlace } from '../../core/log/remote-part.ts'
import { type ClusterImage, partitionOf } from '../../core/metadata/cluster-image.ts'
import type { LocalLog } from '../../core/metadata/recovery/assess-survivor.ts'
import { topicConfigOf } from '../../core/metadata/settings/topic-configs.ts'
import { readNodeId } from '../../io/storage/directory/directory-identity.ts'
import { readLockOwnerPid } from '../../io/storage/directory/lock-owner.ts'
import { joinPath } from '../../io/storage/files/file-system.ts'
import { OverlayFileSystem } from '../../io/storage/files/file-system-views.ts'
import { LOG_DIRECTORY_SETTINGS_DEFAULT, LogDirectory } from '../../io/storage/log-directory.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { CorruptLogError } from '../../io/storage/segment/batch-scan.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, TopicPartition } from '../../model/ids.ts'
import type { Environment } from '../node-environment.ts'

/** How many logs are worked on concurrently. That is enough for them to share their fsyncs and their checkpoints. */
export const LOGS_AT_ONCE = 32

export type OfflineEnvironment = Pick<
  Environment,
  'fileSystem' | 'clock' | 'process' | 'random' | 'cpu' | 'log'
>

export interface StoppedDirectory {
  /** In a dry run, its file system keeps every change in memory. */
  readonly environment: OfflineEnvironment
  readonly directory: LogDirectory
  readonly nodeId: NodeId
}

/**
 * @param apply false for a dry run, which changes nothing on the disk
 * @throws VltavaError INVALID_ARGUMENT if the path is no data directory, INVALID_REQUEST if a node uses it
 */
export async function withStoppedDirectory<T>(
  given: OfflineEnvironment,
  { path, apply }: { readonly path: string; readonly apply: boolean },
  work: (stopped: StoppedDirectory) => Promise<T>,
): Promise<T> {
  const nodeId = await readNodeId(given, path)
  if (nodeId === null) throw await noDataDirectoryError(given, path)
  const pid = await readLockOwnerPid(given, path)
  if (pid !== null)
    throw new VltavaError(
      'INVALID_REQUEST',
      `The data directory ${path} is in use by the process with pid ${pid}. Stop that node first. If this is a copy that ` +
        `was made while the node ran, remove ${joinPath(path, 'lock')}.`,
    )
  const environment = apply ? given : { ...given, fileSystem: new OverlayFileSystem(given.fileSystem) }
  const settings = LOG_DIRECTORY_SETTINGS_DEFAULT
  // The operation that meets a failure of the directory also throws it.
  const directory = await LogDirectory.open({ ...environment, path, nodeId, settings, onFailure: () => {} })
  try {
    return await work({
      environment: { ...environment, fileSystem: directory.fileSystem },
      directory,
      nodeId,
    })
  } finally {
    await directory.close({ cleanBrokerEpoch: directory.cleanShutdownBrokerEpoch })
  }
}

/**
 * Opens each log, and notes where it starts and ends, and whether it is damaged.
 * @param inspect is called with each log that opens
 */
export async function describeLogs(
  directory: LogDirectory,
  image: ClusterImage,
  inspect?: (log: PartitionLog) => void,
): Promise<LocalLog[]> {
  const logs: LocalLog[] = []
  await forEachConcurrently([...directory.partitions().entries()], LOGS_AT_ONCE, async ([i, target]) => {
    const log = await openLocalLog(directory, image, target)
    const ranges = log?.health.corruptRanges ?? []
    logs[i] = {
      ...target,
      startOffset: log?.localLogStartOffset ?? null,
      endOffset: log?.logEndOffset ?? null,
      lastLeaderEpoch: log?.epochs.latestEpoch ?? -1,
      damagedRecords: ranges.reduce((sum, { offset, endOffset }) => sum + endOffset - offset, 0),
      mayLackLastRecords:
        log === null || log.health.mayHaveLostLastRecords || log.health.wasTruncatedByRecovery,
    }
    if (log !== null) inspect?.(log)
    await directory.closePartition(target)
  })
  return logs
}

/** Resolves to null if the log is too corrupt to open. */
export async function openLocalLog(
  directory: LogDirectory,
  image: ClusterImage,
  target: TopicPartition,
): Promise<PartitionLog | null> {
  try {
    return await directory.openPartition(target, {
      create: false,
      settings: toLogSettings(topicConfigOf(image.topics.get(target.topicId)?.configs ?? new Map())),
      remoteRange: rangeInPlace(partitionOf(image, target)?.remoteLog),
    })
  } catch (error) {
    if (error instanceof CorruptLogError) return null
    throw error
  }
}

async function noDataDirectoryError({ fileSystem }: OfflineEnvironment, path: string): Promise<VltavaError> {
  const entries = (await fileSystem.exists(path)) ? await fileSystem.list(path) : []
  let example = ''
  for (const { name, isDirectory } of entries)
    if (example === '' && isDirectory && (await fileSystem.exists(joinPath(path, `${name}/meta.json`))))
      example = `, such as ${joinPath(path, name)}`
  return new VltavaError(
    'INVALID_ARGUMENT',
    `${path} is not the data directory of a node: it has no meta.json. Give the log.dir of one node${example}.`,
  )
}
