// The options of the calls of `client.deadLetters`.
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { deadLetterTopicName } from '../../model/queues/dead-letter-format.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import { FILTER_OPTION } from '../admin/admin-call.ts'
import { SIGNAL_OPTION } from '../common/abort.ts'
import {
  booleanOption,
  callbackOption,
  customOption,
  integerOption,
  isNonNegativeInteger,
  type OptionsInput,
  type OptionTable,
  type ResolvedOptions,
  resolveOptions,
} from '../common/options.ts'

/** Where a dead letter is in its dead-letter topic. */
export interface DeadLetterPosition {
  /** The partition of the dead-letter topic. */
  readonly partition: PartitionIndex
  /** The offset in that partition. */
  readonly offset: Offset
}

function isPosition(value: unknown): boolean {
  const { partition, offset } = (value ?? {}) as Partial<DeadLetterPosition>
  return isNonNegativeInteger(partition) && isNonNegativeInteger(offset)
}

export const SELECTION_OPTIONS = {
  /** The dead-letter topic. Default: the one that `deadLetter: true` creates for `topic` and `group`, which are then required. */
  deadLetterTopic: FILTER_OPTION,
  /** Selects only the letters from this source topic. */
  topic: FILTER_OPTION,
  /** Selects only the letters of this group. */
  group: FILTER_OPTION,
  /** Aborts the call, which then rejects with ABORTED. Default: none. */
  signal: SIGNAL_OPTION,
} as const

export const READ_OPTIONS = {
  ...SELECTION_OPTIONS,
  /** Includes the letters that were already replayed or skipped. Default false. */
  all: booleanOption(false),
} as const

export const LIST_OPTIONS = {
  ...READ_OPTIONS,
  /** Maximum number of letters. 1 to 100,000, default 100. */
  limit: integerOption({ min: 1, max: 100_000, fallback: 100 }),
} as const

export const SKIP_OPTIONS = {
  ...SELECTION_OPTIONS,
  /** Maximum number of letters, from 1. Default: all that are pending. */
  limit: customOption<number | null>({
    fallback: null,
    allowed: 'an integer from 1, or null for all',
    check: (value) => value === null || (isNonNegativeInteger(value) && value > 0),
  }),
  /** Selects one pending letter by its partition and offset in the dead-letter topic. A letter from `list` will do. */
  letter: customOption<DeadLetterPosition | null>({
    fallback: null,
    allowed: '{ partition, offset } or null',
    check: (value) => value === null || isPosition(value),
  }),
  /** Returns what the call would do, and changes nothing. Default false. */
  dryRun: booleanOption(false),
} as const

export const REPLAY_OPTIONS = {
  ...SKIP_OPTIONS,
  /** Writes to the source topic, so that every group sees the records. Default false: only the group that failed sees them. */
  toSource: booleanOption(false),
  /** Sends `letter` even if it was already replayed or skipped, so that it may be processed twice. Default false. */
  again: booleanOption(false),
  /** Called after each transaction with the number of letters that the call has replayed so far. */
  onProgress: callbackOption<(progress: { readonly count: number }) => void>(),
} as const

/** Options of `deadLetters.describe()`. Give `deadLetterTopic`, or both `topic` and `group`. */
export type DescribeDeadLettersOptions = OptionsInput<typeof SELECTION_OPTIONS>
/** Options of `deadLetters.stream()`. Give `deadLetterTopic`, or both `topic` and `group`. */
export type StreamDeadLettersOptions = OptionsInput<typeof READ_OPTIONS>
/** Options of `deadLetters.list()`. Give `deadLetterTopic`, or both `topic` and `group`. */
export type ListDeadLettersOptions = OptionsInput<typeof LIST_OPTIONS>
/** Options of `deadLetters.skip()`. Give `deadLetterTopic`, or both `topic` and `group`. */
export type SkipDeadLettersOptions = OptionsInput<typeof SKIP_OPTIONS>
/** Options of `deadLetters.replay()`. Give `deadLetterTopic`, or both `topic` and `group`. */
export type ReplayDeadLettersOptions = OptionsInput<typeof REPLAY_OPTIONS>

export type Selection = ResolvedOptions<typeof SELECTION_OPTIONS> & { readonly deadLetterTopic: string }

/** Resolves the options of a call, and the name of its dead-letter topic. */
export function resolveSelection<Table extends OptionTable & typeof SELECTION_OPTIONS>(
  table: Table,
  given: OptionsInput<Table>,
  call: string,
): ResolvedOptions<Table> & Selection {
  const options = resolveOptions(table, given, call)
  const { deadLetterTopic, topic, group, signal } = options as ResolvedOptions<typeof SELECTION_OPTIONS>
  if (topic !== null) checkTopicName(topic)
  if (group !== null) checkGroupId(group)
  const name =
    deadLetterTopic ?? (topic === null || group === null ? null : deadLetterTopicName(topic, group))
  if (name !== null) return { ...options, topic, group, signal, deadLetterTopic: checkTopicName(name) }
  const detail = `${call}: give "deadLetterTopic", or the source "topic" and the "group" that failed.`
  throw new VltavaError('INVALID_ARGUMENT', detail)
}
