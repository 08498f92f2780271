// Encodes and parses consistency tokens (docs/reference/protocol.md). A token is a list of log positions, such as those after a client's
// writes. A read that gets it waits until its replica has reached them. Tokens need no escaping in cookies, headers or URLs. The checksum
// detects accidental changes, not forgery: a token only makes a read wait and grants no access.
import { crc32c } from '../../base/crc32c.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { ClusterId, PartitionIndex, TopicId } from '../../model/ids.ts'
import { CONSISTENCY_TOKEN_MAX_CHARACTERS } from '../../model/limits.ts'
import { customOption, isNonNegativeInteger, type Option, requireObject, showValue } from './options.ts'
import type { ConsumerRecord } from './records.ts'

export const DEPENDS_ON_HEADER = 'vltava-depends-on'

export interface TopicIdentity {
  readonly topicId: TopicId
  /** A hash of the topic name, to distinguish a recreated topic from an unrelated one. */
  readonly nameHash: string
  readonly clusterIdHash: string
  /** The topic name, for error messages only. It is not encoded, because browsers can see consistency tokens. */
  readonly name: string | null
}

/** One entry of a consistency token: the log position after a record. */
export interface TokenPosition extends EpochPosition {
  readonly topic: TopicIdentity
  readonly partition: PartitionIndex
}

const TOKEN_FORMAT_VERSION = 1
const RADIX = 36
const INT32_MAX = 2 ** 31 - 1
// A token is `v1.<topics>.<positions>.<checksum>`. Each topic takes 33 characters: its id, the hash of its name, and the hash of the
// cluster id. Positions are separated by `_`, and each is `<index of its topic>-<partition>-<leader epoch + 1>-<offset>` in base 36.
const TOKEN_PATTERN = /^(v1\.((?:[\w-]{33})*)\.([0-9a-z_-]*))\.([0-9a-z]{7})$/
const TOPIC_PATTERN = /(.{22})(.{7})(.{4})/g
const POSITION_PATTERN = /^[0-9a-z]{1,11}(-[0-9a-z]{1,11}){3}$/

const hashClusterId = (clusterId: ClusterId): string => encodedCrc(clusterId).slice(-4)

export const hashTopicName = encodedCrc

export function topicIdentity(
  clusterId: ClusterId,
  topic: { readonly topicId: TopicId; readonly name: string },
): TopicIdentity {
  const { topicId, name } = topic
  return { topicId, name, nameHash: encodedCrc(name), clusterIdHash: hashClusterId(clusterId) }
}

/** Encodes log positions as a consistency token, in order. The result may exceed CONSISTENCY_TOKEN_MAX_CHARACTERS. */
export function formatToken(positions: readonly TokenPosition[]): string {
  const topics = new Map<string, number>()
  const entries = positions.map(({ topic, partition, leaderEpoch, offset }) => {
    const text = topic.topicId + topic.nameHash + topic.clusterIdHash
    if (!topics.has(text)) topics.set(text, topics.size)
    return [topics.get(text)!, partition, leaderEpoch + 1, offset].map((n) => n.toString(RADIX)).join('-')
  })
  const body = `v${TOKEN_FORMAT_VERSION}.${[...topics.keys()].join('')}.${entries.join('_')}`
  return `${body}.${encodedCrc(body)}`
}

/** @throws VltavaError INVALID_TOKEN; INVALID_ARGUMENT if it is not a string */
export function parseToken(input: string): readonly TokenPosition[] {
  if (typeof input !== 'string')
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `A token is text, such as receipt.token; got ${showValue(input)}.`,
    )
  // Cookie values may be quoted (RFC 6265, 4.1.1), and files end with a line break.
  const text = input.trim().replace(/^"(.*)"$/, '$1')
  const invalid = (why: string): VltavaError =>
    new VltavaError('INVALID_TOKEN', `${showValue(text.slice(0, 100))} ${why}`)
  const version = /^v(\d{1,4})\./.exec(text)?.[1]
  if (version === undefined)
    throw invalid('is no token. Tokens come from receipts, reads and sessions, and begin with "v1.".')
  if (Number(version) > TOKEN_FORMAT_VERSION)
    throw invalid(
      `is a token of version ${version}; this client knows version ${TOKEN_FORMAT_VERSION}. Upgrade it.`,
    )
  if (text.length > CONSISTENCY_TOKEN_MAX_CHARACTERS)
    throw invalid(`has ${text.length} characters; a token has ${CONSISTENCY_TOKEN_MAX_CHARACTERS} at most.`)
  const positions = parsePositions(text)
  if (positions === null)
    throw invalid('is a token that was cut or altered. Pass it on unchanged, or go on without it.')
  return positions
}

function parsePositions(text: string): readonly TokenPosition[] | null {
  const [, body = '', topicsText = '', entries = '', checksum] = TOKEN_PATTERN.exec(text) ?? []
  if (checksum !== encodedCrc(body)) return null
  const topics = [...topicsText.matchAll(TOPIC_PATTERN)].map(
    ([, topicId = '', nameHash = '', clusterIdHash = '']): TopicIdentity => ({
      topicId,
      nameHash,
      clusterIdHash,
      name: null,
    }),
  )
  const positions: TokenPosition[] = []
  for (const entry of entries === '' ? [] : entries.split('_')) {
    if (!POSITION_PATTERN.test(entry)) return null
    const [index = 0, partition = 0, epoch = 0, offset = 0] = entry
      .split('-')
      .map((n) => Number.parseInt(n, RADIX))
    const topic = topics[index]
    const leaderEpoch = epoch - 1
    if (topic === undefined || Math.max(partition, leaderEpoch) > INT32_MAX || !Number.isSafeInteger(offset))
      return null
    positions.push({ topic, partition, leaderEpoch, offset })
  }
  return positions
}

/** Builds the consistency token for the position after a record. `topic` is that of the consumer that returned the record. */
export function recordToken(record: ConsumerRecord, topic: TopicIdentity | null): string {
  const { topic: name, partition, offset, leaderEpoch } = requireObject(record, 'tokenOf')
  if (topic !== null && name === topic.name && [partition, offset, leaderEpoch].every(isNonNegativeInteger))
    return formatToken([{ topic, partition, leaderEpoch, offset: offset + 1 }])
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `tokenOf: needs a record of this consumer, got ${showValue({ topic: name, partition, offset })}.`,
  )
}

export function tokenOption(): Option<string | null> {
  return customOption<string | null>({
    fallback: null,
    allowed: 'a token, such as receipt.token, or null',
    check: (value) => value === null || typeof value === 'string',
  })
}

export function requireSameCluster(positions: readonly TokenPosition[], clusterId: ClusterId): void {
  const own = hashClusterId(clusterId)
  if (positions.every(({ topic }) => topic.clusterIdHash === own)) return
  const detail = `The token comes from another cluster than ${clusterId}. Check the bootstrap addresses, or go on without it.`
  throw new VltavaError('INVALID_TOKEN', detail)
}

/** The CRC-32C of an ASCII string, as seven base-36 digits. */
function encodedCrc(text: string): string {
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i)
  return crc32c(bytes).toString(RADIX).padStart(7, '0')
}
