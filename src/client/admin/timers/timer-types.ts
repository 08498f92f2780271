// The options and results of `admin.timers`.
import type { PartitionIndex } from '../../../model/ids.ts'
import type { TimerSchedule } from '../../../model/timers/schedule.ts'
import {
  booleanOption,
  customOption,
  integerOption,
  type Option,
  type OptionsInput,
} from '../../common/options.ts'
import { TIMEOUT_OPTIONS } from '../admin-options.ts'

/** A delayed record that is not published yet, or the next run of a schedule. */
export interface PendingTimer {
  /** The topic that the record will be published to. */
  readonly topic: string
  /** The id with which to cancel or replace the timer. */
  readonly timerId: string
  /** When the record is due, in milliseconds since 1970. */
  readonly dueMs: number
  /** The partition that the sender chose; null if it chose none. */
  readonly partition: PartitionIndex | null
  /** The first 256 bytes of the record's key; null if it has none. */
  readonly key: Uint8Array | null
  /** The size of the record's value; null for a tombstone. */
  readonly valueBytes: number | null
  /** Present if the timer is a schedule. */
  readonly schedule?: TimerSchedule
}

/** The result of `timers.list`. */
export interface TimerList {
  /** The timers, the earliest first. */
  readonly timers: readonly PendingTimer[]
  /** Whether `limit` left some out. */
  readonly hasMore: boolean
}

/** The pending timers of one topic. */
export interface TimerCount {
  /** The topic that the records will be published to. */
  readonly topic: string
  /** The number of pending timers, including the blocked ones. */
  readonly pending: number
  /** The timers that are due, but that the topic does not take. The broker keeps trying. */
  readonly blocked: number
  /** Why one of them was not published; null if none is blocked. */
  readonly blockedReason: string | null
  /** The earliest due time, in milliseconds since 1970. */
  readonly nextDueMs: number
  /** How many of the pending timers are schedules. Absent if none is. */
  readonly schedules?: number
}

const filterOption = (): Option<string | null> =>
  customOption<string | null>({
    fallback: null,
    allowed: 'text or null',
    check: (value) => value === null || typeof value === 'string',
  })

export const COUNT_TIMERS_OPTIONS = {
  /** Only the timers of this topic. Default (null): all topics that ACLs do not hide. */
  topic: filterOption(),
  ...TIMEOUT_OPTIONS,
} as const

export const STREAM_TIMERS_OPTIONS = {
  /** Only the timers with this id. Default (null): all. */
  timerId: filterOption(),
  /** Only the schedules. Default: false. */
  schedulesOnly: booleanOption(false),
  ...COUNT_TIMERS_OPTIONS,
} as const

export const LIST_TIMERS_OPTIONS = {
  /** The most timers to return. 1 to 10,000, default 100. */
  limit: integerOption({ min: 1, max: 10_000, fallback: 100 }),
  ...STREAM_TIMERS_OPTIONS,
} as const

/** The options of `timers.count`. All are optional. */
export type CountTimersOptions = OptionsInput<typeof COUNT_TIMERS_OPTIONS>
/** The options of `timers.stream`. All are optional. */
export type StreamTimersOptions = OptionsInput<typeof STREAM_TIMERS_OPTIONS>
/** The options of `timers.list`. All are optional. */
export type ListTimersOptions = OptionsInput<typeof LIST_TIMERS_OPTIONS>
