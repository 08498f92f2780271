// Finds the batches of a damaged object wherever they still are: on the leader's disk, on that of another replica, in the intact
// blocks of the object, or in objects that have lost their index or manifest. Offset and leader epoch identify a batch, so the
// sources can be mixed, and a replica need not be in sync.
//
// This serves the repair of a tiered partition, which uploads those batches again. A data object has the batches, and its index says where
// they are. A copy is the same batch in any of the sources.

import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import { EpochHistory } from '../../../core/log/epoch-history.ts'
import { sharedEpochs } from '../../../core/log/remote-part.ts'
import { TransactionScan } from '../../../core/log/transaction-state.ts'
import { type ClusterImage, isBrokerActive, partitionOf } from '../../../core/metadata/cluster-image.ts'
import { mayBelongTo } from '../../../core/object-storage/listed-objects.ts'
import { fromWireError } from '../../../formats/protocol/error-schema.ts'
import { replicaRead } from '../../../formats/protocol/replica-read.ts'
import {
  ATTRIBUTES_POSITION,
  baseOffsetOf,
  batchSizeOf,
  crcOf,
  HEADER_BYTES,
  leaderEpochOf,
  MAGIC,
  magicOf,
  nextOffsetOf,
} from '../../../formats/record/batch-format.ts'
import type { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { asDamage, leavesOf } from '../../../io/object-storage/log/range-check.ts'
import type { RemoteLogReader } from '../../../io/object-storage/log/remote-log-reader.ts'
import { listDataObjects, UnindexedObjects } from '../../../io/object-storage/log/unindexed-objects.ts'
import { offsetAfter } from '../../../io/storage/segment/tail-cache.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, TopicPartition } from '../../../model/ids.ts'
import type { OffsetRange } from '../../../model/object-storage/offset-ranges.ts'
import { UPLOAD_READ_BYTES } from '../../../model/object-storage/upload-limits.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'
import type { Replica } from '../../partition/replica-read.ts'

const REQUEST_TIMEOUT = { timeoutMs: 5_000 } as const
const PIECE = { maxBytes: UPLOAD_READ_BYTES, atLeastOneBatch: true } as const
/** These errors mean that a source lacks the offset. Any other error leaves that open, so the repair is tried again. */
const LACKS_OFFSET: ReadonlySet<string> = new Set([
  'OFFSET_OUT_OF_RANGE',
  'CORRUPT_MESSAGE',
  'REMOTE_OBJECT_DAMAGED',
])

type Batches = readonly Uint8Array[]

/** The replica that may commit changes of the remote log. */
export interface ElectedLeader extends Replica, TopicPartition {
  /**
   * `loading`: the broker is elected, but does not serve yet, because its log is behind the objects or diverges from them. The high
   * watermark is then the end of the objects.
   */
  readonly kind: 'leader' | 'loading'
  readonly leaderEpoch: LeaderEpoch
  readonly highWatermark: Offset
}

type BatchTest = (offset: Offset, nextOffset: Offset, epoch: LeaderEpoch) => boolean
/** The leader epoch of an offset; -1 if it is not known. */
type EpochAt = (offset: Offset) => LeaderEpoch

export interface RecordCopiesOptions
  extends Pick<FeatureContext, 'nodeId' | 'environment' | 'peers' | 'image'> {
  readonly role: ElectedLeader
  readonly reader: RemoteLogReader
  readonly objects: PartitionObjects
  /**
   * The objects that the metadata did not know when this cluster took over its part of the store, or went through a forced recovery; null
   * if there is no such list. They may hold other records at the same offsets, so the search for the objects of a lost manifest must be
   * able to tell them apart.
   */
  readonly keptObjects: () => Promise<{ has(name: string): boolean } | null>
  /** Called with the number of bytes after each read of `survey`. It may throw to cancel. */
  readonly throttle: (bytes: number) => Promise<void>
}

/** Which part of a damaged range can be rebuilt from copies. */
export interface Survey {
  /** Every offset from here to the end of the range has a copy. */
  readonly readableFrom: Offset
  /** The aborted transactions in the readable part. A transaction that began earlier starts with its first batch in that part. */
  readonly aborted: readonly AbortedTransaction[]
}

export class RecordCopies {
  readonly #options: RecordCopiesOptions
  /** Caches the last data object that was read without its index, or the objects that the last lost manifest may have listed. */
  #unindexed: (OffsetRange & { readonly source: UnindexedObjects }) | null = null
  #epochAt: EpochAt | null = null

  constructor(options: RecordCopiesOptions) {
    this.#options = options
  }

  /** Whole batches, from the one that contains the offset. Empty if no source has it. */
  async read(offset: Offset): Promise<Batches> {
    const { role, nodeId, image } = this.#options
    if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    const others = activeReplicas(image(), role).filter((brokerId) => brokerId !== nodeId)
    const sources = [
      (): Promise<Batches> => this.#readLocal(offset),
      ...others.map((brokerId) => (): Promise<Batches> => this.#readReplica(brokerId, offset)),
      (): Promise<Batches> => this.#readIndexed(offset),
      (): Promise<Batches> => this.#readUnindexed(offset),
    ]
    let failure: VltavaError | null = null
    for (const source of sources) {
      try {
        const batches = await source()
        if (batches.length > 0) return batches
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        if (!LACKS_OFFSET.has(error.code)) failure ??= error
      }
    }
    if (failure !== null) throw failure
    return []
  }

  /**
   * Finds out how much of the range has copies. A log cannot have a hole, so only the part after the last missing offset counts, and the
   * scan starts again after each hole. It reads beyond the range until each of its transactions has ended, because the indexes that list
   * the aborted ones may be lost too.
   */
  async survey({ startOffset, endOffset }: OffsetRange): Promise<Survey> {
    for (let readableFrom = startOffset; readableFrom < endOffset; ) {
      const aborted: AbortedTransaction[] = []
      const scan = new TransactionScan(({ producerId, firstOffset, lastOffset }, isAborted) => {
        if (isAborted && firstOffset < endOffset) aborted.push({ producerId, firstOffset, lastOffset })
      })
      const isUndecided = (): boolean =>
        (scan.open.values().next().value?.firstOffset ?? endOffset) < endOffset
      let offset = readableFrom
      while (offset < endOffset || isUndecided()) {
        if (offset >= this.#options.role.highWatermark) {
          const unmarked = await this.#abortedAfter(offset)
          if (unmarked === null) return { readableFrom: endOffset, aborted: [] }
          return { readableFrom, aborted: [...aborted, ...unmarked] }
        }
        const batches = await this.read(offset)
        if (batches.length === 0) break
        for (const bytes of batches) scan.applyAll(bytes, 0)
        offset = offsetAfter(batches)
        await this.#options.throttle(batches.reduce((sum, { length }) => sum + length, 0))
      }
      if (offset >= endOffset && !isUndecided()) return { readableFrom, aborted }
      readableFrom = await this.#afterHole(offset, endOffset)
    }
    return { readableFrom: endOffset, aborted: [] }
  }

  /**
   * The aborted transactions that end at or after the offset, from the last object's index; null if that is lost too. A `loading` leader
   * needs this, because it has no transaction markers beyond the objects.
   */
  async #abortedAfter(offset: Offset): Promise<readonly AbortedTransaction[] | null> {
    const { role, environment } = this.#options
    if (role.kind === 'leader')
      throw new VltavaError('OFFSET_NOT_AVAILABLE', 'The leader has yet to commit the end of a transaction.')
    const source = await this.#unindexedAt(role.highWatermark - 1)
    const aborted = await source?.abortedAtEnd(role.highWatermark, environment.cpu)
    return aborted?.filter(({ lastOffset }) => lastOffset >= offset) ?? null
  }

  /** Binary search for a readable offset that follows an unreadable one. */
  async #afterHole(hole: Offset, endOffset: Offset): Promise<Offset> {
    let low = hole
    let high = endOffset
    for (let probe = high - 1; probe > low; probe = Math.floor((low + high) / 2)) {
      if ((await this.read(probe)).length > 0) high = probe
      else low = probe
    }
    return high
  }

  async #readLocal(offset: Offset): Promise<Batches> {
    const { role } = this.#options
    if (offset < role.log.firstReadableOffset || offset >= role.log.logEndOffset) return []
    const { batches } = await role.read({
      ...PIECE,
      offset,
      endOffset: role.highWatermark,
      isolation: 'logEndOffset',
    })
    return role.kind === 'leader' || batches.length === 0
      ? batches
      : await this.#verified(batches[0]!, offset, 'replica')
  }

  async #readReplica(brokerId: NodeId, offset: Offset): Promise<Batches> {
    const { topicId, partition, highWatermark } = this.#options.role
    const request = { topicId, partition, offset, endOffset: highWatermark, maxBytes: PIECE.maxBytes }
    const { body, payload } = await this.#options.peers.toBroker(
      brokerId,
      replicaRead,
      request,
      REQUEST_TIMEOUT,
    )
    if (body.error !== null) throw fromWireError(body.error)
    return await this.#verified(payload, offset, 'replica')
  }

  async #readIndexed(offset: Offset): Promise<Batches> {
    const { role, reader, objects } = this.#options
    const range = role.log.remoteRange
    if (range === null || offset < range.startOffset || offset >= range.endOffset) return []
    return (await reader.read(objects, range, { ...PIECE, offset })).batches
  }

  async #readUnindexed(offset: Offset): Promise<Batches> {
    for await (const bytes of (await this.#unindexedAt(offset))?.copiesOf(offset) ?? []) {
      const batches = await this.#verified(bytes, offset, 'object')
      if (batches.length > 0) return batches
    }
    return []
  }

  /**
   * The data objects that may contain the offset, to be read without their indexes. If the manifest that lists them is lost, they are found
   * by listing the store.
   */
  async #unindexedAt(offset: Offset): Promise<UnindexedObjects | null> {
    const { role, objects, environment, image, keptObjects } = this.#options
    const known = this.#unindexed
    if (known !== null && known.startOffset <= offset && offset < known.endOffset) return known.source
    const remoteLog = partitionOf(image(), role)?.remoteLog
    if (remoteLog === undefined) return null
    const within = { startOffset: offset, endOffset: offset + 1 }
    const { done, value: leaf } = await leavesOf(
      { objects, cpu: environment.cpu },
      remoteLog.range,
      within,
    ).next()
    if (done) return null
    const { name, found, startOffset, endOffset } = leaf
    const kept = found instanceof VltavaError ? await keptObjects() : null
    const candidates =
      found instanceof VltavaError
        ? await listDataObjects(objects, (each) => mayBelongTo({ name, remoteLog, kept }, each))
        : [found]
    this.#unindexed = { startOffset, endOffset, source: new UnindexedObjects(objects, candidates) }
    return this.#unindexed.source
  }

  /** The leading batches of `bytes` that are intact, and have the leader epochs that this partition has at their offsets. */
  async #verified(bytes: Uint8Array, offset: Offset, source: 'replica' | 'object'): Promise<Batches> {
    const { role, environment } = this.#options
    const epochAt = this.#epochAt ?? (await this.#loadEpochs())
    this.#epochAt = epochAt
    const { lastEpoch = -1, endOffset = 0 } = role.log.remoteRange ?? {}
    // If the root manifest is lost, the leader epoch of an offset may be unknown. A batch from an object is then trusted because of the
    // object's name: it may have any epoch up to the remote log's last one, and the final batch must have exactly that one. A replica may
    // have diverged, so its batch is trusted only in that last epoch.
    const isOwn: BatchTest = (first, next, epoch) => {
      if (epochAt(first) >= 0) return epoch === epochAt(first)
      return source === 'object' && next < endOffset ? epoch >= 0 && epoch <= lastEpoch : epoch === lastEpoch
    }
    const sizeBytes = verifiedBytes(bytes, offset, { isOwn, cpu: environment.cpu })
    return sizeBytes === 0 ? [] : [bytes.subarray(0, sizeBytes)]
  }

  async #loadEpochs(): Promise<EpochAt> {
    const { role, reader, objects } = this.#options
    const { log } = role
    const range = log.remoteRange
    if (role.kind === 'leader' || range === null) return (offset) => log.epochs.epochAt(offset)
    const stored = await reader.epochs(objects, range).catch(asDamage)
    const epochs = new EpochHistory(
      stored instanceof VltavaError ? sharedEpochs(log, range.lastEpoch) : stored,
    )
    return (offset) => epochs.epochAt(offset)
  }
}

export function activeReplicas(image: ClusterImage, target: TopicPartition): NodeId[] {
  return (partitionOf(image, target)?.replicas ?? []).filter((id) => isBrokerActive(image.brokers.get(id)))
}

/** The size of the leading batches that are intact, continue from the offset, and belong to the leader's history. */
function verifiedBytes(
  bytes: Uint8Array,
  fromOffset: Offset,
  { isOwn, cpu }: { readonly isOwn: BatchTest; readonly cpu: ChecksumsAndCodecs },
): number {
  let at = 0
  for (let offset = fromOffset; at + HEADER_BYTES <= bytes.length; ) {
    const end = at + batchSizeOf(bytes, at)
    const baseOffset = baseOffsetOf(bytes, at)
    const isValid =
      end >= at + HEADER_BYTES &&
      end <= bytes.length &&
      (at === 0 ? baseOffset <= offset : baseOffset === offset) &&
      nextOffsetOf(bytes, at) > offset &&
      magicOf(bytes, at) === MAGIC &&
      isOwn(offset, nextOffsetOf(bytes, at), leaderEpochOf(bytes, at)) &&
      cpu.crc32c(bytes.subarray(at + ATTRIBUTES_POSITION, end)) === crcOf(bytes, at)
    if (!isValid) break
    offset = nextOffsetOf(bytes, at)
    at = end
  }
  return at
}
