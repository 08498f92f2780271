import { isUint8Array } from '../../base/type-checks.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, READ_RECORDS_MAX } from '../../model/limits.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import { isStartPosition, placeOf, type StartPosition } from '../cluster/start-position.ts'
import {
  customOption,
  type Given,
  integerOption,
  isNatural,
  objectGiven,
  type Resolved,
  resolveOptions,
  topicGiven,
} from '../common/options.ts'
import { tokenOption } from '../common/token.ts'
import { readFromOption } from '../reads/replica-choice.ts'
import type { WantedRecords } from '../reads/replica-read.ts'

const READ_OPTIONS = {
  /** The partition to read. A topic of one partition needs neither this nor `key`. */
  partition: customOption<PartitionIndex | null>({
    fallback: null,
    allowed: 'an integer from 0',
    check: (value) => value === null || isNatural(value),
  }),
  /** Chooses the partition as `send` does. It is no filter: the records of other keys in that partition come too. */
  key: customOption<string | Uint8Array | null>({
    fallback: null,
    allowed: 'text or a Uint8Array',
    check: (value) => value === null || typeof value === 'string' || isUint8Array(value),
  }),
  /** Where the records begin, such as `{ last: 20 }` or the `nextOffset` of an earlier read. Default `'beginning'`. */
  from: customOption<StartPosition>({
    fallback: 'beginning',
    allowed:
      '"beginning", "end", an offset, { offset: n, leaderEpoch: e }, { last: n } or { timestampMs: t }',
    check: isStartPosition,
  }),
  /** Records at most. 1 to 100,000, default 1,000. */
  limit: integerOption({ min: 1, max: READ_RECORDS_MAX, fallback: 1_000 }),
  /** Bytes of the batches, also once expanded; a larger first batch comes alone. 1,024 to 8,388,608, default 1,048,576. */
  maxBytes: integerOption({ min: 1024, max: BATCH_ABSOLUTE_MAX_BYTES, fallback: 1024 * 1024 }),
  /** A token: the replica answers only once it has the token's records of this partition. Default: none. */
  after: tokenOption(),
  /** The replica to read. If it stays behind, the leader answers; with a broker id the read fails. Default `'leader'`. */
  readFrom: readFromOption(),
  /**
   * Milliseconds that the chosen replica has to catch up. 0 to 300,000. Default: 500 where the leader can answer in its
   * place, 5,000 for a broker id, and all of `timeoutMs` for `'leader'`.
   */
  maxWaitMs: customOption<number | null>({
    fallback: null,
    allowed: 'an integer from 0 to 300000',
    check: (value) => value === null || (isNatural(value) && value <= 300_000),
  }),
  /**
   * Milliseconds for the whole call, with its retries; longer while a slow link is still carrying the response. 100 to 600,000,
   * default 15,000 and a given `maxWaitMs`.
   */
  timeoutMs: integerOption({ min: 100, max: 600_000, fallback: 15_000 }),
} as const

const READ = { call: 'read', required: ['topic'] } as const

/** The partition to read once, and from which replica. */
export type ReadOptions = Given<typeof READ_OPTIONS> & { readonly topic: string }
export type ResolvedReadOptions = Resolved<typeof READ_OPTIONS> & {
  readonly topic: string
  readonly maxWaitMs: number
}

/** @throws VltavaError INVALID_ARGUMENT, INVALID_TOPIC */
export function resolveReadOptions(given: ReadOptions): ResolvedReadOptions {
  const { topic, ...rest } = objectGiven(given, READ)
  if (!topicGiven(topic, 'read').startsWith('__')) checkTopicName(topic)
  const options = resolveOptions(READ_OPTIONS, rest, READ)
  const { partition, key, readFrom, maxWaitMs } = options
  if (partition !== null && key !== null)
    throw new VltavaError('INVALID_ARGUMENT', 'read: give "partition" or "key", not both.')
  const timeoutMs = given.timeoutMs ?? options.timeoutMs + (maxWaitMs ?? 0)
  const replicaWaitMs = typeof readFrom === 'number' ? 5_000 : Math.min(500, timeoutMs / 4)
  return {
    ...options,
    topic,
    timeoutMs,
    maxWaitMs: maxWaitMs ?? (readFrom === 'leader' ? timeoutMs : replicaWaitMs),
  }
}

export function wireStartOf(start: StartPosition): WantedRecords['from'] {
  if (start === 'beginning') return { type: 'beginning' }
  if (start === 'end') return { type: 'last', count: 0 }
  if (typeof start === 'number' || 'offset' in start) return { type: 'place', ...placeOf(start)! }
  return 'last' in start
    ? { type: 'last', count: start.last }
    : { type: 'timestamp', timestampMs: start.timestampMs }
}
