// The names of dead-letter topics, retry topics and the groups of replays, and the headers that say where a dead letter came from and why
// it failed. A dead letter, or letter, is a copy of a record whose handling failed for good, and its source is that record. Members of
// consumer groups write letters themselves; for queues the broker does. A replay copies a letter back to the source topic, or to the retry
// topic of the group that failed.
//
// A letter can fail in turn, if a worker reads the dead-letter topic. Such a letter of a letter also names its origin, the first record of
// the chain. Erasing a record also erases its copies, which `parseCopySources` recognizes by these headers.
import { crc32c } from '../../base/crc32c.ts'
import { toWellFormed } from '../../base/unicode.ts'
import { PROGRESS_GROUP_PREFIX } from '../group-names.ts'
import type { Offset, PartitionIndex, TopicName } from '../ids.ts'
import { GROUP_NAME_MAX_CHARACTERS, TOPIC_NAME_MAX_CHARACTERS } from '../limits.ts'
import { hasWorkerTopicPrefix } from '../topic-name.ts'

/** A hyphen and eight hexadecimal digits. */
const CHECKSUM_CHARACTERS = 9
const HEADER_PREFIX = 'vltava-dead-letter-'
/** In a letter of a letter: the first record of the chain, as `topic/partition/offset/timestamp`. */
const ORIGIN_HEADER = `${HEADER_PREFIX}origin`
/** The topic to which the letter was written. It tells a letter from a record to which an application has merely passed the headers on. */
const DESTINATION_HEADER = `${HEADER_PREFIX}destination`
/** The broker's letters have Kafka's headers too. */
export const KAFKA_HEADER_PREFIX = '__dlq.errors.'

interface StoredRecord {
  readonly topic: string
  readonly partition: PartitionIndex
  readonly offset: Offset
  readonly timestampMs: number
  readonly headers: readonly { readonly key: string; readonly value: Uint8Array | null }[]
}

/** Why a record failed, as text for its dead letter. */
export interface FailureReason {
  readonly error: string
  readonly cause: string | null
}

/** What the headers of a dead letter say about the record that failed. */
export interface DeadLetterInfo {
  /** The topic that the record was first consumed from. */
  readonly topic: string
  /** The record's partition in that topic. */
  readonly partition: PartitionIndex
  /** The record's offset in that partition. */
  readonly offset: Offset
  /** The record's original timestamp, in milliseconds since 1970. */
  readonly timestampMs: number
  /** The group that failed; null for a consumer without a group. */
  readonly group: string | null
  /** How many times the handler was called. */
  readonly attempts: number
  /** The last error. `name` is null if the handler threw something other than an Error. */
  readonly error: { readonly name: string | null; readonly message: string; readonly cause: string | null }
  /** Why the letter lacks the record's key, value or headers. Absent if it has them all. Replay then reads the record from its topic. */
  readonly omitted?: string
}

/** A record whose erasure also erases a copy. */
export type CopySource = Pick<
  DeadLetterInfo,
  'topic' | 'partition' | 'offset' | 'timestampMs' | 'omitted'
> & {
  /** If set, only this topic can tell whether the record is erased, and no later one with the same name. */
  readonly topicId?: string
}

/** The default dead-letter topic of a worker. Two workers whose names coincide share it. */
export function deadLetterTopicName(topic: string, group: string): string {
  return derivedTopicName('dlq', { topic, group, isPlain: /^[\w.-]+$/.test(group) })
}

/** Recognizes a dead-letter topic by its name. */
export function hasDeadLetterPrefix(topic: string): boolean {
  return topic.startsWith('dlq.')
}

/**
 * The topic through which one group gets replayed records. It must differ for every pair of topic and group, and a dot in the group
 * would make `a.b` + `c` equal `a` + `b.c`.
 */
export function retryTopicName(topic: string, group: string): string {
  return derivedTopicName('retry', { topic, group, isPlain: /^[\w-]+$/.test(group) })
}

/** Whether workers of the group read their replays from this topic. `sources` are needed only to recognize a shortened name. */
export function isRetryTopicOf(name: string, group: string, sources: readonly string[]): boolean {
  if (!name.startsWith('retry.')) return false
  const topics = [...splitDerivedName('retry.', name).map(({ topic }) => topic), ...sources]
  return topics.some((topic) => retryTopicName(topic, group) === name)
}

/** null if this is no retry topic of the group, or if its name is shortened. */
export function sourceOfRetryTopic(name: string, group: string): string | null {
  return (
    splitDerivedName('retry.', name).find(({ topic }) => retryTopicName(topic, group) === name)?.topic ?? null
  )
}

/** Also true for the retry topics of `a.b` if the topic is `a`. A long name is compared as far as shortening leaves it. */
export function mayBeRetryTopicOf(name: string, topic: string): boolean {
  return mayBeDerivedFrom(name, 'retry', topic)
}

/** Like `mayBeRetryTopicOf`, but also true for a dead-letter topic with the default name. */
export function mayBeFailureTopicOf(name: string, topic: string): boolean {
  return mayBeDerivedFrom(name, 'dlq', topic) || mayBeRetryTopicOf(name, topic)
}

function mayBeDerivedFrom(name: string, prefix: string, topic: string): boolean {
  return name.startsWith(`${prefix}.${topic}.`.slice(0, TOPIC_NAME_MAX_CHARACTERS - CHECKSUM_CHARACTERS))
}

/**
 * The pairs of source topic and group that a dead-letter topic may be named after. `dlq.a.b.c` can have two: `a` with `b.c`, and `a.b` with
 * `c`. A pair counts only if its source topic or its retry topic exists.
 */
export function sourcesInName(
  deadLetterTopic: string,
  topics: Pick<ReadonlySet<string>, 'has'>,
): readonly { readonly topic: string; readonly group: string; readonly hasRetryTopic: boolean }[] {
  return splitDerivedName('dlq.', deadLetterTopic)
    .map(({ topic, group }) => ({ topic, group, hasRetryTopic: topics.has(retryTopicName(topic, group)) }))
    .filter(({ topic, hasRetryTopic }) => hasRetryTopic || topics.has(topic))
}

function splitDerivedName(
  prefix: string,
  name: string,
): { readonly topic: string; readonly group: string }[] {
  const rest = name.startsWith(prefix) ? name.slice(prefix.length) : ''
  return Array.from(rest.matchAll(/\./g), ({ index }) => ({
    topic: rest.slice(0, index),
    group: rest.slice(index + 1),
  }))
}

/** A name that is too long, or whose group is not plain, ends in a checksum of the exact topic and group. */
function derivedTopicName(
  prefix: string,
  { topic, group, isPlain }: { readonly topic: string; readonly group: string; readonly isPlain: boolean },
): string {
  const name = `${prefix}.${topic}.${group}`
  if (isPlain && name.length <= TOPIC_NAME_MAX_CHARACTERS) return name
  const checksum = crc32c(new TextEncoder().encode(`${topic}/${group}`))
  const suffix = `-${checksum.toString(16).padStart(8, '0')}`
  return name.replace(/[^\w.-]/g, '_').slice(0, TOPIC_NAME_MAX_CHARACTERS - suffix.length) + suffix
}

/** The headers that describe a failure. A replayed record keeps its first source, so that it can be replayed any number of times. */
export function failureHeaders(
  record: StoredRecord,
  failure: FailureReason & {
    readonly group: string | null
    readonly attempts: number
    readonly omitted?: string | null
  },
): readonly { readonly key: string; readonly value: string }[] {
  const replayed = parseReplayedRecord(record)
  const { topic, partition, offset, timestampMs: timestamp } = replayed ?? record
  // A record from a retry topic keeps the origin that it has. A letter that fails passes on its origin, or else its source.
  const first = replayed === null ? (parseCopySources(record).at(-1) ?? null) : parseOrigin(record)
  const origin = first && `${first.topic}/${first.partition}/${first.offset}/${first.timestampMs}`
  const { group, attempts, error, cause, omitted = null } = failure
  const added = { topic, partition, offset, timestamp, group: group ?? '', attempts, error, cause, omitted }
  // A message may be cut within a character, and a producer refuses such text.
  return Object.entries({ ...added, origin })
    .filter(([, value]) => value !== null)
    .map(([name, value]) => ({ key: HEADER_PREFIX + name, value: toWellFormed(String(value)) }))
}

export function destinationHeader(topic: string): { readonly key: string; readonly value: string } {
  return { key: DESTINATION_HEADER, value: topic }
}

export function withoutDeadLetterHeaders<Header extends { readonly key: string }>(
  headers: readonly Header[],
): readonly Header[] {
  return headers.filter(({ key }) => !key.startsWith(HEADER_PREFIX) && !key.startsWith(KAFKA_HEADER_PREFIX))
}

/** The headers for a replay to the source. The replay of a letter's letter is still a copy of its origin, so it keeps that header. */
export function headersForSource<Header extends { readonly key: string }>(
  headers: readonly Header[],
): readonly Header[] {
  return [...withoutDeadLetterHeaders(headers), ...headers.filter(({ key }) => key === ORIGIN_HEADER)]
}

/** The headers of a letter that name its source and its failure, for a copy that has the record again. */
export function onlyFailureHeaders<Header extends { readonly key: string }>(
  headers: readonly Header[],
): readonly Header[] {
  return headers.filter(({ key }) => key.startsWith(HEADER_PREFIX) && key !== `${HEADER_PREFIX}omitted`)
}

/** Returns null unless the record has well-formed dead-letter headers. */
export function parseDeadLetter({ headers }: Pick<StoredRecord, 'headers'>): DeadLetterInfo | null {
  const text = (name: string): string | null => {
    const value = headers.findLast(({ key }) => key === HEADER_PREFIX + name)?.value ?? null
    return value === null ? null : new TextDecoder().decode(value)
  }
  const integer = (name: string): number => {
    const digits = text(name) ?? ''
    return /^-?\d{1,16}$/.test(digits) ? Number(digits) : Number.NaN
  }
  const topic = text('topic')
  if (topic === null) return null
  const numbers = {
    partition: integer('partition'),
    offset: integer('offset'),
    timestampMs: integer('timestamp'),
    attempts: integer('attempts'),
  }
  if (!Object.values(numbers).every(Number.isSafeInteger)) return null
  const [, name = null, message = ''] = /^(?:([^"{[:]*): )?(.*)$/s.exec(text('error') ?? '')!
  const [omitted, error] = [text('omitted'), { name, message, cause: text('cause') }]
  return { topic, ...numbers, group: text('group') || null, error, ...(omitted === null ? {} : { omitted }) }
}

/**
 * The records that this one is a copy of: none, a letter's source, and for a letter of a letter also the origin. The headers alone do not
 * prove a copy, because an application may pass them on to a record of its own. They count in a topic whose name begins with `dlq.` or
 * `retry.`, and in the topic that their destination header names.
 * @param trustsOldLetters whether headers without a destination, as releases up to 0.5.0 wrote them, count in any topic but their source
 */
export function parseCopySources(
  record: Pick<StoredRecord, 'topic' | 'headers'>,
  trustsOldLetters = true,
): CopySource[] {
  const sources = [parseDeadLetter(record), parseOrigin(record)].filter((source) => source !== null)
  if (sources.length === 0 || hasWorkerTopicPrefix(record.topic)) return sources
  const destination = record.headers.findLast(({ key }) => key === DESTINATION_HEADER)?.value ?? null
  if (destination !== null) return new TextDecoder().decode(destination) === record.topic ? sources : []
  return trustsOldLetters ? sources.filter(({ topic }) => topic !== record.topic) : []
}

function parseOrigin({ headers }: Pick<StoredRecord, 'headers'>): CopySource | null {
  const value = headers.findLast(({ key }) => key === ORIGIN_HEADER)?.value ?? null
  const match =
    value && /^([\w.-]{1,249})\/(\d{1,9})\/(\d{1,16})\/(-?\d{1,16})$/.exec(new TextDecoder().decode(value))
  if (match === null) return null
  const numbers = { partition: Number(match[2]), offset: Number(match[3]), timestampMs: Number(match[4]) }
  if (!Object.values(numbers).every(Number.isSafeInteger)) return null
  return { topic: match[1]!, ...numbers, omitted: 'Any letter of the chain may have omitted the key.' }
}

/** The source of a record that was read from a retry topic; null for any other record. */
export function parseReplayedRecord(record: StoredRecord): DeadLetterInfo | null {
  const letter = parseDeadLetter(record)
  if (letter === null || letter.group === null) return null
  return record.topic === retryTopicName(letter.topic, letter.group) ? letter : null
}

/** Leaves room for a slash and a checksum, so that the names of the sources' groups can begin with the topic's group. */
const TOPIC_GROUP_MAX_CHARACTERS = GROUP_NAME_MAX_CHARACTERS - 1 - CHECKSUM_CHARACTERS

/**
 * Names the consumer groups in which replays of dead letters store their progress. A replay reads a dead-letter topic, and commits offsets
 * in it like a consumer, on two levels:
 * - The topic's group: every record before its offsets is done. Most topics need nothing else.
 * - A source's group, for the letters of one source topic and failed group: those before its offsets are done. It is used only when a
 *   replay leaves an earlier letter pending, for example because it selects a single group of a shared topic. A letter is pending unless
 *   one of the two groups has passed it, or the metadata of the topic group's offset marks it as done.
 */
export function topicProgressGroup(deadLetterTopic: string): string {
  return safeName(PROGRESS_GROUP_PREFIX + deadLetterTopic, TOPIC_GROUP_MAX_CHARACTERS)
}

/** The existing topic whose progress group has this name, which is also the transactional id of its replays. */
export function topicOfProgressGroup(
  group: string,
  topics: ReadonlyMap<TopicName, unknown>,
): TopicName | null {
  const name = group.slice(PROGRESS_GROUP_PREFIX.length)
  if (group.length < TOPIC_GROUP_MAX_CHARACTERS) return topics.has(name) ? name : null
  const start = name.slice(0, -CHECKSUM_CHARACTERS)
  return (
    [...topics.keys()].find((topic) => topic.startsWith(start) && topicProgressGroup(topic) === group) ?? null
  )
}

export function sourceProgressGroup(
  deadLetterTopic: string,
  { topic, group }: Pick<DeadLetterInfo, 'topic' | 'group'>,
): string {
  return safeName(`${topicProgressGroup(deadLetterTopic)}/${topic}/${group ?? ''}`, GROUP_NAME_MAX_CHARACTERS)
}

/** Headers may hold any text. The result is a valid group id that needs no quotes in a shell. */
function safeName(name: string, maxCharacters: number): string {
  const plain = name.replace(/[^\w./-]/g, '_')
  if (plain === name && name.length <= maxCharacters) return name
  const checksum = crc32c(new TextEncoder().encode(name)).toString(16).padStart(8, '0')
  return `${plain.slice(0, maxCharacters - CHECKSUM_CHARACTERS)}-${checksum}`
}
