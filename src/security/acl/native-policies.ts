// The ACL checks of the native (non-Kafka) protocol. Each API has a policy, which runs before its handler: it checks the permission of the
// API's action, passes what is allowed to the handler (`serve`), and removes from the response what the caller may not see. Where ACLs
// apply, an API without a policy is denied (SEC-29).

import { concatBytes } from '../../base/bytes.ts'
import type { AnyApi } from '../../formats/protocol/api.ts'
import { cordonBroker, unregisterBroker } from '../../formats/protocol/broker-removal.ts'
import { clusterMetadata, PRODUCER_CONFIGS } from '../../formats/protocol/cluster-metadata.ts'
import { alterConfigs, describeConfigs, listGroupConfigs } from '../../formats/protocol/configs.ts'
import { deleteRecords } from '../../formats/protocol/delete-records.ts'
import { describeCopy } from '../../formats/protocol/describe-copy.ts'
import { describeReplicas } from '../../formats/protocol/describe-replicas.ts'
import { electLeaders } from '../../formats/protocol/elect-leaders.ts'
import { awaitOffsets } from '../../formats/protocol/groups/await-offsets.ts'
import { deleteGroup, describeGroup, listGroups } from '../../formats/protocol/groups/group-admin.ts'
import { measureLag } from '../../formats/protocol/groups/measure-lag.ts'
import { findCoordinator, groupHeartbeat, leaveGroup } from '../../formats/protocol/groups/membership.ts'
import { commitPositions, fetchPositions } from '../../formats/protocol/groups/positions.ts'
import { authenticate, hello } from '../../formats/protocol/hello.ts'
import { describeErasure, eraseKeys, findErasures } from '../../formats/protocol/keys/erasure-apis.ts'
import { listOffsets } from '../../formats/protocol/list-offsets.ts'
import { readMetadataLog } from '../../formats/protocol/metadata-log.ts'
import { initProducerId, produce } from '../../formats/protocol/produce.ts'
import {
  addVoter,
  describeQuorum,
  finalizeUpgrade,
  removeVoter,
  transferController,
} from '../../formats/protocol/quorum-admin.ts'
import { alterPartitionReassignments, listPartitionReassignments } from '../../formats/protocol/reassign.ts'
import { acceptRecordLoss, describeCorruptRanges } from '../../formats/protocol/record-loss.ts'
import { changeReplicaRole } from '../../formats/protocol/replica-role.ts'
import {
  alterReplicationFactor,
  describeReplicationFactor,
} from '../../formats/protocol/replication-factor.ts'
import {
  alterQuotas,
  alterUser,
  createAcls,
  deleteAcls,
  describeAcls,
  describeQuotas,
  describeUsers,
} from '../../formats/protocol/security/access-admin.ts'
import { createToken } from '../../formats/protocol/security/create-token.ts'
import { logIn } from '../../formats/protocol/security/login.ts'
import { describePermissions } from '../../formats/protocol/security/permissions.ts'
import { changeStandby, describeStandbys, moveCluster } from '../../formats/protocol/standby.ts'
import { surveyGroupHistory } from '../../formats/protocol/surveys/group-history.ts'
import { surveyProblems } from '../../formats/protocol/surveys/problems.ts'
import { surveyBroker, surveyLags, surveyLogs, surveyTopics } from '../../formats/protocol/surveys/surveys.ts'
import { surveyTraffic } from '../../formats/protocol/surveys/traffic.ts'
import { createPartitions, createTopic, deleteTopic } from '../../formats/protocol/topics.ts'
import {
  endTransaction,
  findTransactionCoordinator,
  initTransactions,
} from '../../formats/protocol/transactions/transactions.ts'
import { electUncleanLeaders, planUncleanElections } from '../../formats/protocol/unclean-elections.ts'
import { KEY_INDEX } from '../../model/keys.ts'
import { WAIT_FOR_QUEUES } from '../../model/queues/queue-retention.ts'
import { ACTIONS, type QuotaClass } from './actions.ts'
import { BACKUP_POLICIES } from './backup-policies.ts'
import { KEY_SCOPE_POLICIES } from './key-scope-policies.ts'
import {
  authorizeEntriesByTopic,
  authorizePartitions,
  authorizeRequest,
  type Policy,
  policiesWithoutTarget,
  policy,
  throwIfDenied,
} from './native-policy.ts'
import { QUEUE_POLICIES } from './queue-policies.ts'
import { RESTORE_POLICIES } from './restore-policies.ts'
import { SHARE_POLICIES } from './share-policies.ts'
import { TIMER_POLICIES } from './timer-policies.ts'
import { TRANSACTION_ADMIN_POLICIES } from './transaction-admin-policies.ts'

const RECORD_POLICIES: readonly Policy[] = [
  policy(produce, ACTIONS.produce, async ({ body, payload, check, permissions, serve }) => {
    if (body.transactionalId !== null)
      throwIfDenied(ACTIONS.writeTransaction.check(permissions, body.transactionalId))
    const { denials, allowed, merge } = authorizeEntriesByTopic(check, body.partitions)
    const request = { ...body, partitions: allowed }
    if (allowed.length === denials.length) return await serve(request)
    let end = 0
    const batches = body.partitions.flatMap(({ batchesBytes }, i) => {
      end += batchesBytes
      return denials[i] === null ? [payload.subarray(end - batchesBytes, end)] : []
    })
    const served = await serve(request, concatBytes(batches))
    const blank = {
      baseOffset: 0,
      leaderEpoch: 0,
      logStartOffset: 0,
      replicas: [],
      producerEvicted: false,
      logAppendTimeMs: -1,
      invalidTimestamp: false,
      allRecordsInvalid: false,
    }
    return { body: { partitions: merge(served.body.partitions, (error) => ({ ...blank, error })) } }
  }),
  ...policiesWithoutTarget(ACTIONS.initProducerId, [initProducerId]),
  authorizePartitions(listOffsets, ACTIONS.describeOffsets, {
    offset: null,
    leaderEpoch: 0,
    logStartOffset: 0,
    highWatermark: 0,
    logEndOffset: 0,
  }),
  authorizePartitions(describeReplicas, ACTIONS.describeOffsets, { leaderEpoch: 0, replicas: [] }),
  authorizePartitions(deleteRecords, ACTIONS.deleteRecords, { logStartOffset: 0 }),
  authorizePartitions(eraseKeys, ACTIONS.deleteRecords, { items: [] }),
  authorizeRequest(describeErasure, ACTIONS.deleteRecords, ({ topicId }) => ({ topicId })),
  authorizeRequest(findErasures, ACTIONS.describeTopic, ({ topicId }) => ({ topicId })),
  authorizeRequest(describeCorruptRanges, ACTIONS.describeTopic, ({ topicId }) => ({ topicId })),
  authorizeRequest(acceptRecordLoss, ACTIONS.deleteRecords, ({ topicId }) => ({ topicId })),
  policy(measureLag, ACTIONS.describeTopic, async ({ body, check, serve }) => {
    const { allowed, merge } = authorizeEntriesByTopic(check, body.positions)
    const served = await serve({ ...body, positions: allowed })
    return { body: { lags: merge(served.body.lags, () => null) } }
  }),
]

/** Producers, queue workers and readers of keys need these configs, so they are visible without `describe-configs`. */
const CLIENT_CONFIGS: readonly string[] = [...PRODUCER_CONFIGS, WAIT_FOR_QUEUES, KEY_INDEX]

const TOPIC_POLICIES: readonly Policy[] = [
  policy(clusterMetadata, ACTIONS.describeTopic, async ({ body, check, permissions, serve }) => {
    const served = (await serve()).body
    const listed = served.topics.filter(({ name }) => body.topics !== null || permissions.mayDescribe(name))
    const topics = listed.map((topic) => {
      const { name, configs } = topic
      if (!permissions.maySeeLeaders(name))
        return { error: check(name), name, topicId: null, configs: [], partitions: [] }
      if (permissions.may('describe-configs', 'topic', name)) return topic
      return {
        ...topic,
        configs: configs.filter((config) => CLIENT_CONFIGS.includes(config.name)),
      }
    })
    const hidesTopics = listed.length < served.topics.length && permissions.may('describe', 'cluster')
    return { body: { ...served, topics, hidesTopics } }
  }),
  authorizeRequest(createTopic, ACTIONS.createTopic, ({ name }) => name),
  authorizeRequest(deleteTopic, ACTIONS.deleteTopic, ({ name }) => name),
  authorizeRequest(createPartitions, ACTIONS.alterTopic, ({ topic }) => topic),
  authorizeRequest(describeConfigs, ACTIONS.describeConfigs, (request) => request),
  authorizeRequest(alterConfigs, ACTIONS.alterConfigs, (request) => request),
]

const GROUP_POLICIES: readonly Policy[] = [
  authorizeRequest(findCoordinator, ACTIONS.findCoordinator, ({ groupId }) => groupId),
  policy(groupHeartbeat, ACTIONS.consumeInGroup, ({ body, check, permissions, serve }) => {
    throwIfDenied(check(body.groupId))
    // A member without read permission would take partitions away from members that can consume them.
    for (const topic of body.topics) throwIfDenied(permissions.check('read', 'topic', topic))
    return serve()
  }),
  authorizeRequest(leaveGroup, ACTIONS.consumeInGroup, ({ groupId }) => groupId),
  authorizeRequest(deleteGroup, ACTIONS.deleteGroup, ({ groupId }) => groupId),
  policy(commitPositions, ACTIONS.consumeInGroup, async ({ body, check, permissions, serve }) => {
    throwIfDenied(check(body.groupId))
    if (body.transaction !== null)
      throwIfDenied(ACTIONS.writeTransaction.check(permissions, body.transaction.transactionalId))
    const { allowed, merge } = authorizeEntriesByTopic(
      (topic) => ACTIONS.readTopic.check(permissions, topic),
      body.positions,
    )
    const served = await serve({ ...body, positions: allowed })
    return { body: { positions: merge(served.body.positions, (error) => ({ error })) } }
  }),
  policy(fetchPositions, ACTIONS.fetchOffsets, async ({ body, check, permissions, serve }) => {
    throwIfDenied(check(body.groupId))
    const { positions, ...rest } = (await serve()).body
    // Fail instead of filtering: a member would treat a hidden offset as missing, and reset it.
    if (body.topics !== null)
      for (const { topicId } of positions) throwIfDenied(permissions.checkById('describe', topicId))
    return { body: { ...rest, positions: positions.filter(({ topic }) => permissions.mayDescribe(topic)) } }
  }),
  policy(awaitOffsets, ACTIONS.describeGroup, async ({ body, check, permissions, serve }) => {
    const authorize = (): void =>
      throwIfDenied(check(body.groupId) ?? permissions.checkById('describe', body.topicId))
    authorize()
    const served = await serve()
    // Check again: an ACL may have been removed while the request was waiting.
    authorize()
    return served
  }),
  policy(listGroups, ACTIONS.anyone, async ({ permissions, serve }) => ({
    body: { groups: (await serve()).body.groups.filter(({ groupId }) => permissions.mayListGroup(groupId)) },
  })),
  policy(describeGroup, ACTIONS.describeGroup, async ({ body, check, permissions, serve }) => {
    throwIfDenied(check(body.groupId))
    const group = (await serve()).body
    const isVisible = (topic: string): boolean => permissions.mayDescribe(topic)
    const members = group.members.map((member) => ({
      ...member,
      topics: member.topics.filter(isVisible),
      assignment: member.assignment.filter(({ topic }) => isVisible(topic)),
    }))
    const positions = group.positions.filter(({ topic }) => isVisible(topic))
    const lagTrends = group.lagTrends.filter(({ topic }) => isVisible(topic))
    return { body: { ...group, members, positions, lagTrends } }
  }),
]

const TRANSACTION_POLICIES: readonly Policy[] = [
  authorizeRequest(
    findTransactionCoordinator,
    ACTIONS.findTransactionCoordinator,
    ({ transactionalId }) => transactionalId,
  ),
  authorizeRequest(initTransactions, ACTIONS.writeTransaction, ({ transactionalId }) => transactionalId),
  authorizeRequest(endTransaction, ACTIONS.writeTransaction, ({ transactionalId }) => transactionalId),
]

const HIDDEN_OBSTACLE =
  'The cause may name any topic, so it is shown only with describe-configs on the cluster.'

const CLUSTER_POLICIES: readonly Policy[] = [
  policy(describeStandbys, ACTIONS.describeCluster, async ({ check, permissions, serve }) => {
    throwIfDenied(check(undefined))
    const { body } = await serve()
    if (permissions.may('describe-configs', 'cluster')) return { body }
    const standbys = body.standbys.map((one) => ({ ...one, obstacle: one.obstacle && HIDDEN_OBSTACLE }))
    return { body: { ...body, standbys } }
  }),
  ...policiesWithoutTarget(ACTIONS.authenticate, [hello, authenticate, logIn]),
  ...policiesWithoutTarget(ACTIONS.anyone, [createToken, describePermissions]),
  ...policiesWithoutTarget(ACTIONS.describeCluster, [
    describeQuorum,
    listPartitionReassignments,
    describeReplicationFactor,
    surveyBroker,
    surveyProblems,
  ]),
  ...policiesWithoutTarget(ACTIONS.describeCluster, [describeUsers, describeAcls]),
  ...policiesWithoutTarget(ACTIONS.alterCluster, [
    electLeaders,
    planUncleanElections,
    electUncleanLeaders,
    changeReplicaRole,
    alterPartitionReassignments,
    alterReplicationFactor,
  ]),
  ...policiesWithoutTarget(ACTIONS.alterCluster, [
    addVoter,
    removeVoter,
    transferController,
    finalizeUpgrade,
  ]),
  ...policiesWithoutTarget(ACTIONS.alterCluster, [
    cordonBroker,
    unregisterBroker,
    changeStandby,
    moveCluster,
    alterUser,
    createAcls,
    deleteAcls,
  ]),
  ...policiesWithoutTarget(ACTIONS.describeQuotas, [describeQuotas]),
  ...policiesWithoutTarget(ACTIONS.alterQuotas, [alterQuotas]),
  ...policiesWithoutTarget(ACTIONS.readMetadataLog, [readMetadataLog, listGroupConfigs, describeCopy]),
]

const STATS_POLICIES: readonly Policy[] = [
  policy(surveyTopics, ACTIONS.anyone, async ({ permissions, serve }) => {
    const { body } = await serve()
    return {
      body: { ...body, topics: body.topics?.filter(({ name }) => permissions.mayDescribe(name)) ?? null },
    }
  }),
  policy(surveyLogs, ACTIONS.anyone, async ({ permissions, serve }) => ({
    body: { logs: (await serve()).body.logs.filter(({ topic }) => permissions.mayDescribe(topic)) },
  })),
  authorizeRequest(surveyTraffic, ACTIONS.describeTraffic, ({ topic }) => topic),
  // Only the handler knows the topics of a history, so it checks those itself.
  authorizeRequest(surveyGroupHistory, ACTIONS.describeGroup, ({ groupId }) => groupId),
  policy(surveyLags, ACTIONS.anyone, async ({ permissions, serve }) => {
    const { body } = await serve()
    // Filter the groups again: an ACL may have been removed while consumer lag was measured.
    const groups = body.groups
      .filter(({ groupId }) => permissions.may('describe', 'group', groupId))
      .map((group) => ({
        ...group,
        topics: group.topics.filter(({ topic }) => permissions.mayDescribe(topic)),
      }))
    return { body: { ...body, groups } }
  }),
]

export const NATIVE_POLICIES: ReadonlyMap<AnyApi, Policy> = new Map(
  [
    ...RECORD_POLICIES,
    ...KEY_SCOPE_POLICIES,
    ...TOPIC_POLICIES,
    ...GROUP_POLICIES,
    ...QUEUE_POLICIES,
    ...SHARE_POLICIES,
    ...TRANSACTION_POLICIES,
    ...TRANSACTION_ADMIN_POLICIES,
    ...TIMER_POLICIES,
    ...BACKUP_POLICIES,
    ...RESTORE_POLICIES,
    ...STATS_POLICIES,
    ...CLUSTER_POLICIES,
  ].map((each) => [each.api, each]),
)

export function nativeQuotaClass(api: AnyApi): QuotaClass {
  return NATIVE_POLICIES.get(api)?.action.quota ?? 'request'
}
