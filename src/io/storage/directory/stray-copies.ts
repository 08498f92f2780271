// An erasure is complete only when no file of the broker has the erased records any more. This file looks for records of a partition
// outside its log: in deleted segments and logs that await their removal, in the copies that a follower saves before a truncation (saved
// tails), and in logs that were set aside under another name. It lists the directories on disk, so that it also sees what a failed removal
// has left.
import type { Offset, TopicPartition } from '../../../model/ids.ts'
import { type FileSystem, isNotFound, joinPath } from '../files/file-system.ts'
import { firstOffsetOfSavedTail } from './saved-tails.ts'

/** Such as `<base offset>.log.deleted`. */
const SEGMENT_COPY_NAME = /^(\d{20})(?:-\d{20})?\.log\./

/** The first path, relative to the data directory, that may have records from before the offset; null if there is none. */
export async function findStrayCopy(
  { fileSystem, path }: { readonly fileSystem: FileSystem; readonly path: string },
  {
    topicId,
    partition,
    offset,
    isReplica,
  }: TopicPartition & { readonly offset: Offset; readonly isReplica: boolean },
): Promise<string | null> {
  const topicPath = `topics/${topicId}`
  const logPath = `${topicPath}/${partition}`
  for (const name of await namesIn(fileSystem, joinPath(path, topicPath))) {
    if (name === String(partition) && !isReplica) return logPath
    if (name.startsWith(`${partition}.`) && (firstOffsetOfSavedTail(name) ?? 0) <= offset)
      return `${topicPath}/${name}`
  }
  for (const name of await namesIn(fileSystem, joinPath(path, logPath)))
    if (Number(SEGMENT_COPY_NAME.exec(name)?.[1]) < offset) return `${logPath}/${name}`
  return null
}

async function namesIn(fileSystem: FileSystem, path: string): Promise<readonly string[]> {
  try {
    const entries = await fileSystem.list(path)
    // A power loss would otherwise bring back a file that was just removed.
    await fileSystem.syncDirectory(path)
    return entries.map(({ name }) => name)
  } catch (error) {
    if (isNotFound(error)) return []
    throw error
  }
}
