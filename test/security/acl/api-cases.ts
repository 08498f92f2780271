// A harmless request for every API that clients may call, and the rights that it needs. A new API needs a case here.
import type { Operation } from '../../../src/core/security/operations.ts'
import { NO_QUEUE_OPTIONS } from '../../../src/model/queues/queue-policy.ts'

export type Need = `${Operation} ${'topic' | 'group' | 'cluster' | 'transactional-id'}`
export type Case = readonly [api: string, needs: readonly Need[], request: object, minVersion?: number]

/** Logins have tests of their own. */
export const LOGIN_APIS: readonly string[] = [
  'hello',
  'authenticate',
  'log-in',
  'create-token',
  'SaslHandshake',
  'SaslAuthenticate',
]

const name = 'shop.orders'
const topic = name
const missing = 'shop.missing'
const groupId = 'shop.billing'
const timeoutMs = 60_000
const transactionalId = 'shop.checkout'
/** No coordinator has given out this producer id. */
const producer = { transactionalId, producerId: 2 ** 40, producerEpoch: 0 }

function queueCases(topicId: string): readonly Case[] {
  const needs = ['read group', 'read topic'] as const
  const member = { groupId, memberId: 'm' }
  const range = { topicId, partition: 0, lockId: 0, firstOffset: 0, lastOffset: 0 }
  const job = { groupId, topicId, partition: 0, offset: 0 }
  const describes = ['describe group', 'describe topic'] as const
  const limits = { maxRecords: 0, maxBytes: 1, maxWaitMs: 0, extraWaitMs: 0 }
  return [
    ['share-fetch', needs, { ...member, ...limits, topics: [{ topicId, partitions: [0] }] }],
    [
      'share-acknowledge',
      needs,
      { ...member, acknowledgements: [{ ...range, type: 'accept', error: null, cause: null }] },
    ],
    ['list-queue-jobs', describes, { ...job, state: 'waiting', fromOffset: 0, limit: 1 }],
    ['describe-queue-job', describes, job],
    ['retry-queue-jobs', needs, { ...job, timeoutMs }],
    ['find-jobs', describes, { ...job, key: null, id: null, offsets: [0] }],
    [
      'find-job-copies',
      ['read topic'],
      { ...job, job: { topic: 'a', partition: 0, offset: 0, timestampMs: 0 }, fromOffset: 0, endOffset: 0 },
    ],
    [
      'cancel-queue-jobs',
      needs,
      { ...job, ...range, includesBackoff: true, includesActive: true, timeoutMs },
    ],
    [
      'cancel-delayed-job',
      ['write topic'],
      { topicId, key: null, id: Buffer.from('a'), sendId: Buffer.from('b') },
    ],
    ['reset-queue', needs, { groupId, partitions: [{ topicId, partition: 0, startOffset: 0 }] }],
  ]
}

function keyCases(place: object, reading: object, position: object): readonly Case[] {
  const keys = [Buffer.from('u10')]
  const item = {
    key: keys[0],
    batchBytes: 0,
    isIdGenerated: true,
    condition: 'none',
    expectedOffset: 0,
    expectedEpoch: -1,
  }
  return [
    ['fetch', ['read topic'], { ...reading, partitions: [position], session: null, forgotten: [], keys }],
    [
      'read',
      ['read topic'],
      { ...place, ...reading, after: [], from: { type: 'beginning' }, limit: 1, keys },
    ],
    ['get-keys', ['read topic'], { maxWaitMs: 0, partitions: [{ ...place, after: [], keys }] }],
    [
      'erase-keys',
      ['delete topic'],
      { timeoutMs, partitions: [{ ...place, items: [{ key: keys[0], id: keys[0] }] }] },
    ],
    ['describe-erasure', ['delete topic'], { ...place, key: keys[0], offset: null }],
    ['find-erasures', ['describe topic'], { ...place, keys, records: [] }],
    ['append', ['write topic'], { timeoutMs, partitions: [{ ...place, items: [item] }] }],
  ]
}

export function nativeCases(topicId: string): readonly Case[] {
  const place = { topicId, partition: 0, currentLeaderEpoch: -1 }
  const reading = { maxWaitMs: 0, minBytes: 0, maxBytes: 1, isolation: 'read_committed' }
  const position = { ...place, fetchOffset: 0, maxBytes: 1, lastFetchedEpoch: -1, fromReplica: false }
  const stored = { ...place, offset: 0, leaderEpoch: -1, rewind: false }
  const produce = { acks: 1, timeoutMs, partitions: [{ ...place, batchesBytes: 0, pipelined: false }] }
  const member = {
    groupId,
    memberId: 'm',
    memberEpoch: 7,
    instanceId: null,
    clientId: '',
    rack: null,
    assignor: null,
  }
  return [
    ['produce', ['write topic'], { ...produce, transactionalId: null }],
    ['produce', ['write transactional-id', 'write topic'], { ...produce, transactionalId }],
    ['fetch', ['read topic'], { ...reading, partitions: [position], session: null, forgotten: [] }],
    [
      'fetch',
      ['read topic'],
      { ...reading, partitions: [position], session: { id: 1, epoch: 0 }, forgotten: [] },
    ],
    ['read', ['read topic'], { ...place, ...reading, after: [], from: { type: 'beginning' }, limit: 1 }],
    ...keyCases(place, reading, position),
    [
      'list-offsets',
      ['describe topic'],
      {
        partitions: [{ ...place, spec: { type: 'timestamp', timestampMs: 0 } }],
        isolation: 'read_committed',
      },
    ],
    ['describe-replicas', ['describe topic'], { partitions: [place] }],
    ['delete-records', ['delete topic'], { partitions: [{ ...place, beforeOffset: 0 }], timeoutMs }],
    ['describe-corrupt-ranges', ['describe topic'], place],
    ['accept-record-loss', ['delete topic'], { ...place, ranges: [] }],
    ['measure-lag', ['describe topic'], { relay: true, positions: [stored], skipsAges: false }],
    [
      'group-heartbeat',
      ['read group', 'read topic'],
      { ...member, topics: [name], rebalanceTimeoutMs: 1, owned: [] },
    ],
    [
      'commit-positions',
      ['read group', 'read topic'],
      { groupId, member: null, initial: false, positions: [stored], transaction: null },
    ],
    [
      'fetch-positions',
      ['describe group', 'describe topic'],
      { groupId, topics: [{ topicId, partitions: [0] }], requireStable: false },
    ],
    [
      'commit-positions',
      ['read group', 'write transactional-id'],
      { groupId, member: null, initial: false, positions: [stored], transaction: producer },
    ],
    [
      'await-offsets',
      ['describe group', 'describe topic'],
      { groupId, topicId, offsets: [stored], maxWaitMs: 0 },
    ],
    ...queueCases(topicId),
    ['abort-transaction', ['alter cluster'], { target: { type: 'hanging', ...place, firstOffset: 0 } }],
    ['identify-transactions', [], { transactions: [{ ...place, ...producer }], statePartitions: null }],
    ...NATIVE_BY_NAME.map(([api, needs, request]): Case => [api, needs, { ...request, timeoutMs }]),
  ]
}

const noRule = {
  principal: 'User:none',
  host: null,
  operation: null,
  permission: null,
  resource: null,
  name: null,
  pattern: null,
}
const worker = { groupId, memberId: 'w', clientId: '', topics: [{ topic, from: null }] }
const entity = { user: 'none', clientId: null, ip: null }

const NATIVE_BY_NAME: readonly Case[] = [
  ['init-producer-id', ['write topic'], {}],
  ['cluster-metadata', [], { topics: null }],
  ['cluster-metadata', ['describe topic'], { topics: [missing] }],
  [
    'check-replay',
    ['read topic'],
    { deadLetterTopic: name, topic, group: null, toSource: true, readsSource: false },
  ],
  ['describe-permissions', [], { topics: [name], groups: [groupId] }],
  [
    'create-topic',
    ['create topic'],
    { name, partitions: 1, replicationFactor: null, configs: [], observers: 0, isAutomatic: false },
  ],
  ['create-partitions', ['alter topic'], { topic, partitions: 1 }],
  ['delete-topic', ['delete topic'], { name: missing }],
  ['describe-configs', ['describe-configs topic'], { resource: 'topic', name }],
  ['describe-configs', ['describe-configs cluster'], { resource: 'broker', name: '1' }],
  ['describe-configs', ['describe-configs group'], { resource: 'group', name: groupId }],
  [
    'alter-configs',
    ['alter-configs group'],
    { resource: 'group', name: groupId, changes: [], validateOnly: true },
  ],
  ['alter-configs', ['alter-configs topic'], { resource: 'topic', name, changes: [], validateOnly: true }],
  [
    'alter-configs',
    ['alter-configs cluster'],
    { resource: 'broker', name: '', changes: [], validateOnly: true },
  ],
  ['find-coordinator', ['describe group'], { groupId, create: true }],
  ['leave-group', ['read group'], { groupId, memberId: 'm', willReturn: false }],
  ['list-groups', [], { partition: 0 }],
  ['prepare-timers', ['write topic'], {}],
  ['list-timers', ['read topic'], { partition: 0, topic, id: null, after: null, limit: 1 }],
  ['cancel-timer', ['read topic', 'write topic'], { partition: 0, topic, id: 'none', dueMs: null }],
  ['create-backup', ['alter cluster'], { token: 'a', isFull: false }],
  ['list-backups', ['describe cluster'], { backupId: null }],
  ['list-stored-backups', ['alter cluster'], { token: 'a', url: 'memory://none', knowsPartial: true }],
  ['check-store', ['alter cluster'], { start: false }],
  [
    'verify-backup',
    ['alter cluster'],
    { token: 'a', url: null, backupId: null, cursor: { partitionCount: 0, offset: 0 } },
  ],
  [
    'start-restore',
    ['alter cluster'],
    { restoreId: 'a', url: null, backupId: null, topic: null, configs: [], download: false, pin: true },
  ],
  ['plan-store-takeover', ['alter cluster'], { token: 'a' }],
  ['take-over-store', ['alter cluster'], { deletesUnknown: false }],
  ['list-restores', ['alter cluster'], {}],
  ['download-history', ['alter cluster'], { topic: 'none', download: true }],
  ['cancel-restore', ['alter cluster'], { restoreId: 'none' }],
  ['delete-backup', ['alter cluster'], { backupId: 'none', force: false }],
  ['count-timers', [], { partition: 0 }],
  ['describe-group', ['describe group'], { groupId }],
  ['delete-group', ['delete group'], { groupId: missing }],
  ['queue-heartbeat', ['read group', 'read topic'], { ...worker, options: null }],
  [
    'queue-heartbeat',
    ['read group', 'read topic', 'write topic'],
    { ...worker, options: { ...NO_QUEUE_OPTIONS, deadLetterTopic: missing } },
  ],
  ['leave-queue', ['read group'], { groupId, memberId: 'w' }],
  ['close-share-session', ['read group'], { groupId, memberId: 'w' }],
  ['list-queues', [], { partition: 0 }],
  ['describe-queue', ['describe group'], { groupId }],
  ['delete-queue', ['delete group'], { groupId: missing, topics: null }],
  ['delete-queue', ['delete group', 'read topic'], { groupId: missing, topics: [topic] }],
  ['find-transaction-coordinator', ['describe transactional-id'], { transactionalId, create: true }],
  [
    'init-transactions',
    ['write transactional-id'],
    { transactionalId, transactionTimeoutMs: 1, current: null, automatic: false },
  ],
  ['end-transaction', ['write transactional-id'], { ...producer, commit: false }],
  ['list-transactions', [], { all: true, prefix: '', after: '', limit: 1 }],
  ['list-hanging-transactions', [], {}],
  ['describe-transaction', ['describe transactional-id'], { transactionalId }],
  ['abort-transaction', ['write transactional-id'], { target: { type: 'id', transactionalId } }],
  [
    'abort-transaction',
    ['write transactional-id'],
    { target: { type: 'exact', transactionalId, producerId: 0, producerEpoch: 0, startedAtMs: 0 } },
  ],
  ['elect-leaders', ['alter cluster'], { topic, partitions: null, election: 'preferred', replica: null }],
  ['plan-unclean-elections', ['alter cluster'], { topic, partitions: null, replica: null, after: null }],
  ['elect-unclean-leaders', ['alter cluster'], { plans: [] }],
  ['change-replica-role', ['alter cluster'], { topic, partition: 0, brokerId: 9, role: 'voter' }],
  ['alter-partition-reassignments', ['alter cluster'], { partitions: [] }],
  [
    'alter-replication-factor',
    ['alter cluster'],
    { topic: 'missing', replicationFactor: 1, validateOnly: true },
  ],
  ['describe-replication-factor', ['describe cluster'], { topic: 'missing', replicationFactor: 1 }],
  ['list-partition-reassignments', ['describe cluster'], {}],
  ['read-metadata-log', ['describe cluster', 'describe-configs cluster'], { fromOffset: 0, maxBytes: 1 }],
  ['list-group-configs', ['describe cluster', 'describe-configs cluster'], { after: '' }],
  ['describe-copy', ['describe cluster', 'describe-configs cluster'], {}],
  ['survey-broker', ['describe cluster'], {}],
  ['survey-problems', ['describe cluster'], { waitMs: 0, isRelayed: false }],
  ['survey-topics', [], { knownOffset: null }],
  ['survey-logs', [], { topic, everyReplica: false }],
  ['survey-lags', [], {}],
  ['survey-traffic', ['describe cluster'], { topic: null }],
  ['survey-traffic', ['describe topic'], { topic }],
  ['survey-group-history', ['describe group'], { groupId }],
  ['describe-quorum', ['describe cluster'], {}],
  ['finalize-upgrade', ['alter cluster'], {}],
  ['add-voter', ['alter cluster'], { nodeId: 1, directoryId: null }],
  ['remove-voter', ['alter cluster'], { nodeId: 9, directoryId: null }],
  ['transfer-controller', ['alter cluster'], { nodeId: 9 }],
  ['cordon-broker', ['alter cluster'], { brokerId: 9, cordoned: false }],
  ['unregister-broker', ['alter cluster'], { brokerId: 9 }],
  ['change-standby', ['alter cluster'], { nodeId: 9, change: 'remove' }],
  ['move-cluster', ['alter cluster'], { nodeIds: [9] }],
  ['describe-standbys', ['describe cluster'], {}],
  ['describe-users', ['describe cluster'], { after: null }],
  ['alter-user', ['alter cluster'], { name: 'none', mode: 'replace', credentials: [], removed: [] }],
  ['describe-acls', ['describe cluster'], { filter: noRule, after: null }],
  ['create-acls', ['alter cluster'], { acls: [] }],
  ['delete-acls', ['alter cluster'], { filters: [noRule] }],
  ['describe-quotas', ['describe-configs cluster'], { filter: entity, after: null }],
  ['alter-quotas', ['alter-configs cluster'], { entity, values: [], removed: [], validateOnly: true }],
]

/** Each request fits all versions of its API, unless its case names the first. */
export function kafkaCases(topicId: string): readonly Case[] {
  const offsets = { groupId, topics: [{ ...topics[0], topicId }] }
  const produce = { acks: 1, topicData: [{ name, topicId, partitionData: [{}] }] }
  const shareSession = { groupId, memberId: 'm', topics: [{ topicId, partitions: [{}] }] }
  return [
    ['Produce', ['write topic'], produce],
    ['Produce', ['write transactional-id', 'write topic'], { ...produce, transactionalId }],
    ['TxnOffsetCommit', ['write transactional-id', 'read group', 'read topic'], { ...producer, ...offsets }],
    ['Fetch', ['read topic'], { topics: [{ topic, topicId, partitions: [{}] }] }],
    ['OffsetCommit', ['read group', 'read topic'], offsets],
    ['OffsetFetch', ['describe group', 'describe topic'], { ...offsets, groups: [offsets] }],
    ['ShareFetch', ['read group', 'read topic'], { ...shareSession, shareSessionEpoch: 0, maxRecords: 1 }],
    // In the session that the case before it has opened.
    ['ShareAcknowledge', ['read group', 'read topic'], { ...shareSession, shareSessionEpoch: -1 }, 2],
    ...KAFKA_BY_NAME,
  ]
}

const topics = [{ name, topic, partitions: [{}], partitionIndexes: [0] }]
const ofTopic = { resources: [{ resourceType: 2, resourceName: name }], validateOnly: true }
const ofGroup = { resources: [{ resourceType: 32, resourceName: groupId }], validateOnly: true }
const ofBroker = { resources: [{ resourceType: 4, resourceName: '1' }], validateOnly: true }

const KAFKA_BY_NAME: readonly Case[] = [
  ['ApiVersions', [], { clientSoftwareName: 'test', clientSoftwareVersion: '1' }],
  ['DescribeCluster', [], {}],
  ['Metadata', ['describe topic'], { topics }],
  ['DescribeTopicPartitions', ['describe topic'], { topics }],
  ['InitProducerId', ['write topic'], {}],
  ['ListOffsets', ['describe topic'], { topics }],
  ['OffsetForLeaderEpoch', ['describe topic'], { topics }],
  ['DescribeProducers', ['read topic'], { topics }],
  ['CreateTopics', ['create topic'], { topics }],
  ['CreatePartitions', ['alter topic'], { topics }],
  ['DeleteTopics', ['delete topic'], { topics: [{ name: missing }], topicNames: [missing] }],
  ['DeleteRecords', ['delete topic'], { topics }],
  ['DescribeConfigs', ['describe-configs topic'], ofTopic],
  ['DescribeConfigs', ['describe-configs cluster'], ofBroker],
  ['AlterConfigs', ['alter-configs topic'], ofTopic],
  ['AlterConfigs', ['alter-configs cluster'], ofBroker],
  ['IncrementalAlterConfigs', ['alter-configs topic'], ofTopic],
  ['IncrementalAlterConfigs', ['alter-configs cluster'], ofBroker],
  ['DescribeConfigs', ['describe-configs group'], ofGroup],
  ['AlterConfigs', ['alter-configs group'], ofGroup],
  ['IncrementalAlterConfigs', ['alter-configs group'], ofGroup],
  ['ListConfigResources', ['describe-configs cluster'], {}],
  ['FindCoordinator', ['describe group'], { key: groupId, coordinatorKeys: [groupId] }],
  ['JoinGroup', ['read group'], { groupId }],
  ['SyncGroup', ['read group'], { groupId }],
  ['Heartbeat', ['read group'], { groupId }],
  ['LeaveGroup', ['read group'], { groupId }],
  ['ConsumerGroupHeartbeat', ['read group', 'describe topic'], { groupId, subscribedTopicNames: [name] }],
  ['ShareGroupHeartbeat', ['read group', 'describe topic'], { groupId, subscribedTopicNames: [name] }],
  ['ShareGroupDescribe', ['describe group'], { groupIds: [groupId] }],
  [
    'DescribeShareGroupOffsets',
    ['describe group', 'describe topic'],
    { groups: [{ groupId, topics: [{ topicName: name, partitions: [0] }] }] },
  ],
  [
    'AlterShareGroupOffsets',
    ['read group', 'read topic'],
    { groupId, topics: [{ topicName: name, partitions: [{}] }] },
  ],
  [
    'DeleteShareGroupOffsets',
    ['delete group', 'read topic'],
    { groupId: missing, topics: [{ topicName: name }] },
  ],
  ['OffsetDelete', ['delete group', 'read topic'], { groupId: missing, topics }],
  ['ListGroups', [], {}],
  ['DescribeGroups', ['describe group'], { groups: [groupId] }],
  ['ConsumerGroupDescribe', ['describe group'], { groupIds: [groupId] }],
  ['DeleteGroups', ['delete group'], { groupsNames: [missing] }],
  [
    'FindCoordinator',
    ['describe transactional-id'],
    { keyType: 1, key: transactionalId, coordinatorKeys: [transactionalId] },
    1,
  ],
  ['InitProducerId', ['write transactional-id'], { transactionalId }],
  [
    'AddPartitionsToTxn',
    ['write transactional-id', 'write topic'],
    {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: producer.producerId,
      v3AndBelowTopics: [{ name, partitions: [0] }],
    },
  ],
  ['AddOffsetsToTxn', ['write transactional-id', 'read group'], { ...producer, groupId }],
  ['EndTxn', ['write transactional-id'], producer],
  ['DescribeTransactions', ['describe transactional-id'], { transactionalIds: [transactionalId] }],
  ['ListTransactions', [], {}],
  ['WriteTxnMarkers', ['alter cluster'], { markers: [{ ...producer, topics }] }],
  ['DescribeQuorum', ['describe cluster'], {}],
  // Older responses have no field for the error.
  ['DescribeLogDirs', ['describe cluster'], {}, 3],
  ['AlterReplicaLogDirs', ['alter cluster'], { dirs: [{ topics: [{ name, partitions: [0] }] }] }],
  ['ElectLeaders', ['alter cluster'], { topicPartitions: [{ topic, partitions: [0] }] }],
  ['AlterPartitionReassignments', ['alter cluster'], {}],
  ['ListPartitionReassignments', ['describe cluster'], {}],
  ['DescribeAcls', ['describe cluster'], {}],
  ['CreateAcls', ['alter cluster'], { creations: [{}] }],
  ['DeleteAcls', ['alter cluster'], { filters: [{}] }],
  ['DescribeUserScramCredentials', ['describe cluster'], {}],
  ['AlterUserScramCredentials', ['alter cluster'], { deletions: [{ name: 'none', mechanism: 1 }] }],
  ['DescribeClientQuotas', ['describe-configs cluster'], {}],
  ['AlterClientQuotas', ['alter-configs cluster'], { entries: [{}] }],
]
