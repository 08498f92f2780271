// Connects the APIs of Vltava's own protocol to the broker's request handlers: metadata, records and replication. A feature
// registers the handlers of its APIs itself.
//
// `router.handle` takes an API, its *policy* and its handler. The policy checks the ACLs for one of the `ACTIONS`, and calls the handler
// with `serve`. `perRequest` allows or denies a whole request. `perPartition` passes on only the allowed partitions, and responds for the
// others with an error and the fields of its second argument. An API without a policy is open only to other nodes.

import type { AnyApi } from '../formats/protocol/api.ts'
import { addVoter, describeQuorum, describeStandbys, removeVoter } from '../formats/protocol/cluster-admin.ts'
import { clusterMetadata } from '../formats/protocol/cluster-metadata.ts'
import { alterConfigs, describeConfigs, listGroupConfigs } from '../formats/protocol/configs.ts'
import { fetch, listOffsets, read } from '../formats/protocol/fetch.ts'
import { measureLag } from '../formats/protocol/group-admin.ts'
import { deleteRecords, describeReplicas } from '../formats/protocol/log-admin.ts'
import { describeLogEnds, measureLogs } from '../formats/protocol/peer/replica-checks.ts'
import {
  compactionProgress,
  flushNotification,
  highWatermarkNotification,
  replicaFetch,
  replicaRead,
} from '../formats/protocol/peer/replication.ts'
import { initProducerId, produce } from '../formats/protocol/produce.ts'
import { checkReplay, describePermissions, LISTED_RESOURCES } from '../formats/protocol/security.ts'
import type { Connection } from '../io/net/connection.ts'
import type { Handler } from '../io/net/router.ts'
import { partitionKey } from '../model/ids.ts'
import { ACTIONS } from '../security/acl/actions.ts'
import type { Authorizer } from '../security/acl/authorizer.ts'
import { isTrustedLetter } from '../security/acl/dead-letter-trust.ts'
import {
  type AuthorizedHandler,
  type AuthorizingRouter,
  authorizeEntriesByTopic,
  perPartition,
  perRequest,
  policy,
} from '../security/acl/native-policy.ts'
import type { BrokerNode } from './broker-node.ts'
import { fetchPolicy } from './fetch/consumer-fetch.ts'
import { PointRead, readPolicy } from './fetch/point-read.ts'
import { checkDeadLetterConfig } from './groups/dead-letter-config.ts'
import {
  ClientAddresses,
  describeCluster,
  metadataPolicy,
  StaleMetadataGate,
} from './requests/cluster-metadata.ts'
import { groupConfigsPage } from './requests/describe-configs.ts'
import {
  handleDescribeLogEnds,
  handleDescribeReplicas,
  handleMeasureLogs,
} from './requests/describe-replicas.ts'
import { producePolicy } from './requests/produce-handler.ts'
import { handleRepairRead } from './upkeep/replica-repairer.ts'

export function addNativeHandlers(router: AuthorizingRouter, broker: BrokerNode): void {
  for (const feature of broker.features) feature.addHandlers?.(router)
  addClusterHandlers(router, broker)
  addRecordHandlers(router, broker)
  addReplicationHandlers(router, broker)
}

/**
 * Metadata, configs and the requests that are forwarded to the active controller. `ClientAddresses` rewrites the URLs in a response for the
 * listener that the client used. While this broker is cut off from the controller, `StaleMetadataGate` refuses some metadata requests, so
 * that clients ask other brokers.
 */
function addClusterHandlers(router: AuthorizingRouter, broker: BrokerNode): void {
  const addressesFor = (connection: Connection): ClientAddresses =>
    new ClientAddresses(broker.context, connection)
  const staleMetadataGate = new StaleMetadataGate(broker.environment.clock, broker.lease)
  router.handle(clusterMetadata, metadataPolicy, ({ connection, body }) => {
    broker.requireMetadata()
    if (connection.identity === null) broker.metadataNotifier.subscribe(connection)
    staleMetadataGate.check(connection, body, broker.image)
    const images = { applied: broker.image, newest: broker.newestImage }
    const metadata = describeCluster(images, body, broker.controllerId)
    return { body: addressesFor(connection).inMetadata(metadata) }
  })
  router.handle(describePermissions, perRequest(ACTIONS.anyone), permissionsHandler(broker.guard.authorizer))
  router.handle(listGroupConfigs, perRequest(ACTIONS.readMetadataLog), ({ body }) => {
    broker.requireMetadata()
    return { body: groupConfigsPage(broker.image, body.after) }
  })
  router.handle(
    checkReplay,
    perRequest(ACTIONS.readTopic, ({ deadLetterTopic }) => deadLetterTopic),
    ({ body }) => ({
      body: { isTrusted: isTrustedLetter(broker.guard.authorizer, body) },
    }),
  )
  router.handle(
    describeConfigs,
    perRequest(ACTIONS.describeConfigs, (request) => request),
    ({ body }) => ({ body: broker.describeConfigs(body) }),
  )
}

/** Writes, reads and deletes records. A point read is a single read of one partition, without a consumer. */
function addRecordHandlers(router: AuthorizingRouter, broker: BrokerNode): void {
  const { context, registry, lagMeter } = broker
  router.handle(produce, producePolicy, async ({ body, payload, connection }, permissions) => ({
    body: await broker.produce.handle(body, payload, permissions, connection.login.principal),
  }))
  router.handle(initProducerId, perRequest(ACTIONS.initProducerId), async () => ({
    body: await broker.producerIds.handle(),
  }))
  router.handle(fetch, fetchPolicy, ({ body, connection, response }, permissions) =>
    broker.fetch.handle(body, permissions, connection, response),
  )
  const pointRead = new PointRead(context, broker.responseBudget, broker.fetch.filteredReads)
  router.handle(read, readPolicy, ({ body, connection, response }) =>
    pointRead.handle(body, connection, response),
  )
  router.handle(
    measureLag,
    policy(ACTIONS.describeTopic, async ({ body, check, serve }) => {
      const { allowed, merge } = authorizeEntriesByTopic(check, body.positions)
      const served = await serve({ ...body, positions: allowed })
      return { body: { lags: merge(served.body.lags, () => null) } }
    }),
    async ({ body }) => ({ body: { lags: await lagMeter.measure(body) } }),
  )
  router.handle(
    listOffsets,
    perPartition(ACTIONS.describeOffsets, {
      offset: null,
      leaderEpoch: 0,
      logStartOffset: 0,
      highWatermark: 0,
      logEndOffset: 0,
    }),
    async ({ body }) => ({ body: await broker.listOffsets.handle(body) }),
  )
  router.handle(
    describeReplicas,
    perPartition(ACTIONS.describeOffsets, { leaderEpoch: 0, replicas: [] }),
    async ({ body }) => ({
      body: await handleDescribeReplicas(registry, body),
    }),
  )
  router.handle(
    deleteRecords,
    perPartition(ACTIONS.deleteRecords, { logStartOffset: 0 }),
    async ({ body }) => ({ body: await broker.deleteRecords.handle(body) }),
  )
}

function addReplicationHandlers(router: AuthorizingRouter, broker: BrokerNode): void {
  const { registry, followerFetch, responseBudget: budget, maintenance } = broker
  router.handle(replicaFetch, (call) => followerFetch.handle(call.body, call.connection, call.response))
  router.handle(replicaRead, (call) => handleRepairRead(call, registry, budget))
  router.handle(describeLogEnds, ({ body }) => ({ body: handleDescribeLogEnds(registry, body) }))
  router.handle(measureLogs, async ({ body }) => ({ body: await handleMeasureLogs(broker.context, body) }))
  router.handle(compactionProgress, ({ body }) => ({ body: maintenance.compactionPeers.handle(body) }))
  router.handle(flushNotification, ({ connection, body }) => {
    followerFetch.handleFlushNotification(body, connection.identity!.nodeId)
    return null
  })
  router.handle(highWatermarkNotification, ({ connection, body }) => {
    for (const { topicId, partition, ...update } of body.partitions) {
      const key = partitionKey(topicId, partition)
      // If this replica's log is not created yet, create it first: a commit is waiting for it.
      registry.prioritizeLogCreation(key, 'write')
      const role = registry.find(key)?.follower ?? null
      if (role !== null && role.leaderId === connection.identity!.nodeId) role.onLeaderHighWatermark(update)
    }
    return null
  })
}

function permissionsHandler(authorizer: Authorizer): Handler<typeof describePermissions> {
  return ({ connection, body }) => {
    const permissions = authorizer.permissionsFor(connection, 'native', describePermissions.name)
    return {
      body: {
        principal: connection.login.principal,
        isEnforced: authorizer.needsAuthorization(connection.login),
        isAuthorizerOn: authorizer.isOn,
        cluster: permissions.allowedOperations('cluster'),
        mayCreateTopics:
          permissions.may('create', 'cluster') || permissions.mayOnAnyResource('create', 'topic'),
        topics: body.topics.map((name) => permissions.allowedOperations('topic', name)),
        groups: body.groups.map((name) => permissions.allowedOperations('group', name)),
        transactionalIds: body.transactionalIds?.map((id) =>
          permissions.allowedOperations('transactional-id', id),
        ),
        partlyHidden: LISTED_RESOURCES.filter((resource) => !permissions.mayDescribeEvery(resource)),
        deletableThroughCluster: body.topics.filter(
          (name) => permissions.mayDeleteTopic(name) && !permissions.may('delete', 'topic', name),
        ),
      },
    }
  }
}

/** The handler of a client's request that the active controller serves. */
export function forwardingHandler(api: AnyApi, broker: BrokerNode): AuthorizedHandler<AnyApi> {
  if (api === describeStandbys) return async ({ body }) => ({ body: await broker.standby.describe(body) })
  return async ({ body, connection }, permissions) => {
    if (api === alterConfigs) await checkDeadLetterConfig(broker, body, permissions)
    const response = await broker.forward(api, body)
    const field =
      api === describeQuorum ? 'members' : api === addVoter || api === removeVoter ? 'voters' : null
    if (field === null) return { body: response }
    const addresses = new ClientAddresses(broker.context, connection)
    return { body: { ...response, [field]: addresses.inQuorum(response[field]) } }
  }
}
