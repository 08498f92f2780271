// Copies a range of a replica's log into one object, for tiering and for backups. All uploads of a broker share one rate limit.
import type { AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import { UploadPacer } from '../../../core/object-storage/tiering.ts'
import {
  type ObjectSource,
  type UploadPass,
  type WriteContext,
  type WrittenObject,
  writeObject,
} from '../../../io/object-storage/log/object-writer.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { UPLOAD_READ_BYTES } from '../../../model/object-storage/object-limits.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'
import type { Replica } from '../../partition/replica-read.ts'

/**
 * The offsets to upload. `read` and `abortedIn` can supply the batches and their aborted transactions in place of the log. Without them, an
 * upload must end at or below the last stable offset.
 */
interface Upload
  extends Pick<WriteContext, 'objects' | 'tag'>,
    Partial<Omit<ObjectSource, 'throttle' | 'release'>> {
  readonly baseOffset: Offset
  readonly endOffset: Offset
  /** Whether the results of `read` may be views of buffers that are in use elsewhere, and so must not be recycled. */
  readonly isBorrowed?: boolean
  /** Called before each piece. Throws to cancel the upload. */
  checkCancelled?(): void
}

const PIECE = { maxBytes: UPLOAD_READ_BYTES, atLeastOneBatch: true, waitsForStore: true } as const

export class LogUploader {
  readonly #context: FeatureContext
  readonly #pacer = new UploadPacer()

  constructor(context: FeatureContext) {
    this.#context = context
  }

  /**
   * The object ends before `endOffset` if it is full.
   * @throws VltavaError NOT_LEADER_OR_FOLLOWER once the role has ended, and the errors of `writeObject` and `Replica.read`
   */
  upload(replica: Replica, upload: Upload): Promise<WrittenObject> {
    const { environment, settings, directory } = this.#context
    const { objects, tag } = upload
    const pace = this.#paceOfOneObject()
    return writeObject(
      { objects, tag, environment },
      {
        maxBytes: settings.remote.objectBytes,
        ...logSource(replica, { collectsAborted: upload.abortedIn === undefined }),
        ...upload,
        release: upload.isBorrowed ? () => {} : (batches) => directory.readBuffers.recycle(batches),
        throttle: async (bytes, pass) => {
          await pace(bytes, pass)
          if (replica.hasEnded || this.#context.tasks.isStopped)
            throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
          upload.checkCancelled?.()
        },
      },
    )
  }

  /** Counts bytes against the rate limit. Later calls make up for a wait that `waitMaxMs` cut short. */
  async throttle(bytes: number, waitMaxMs = Number.POSITIVE_INFINITY): Promise<void> {
    const { environment, settings } = this.#context
    const nowMs = environment.clock.monotonicMs()
    const waitMs = this.#pacer.reserve(bytes, settings.remote.copyMaxBytesPerSecond, nowMs)
    if (waitMs > 0) await this.#context.tasks.sleep(Math.min(waitMs, waitMaxMs))
  }

  /**
   * An upload reads its records in up to three passes: scan, checksum (which not every store needs) and send. Every pass takes CPU time, so
   * each is charged a share of the bytes against the rate limit.
   */
  #paceOfOneObject(): (bytes: number, pass: UploadPass) => Promise<void> {
    let hasChecksumPass = false
    return (bytes, pass) => {
      hasChecksumPass ||= pass === 'checksum'
      // The shares add up to 1: each pass counts a third, and sending also takes the third of a checksum pass that did not run.
      const share = pass === 'send' && !hasChecksumPass ? 2 / 3 : 1 / 3
      // Limit the waits after the scan, because a store ends a request that makes no progress.
      const waitMaxMs = pass === 'scan' ? undefined : this.#context.settings.remote.access.timeoutMs / 4
      return this.throttle(bytes * share, waitMaxMs)
    }
  }
}

/** The next piece of committed batches, also from the store if local retention has passed the offset. */
export async function readForUpload(
  replica: Replica,
  offset: Offset,
  endOffset = Number.POSITIVE_INFINITY,
): Promise<readonly Uint8Array[]> {
  return (await replica.read({ ...PIECE, offset, endOffset, isolation: 'highWatermark' })).batches
}

/**
 * Reads an upload's batches from the replica. It takes the aborted transactions from the reads of the first pass, because the log's index
 * forgets those of deleted records.
 */
function logSource(
  replica: Replica,
  { collectsAborted }: { readonly collectsAborted: boolean },
): Pick<ObjectSource, 'read' | 'abortedIn'> {
  const byMarkerOffset = new Map<Offset, AbortedTransaction>()
  let isCollecting = collectsAborted
  return {
    async read(offset) {
      if (!isCollecting) return await readForUpload(replica, offset)
      const { batches, aborted = [] } = await replica.read({
        ...PIECE,
        offset,
        isolation: 'lastStableOffset',
      })
      // A transaction is identified by `lastOffset`, the offset of its marker. If its first records are deleted and the log's index of
      // aborted transactions is rebuilt, later reads report it with a later first offset. So keep the first report.
      for (const transaction of aborted)
        if (!byMarkerOffset.has(transaction.lastOffset))
          byMarkerOffset.set(transaction.lastOffset, transaction)
      return batches
    },
    abortedIn() {
      isCollecting = false
      return [...byMarkerOffset.values()]
    },
  }
}
