// A test write, which shows how quick a disk is that has no other work. The directory's DiskMeter takes its times.
import { type FileSystem, joinPath, readRange, SECTOR_BYTES, writeFully } from '../files/file-system.ts'

/** Its content means nothing. Every release ignores the files of a data directory whose names end in `.tmp`. */
const PROBE_FILE = 'disk-probe.tmp'

/** Writes a sector, fsyncs it and reads it back. The file stays, so that later probes need no free space. */
export async function writeDiskProbe(fileSystem: FileSystem, directory: string): Promise<void> {
  const handle = await fileSystem.open(joinPath(directory, PROBE_FILE), 'create')
  try {
    await writeFully(handle, [new Uint8Array(SECTOR_BYTES)], 0)
    await handle.sync()
    await readRange(handle, { position: 0, endPosition: SECTOR_BYTES })
  } finally {
    await handle.close()
  }
}
