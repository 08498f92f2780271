// The table of actions. An action is a kind of client operation, with the permission that it requires (the same as in Apache Kafka) and its
// quota class. A native API and its Kafka counterpart share one action, so they cannot drift apart.
//
// The quota class says how a client that is over its quota is throttled. `request` is the ordinary class, and `produce`, `fetch` and `read`
// are also charged by bytes. `priority` is delayed only briefly and never rejected, and `exempt` is never delayed.
import type { Operation } from '../../core/security/operations.ts'
import type { WireError } from '../../formats/protocol/api.ts'
import type { QuotaClass } from '../../io/net/router.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Permissions } from './permissions.ts'

export interface Action<Target = void> {
  readonly quota: QuotaClass
  readonly check: (permissions: Permissions, target: Target) => WireError | null
}

export type TopicRef = string | { readonly topicId: TopicId }

/** What a config request names. The configs of brokers belong to the cluster. */
export interface ConfigResource {
  readonly resource: 'topic' | 'group' | 'broker'
  readonly name: string
}

/** Returns null if the caller has the API's required permission on the target, else the error. */
export type PermissionCheck<Target = TopicRef> = (target: Target) => WireError | null

export const ACTIONS = {
  authenticate: unrestrictedAction('exempt'),
  apiVersions: unrestrictedAction('priority'),
  /** For APIs that concern only the caller, or whose response is filtered down to what the caller may describe. */
  anyone: unrestrictedAction('request'),

  initProducerId: actionWithCheck((permissions) => permissions.checkInitProducerId()),
  produce: topicAction('write', 'produce'),
  fetch: topicAction('read', 'fetch'),
  pointRead: topicAction('read', 'read'),
  readTopic: topicAction('read'),
  describeTopic: topicAction('describe'),
  /** `describeTopic`, or a `topic-key` scope. Only the native protocol can name keys, so Kafka's APIs do not use it. */
  describeOffsets: actionWithCheck<{ readonly topicId: TopicId }>((permissions, { topicId }) =>
    permissions.checkOffsetsById(topicId),
  ),
  createTopic: topicAction('create'),
  prepareTimers: topicAction('write'),
  alterTopic: topicAction('alter'),
  deleteRecords: topicAction('delete'),
  deleteTopic: actionWithCheck<TopicRef>((permissions, topic) =>
    typeof topic === 'string'
      ? permissions.checkDeleteTopic(topic)
      : permissions.checkDeleteTopicById(topic.topicId),
  ),
  describeTraffic: topicOrClusterAction('describe'),
  describeConfigs: configAction('describe-configs'),
  alterConfigs: configAction('alter-configs'),

  findCoordinator: groupAction('describe', 'priority'),
  fetchOffsets: groupAction('describe', 'priority'),
  consumeInGroup: groupAction('read', 'priority'),
  describeGroup: groupAction('describe'),
  deleteGroup: groupAction('delete'),

  findTransactionCoordinator: transactionAction('describe', 'priority'),
  /** Has priority, because a delayed commit holds back the readers of every partition in the transaction. */
  writeTransaction: transactionAction('write', 'priority'),
  describeTransaction: transactionAction('describe'),

  describeCluster: clusterAction('describe'),
  alterCluster: clusterAction('alter'),
  listConfigResources: clusterAction('describe-configs'),
  describeQuotas: clusterAction('describe-configs'),
  alterQuotas: clusterAction('alter-configs', 'priority'),
  /** Needs both `describe` and `describe-configs` on the cluster, as the metadata log reveals every topic, ACL and config. */
  readMetadataLog: actionWithCheck(
    (permissions) =>
      permissions.check('describe', 'cluster') ?? permissions.check('describe-configs', 'cluster'),
  ),
} as const

function actionWithCheck<Target = void>(check: Action<Target>['check']): Action<Target> {
  return { quota: 'request', check }
}

function unrestrictedAction(quota: QuotaClass): Action {
  return { quota, check: () => null }
}

function topicAction(operation: Operation, quota: QuotaClass = 'request'): Action<TopicRef> {
  return {
    quota,
    check: (permissions, topic) =>
      typeof topic === 'string'
        ? permissions.check(operation, 'topic', topic)
        : permissions.checkById(operation, topic.topicId),
  }
}

function groupAction(operation: Operation, quota: QuotaClass = 'request'): Action<string> {
  return { quota, check: (permissions, groupId) => permissions.check(operation, 'group', groupId) }
}

function transactionAction(operation: Operation, quota: QuotaClass = 'request'): Action<string> {
  return { quota, check: (permissions, id) => permissions.check(operation, 'transactional-id', id) }
}

function clusterAction(operation: Operation, quota: QuotaClass = 'request'): Action {
  return { quota, check: (permissions) => permissions.check(operation, 'cluster') }
}

function configAction(operation: Operation): Action<ConfigResource> {
  return actionWithCheck((permissions, { resource, name }) =>
    resource === 'broker'
      ? permissions.check(operation, 'cluster')
      : permissions.check(operation, resource, name),
  )
}

/** The target is a topic name, or null for the cluster. */
function topicOrClusterAction(operation: Operation): Action<string | null> {
  return actionWithCheck((permissions, topic) =>
    topic === null ? permissions.check(operation, 'cluster') : permissions.check(operation, 'topic', topic),
  )
}

/** As in Kafka, this needs `read` on the group and the topic. The broker checks again after a wait, as an ACL may be gone by then. */
export function checkShareFetch(
  permissions: Permissions,
  groupId: string,
  topicId: TopicId,
): WireError | null {
  return ACTIONS.consumeInGroup.check(permissions, groupId) ?? ACTIONS.fetch.check(permissions, { topicId })
}
