// The in-memory form of a consistency token: the log positions that a user has written or read. They are validated against the cluster id,
// topic ids and leader epochs. A token may be newer than the metadata of the client or of a broker, so it is rejected only on metadata as
// recent as the controller's.
import { readMetadataLog } from '../../formats/protocol/cluster-admin.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import {
  type ClusterId,
  type PartitionIndex,
  type PartitionKey,
  partitionKey,
  type TopicId,
} from '../../model/ids.ts'
import { CONSISTENCY_TOKEN_EPOCHS_MAX, CONSISTENCY_TOKEN_MAX_CHARACTERS } from '../../model/limits.ts'
import { type Call, CONTROLLER, fetchTopic } from '../cluster/call.ts'
import { type TopicView, UNKNOWN_TOPIC_WAIT_MS } from '../cluster/cluster-view.ts'
import {
  formatToken,
  parseToken,
  requireSameCluster,
  type TokenPosition,
  topicIdentity,
} from '../common/token.ts'

const ERROR_MESSAGE_PARTITIONS_MAX = 10

/** How long to wait for metadata to reach a consistency token's leader epoch. By then a deposed controller has resigned. */
const METADATA_CATCH_UP_MS = 4_000

/**
 * A consistency token's log positions. It keeps one per partition and leader epoch until a read confirms it, because a later
 * write does not prove that an earlier one survived a leader change.
 */
export class TokenPositions {
  /** Positions by partition, least recently used first. Each list is sorted by leader epoch. */
  readonly #positionsByPartition = new Map<PartitionKey, readonly TokenPosition[]>()

  /** Treats an empty string (a cleared cookie) as no token. An invalid token throws and adds nothing. */
  addToken(token: string | null): this {
    if (token !== null && token !== '') for (const position of parseToken(token)) this.add(position)
    return this
  }

  add(position: TokenPosition): void {
    const { topic, partition, leaderEpoch, offset } = position
    if (offset === 0) return
    const key = partitionKey(topic.topicId, partition)
    const before = this.#positionsByPartition.get(key) ?? []
    const same = before.find((other) => other.leaderEpoch === leaderEpoch)
    const positions = [
      ...before.filter((other) => other !== same),
      same !== undefined && same.offset >= offset ? same : position,
    ]
    this.#positionsByPartition.delete(key)
    this.#positionsByPartition.set(
      key,
      positions.sort((a, b) => a.leaderEpoch - b.leaderEpoch).slice(-CONSISTENCY_TOKEN_EPOCHS_MAX),
    )
  }

  forPartition(topicId: TopicId, partition: PartitionIndex): readonly TokenPosition[] {
    return this.#positionsByPartition.get(partitionKey(topicId, partition)) ?? []
  }

  all(): readonly TokenPosition[] {
    return [...this.#positionsByPartition.values()].flat()
  }

  /**
   * Replaces the `verified` log positions, which a replica has either reached or found unreachable, with that replica's high watermark,
   * `committed`. That one position covers all that were reached, so the token stays short.
   */
  replaceVerifiedPositions(verified: readonly TokenPosition[], committed: TokenPosition): void {
    this.forget(verified)
    this.add(committed)
  }

  /** Removes these log positions. They are compared by object identity, so a newer position added meanwhile is kept. */
  forget(positions: readonly TokenPosition[]): void {
    for (const position of positions) {
      const key = partitionKey(position.topic.topicId, position.partition)
      const rest = this.#positionsByPartition.get(key)?.filter((other) => other !== position) ?? []
      if (rest.length === 0) this.#positionsByPartition.delete(key)
      else this.#positionsByPartition.set(key, rest)
    }
  }

  /** Encodes the consistency token. Throws TOKEN_TOO_LARGE, unless `dropOldest` is set. */
  token(dropOldest = false): string {
    const partitions = [...this.#positionsByPartition.values()]
    const without = (oldest: number): string => formatToken(partitions.slice(oldest).flat())
    const whole = without(0)
    if (whole.length <= CONSISTENCY_TOKEN_MAX_CHARACTERS) return whole
    // A binary search for the smallest number of the oldest partitions that must be left out.
    let tooFew = 0
    let enough = partitions.length
    while (enough - tooFew > 1) {
      const middle = (tooFew + enough) >>> 1
      if (without(middle).length <= CONSISTENCY_TOKEN_MAX_CHARACTERS) enough = middle
      else tooFew = middle
    }
    if (dropOldest) return without(enough)
    const names = partitions
      .slice(0, Math.min(enough, ERROR_MESSAGE_PARTITIONS_MAX))
      .map(([position]) => this.#partitionName(position!))
    const more = enough > names.length ? ` and ${enough - names.length} more` : ''
    throw new VltavaError(
      'TOKEN_TOO_LARGE',
      `A token of ${partitions.length} partitions takes ${whole.length} characters, and the limit is ${CONSISTENCY_TOKEN_MAX_CHARACTERS}. ` +
        `The oldest partitions do not fit: ${names.join(', ')}${more}. session.token({ dropOldest: true }) leaves them out.`,
    )
  }

  #partitionName({ topic: { topicId }, partition }: TokenPosition): string {
    const named = this.all().find(({ topic }) => topic.topicId === topicId && topic.name !== null)
    return `${named?.topic.name ?? topicId}/${partition}`
  }
}

/**
 * Returns the consistency token's positions in this topic that contradict its metadata. If the token has positions of another
 * cluster, removes them and throws INVALID_TOKEN.
 */
export function positionsContradictingMetadata(
  tokenPositions: TokenPositions,
  topic: TopicView,
  clusterId: ClusterId,
): readonly TokenPosition[] {
  const all = tokenPositions.all()
  if (all.length === 0) return all
  const own = topicIdentity(clusterId, topic)
  const foreign = all.filter((position) => position.topic.clusterIdHash !== own.clusterIdHash)
  tokenPositions.forget(foreign)
  requireSameCluster(foreign, clusterId)
  return all.filter(
    (position) => position.topic.nameHash === own.nameHash && mismatchReason(position, topic) !== null,
  )
}

/**
 * Returns fresh metadata that matches the `mismatched` token positions, or removes the rejected ones and throws INVALID_TOKEN.
 * Positions added to the token during this call are not checked, because they may be newer than the fetched metadata.
 */
export async function recheckTokenWithFreshMetadata(
  call: Call,
  check: {
    readonly tokenPositions: TokenPositions
    readonly mismatched: readonly TokenPosition[]
    readonly name: string
  },
): Promise<TopicView> {
  const { tokenPositions, mismatched, name } = check
  const { metadata } = call.context
  const rejectedBy = (known: TopicView): readonly TokenPosition[] =>
    mismatched.filter((position) => mismatchReason(position, known) !== null)
  let { topic } = await fetchTopic(call, name)
  // A position of the same topic can mismatch only by naming a partition or a leader epoch that the metadata does not have yet.
  const ahead = rejectedBy(topic).find((position) => position.topic.topicId === topic.topicId)
  if (ahead !== undefined) {
    const isWaitCutShort = call.remainingMs < METADATA_CATCH_UP_MS
    await call.within(METADATA_CATCH_UP_MS).pollUntilTrue(async () => {
      // Ask a broker other than the partition's leader, which may be deposed. The client then rejects any older metadata.
      metadata.requestRefresh(topic.partitions[ahead.partition]?.leader ?? null)
      topic = (await fetchTopic(call, name)).topic
      return mismatchReason(ahead, topic) === null
    })
    call.abort.throwIfAborted()
    const why = mismatchReason(ahead, topic)
    if (why !== null && isWaitCutShort)
      throw new VltavaError('REPLICA_BEHIND', `The token ${why} as far as the brokers know.`)
  }
  if (rejectedBy(topic).length > 0) {
    // This read returns no entries, only the end of the controller's metadata log. The client then rejects any older metadata, so the next
    // `fetchTopic` is as recent as the controller's.
    const noEntries = { fromOffset: Number.MAX_SAFE_INTEGER, maxBytes: 1 }
    try {
      metadata.view.observeMetadataOffset((await call.send(readMetadataLog, noEntries, CONTROLLER)).endOffset)
    } catch (thrown) {
      if (toVltavaError(thrown).code !== 'CLUSTER_AUTHORIZATION_FAILED') throw thrown
      // This client may not ask the controller, so it gives the brokers as much time to catch up as it would for a new topic.
      await call.pause(Math.min(UNKNOWN_TOPIC_WAIT_MS, call.remainingMs / 2))
    }
    topic = (await fetchTopic(call, name)).topic
  }
  metadata.requestRefresh()
  const rejected = rejectedBy(topic)
  if (rejected.length === 0) return topic
  tokenPositions.forget(rejected)
  throw new VltavaError(
    'INVALID_TOKEN',
    `The token ${mismatchReason(rejected[0]!, topic)}. Go on without it.`,
  )
}

function mismatchReason(
  { topic, partition, leaderEpoch }: TokenPosition,
  { topicId, name, partitions }: TopicView,
): string | null {
  if (topic.topicId !== topicId) return `belongs to a deleted topic; "${name}" was created again since`
  const known = partitions[partition]
  if (known === undefined)
    return `names partition ${partition} of topic "${name}", which has ${partitions.length}`
  if (leaderEpoch <= known.leaderEpoch) return null
  return `names leader epoch ${leaderEpoch} of ${name}/${partition}, which is in epoch ${known.leaderEpoch}`
}
