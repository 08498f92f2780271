// The node settings for the sizes of consumer groups, and for the bounds of group configs; part of the table in node-settings.ts.
// `fallback` is a setting's default, and `usedAs` is the field through which the code reads it.
import { INT32_MAX } from '../../../model/id-schemas.ts'
import { MEMBERS_PER_GROUP_MAX } from '../../../model/limits.ts'

const READ_ONLY_INTEGER = { type: 'integer', isLive: false, clusterWide: false } as const
/** Accepts Kafka's default of 2^31 - 1, so that a Kafka broker's value can be copied. */
const GROUP_SIZE = {
  ...READ_ONLY_INTEGER,
  unit: 'count',
  fallback: MEMBERS_PER_GROUP_MAX,
  min: 1,
  max: INT32_MAX,
} as const
const DURATION = { ...READ_ONLY_INTEGER, unit: 'ms', max: 3_600_000 } as const

export const GROUP_SETTINGS = {
  'group.max.size': {
    ...GROUP_SIZE,
    usedAs: 'groups.classicMembersMax',
    doc: `The most members of a classic group. A value above ${MEMBERS_PER_GROUP_MAX} acts as ${MEMBERS_PER_GROUP_MAX}.`,
  },
  'group.consumer.max.size': {
    ...GROUP_SIZE,
    usedAs: 'groups.consumerMembersMax',
    doc: `The most members of a group of native clients or of Kafka clients with group.protocol=consumer. A value above ${MEMBERS_PER_GROUP_MAX} acts as ${MEMBERS_PER_GROUP_MAX}.`,
  },
  'group.consumer.assignment.interval.ms': {
    ...DURATION,
    min: 0,
    fallback: 0,
    usedAs: 'groups.assignmentIntervalMs',
    doc: 'The shortest time between two assignments of a group. Members that join or leave meanwhile share one rebalance.',
  },
  'group.consumer.min.session.timeout.ms': {
    ...DURATION,
    min: 100,
    fallback: 45_000,
    usedAs: 'controller.groupSessionTimeoutMinMs',
    doc: 'The lowest value that the controller accepts for the group config consumer.session.timeout.ms.',
  },
  'group.consumer.max.session.timeout.ms': {
    ...DURATION,
    min: 100,
    fallback: 60_000,
    usedAs: 'controller.groupSessionTimeoutMaxMs',
    doc: 'The highest value that the controller accepts for the group config consumer.session.timeout.ms.',
  },
  'group.consumer.min.heartbeat.interval.ms': {
    ...DURATION,
    min: 10,
    fallback: 5_000,
    usedAs: 'controller.groupHeartbeatIntervalMinMs',
    doc: 'The lowest value that the controller accepts for the group config consumer.heartbeat.interval.ms.',
  },
  'group.consumer.max.heartbeat.interval.ms': {
    ...DURATION,
    min: 10,
    fallback: 15_000,
    usedAs: 'controller.groupHeartbeatIntervalMaxMs',
    doc: 'The highest value that the controller accepts for the group config consumer.heartbeat.interval.ms.',
  },
  'group.consumer.min.assignment.interval.ms': {
    ...DURATION,
    min: 0,
    fallback: 0,
    usedAs: 'controller.groupAssignmentIntervalMinMs',
    doc: 'The lowest value that the controller accepts for the group config consumer.assignment.interval.ms.',
  },
  'group.consumer.max.assignment.interval.ms': {
    ...DURATION,
    min: 0,
    fallback: 15_000,
    usedAs: 'controller.groupAssignmentIntervalMaxMs',
    doc: 'The highest value that the controller accepts for the group config consumer.assignment.interval.ms.',
  },
} as const
