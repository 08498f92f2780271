// Takes cuts for the standbys. A *standby* is a node, usually in another region, that copies every partition without being a replica. A
// *cut* is one end offset for each partition, chosen so that no transaction is split. Once a standby has the records up to a cut, that is
// its *point*, to which a recovery there takes its logs back.
//
// Transactions cannot end while a cut is taken, so this runs on an ordinary broker and not on the standby, whose slow link would prolong
// that pause.
import { type ClusterImage, partitionOf } from '../../core/metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { takeStandbyCut } from '../../formats/protocol/peer/backups.ts'
import { VltavaError } from '../../model/errors.ts'
import { STANDBYS_MAX } from '../../model/limits.ts'
import type { PartitionPoint } from '../../model/standby/standby-point.ts'
import { type ClusterCut, ClusterCutter, type CutPartition, type OutagePolicy } from '../cut/cluster-cut.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import { PolledCalls } from '../feature/polled-calls.ts'

type Response = ResponseOf<typeof takeStandbyCut>

/** A standby's cut never leaves out a partition, because that could split a transaction. */
const OMIT_NOTHING: OutagePolicy = { noteUnavailable: () => false, noteAvailable: () => {} }

export class CutService {
  readonly #context: FeatureContext
  readonly #cutter: ClusterCutter
  /** A standby repeats its request until the cut is ready. Each has room for two calls, since it may give up on one and start another. */
  readonly #calls: PolledCalls<Response>
  #latest: Promise<unknown> = Promise.resolve()
  /** The cut that begins after the one in progress. All requests that arrive until then share it. */
  #queued: Promise<ClusterCut> | null = null

  constructor(context: FeatureContext) {
    this.#context = context
    this.#cutter = new ClusterCutter(context, OMIT_NOTHING, context.tasks)
    this.#calls = new PolledCalls(context, 'standby-cut', 2 * STANDBYS_MAX)
  }

  /** `delayMs` is how long after the first request the cut began. It is null while the cut is not ready. */
  async handle(request: RequestOf<typeof takeStandbyCut>): Promise<Response> {
    const result = await this.#calls.poll(request, async () => {
      const arrivedAtMs = this.#context.environment.clock.monotonicMs()
      const { image, imageBefore, beganAtMs, partitions } = await this.#nextCut()
      return {
        delayMs: Math.floor(beganAtMs - arrivedAtMs),
        metadataOffset: image.metadataOffset,
        partitions: partitions.map((partition) => toPartitionPoint(partition, imageBefore)),
      }
    })
    return result ?? { delayMs: null, metadataOffset: 0, partitions: [] }
  }

  #nextCut(): Promise<ClusterCut> {
    if (this.#queued !== null) return this.#queued
    const queued = this.#latest.then(() => {
      this.#queued = null
      if (this.#context.tasks.isStopped) throw new VltavaError('SHUTTING_DOWN', 'The broker is stopping.')
      return this.#cutter.cut()
    })
    this.#queued = queued
    this.#latest = queued.catch(() => {})
    return queued
  }
}

/**
 * What the standby must have of one partition to reach the cut. `imageBefore` is the metadata from before the cut, so its remote log
 * includes no upload that happened after the cut.
 */
function toPartitionPoint(target: CutPartition, imageBefore: ClusterImage): PartitionPoint {
  const { topicId, partition, leaderEpoch, cut } = target
  const remoteLog = partitionOf(imageBefore, target)?.remoteLog
  // A cut starts after damaged objects in the store, because a backup cannot use them. `omitted` is the range that it leaves out. A standby
  // shares the cluster's objects, damaged or not, so its log still starts where that range does.
  const logStartOffset = cut.omitted?.startOffset ?? cut.logStartOffset
  return {
    topicId,
    partition,
    leaderEpoch,
    // The standby's own log must have the records from here on. In a tiered partition, the earlier ones are in the object store.
    startOffset: Math.max(logStartOffset, remoteLog?.range.manifest ? remoteLog.range.endOffset : 0),
    lastStableOffset: cut.lastStableOffset,
    endOffset: cut.highWatermark,
    lastEpoch: cut.lastEpoch,
    remoteLog,
  }
}
