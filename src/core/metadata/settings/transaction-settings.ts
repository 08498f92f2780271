// The settings of the transaction coordinator; part of the table in node-settings.ts.
import { INT32_MAX } from '../../../model/id-schemas.ts'
import { REPLICAS_MAX } from '../../../model/limits.ts'

const READ_ONLY_INTEGER = { type: 'integer', isLive: false, clusterWide: false } as const
const DURATION = { ...READ_ONLY_INTEGER, unit: 'ms', min: 10, max: INT32_MAX } as const

export const TRANSACTION_SETTINGS = {
  'transaction.state.log.num.partitions': {
    ...READ_ONLY_INTEGER,
    unit: 'count',
    fallback: 16,
    min: 1,
    max: 1_000,
    usedAs: 'transactions.topicPartitions',
    doc: 'The number of partitions of __transaction_state, which is created for the first transaction. The number never changes afterwards.',
  },
  'transaction.state.log.replication.factor': {
    ...READ_ONLY_INTEGER,
    unit: 'count',
    fallback: 0,
    min: 0,
    max: REPLICAS_MAX,
    usedAs: 'transactions.topicReplicationFactor',
    doc: 'The replication factor of __transaction_state. 0 means min(3, registered brokers). The topic grows to it by itself, but never shrinks.',
  },
  'transaction.state.log.commit.timeout.ms': {
    ...DURATION,
    max: 300_000,
    fallback: 5_000,
    usedAs: 'transactions.commitTimeoutMs',
    doc: 'How long a request to a transaction coordinator waits for the in-sync replicas. It waits longer while commits are slow.',
  },
  'transaction.max.timeout.ms': {
    ...DURATION,
    fallback: 3_600_000,
    usedAs: 'transactions.timeoutMaxMs',
    doc: 'The longest transaction timeout that a producer may request. An open transaction can hold back read_committed consumers for this long.',
  },
  'transactional.id.expiration.ms': {
    ...DURATION,
    fallback: 604_800_000,
    usedAs: 'transactions.idExpirationMs',
    doc: 'How long the coordinator keeps a transactional id after its last transaction. Ids that the native client generates are kept for at most 15 minutes.',
  },
  'transaction.remove.expired.transaction.cleanup.interval.ms': {
    ...DURATION,
    fallback: 300_000,
    usedAs: 'transactions.expirationCheckIntervalMs',
    doc: 'How often expired transactional ids are deleted.',
  },
} as const
