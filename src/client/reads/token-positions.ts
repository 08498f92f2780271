// The in-memory form of a consistency token: the log positions that a user has written or read.
import { VltavaError } from '../../model/errors.ts'
import { type PartitionIndex, type PartitionKey, partitionKey, type TopicId } from '../../model/ids.ts'
import { CONSISTENCY_TOKEN_EPOCHS_MAX, CONSISTENCY_TOKEN_MAX_CHARACTERS } from '../../model/limits.ts'
import { formatToken, parseToken, type TokenPosition } from '../common/token.ts'

const ERROR_MESSAGE_PARTITIONS_MAX = 10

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
   * Replaces the `verified` log positions, which a replica has confirmed, with that replica's high watermark, `committed`. That one
   * position covers them all, so the token stays short.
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
