// Serves `describe-replicas`: a leader reports the lag of its replicas, and how much of a tiered log is local and how much is remote.
import { isTiered } from '../../core/metadata/settings/topic-configs.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { describeReplicas } from '../../formats/protocol/describe-replicas.ts'
import { SegmentRemovedError } from '../../io/storage/files/file-pool.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionKey } from '../../model/ids.ts'
import type { LogDamage } from '../../model/object-storage/log-damage.ts'
import { subtract, unionOf } from '../../model/object-storage/offset-ranges.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { replicaLags } from '../partition/replica-lag.ts'

type Request = RequestOf<typeof describeReplicas>
type Response = ResponseOf<typeof describeReplicas>
type Tiers = NonNullable<Response['partitions'][number]['tiers']>

export class DescribeReplicasHandler {
  readonly #registry: PartitionRegistry

  constructor(options: { readonly registry: PartitionRegistry }) {
    this.#registry = options.registry
  }

  async handle(request: Request): Promise<Response> {
    return { partitions: await Promise.all(request.partitions.map((partition) => this.#describe(partition))) }
  }

  async #describe(request: Request['partitions'][number]): Promise<Response['partitions'][number]> {
    try {
      const partition = this.#registry.require(partitionKey(request.topicId, request.partition))
      const role = partition.requireLeader()
      role.checkEpoch(request.currentLeaderEpoch)
      const replicas = await replicaLags(role)
      const tiers = this.#hasTiers(role.log)
        ? { tiers: await measureTiers(role.log, partition.remote?.remoteLog.damage, this.#inPlace(role.log)) }
        : {}
      if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
      return { error: null, leaderEpoch: role.leaderEpoch, replicas: [...replicas], ...tiers }
    } catch (thrown) {
      return { error: toPartitionError(thrown), leaderEpoch: 0, replicas: [] }
    }
  }

  #hasTiers({ topicId, remoteRange }: PartitionLog): boolean {
    const topic = this.#registry.appliedImage.topics.get(topicId)
    return remoteRange !== null || (topic !== undefined && isTiered(topic.configs))
  }

  /**
   * A topic that is not tiered can still have records in the object store, because a restore reads them from there ("in place"). The result
   * says what happens to them: they were merely `left` there, they are `kept` there on request, or the replicas are `downloading` them.
   */
  #inPlace({ topicId, partition }: PartitionLog): Pick<Tiers, 'inPlace'> {
    const topic = this.#registry.appliedImage.topics.get(topicId)
    if (topic === undefined || isTiered(topic.configs)) return {}
    return { inPlace: topic.partitions[partition]?.remoteLog?.inPlace ?? 'left' }
  }
}

/** Undefined if retention deleted a segment meanwhile, which must not hide the replicas' progress. */
async function measureTiers(
  log: PartitionLog,
  damage: LogDamage | undefined,
  inPlace: Pick<Tiers, 'inPlace'>,
): Promise<Tiers | undefined> {
  const { localLogStartOffset, remoteRange, retentionStats } = log
  try {
    return {
      localLogStartOffset,
      localBytes: await retentionStats.bytesFrom(localLogStartOffset),
      remoteEndOffset: remoteRange?.endOffset ?? null,
      remoteBytes: remoteRange?.sizeBytes ?? 0,
      notUploadedBytes: await retentionStats.bytesFrom(remoteRange?.endOffset ?? localLogStartOffset),
      ...(damage && { damaged: unionOf(subtract(damage.damaged, damage.lost)), lost: damage.lost }),
      ...inPlace,
    }
  } catch (error) {
    if (error instanceof SegmentRemovedError) return undefined
    throw error
  }
}
