// The message about a damaged metadata log. It has a file of its own, because commands show it that load nothing else of the controller.
import { directoryOf } from '../io/storage/files/file-system.ts'

/** The errors of a corrupt log promise a repair from another replica, which only the logs of partitions get. */
export function corruptMetadataLogMessage(corruption: {
  /** The segment file. */
  readonly path: string
  readonly position: number
  readonly offset: number
  readonly reason: string
}): string {
  const { path, position, offset, reason } = corruption
  return (
    `The metadata log ${path} is damaged at position ${position}, offset ${offset}: ${reason}. ` +
    'Neither waiting nor a restart repairs it. If a majority of the voting controllers runs without this node, ' +
    `move ${directoryOf(path)} out of the data directory and start the node, which then copies the metadata from them. ` +
    'Otherwise keep all files, which may be the only copy, and see "Choose a recovery" in docs/operations/incidents.md.'
  )
}
