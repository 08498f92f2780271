// Finds the batches of a damaged object wherever they still are: on the leader's disk, on that of another replica, in the intact
// blocks of the object, or in objects that have lost their index or manifest. Offset and leader epoch identify a batch, so the
// sources can be mixed, and a replica need not be in sync.

import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { AbortedTransaction } from '../../../log/aborted-index.ts'
import type { ReadonlyEpochHistory } from '../../../log/epoch-history.ts'
import { TransactionScan } from '../../../log/transaction-state.ts'
import { type ClusterImage, isBrokerActive, partitionOf } from '../../../metadata/cluster-image.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId, Offset, TopicPartition } from '../../../model/ids.ts'
import type { OffsetRange } from '../../../model/tiering/offset-ranges.ts'
import { UPLOAD_READ_BYTES } from '../../../model/tiering/upload-limits.ts'
import { fromWireError } from '../../../protocol/error-schema.ts'
import { replicaRead } from '../../../protocol/replica-read.ts'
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
} from '../../../record/batch-format.ts'
import type { PartitionObjects } from '../../../remote/log/partition-objects.ts'
import { asDamage } from '../../../remote/log/range-check.ts'
import type { RemoteLogReader } from '../../../remote/log/remote-log-reader.ts'
import { listDataObjects, UnindexedObjects } from '../../../remote/log/unindexed-objects.ts'
import { offsetAfter } from '../../../storage/partition-log/read-ahead.ts'
import type { BrokerContext } from '../../feature/broker-feature.ts'
import type { LeaderRole } from '../../partition/leader-role.ts'

const REQUEST_TIMEOUT = { timeoutMs: 5_000 } as const
const PIECE = { maxBytes: UPLOAD_READ_BYTES, atLeastOneBatch: true } as const
/** These say that a source lacks the offset. After any other error that is unknown, and the repair is tried again. */
const LACKS_OFFSET: ReadonlySet<string> = new Set([
  'OFFSET_OUT_OF_RANGE',
  'CORRUPT_MESSAGE',
  'REMOTE_OBJECT_DAMAGED',
])

type Batches = readonly Uint8Array[]

export interface RecordCopiesOptions
  extends Pick<BrokerContext, 'nodeId' | 'environment' | 'peers' | 'image'> {
  readonly role: LeaderRole
  readonly reader: RemoteLogReader
  readonly objects: PartitionObjects
  /** The objects that were unknown at a takeover or a recovery; null if there is no such list. */
  readonly keptObjects: () => Promise<{ has(name: string): boolean } | null>
  /** Called for the bytes of a survey. It may throw to cancel. */
  readonly throttle: (bytes: number) => Promise<void>
}

export interface Survey {
  /** Every offset from here to the end of the range has a copy. */
  readonly readableFrom: Offset
  /** Of those offsets. A transaction that began earlier starts with its first batch among them. */
  readonly aborted: readonly AbortedTransaction[]
}

export class RecordCopies {
  readonly #options: RecordCopiesOptions
  /** The last object that was read without its index. Its name is null for all that a listing has found. */
  #unindexed: { readonly name: string | null; readonly sources: readonly UnindexedObjects[] } | null = null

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

  /** Reads the range, and on until each of its transactions has ended: the indexes that list the aborted ones may be lost too. */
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
        if (offset >= this.#options.role.highWatermark)
          throw new VltavaError(
            'OFFSET_NOT_AVAILABLE',
            'The leader has yet to commit the end of a transaction.',
          )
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
    if (offset < role.log.firstReadableOffset) return []
    return (await role.read({ ...PIECE, offset, endOffset: role.highWatermark, isolation: 'logEndOffset' }))
      .batches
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
    return this.#verified(payload, offset)
  }

  async #readIndexed(offset: Offset): Promise<Batches> {
    const { role, reader, objects } = this.#options
    const range = role.log.remoteRange
    if (range === null || offset < range.startOffset || offset >= range.endOffset) return []
    return (await reader.read(objects, range, { ...PIECE, offset })).batches
  }

  async #readUnindexed(offset: Offset): Promise<Batches> {
    const { role, reader, objects } = this.#options
    const range = role.log.remoteRange
    if (range === null || offset < range.startOffset || offset >= range.endOffset) return []
    const entry = await reader.objectAt(objects, range, offset).catch(asDamage)
    const name = entry instanceof VltavaError ? null : entry.name
    if (this.#unindexed === null || this.#unindexed.name !== name) {
      const restoredEpoch = partitionOf(this.#options.image(), role)?.remoteLog?.restoredEpoch
      const candidates =
        entry instanceof VltavaError ? await listDataObjects(objects, restoredEpoch) : [entry]
      // Another history of the cluster can have other records under the same offsets and epochs. Its objects come last, but they
      // are needed: those of this history are among them if their manifest was lost before the takeover.
      const kept = name === null ? await this.#options.keptObjects() : null
      const groups = [false, true].map((isKept) =>
        candidates.filter((each) => (kept?.has(each.name) ?? false) === isKept),
      )
      this.#unindexed = { name, sources: groups.map((group) => new UnindexedObjects(objects, group)) }
    }
    for (const source of this.#unindexed.sources)
      for await (const bytes of source.copiesOf(offset)) {
        const batches = this.#verified(bytes, offset)
        if (batches.length > 0) return batches
      }
    return []
  }

  #verified(bytes: Uint8Array, offset: Offset): Batches {
    const { role, environment } = this.#options
    const sizeBytes = verifiedBytes(bytes, offset, { epochs: role.log.epochs, cpu: environment.cpu })
    return sizeBytes === 0 ? [] : [bytes.subarray(0, sizeBytes)]
  }
}

export function activeReplicas(image: ClusterImage, target: TopicPartition): NodeId[] {
  return (partitionOf(image, target)?.replicas ?? []).filter((id) => isBrokerActive(image.brokers.get(id)))
}

/** The size of the leading batches that are intact, continue from the offset, and belong to the leader's history. */
function verifiedBytes(
  bytes: Uint8Array,
  fromOffset: Offset,
  { epochs, cpu }: { readonly epochs: ReadonlyEpochHistory; readonly cpu: ChecksumsAndCodecs },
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
      leaderEpochOf(bytes, at) === epochs.epochAt(offset) &&
      cpu.crc32c(bytes.subarray(at + ATTRIBUTES_POSITION, end)) === crcOf(bytes, at)
    if (!isValid) break
    offset = nextOffsetOf(bytes, at)
    at = end
  }
  return at
}
