// A forced recovery starts a new history of the cluster, which refuses the data directories of the old one (ADR 68). This file lets such a
// directory join the new history with its partition logs, by setting its old metadata aside and recording the recovery's id. The metadata
// is renamed first. So after a crash, the directory is either still refused, or has nothing left of the old quorum.
import { PointFile } from '../broker/standby/point-file.ts'
import type { FileDependencies } from '../io/storage/files/atomic-file.ts'
import { joinPath } from '../io/storage/files/file-system.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import type { NodeAddress } from '../model/recovery.ts'

/** The metadata log must not be open. Resolves to the new path of the old metadata; null if there was none. */
export async function enterRecovery(
  environment: Pick<FileDependencies, 'cpu'>,
  directory: LogDirectory,
  { recoveryId, voters }: { readonly recoveryId: string; readonly voters?: readonly NodeAddress[] },
): Promise<string | null> {
  const { fileSystem, path } = directory
  const oldMetadataPath = await oldMetadataPathOf(directory, recoveryId)
  await new PointFile(environment, directory).remove()
  if (oldMetadataPath !== null) await fileSystem.rename(joinPath(path, 'metadata'), oldMetadataPath)
  await fileSystem.syncDirectory(path)
  await directory.setRecovery({ recoveryId, stage: 'unsorted', ...(voters && { voters }) })
  return oldMetadataPath
}

/** Where `enterRecovery` would move the metadata; null if the directory has none. */
export async function oldMetadataPathOf(
  { fileSystem, path }: LogDirectory,
  recoveryId: string,
): Promise<string | null> {
  if (!(await fileSystem.exists(joinPath(path, 'metadata')))) return null
  let unused = joinPath(path, `metadata.before-${recoveryId}`)
  while (await fileSystem.exists(unused)) unused += '+'
  return unused
}
