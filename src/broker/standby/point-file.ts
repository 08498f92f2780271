// A *standby* is a node that copies every partition, so that the cluster can be recovered on it. This is the file in which it keeps its
// *point*: the offsets, one range for each partition, at which its logs are consistent with each other. A recovery takes the standby's logs
// back to that point (ADR 111).
import { integer, nullable, SchemaError, struct, text } from '../../base/schema.ts'
import { PointCopies } from '../../io/storage/directory/log-copies.ts'
import { AtomicFile, type FileDependencies, isObject } from '../../io/storage/files/atomic-file.ts'
import { joinPath } from '../../io/storage/files/file-system.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import { metadataOffsetSchema } from '../../model/id-schemas.ts'
import { partitionPointsSchema, type StandbyPoint } from '../../model/standby/standby-point.ts'
import type { StoredPoint } from '../common/point-guard.ts'

const NAME = 'standby-point'

const contentSchema = struct({
  atMs: integer(0, Number.MAX_SAFE_INTEGER),
  /** The forced recovery after which the point was taken; null if there was none. */
  recoveryId: nullable(text(100)),
  metadataOffset: metadataOffsetSchema,
  partitions: partitionPointsSchema,
})

type Directory = Pick<LogDirectory, 'path' | 'fileSystem' | 'recovery' | 'spareBytes'>

/** Calls must not overlap. */
export class PointFile {
  /** Copies of the logs that the standby had to empty or truncate, although its point needs their records. */
  readonly copies: PointCopies
  readonly #file: AtomicFile
  readonly #directory: Directory

  constructor({ cpu }: Pick<FileDependencies, 'cpu'>, directory: Directory) {
    const { fileSystem, path } = directory
    this.#file = new AtomicFile({ fileSystem, cpu }, joinPath(path, NAME), NAME, 1)
    this.#directory = directory
    this.copies = new PointCopies(directory, cpu)
  }

  /**
   * Resolves to null if the file is absent or corrupt. It also does if the point is from before the directory's latest forced recovery,
   * because the point then belongs to an abandoned history. The exception is an `unfinished` recovery: its command was interrupted, and
   * needs the point when it is run again.
   */
  async read(): Promise<StoredPoint | null> {
    const content = await this.#file.read()
    if (content.status === 'newer') throw this.#file.unsupportedVersionError(content.version)
    if (content.status !== 'ok' || !isObject(content.data)) return null
    try {
      const { recoveryId, ...point } = contentSchema.decode(content.data['point'], NAME)
      const { recovery } = this.#directory
      const isCurrent = recovery?.stage === 'unfinished' || recoveryId === (recovery?.recoveryId ?? null)
      return isCurrent ? { ...point, copies: await this.copies.list(point.atMs) } : null
    } catch (error) {
      if (error instanceof SchemaError) return null
      throw error
    }
  }

  /** Stores a new point, and removes the copies of logs that have kept the previous point usable. */
  async write(point: StandbyPoint): Promise<void> {
    const recoveryId = this.#directory.recovery?.recoveryId ?? null
    await this.#file.write({ point: contentSchema.encode({ ...point, recoveryId }) })
    await this.copies.removeAll()
  }

  async remove(): Promise<void> {
    await this.#file.remove()
    await this.copies.removeAll()
  }
}
