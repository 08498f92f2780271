// The settings of delayed delivery; part of the table in node-settings.ts.
import { REPLICAS_MAX } from '../../../model/limits.ts'

const READ_ONLY_COUNT = { type: 'integer', unit: 'count', isLive: false, clusterWide: false } as const

export const TIMER_SETTINGS = {
  'timer.topic.num.partitions': {
    ...READ_ONLY_COUNT,
    fallback: 6,
    min: 1,
    max: 100,
    usedAs: 'timers.topicPartitions',
    doc: 'The number of partitions of __vltava_timers, which is created for the first delayed record. The number never changes afterwards.',
  },
  'timer.topic.replication.factor': {
    ...READ_ONLY_COUNT,
    fallback: 0,
    min: 0,
    max: REPLICAS_MAX,
    usedAs: 'timers.topicReplicationFactor',
    doc: 'The replication factor of __vltava_timers. 0 means min(3, registered brokers). The topic grows to it by itself, but never shrinks.',
  },
} as const
