// The node settings for share groups (queues), which are a part of the table in node-settings.ts. A `setting` is read by the brokers. A
// `bound` limits the values that the controller accepts for one group config. `usedAs` names the component and the field that get the
// value, and `fallback` is the default. A change of any of the integers needs a restart, and nodes may have different values.
import { INT32_MAX } from '../../../model/id-schemas.ts'
import {
  MEMBERS_PER_GROUP_MAX,
  SHARE_DELIVERY_COUNT_MAX,
  SHARE_LOCK_MAX_MS,
  SHARE_LOCK_MIN_MS,
  SHARE_LOCKS_MAX,
} from '../../../model/limits.ts'

const READ_ONLY_INTEGER = { type: 'integer', isLive: false, clusterWide: false } as const
const SESSION_TIMEOUT = { unit: 'ms', min: 100, max: 3_600_000 } as const
const HEARTBEAT_INTERVAL = { unit: 'ms', min: 10, max: 600_000 } as const
const ASSIGNMENT_INTERVAL = { unit: 'ms', min: 0, max: 3_600_000 } as const
const LOCK_DURATION = { unit: 'ms', min: SHARE_LOCK_MIN_MS, max: SHARE_LOCK_MAX_MS } as const
const DELIVERY_COUNT = { unit: 'count', min: 1, max: SHARE_DELIVERY_COUNT_MAX } as const
const LOCK_COUNT = { unit: 'count', min: 1, max: SHARE_LOCKS_MAX } as const

interface Range {
  readonly unit: 'ms' | 'count'
  readonly min: number
  readonly max: number
}

const setting = <Field extends string>(field: Field, range: Range, fallback: number, doc: string) =>
  ({ ...READ_ONLY_INTEGER, ...range, fallback, usedAs: `groups.${field}`, doc }) as const

const bound = <Field extends string>(field: Field, range: Range, fallback: number, config: string) =>
  ({
    ...READ_ONLY_INTEGER,
    ...range,
    fallback,
    usedAs: `controller.${field}`,
    doc: `The ${field.includes('Min') ? 'lowest' : 'highest'} value that the controller accepts for the group config share.${config}.`,
  }) as const

export const SHARE_GROUP_SETTINGS = {
  'group.share.max.size': setting(
    'shareMembersMax',
    { unit: 'count', min: 1, max: MEMBERS_PER_GROUP_MAX },
    MEMBERS_PER_GROUP_MAX,
    'The most members of a share group.',
  ),
  'group.share.max.share.sessions': setting(
    'shareSessionsMax',
    { unit: 'count', min: 1, max: INT32_MAX },
    2_000,
    'The most members of all share groups that may fetch from this broker at once.',
  ),
  'group.share.persist.deliveries': {
    type: 'text',
    fallback: 'false',
    form: 'name',
    synonyms: { on: 'true', off: 'false' },
    pattern: { regex: /^(true|false)$/, meaning: 'true or false' },
    doc: "Whether each attempt of a job is stored before a worker gets it, so that it counts even if the job crashes the broker too. It is for workers in the broker's process, and startBroker turns it on.",
    clusterWide: false,
  },
  'group.share.session.timeout.ms': setting(
    'shareSessionTimeoutMs',
    SESSION_TIMEOUT,
    45_000,
    'A member of a share group without a heartbeat for this long is removed.',
  ),
  'group.share.heartbeat.interval.ms': setting(
    'shareHeartbeatIntervalMs',
    HEARTBEAT_INTERVAL,
    5_000,
    'How often a member of a share group sends a heartbeat; at least three times per session timeout.',
  ),
  'group.share.assignment.interval.ms': setting(
    'shareAssignmentIntervalMs',
    ASSIGNMENT_INTERVAL,
    0,
    'The shortest time between two assignments of the Kafka clients in a share group.',
  ),
  'group.share.record.lock.duration.ms': setting(
    'shareLockDurationMs',
    LOCK_DURATION,
    30_000,
    'How long a member of a share group holds a record without renewing its lock.',
  ),
  'group.share.delivery.count.limit': setting(
    'shareDeliveryCountLimit',
    DELIVERY_COUNT,
    5,
    'How often a share group delivers a record at most.',
  ),
  'group.share.partition.max.record.locks': setting(
    'shareLocksMax',
    LOCK_COUNT,
    2_000,
    'The most records of one partition that the members of a share group may hold at once.',
  ),
  'group.share.min.session.timeout.ms': bound(
    'shareSessionTimeoutMinMs',
    SESSION_TIMEOUT,
    45_000,
    'session.timeout.ms',
  ),
  'group.share.max.session.timeout.ms': bound(
    'shareSessionTimeoutMaxMs',
    SESSION_TIMEOUT,
    60_000,
    'session.timeout.ms',
  ),
  'group.share.min.heartbeat.interval.ms': bound(
    'shareHeartbeatIntervalMinMs',
    HEARTBEAT_INTERVAL,
    5_000,
    'heartbeat.interval.ms',
  ),
  'group.share.max.heartbeat.interval.ms': bound(
    'shareHeartbeatIntervalMaxMs',
    HEARTBEAT_INTERVAL,
    15_000,
    'heartbeat.interval.ms',
  ),
  'group.share.min.assignment.interval.ms': bound(
    'shareAssignmentIntervalMinMs',
    ASSIGNMENT_INTERVAL,
    0,
    'assignment.interval.ms',
  ),
  'group.share.max.assignment.interval.ms': bound(
    'shareAssignmentIntervalMaxMs',
    ASSIGNMENT_INTERVAL,
    15_000,
    'assignment.interval.ms',
  ),
  'group.share.min.record.lock.duration.ms': bound(
    'shareLockDurationMinMs',
    LOCK_DURATION,
    15_000,
    'record.lock.duration.ms',
  ),
  'group.share.max.record.lock.duration.ms': bound(
    'shareLockDurationMaxMs',
    LOCK_DURATION,
    60_000,
    'record.lock.duration.ms',
  ),
  'group.share.min.delivery.count.limit': bound(
    'shareDeliveryCountLimitMin',
    DELIVERY_COUNT,
    2,
    'delivery.count.limit',
  ),
  'group.share.max.delivery.count.limit': bound(
    'shareDeliveryCountLimitMax',
    DELIVERY_COUNT,
    10,
    'delivery.count.limit',
  ),
  'group.share.min.partition.max.record.locks': bound(
    'shareLockLimitMin',
    LOCK_COUNT,
    100,
    'partition.max.record.locks',
  ),
  'group.share.max.partition.max.record.locks': bound(
    'shareLockLimitMax',
    LOCK_COUNT,
    4_000,
    'partition.max.record.locks',
  ),
} as const
