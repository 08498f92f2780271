// Handles *surveys*: the requests with which the web console gets the statistics of a broker, or of many topics, logs or groups at once.
// They use the same sources as the metrics.

import { sharedWhileRunning } from '../../base/async/concurrency.ts'
import type { Clock } from '../../base/clock.ts'
import { groupBy } from '../../base/collections.ts'
import type { Process } from '../../base/process.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { groupsWithHiddenLag } from '../../broker/groups/hidden-lag.ts'
import type { GroupDescription } from '../../client/admin/group-description.ts'
import type { GroupView } from '../../core/groups/group-views.ts'
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import { minIsrLookup } from '../../core/metadata/eligible-replicas.ts'
import { intendedReplicationFactor } from '../../core/metadata/replication-factor.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import {
  PARTITION_CONDITIONS,
  STORE_PROBLEM_MAX_CHARACTERS,
  surveyBroker,
  surveyLags,
  surveyLogs,
  surveyTopics,
  surveyTraffic,
} from '../../formats/protocol/surveys.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import { isIncludedInLag, largestLag, sumOfLags } from '../../model/group-lag.ts'
import { hostedReplicasMax } from '../../model/memory-budgets.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { type AuthorizingRouter, perRequest, policy } from '../../security/acl/native-policy.ts'
import { type Permissions, UNRESTRICTED } from '../../security/acl/permissions.ts'
import { countWhere, hostedPartitions, isUnderReplicated } from './hosted-partitions.ts'
import { measureGroupLag, measureQueues, type QueueReport } from './lag-survey.ts'
import { TrafficSampler, totalTraffic } from './traffic-history.ts'

interface StatsSource {
  readonly software: string
  readonly broker: BrokerNode
  readonly directory: LogDirectory
  readonly environment: { readonly clock: Clock; readonly process: Process }
}

type TopicHealthRow = NonNullable<ResponseOf<typeof surveyTopics>['topics']>[number]
type LogStatsRow = ResponseOf<typeof surveyLogs>['logs'][number]
type GroupLagsResponse = ResponseOf<typeof surveyLags>

/** @returns the sampler behind survey-traffic, which the caller starts and stops */
export function addStatsHandlers(router: AuthorizingRouter, node: StatsSource): TrafficSampler {
  const { broker } = node
  const traffic = new TrafficSampler(broker, node.environment)
  // The argument before each handler is its ACL check. `perRequest` allows or denies the whole request. A `policy` with `ACTIONS.anyone`
  // denies nobody: it runs the handler with `serve`, and filters the response. Callers that need no authorization skip the check, and their
  // permissions are `UNRESTRICTED`.
  router.handle(
    surveyTraffic,
    perRequest(ACTIONS.describeTraffic, ({ topic }) => topic),
    ({ body }) => ({ body: traffic.survey(body.topic) }),
  )
  router.handle(surveyBroker, perRequest(ACTIONS.describeCluster), () => ({ body: brokerStats(node) }))
  router.handle(
    surveyTopics,
    policy(ACTIONS.anyone, async ({ permissions, serve }) => {
      const { body } = await serve()
      return {
        body: { ...body, topics: body.topics?.filter(({ name }) => permissions.mayDescribe(name)) ?? null },
      }
    }),
    ({ body }) => {
      broker.requireMetadata()
      const { metadataOffset, topics } = broker.image
      const isKnown = metadataOffset === body.knownOffset
      return { body: { metadataOffset, topics: isKnown ? null : [...topics.values()].map(topicHealth) } }
    },
  )
  router.handle(
    surveyLogs,
    policy(ACTIONS.anyone, async ({ permissions, serve }) => ({
      body: { logs: (await serve()).body.logs.filter(({ topic }) => permissions.mayDescribe(topic)) },
    })),
    async ({ body }) => ({ body: { logs: await logStats(broker, body) } }),
  )
  const allGroupLags = sharedWhileRunning(() => groupLags(broker, broker.groups.groupViews()))
  const allQueues = sharedWhileRunning(() => measureQueues(broker))
  router.handle(
    surveyLags,
    policy(ACTIONS.anyone, async ({ permissions, serve }) => {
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
    async ({ body }, permissions) => {
      const [lags, report] = await Promise.all([
        // Totals cannot be filtered afterwards, so only what the caller may describe is summed.
        permissions === UNRESTRICTED ? allGroupLags() : visibleGroupLags(broker, permissions),
        body.withQueues === true ? allQueues() : null,
      ])
      if (report === null) return { body: lags }
      const isTruncated = lags.isTruncated || report.isTruncated
      return { body: { ...lags, isTruncated, queues: visibleQueueLags(report, permissions) } }
    },
  )
  return traffic
}

function visibleQueueLags({ queues }: QueueReport, permissions: Permissions): GroupLagsResponse['queues'] {
  return queues
    .filter(
      ({ group, topic }) => permissions.may('describe', 'group', group) && permissions.mayDescribe(topic),
    )
    .map(({ group, topic, members, waiting, active, backoff, archiving, oldestSeconds }) => ({
      groupId: group,
      topic,
      members,
      lag: sumOfLags([waiting, active, backoff, archiving]),
      lagMs: oldestSeconds === null ? null : Math.round(oldestSeconds * 1_000),
    }))
}

function brokerStats({
  broker,
  directory,
  environment,
  software,
}: StatsSource): ResponseOf<typeof surveyBroker> {
  // Elastic file systems report 8 EiB, which exceeds the protocol's integer range.
  const safeOrNull = (bytes: number | undefined): number | null =>
    Number.isSafeInteger(bytes) ? bytes! : null
  // The broker's test of its object store. Its failure is reported, unless the cause is that the cluster does not own the store.
  const { probe } = broker.remote
  return {
    software,
    diskBytes: safeOrNull(directory.space?.totalBytes),
    roomBytes: directory.diskReport?.roomBytes,
    diskFreeBytes: safeOrNull(directory.space?.availableBytes),
    memoryBytes: environment.process.memoryBytes ?? null,
    journalBytes: directory.journal.stats.isActive ? directory.journal.stats.usedBytes : null,
    isRoomScarce: directory.isDiskSpaceLow,
    isDiskFull: directory.readOnlyReason !== null,
    offlineLogs: broker.registry.offlineLogs?.length ?? 0,
    leaders: countWhere(broker.registry.hostedPartitions, ({ leader }) => leader !== null),
    clockMs: Math.floor(environment.clock.monotonicMs()),
    ...totalTraffic(broker),
    isStopping: broker.isStopped,
    replicasMax: hostedReplicasMax(environment.process.memoryMaxBytes),
    storeProblem:
      probe.hasFailed && !probe.ownership?.refusal
        ? probe.problem?.slice(0, STORE_PROBLEM_MAX_CHARACTERS)
        : undefined,
    diskFault: broker.context.vitals.sidelined?.fault,
  }
}

function topicHealth(topic: TopicImage): TopicHealthRow {
  const { name, topicId, partitions } = topic
  const minIsrOf = minIsrLookup(topic)
  const counts = { offline: 0, underReplicated: 0, atMinimum: 0, belowMinimum: 0 }
  let worst: Pick<TopicHealthRow, 'condition' | 'worstPartition'> = {
    condition: 'healthy',
    worstPartition: 0,
  }
  for (const image of partitions) {
    let condition: TopicHealthRow['condition'] = 'offline'
    if (image.leader === null) counts.offline++
    else {
      const spare = image.isr.length - minIsrOf(image)
      const lacksReplica = isUnderReplicated(image)
      if (lacksReplica) counts.underReplicated++
      if (spare === 0) counts.atMinimum++
      if (spare < 0) counts.belowMinimum++
      condition = replicationCondition(spare, lacksReplica)
    }
    if (PARTITION_CONDITIONS.indexOf(condition) > PARTITION_CONDITIONS.indexOf(worst.condition))
      worst = { condition, worstPartition: image.partition }
  }
  const replicationFactor = partitions[0] === undefined ? 0 : intendedReplicationFactor(topic, partitions[0])
  return { name, topicId, partitions: partitions.length, replicationFactor, ...counts, ...worst }
}

function replicationCondition(spareReplicas: number, lacksReplica: boolean): TopicHealthRow['condition'] {
  if (spareReplicas < 0) return 'below minimum'
  if (!lacksReplica) return 'healthy'
  return spareReplicas === 0 ? 'at minimum' : 'under-replicated'
}

/**
 * The sizes of the logs that this broker leads or, with `everyReplica`, hosts. A survey of all topics' leaders has one row for each topic.
 */
async function logStats(
  broker: BrokerNode,
  { topic: wanted, everyReplica }: RequestOf<typeof surveyLogs>,
): Promise<readonly LogStatsRow[]> {
  const rows = new Map<string, LogStatsRow>()
  for (const { topic, image, localReplica } of hostedPartitions(broker)) {
    if (wanted !== null && topic.name !== wanted) continue
    if (localReplica.leader === null && !everyReplica) continue
    const { logStartOffset, localLogStartOffset, remoteRange, retentionStats } = localReplica.log
    // Retention may delete a segment concurrently; skip the log until the next request.
    const bytes = await retentionStats.bytesFrom(localLogStartOffset).catch(() => null)
    if (bytes === null) continue
    const partition = wanted === null && !everyReplica ? null : image.partition
    const key = `${topic.name}/${partition}`
    const sum = rows.get(key) ?? { partitions: 0, offsets: 0, bytes: 0 }
    const remoteBytes = (rows.get(key)?.remoteBytes ?? 0) + (remoteRange?.sizeBytes ?? 0)
    rows.set(key, {
      topic: topic.name,
      partition,
      partitions: sum.partitions + 1,
      offsets: sum.offsets + Math.max(0, localReplica.highWatermark - logStartOffset),
      bytes: sum.bytes + bytes,
      ...(remoteBytes > 0 && { remoteBytes }),
    })
  }
  return [...rows.values()]
}

async function visibleGroupLags(broker: BrokerNode, permissions: Permissions): Promise<GroupLagsResponse> {
  const unfiltered = new Map<string, GroupView>()
  const lags = await groupLags(broker, visibleGroups(broker.groups.groupViews(), permissions, unfiltered))
  // These groups read a topic that the caller may not describe, so their totals may be too low.
  const hiding = await groupsWithHiddenLag(
    broker.image,
    broker.lagMeter,
    lags.groups.map(({ groupId }) => unfiltered.get(groupId)!),
    (topic) => permissions.mayDescribe(topic),
  )
  return {
    ...lags,
    groups: lags.groups.map((one) => (hiding.has(one.groupId) ? { ...one, hidesTopics: true } : one)),
  }
}

/** Keeps the groups, and the topics in them, that the client may describe. `unfiltered` gets each of these groups whole. */
function* visibleGroups(
  views: Iterable<GroupView>,
  permissions: Permissions,
  unfiltered: Map<string, GroupView>,
): Iterable<GroupView> {
  const isVisible = (topic: string): boolean => permissions.mayDescribe(topic)
  for (const view of views) {
    if (!permissions.may('describe', 'group', view.groupId)) continue
    unfiltered.set(view.groupId, view)
    const members = view.members.map((member) => ({
      ...member,
      topics: member.topics.filter(isVisible),
      assignment: member.assignment.filter(({ topic }) => isVisible(topic)),
    }))
    yield {
      ...view,
      members,
      positions: view.positions.filter(({ topic }) => isVisible(topic)),
    }
  }
}

/** Measures the groups' lags. On the wire, the status `falling behind` is `catching up` with the flag `isFallingBehind`. */
async function groupLags(broker: BrokerNode, views: Iterable<GroupView>): Promise<GroupLagsResponse> {
  const { hasUnavailableGroups } = broker.groups
  const report = await measureGroupLag(broker, views)
  const groups = report.groups.map((description): GroupLagsResponse['groups'][number] => {
    const { group: groupId, kind, state, members, verdict } = description
    return {
      groupId,
      kind,
      state,
      members: members.length,
      verdict: verdict === 'falling behind' ? 'catching up' : verdict,
      topics: lagsByTopic(broker, description),
      isFallingBehind: verdict === 'falling behind',
    }
  })
  const positions = report.groups.reduce((sum, { partitions }) => sum + partitions.length, 0)
  return {
    groups,
    positions,
    isTruncated: report.isTruncated,
    ...(hasUnavailableGroups && { hasUnavailableGroups }),
  }
}

function lagsByTopic(
  { image }: BrokerNode,
  { kind, partitions }: GroupDescription,
): GroupLagsResponse['groups'][number]['topics'] {
  const included = partitions.filter((each) => !each.isFormerTopic && isIncludedInLag(kind, each))
  return [...groupBy(included, ({ topic }) => topic)].map(([topic, counted]) => {
    const seconds = largestLag(counted.map(({ lagSeconds }) => lagSeconds))
    const topicId = image.topicIds.get(topic)
    const [stalledBy = null] = counted
      .flatMap(({ verdict, blockedBy, partition }) =>
        verdict === 'stalled' && blockedBy !== null && topicId !== undefined
          ? [{ ...blockedBy, topicId, partition }]
          : [],
      )
      .sort((a, b) => b.ageMs - a.ageMs)
    return {
      topic,
      lag: sumOfLags(counted.map(({ lag }) => lag)),
      lagMs: seconds === null ? null : Math.round(seconds * 1_000),
      stalledBy,
    }
  })
}
