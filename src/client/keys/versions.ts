// The version of a key is the consistency token of its latest record, and a write with `ifVersion` succeeds only while it is current. This
// file creates versions, and checks that a caller's version belongs to this cluster, topic and partition.
//
// A consistency token is a text that lists log positions. A version has one position, whose offset is that after the record, and so never
// 0. Its text is `v1.<topic id><hash of the topic name><hash of the cluster id>.0-<partition>-<leader epoch + 1>-<offset>.<checksum>`. The
// numbers are in base 36, and the 0 is the index of the position's topic within the token.

import { crc32c } from '../../base/crc32c.ts'
import { type EpochPosition, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { CallAbort } from '../common/abort.ts'
import { showValue } from '../common/options.ts'
import { parseToken, type TokenPosition, type TopicIdentity, topicIdentity } from '../common/token.ts'
import { recheckTokenWithFreshMetadata, TokenPositions } from '../reads/token-positions.ts'
import type { KeyCall, MetadataCheck, Target } from './key-call.ts'

/** A version has its own advice. Other token errors suggest going on without the token, which here would drop the write's condition. */
export function versionError(
  problem: string,
  code: 'INVALID_TOKEN' | 'TOKEN_TRUNCATED' = 'INVALID_TOKEN',
): VltavaError {
  return new VltavaError(code, `The version ${problem}. Read the key again for its current version.`)
}

export function parseVersion(version: string): TokenPosition {
  let positions: readonly TokenPosition[]
  try {
    const position = tryParseVersion(version)
    positions = position === null ? parseToken(version) : [position]
  } catch {
    throw versionError(`${showValue(version)} is damaged, or is not a version`)
  }
  if (positions.length === 1 && positions[0]!.offset > 0) return positions[0]!
  throw versionError(`${showValue(version)} is a token that does not name one record`)
}

/** Rejects with INVALID_TOKEN if the latest metadata contradicts the positions too. */
export function fetchFreshTopic(
  context: ClientContext,
  { topic, limits }: Pick<KeyCall, 'topic' | 'limits'>,
  mismatched: readonly TokenPosition[],
): Promise<TopicView> {
  const abort = new CallAbort(context.abortListeners, limits.signal, limits.method)
  const call = new Call(context, limits.deadlineMs - context.environment.clock.monotonicMs(), abort)
  return recheckTokenWithFreshMetadata(call, {
    tokenPositions: new TokenPositions(),
    mismatched,
    name: topic,
  })
}

export class Versions {
  readonly #context: ClientContext
  readonly #identities = new WeakMap<TopicView, TopicIdentity>()

  constructor(context: ClientContext) {
    this.#context = context
  }

  format({ topic, partition }: Target, { offset, leaderEpoch }: EpochPosition): string {
    return formatVersion({ topic: this.#identityOf(topic), partition, offset, leaderEpoch })
  }

  /**
   * Returns null if the version can belong to this partition, and throws if it cannot. If only fresh metadata can tell, it returns a
   * function that checks that.
   */
  check(
    call: KeyCall,
    version: TokenPosition,
    topic: TopicView,
    partition: PartitionIndex,
  ): MetadataCheck | null {
    const own = this.#identityOf(topic)
    if (version.topic.clusterIdHash !== own.clusterIdHash) throw versionError('comes from another cluster')
    if (version.topic.nameHash !== own.nameHash)
      throw versionError(`belongs to another topic than "${topic.name}"`)
    if (version.topic.topicId === topic.topicId) {
      if (version.partition !== partition)
        throw versionError(
          `belongs to a key of partition ${version.partition}, and this key is in partition ${partition}`,
        )
      if (version.leaderEpoch <= topic.partitions[partition]!.leaderEpoch) return null
    }
    // The version has another topic id than the cached metadata, or a later leader epoch. Either the cache is stale, or the version is from
    // before the topic was created again or restored.
    return () =>
      fetchFreshTopic(this.#context, call, [version]).catch((thrown: unknown) => {
        if (toVltavaError(thrown).code !== 'INVALID_TOKEN') throw thrown
        throw versionError(`is older than topic "${topic.name}", which was created again or restored since`)
      })
  }

  #identityOf(topic: TopicView): TopicIdentity {
    let identity = this.#identities.get(topic)
    if (identity === undefined) {
      identity = topicIdentity(this.#context.metadata.view.clusterId!, topic)
      this.#identities.set(topic, identity)
    }
    return identity
  }
}

const DIGITS = '0123456789abcdefghijklmnopqrstuvwxyz'
const CHECKSUM_DIGITS = 7
/** With these few digits, no number can be out of range. */
const VERSION_PATTERN =
  /^v1\.([\w-]{22})([\w-]{7})([\w-]{4})\.0-([0-9a-z]{1,5})-([0-9a-z]{1,5})-([0-9a-z]{1,10})\.([0-9a-z]{7})$/

/**
 * A version is a consistency token with exactly one position. This and `tryParseVersion` are a fast path for the format of common/token.ts,
 * whose general code would take a quarter of the client's time in an append.
 */
export function formatVersion({ topic, partition, leaderEpoch, offset }: TokenPosition): string {
  const numbers = `${toDigits(partition)}-${toDigits(leaderEpoch + 1)}-${toDigits(offset)}`
  const body = `v1.${topic.topicId}${topic.nameHash}${topic.clusterIdHash}.0-${numbers}`
  return `${body}.${toDigits(checksumOf(body, body.length), CHECKSUM_DIGITS)}`
}

/** Returns null for any other text, which `parseToken` may still accept. */
function tryParseVersion(text: string): TokenPosition | null {
  const parts = VERSION_PATTERN.exec(text)
  if (parts === null || fromDigits(parts[7]!) !== checksumOf(text, text.length - CHECKSUM_DIGITS - 1))
    return null
  return {
    topic: { topicId: parts[1]!, nameHash: parts[2]!, clusterIdHash: parts[3]!, name: null },
    partition: fromDigits(parts[4]!),
    leaderEpoch: fromDigits(parts[5]!) - 1,
    offset: fromDigits(parts[6]!),
  }
}

function toDigits(value: number, minLength = 1): string {
  let text = ''
  for (let rest = value; rest > 0 || text.length < minLength; ) {
    const digit = rest % DIGITS.length
    text = DIGITS[digit] + text
    rest = (rest - digit) / DIGITS.length
  }
  return text
}

function fromDigits(text: string): number {
  let value = 0
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    value = value * DIGITS.length + (code < 0x61 ? code - 0x30 : code - 0x61 + 10)
  }
  return value
}

function checksumOf(text: string, length: number): number {
  const bytes = new Uint8Array(length)
  for (let i = 0; i < length; i++) bytes[i] = text.charCodeAt(i)
  return crc32c(bytes)
}
