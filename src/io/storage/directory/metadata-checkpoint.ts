// The file `applied-metadata`: the last committed entry of the metadata log that this node's broker or controller has applied. With it, a
// restarted node can notice that the controllers have lost metadata that it has already acted on, for example because their disks were
// rolled back (ADR 93).
// The stored position is only a lower bound, and is written in the background. So no commit waits for it.
import { WakeTimer } from '../../../base/async/wake-timer.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import type { Process } from '../../../base/process.ts'
import type { MetadataPosition } from '../../../model/metadata-lineage.ts'
import { AtomicFile, type FileDependencies, isNonNegativeInteger, isObject } from '../files/atomic-file.ts'
import { fileErrorCodeOf, joinPath } from '../files/file-system.ts'

/** A metadata change may start a failover. The delay keeps this file's fsyncs out of that, and lets a burst of changes share them. */
const WRITE_DELAY_MS = 200
const WRITE_RETRY_MS = 5_000

interface Dependencies extends FileDependencies {
  readonly clock: Clock
  readonly log: Log
  readonly process: Pick<Process, 'fail'>
}

export class MetadataCheckpoint {
  readonly #dependencies: Dependencies
  readonly #file: AtomicFile
  readonly #timer: WakeTimer
  #position: MetadataPosition | null = null
  #storedPosition: MetadataPosition | null = null
  #pendingWrite: Promise<void> | null = null
  #isClosed = false

  constructor(dependencies: Dependencies, directoryPath: string) {
    const format = 'applied-metadata'
    this.#dependencies = dependencies
    this.#file = new AtomicFile({
      ...dependencies,
      path: joinPath(directoryPath, format),
      format,
      version: 1,
    })
    this.#timer = new WakeTimer(dependencies.clock, () => {
      this.#pendingWrite ??= this.#write().then((isWritten) => {
        this.#pendingWrite = null
        this.#scheduleWrite(isWritten ? WRITE_DELAY_MS : WRITE_RETRY_MS)
      })
    })
  }

  get position(): MetadataPosition | null {
    return this.#position
  }

  /** An unreadable file counts as absent: it matters only if another node's disk was rolled back at the same time. */
  async load(): Promise<void> {
    const content = await this.#file.read()
    if (content.status === 'absent') return
    if (content.status === 'newer') throw this.#file.unsupportedVersionError(content.version)
    this.#position = content.status === 'ok' ? parsePosition(content.data) : null
    this.#storedPosition = this.#position
    if (this.#position === null) this.#dependencies.log.warn('checkpoint-damaged', { path: this.#file.path })
  }

  update(position: MetadataPosition | null): void {
    if (
      position === null ||
      (position.index === this.#position?.index && position.term === this.#position.term)
    )
      return
    this.#position = position
    this.#scheduleWrite(WRITE_DELAY_MS)
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#timer.cancel()
    await this.#pendingWrite
    await this.#write()
  }

  #scheduleWrite(delayMs: number): void {
    if (!this.#isClosed && this.#position !== this.#storedPosition)
      this.#timer.arm(this.#dependencies.clock.monotonicMs() + delayMs)
  }

  async #write(): Promise<boolean> {
    const position = this.#position
    try {
      if (position !== this.#storedPosition) await this.#file.write(position)
      this.#storedPosition = position
      return true
    } catch (error) {
      const { process, log } = this.#dependencies
      // EIO is fatal. The kernel reports a failed writeback only once, and a failed fsync of the directory may concern a log's files.
      if (fileErrorCodeOf(error) === 'EIO') process.fail(`${this.#file.path} could not be written`, error)
      else log.warn('checkpoint-failed', { path: this.#file.path, error })
      return false
    }
  }
}

export function parsePosition(data: unknown): MetadataPosition | null {
  if (!isObject(data)) return null
  const { index, term, checksum } = data
  const isValid = isNonNegativeInteger(index) && isNonNegativeInteger(term) && isNonNegativeInteger(checksum)
  return isValid ? { index, term, checksum } : null
}
