// The operations that each native API needs: those of its sibling in Kafka. An API without a row is refused (SEC-29).

import { concatBytes } from '../../base/bytes.ts'
import type { AnyApi } from '../../protocol/api.ts'
import { cordonBroker, unregisterBroker } from '../../protocol/broker-removal.ts'
import { clusterMetadata } from '../../protocol/cluster-metadata.ts'
import { alterConfigs, describeConfigs } from '../../protocol/configs.ts'
import { deleteRecords } from '../../protocol/delete-records.ts'
import { describeReplicas } from '../../protocol/describe-replicas.ts'
import { electLeaders } from '../../protocol/elect-leaders.ts'
import type { WireError } from '../../protocol/error-schema.ts'
import { fetch, read } from '../../protocol/fetch.ts'
import { deleteGroup, describeGroup, listGroups } from '../../protocol/groups/group-admin.ts'
import { measureLag } from '../../protocol/groups/measure-lag.ts'
import { findCoordinator, groupHeartbeat, leaveGroup } from '../../protocol/groups/membership.ts'
import { commitPositions, fetchPositions } from '../../protocol/groups/positions.ts'
import { authenticate, hello } from '../../protocol/hello.ts'
import { listOffsets } from '../../protocol/list-offsets.ts'
import { readMetadataLog } from '../../protocol/metadata-log.ts'
import { initProducerId, produce } from '../../protocol/produce.ts'
import { addVoter, describeQuorum, removeVoter, transferController } from '../../protocol/quorum-admin.ts'
import { alterPartitionReassignments, listPartitionReassignments } from '../../protocol/reassign.ts'
import { changeReplicaRole } from '../../protocol/replica-role.ts'
import {
  alterQuotas,
  alterUser,
  createAcls,
  deleteAcls,
  describeAcls,
  describeQuotas,
  describeUsers,
} from '../../protocol/security/access-admin.ts'
import { createToken, logIn } from '../../protocol/security/login.ts'
import { describePermissions } from '../../protocol/security/permissions.ts'
import { surveyBroker, surveyLags, surveyLogs, surveyTopics } from '../../protocol/surveys/surveys.ts'
import { createPartitions, createTopic, deleteTopic } from '../../protocol/topics.ts'
import {
  type Check,
  onCluster,
  onPartitions,
  partedByTopic,
  type Row,
  row,
  throwIf,
  whole,
} from './native-rows.ts'

/** A partition of a fetch. It stays in its session and waits, so the broker asks before each look at the log (SEC-28). */
export interface GuardedPosition {
  readonly refusal?: () => WireError | null
}

/** A survey of lags. Its totals and verdicts cannot be filtered afterwards, so the handler measures only what the caller may see. */
export interface GuardedSurvey {
  readonly mayDescribe?: (resource: 'topic' | 'group', name: string) => boolean
}

/** Clients need these settings to write, so `describe` shows them. */
const PUBLIC_SETTINGS: readonly string[] = ['max.message.bytes', 'cleanup.policy']

/** These tell or change only who the caller is. */
const OPEN: readonly AnyApi[] = [hello, authenticate, logIn, createToken, describePermissions]

const RECORDS: readonly Row[] = [
  row(produce, async ({ body, payload, rights, serve }) => {
    const { refusals, allowed, merge } = partedByTopic(rights, 'write', body.partitions)
    if (allowed.length === refusals.length) return await serve()
    let end = 0
    const batches = body.partitions.flatMap(({ batchesBytes }, i) => {
      end += batchesBytes
      return refusals[i] === null ? [payload.subarray(end - batchesBytes, end)] : []
    })
    const served = await serve({ ...body, partitions: allowed }, concatBytes(batches))
    const blank = { baseOffset: 0, leaderEpoch: 0, logStartOffset: 0, replicas: [], producerEvicted: false }
    return { body: { partitions: merge(served.body.partitions, (error) => ({ ...blank, error })) } }
  }),
  whole(initProducerId, (rights) => rights.refusalOfProducerId()),
  row(fetch, ({ body, rights, serve }) => {
    const partitions = body.partitions.map((asked): typeof asked & GuardedPosition => ({
      ...asked,
      refusal: () => rights.refusalById('read', asked.topicId),
    }))
    return serve({ ...body, partitions })
  }),
  row(read, async ({ body, rights, serve }) => {
    throwIf(rights.refusalById('read', body.topicId))
    const served = await serve()
    // It may have waited for the records of a token.
    throwIf(rights.refusalById('read', body.topicId))
    return served
  }),
  onPartitions(listOffsets, 'describe', {
    offset: null,
    leaderEpoch: 0,
    logStartOffset: 0,
    highWatermark: 0,
    logEndOffset: 0,
  }),
  onPartitions(describeReplicas, 'describe', { leaderEpoch: 0, replicas: [] }),
  onPartitions(deleteRecords, 'delete', { logStartOffset: 0 }),
  row(measureLag, async ({ body, rights, serve }) => {
    const { allowed, merge } = partedByTopic(rights, 'describe', body.positions)
    const served = await serve({ ...body, positions: allowed })
    return { body: { lags: merge(served.body.lags, () => null) } }
  }),
]

const TOPICS: readonly Row[] = [
  row(clusterMetadata, async ({ body, rights, serve }) => {
    const served = (await serve()).body
    const listed = served.topics.filter(
      ({ name }) => body.topics !== null || rights.may('describe', 'topic', name),
    )
    const topics = listed.map((topic) => {
      const { name, configs } = topic
      if (!rights.mayKnowLeaders(name))
        return {
          error: rights.refusal('describe', 'topic', name),
          name,
          topicId: null,
          configs: [],
          partitions: [],
        }
      if (rights.may('describe-configs', 'topic', name)) return topic
      return { ...topic, configs: configs.filter((config) => PUBLIC_SETTINGS.includes(config.name)) }
    })
    const hidesTopics = listed.length < served.topics.length && rights.may('describe', 'cluster')
    return { body: { ...served, topics, hidesTopics } }
  }),
  whole(createTopic, (rights, { name }) => rights.refusal('create', 'topic', name)),
  whole(deleteTopic, (rights, { name }) => rights.topicDeletionRefusal(name)),
  whole(createPartitions, (rights, { topic }) => rights.refusal('alter', 'topic', topic)),
  whole(describeConfigs, (rights, { resource, name }) =>
    resource === 'topic'
      ? rights.refusal('describe-configs', 'topic', name)
      : rights.refusal('describe-configs', 'cluster'),
  ),
  whole(alterConfigs, (rights, { resource, name }) =>
    resource === 'topic'
      ? rights.refusal('alter-configs', 'topic', name)
      : rights.refusal('alter-configs', 'cluster'),
  ),
]

const GROUPS: readonly Row[] = [
  whole(findCoordinator, (rights, { groupId }) => rights.refusal('describe', 'group', groupId)),
  row(groupHeartbeat, ({ body, rights, serve }) => {
    throwIf(rights.refusal('read', 'group', body.groupId))
    // A member that cannot read would take partitions from those that can.
    for (const topic of body.topics) throwIf(rights.refusal('read', 'topic', topic))
    return serve()
  }),
  whole(leaveGroup, (rights, { groupId }) => rights.refusal('read', 'group', groupId)),
  whole(deleteGroup, (rights, { groupId }) => rights.refusal('delete', 'group', groupId)),
  row(commitPositions, async ({ body, rights, serve }) => {
    throwIf(rights.refusal('read', 'group', body.groupId))
    const { allowed, merge } = partedByTopic(rights, 'read', body.positions)
    const served = await serve({ ...body, positions: allowed })
    return { body: { positions: merge(served.body.positions, (error) => ({ error })) } }
  }),
  row(fetchPositions, async ({ body, rights, serve }) => {
    throwIf(rights.refusal('describe', 'group', body.groupId))
    const { positions } = (await serve()).body
    // A member would take a hidden position for a missing one, and start anew.
    if (body.topics !== null)
      for (const { topicId } of positions) throwIf(rights.refusalById('describe', topicId))
    return { body: { positions: positions.filter(({ topic }) => rights.may('describe', 'topic', topic)) } }
  }),
  row(listGroups, async ({ rights, serve }) => ({
    body: { groups: (await serve()).body.groups.filter(({ groupId }) => rights.mayListGroup(groupId)) },
  })),
  row(describeGroup, async ({ body, rights, serve }) => {
    throwIf(rights.refusal('describe', 'group', body.groupId))
    const group = (await serve()).body
    const isShown = (topic: string): boolean => rights.may('describe', 'topic', topic)
    const members = group.members.map((member) => ({
      ...member,
      topics: member.topics.filter(isShown),
      assignment: member.assignment.filter(({ topic }) => isShown(topic)),
    }))
    const positions = group.positions.filter(({ topic }) => isShown(topic))
    const lagTrends = group.lagTrends.filter(({ topic }) => isShown(topic))
    return { body: { ...group, members, positions, lagTrends } }
  }),
]

const CLUSTER: readonly Row[] = [
  ...onCluster('describe', [describeQuorum, listPartitionReassignments]),
  ...onCluster('alter', [electLeaders, changeReplicaRole, alterPartitionReassignments]),
  ...onCluster('alter', [addVoter, removeVoter, transferController, cordonBroker, unregisterBroker]),
  ...onCluster('describe', [describeUsers, describeAcls]),
  ...onCluster('alter', [alterUser, createAcls, deleteAcls]),
  ...onCluster('describe-configs', [describeQuotas]),
  ...onCluster('alter-configs', [alterQuotas]),
  // The log names every topic, rule and setting.
  whole(
    readMetadataLog,
    (rights) => rights.refusal('describe', 'cluster') ?? rights.refusal('describe-configs', 'cluster'),
  ),
]

const SURVEYS: readonly Row[] = [
  ...onCluster('describe', [surveyBroker]),
  row(surveyTopics, async ({ rights, serve }) => {
    const { body } = await serve()
    return {
      body: {
        ...body,
        topics: body.topics?.filter(({ name }) => rights.may('describe', 'topic', name)) ?? null,
      },
    }
  }),
  row(surveyLogs, async ({ rights, serve }) => ({
    body: { logs: (await serve()).body.logs.filter(({ topic }) => rights.may('describe', 'topic', topic)) },
  })),
  row(surveyLags, async ({ rights, serve }) => {
    const survey: GuardedSurvey = { mayDescribe: (resource, name) => rights.may('describe', resource, name) }
    const { body } = await serve(survey)
    // An ACL may have been removed during the measurement.
    const groups = body.groups
      .filter(({ groupId }) => rights.may('describe', 'group', groupId))
      .map((group) => ({
        ...group,
        topics: group.topics.filter(({ topic }) => rights.may('describe', 'topic', topic)),
      }))
    return { body: { ...body, groups } }
  }),
]

export const NATIVE_TABLE: ReadonlyMap<AnyApi, Check<AnyApi>> = new Map([
  ...OPEN.map((api) => whole(api, () => null)),
  ...RECORDS,
  ...TOPICS,
  ...GROUPS,
  ...SURVEYS,
  ...CLUSTER,
])
