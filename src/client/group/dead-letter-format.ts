// The names of dead-letter and retry topics, and the headers that say where a dead letter came from and why it failed.
import { crc32c } from '../../base/crc32c.ts'
import { causesOf, describeCause } from '../../base/error-causes.ts'
import { isError } from '../../base/type-checks.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { showValue } from '../common/options.ts'
import type { ConsumerRecord, ProducerHeader } from '../common/records.ts'

const HEADER_PREFIX = 'vltava-dead-letter-'

/** The limit for the error and its cause together. At three bytes a character, all headers then fit into 4 KiB. */
const ERROR_TEXT_MAX_CHARACTERS = 1_000
/** The part of that limit that a long error message leaves to its cause. */
const CAUSE_RESERVED_CHARACTERS = 300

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
}

/** The default dead-letter topic of a worker. Its letters name their source, so it does no harm if two names coincide. */
export function deadLetterTopicName(topic: string, group: string): string {
  return derivedTopicName('dlq', { topic, group, isPlain: /^[\w.-]+$/.test(group) })
}

/**
 * The topic through which one group gets replayed records. It must differ for every pair of topic and group, and a dot in the group
 * would make `a.b` + `c` equal `a` + `b.c`.
 */
export function retryTopicName(topic: string, group: string): string {
  return derivedTopicName('retry', { topic, group, isPlain: /^[\w-]+$/.test(group) })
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

export function describeThrown(thrown: unknown): string {
  const text = isError(thrown) ? `${thrown.name}: ${thrown.message}` : showValue(thrown)
  return text.slice(0, ERROR_TEXT_MAX_CHARACTERS)
}

/**
 * The headers of a record's dead letter. They replace those of an earlier failure, and a replayed record keeps its first source, so
 * that it can be replayed any number of times.
 */
export function deadLetterHeaders(
  record: ConsumerRecord,
  failure: { readonly group: string | null; readonly attempts: number; readonly thrown: unknown },
): readonly ProducerHeader[] {
  const { topic, partition, offset, timestampMs: timestamp } = parseReplayedRecord(record) ?? record
  const { group, attempts, thrown } = failure
  const added = { topic, partition, offset, timestamp, group: group ?? '', attempts, ...errorHeaders(thrown) }
  return [
    ...withoutDeadLetterHeaders(record.headers),
    ...Object.entries(added).map(([name, value]) => ({ key: HEADER_PREFIX + name, value: String(value) })),
  ]
}

function errorHeaders(thrown: unknown): Readonly<Record<string, string>> {
  const text = describeThrown(thrown)
  const causes = causesOf(thrown).map(describeCause).join('; caused by ')
  if (causes === '') return { error: text }
  const error = text.slice(0, ERROR_TEXT_MAX_CHARACTERS - Math.min(causes.length, CAUSE_RESERVED_CHARACTERS))
  return { error, cause: causes.slice(0, ERROR_TEXT_MAX_CHARACTERS - error.length) }
}

export function withoutDeadLetterHeaders<Header extends ProducerHeader>(
  headers: readonly Header[],
): readonly Header[] {
  return headers.filter(({ key }) => !key.startsWith(HEADER_PREFIX))
}

/** Returns null unless the record has well-formed dead-letter headers. */
export function parseDeadLetter({ headers }: Pick<ConsumerRecord, 'headers'>): DeadLetterInfo | null {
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
  return { topic, ...numbers, group: text('group') || null, error: { name, message, cause: text('cause') } }
}

/** The source of a record that was read from a retry topic; null for any other record. */
export function parseReplayedRecord(record: ConsumerRecord): DeadLetterInfo | null {
  const letter = parseDeadLetter(record)
  if (letter === null || letter.group === null) return null
  return record.topic === retryTopicName(letter.topic, letter.group) ? letter : null
}
