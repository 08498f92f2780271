// Registers the controller's handlers. A client may send an admin request to any broker, which forwards it to the active controller.
// Since both roles serve these APIs, their policies are listed here instead of beside a handler.

import { forwardingHandler } from '../broker/native-handlers.ts'
import type { AnyApi, PeerApi } from '../formats/protocol/api.ts'
import {
  addVoter,
  changeStandby,
  cordonBroker,
  describeQuorum,
  describeStandbys,
  finalizeUpgrade,
  moveCluster,
  readMetadataLog,
  removeVoter,
  transferController,
  unregisterBroker,
} from '../formats/protocol/cluster-admin.ts'
import { alterConfigs } from '../formats/protocol/configs.ts'
import { electLeaders, electUncleanLeaders, planUncleanElections } from '../formats/protocol/elections.ts'
import {
  alterPartitionReassignments,
  alterReplicationFactor,
  changeReplicaRole,
  describeReplicationFactor,
  listPartitionReassignments,
} from '../formats/protocol/reassignments.ts'
import {
  alterQuotas,
  alterUser,
  createAcls,
  deleteAcls,
  describeAcls,
  describeQuotas,
  describeUsers,
} from '../formats/protocol/security.ts'
import { createPartitions, createTopic, deleteTopic } from '../formats/protocol/topics.ts'
import type { Handler } from '../io/net/router.ts'
import { ACTIONS } from '../security/acl/actions.ts'
import {
  type AuthorizedHandler,
  type AuthorizingRouter,
  type Policy,
  perRequest,
  policy,
  throwIfDenied,
} from '../security/acl/native-policy.ts'
import type { NativeAuthentication } from '../security/authentication/native-authentication.ts'
import { downConvert } from './metadata-batch.ts'
import type { Roles } from './node-context.ts'

const HIDDEN_OBSTACLE =
  'The cause may name any topic, so it is shown only with describe-configs on the cluster.'

/**
 * Calls `forward` with each API and its policy, the ACL check that runs before the handler. `perRequest` allows or denies the whole request
 * by one action. Its second argument picks the target from the request, and the target is the cluster without one.
 */
function listForwardedApis(forward: <A extends AnyApi>(api: A, policy: Policy<NoInfer<A>>) => void): void {
  forward(
    createTopic,
    perRequest(ACTIONS.createTopic, ({ name }) => name),
  )
  forward(
    deleteTopic,
    perRequest(ACTIONS.deleteTopic, ({ name }) => name),
  )
  forward(
    createPartitions,
    perRequest(ACTIONS.alterTopic, ({ topic }) => topic),
  )
  forward(
    alterConfigs,
    perRequest(ACTIONS.alterConfigs, (request) => request),
  )
  forward(describeQuotas, perRequest(ACTIONS.describeQuotas))
  forward(alterQuotas, perRequest(ACTIONS.alterQuotas))
  forward(readMetadataLog, perRequest(ACTIONS.readMetadataLog))
  forward(describeQuorum, perRequest(ACTIONS.describeCluster))
  forward(listPartitionReassignments, perRequest(ACTIONS.describeCluster))
  forward(describeReplicationFactor, perRequest(ACTIONS.describeCluster))
  forward(describeUsers, perRequest(ACTIONS.describeCluster))
  forward(describeAcls, perRequest(ACTIONS.describeCluster))
  forward(electLeaders, perRequest(ACTIONS.alterCluster))
  forward(planUncleanElections, perRequest(ACTIONS.alterCluster))
  forward(electUncleanLeaders, perRequest(ACTIONS.alterCluster))
  forward(changeReplicaRole, perRequest(ACTIONS.alterCluster))
  forward(alterPartitionReassignments, perRequest(ACTIONS.alterCluster))
  forward(alterReplicationFactor, perRequest(ACTIONS.alterCluster))
  forward(addVoter, perRequest(ACTIONS.alterCluster))
  forward(removeVoter, perRequest(ACTIONS.alterCluster))
  forward(transferController, perRequest(ACTIONS.alterCluster))
  forward(finalizeUpgrade, perRequest(ACTIONS.alterCluster))
  forward(cordonBroker, perRequest(ACTIONS.alterCluster))
  forward(unregisterBroker, perRequest(ACTIONS.alterCluster))
  forward(changeStandby, perRequest(ACTIONS.alterCluster))
  forward(moveCluster, perRequest(ACTIONS.alterCluster))
  forward(alterUser, perRequest(ACTIONS.alterCluster))
  forward(createAcls, perRequest(ACTIONS.alterCluster))
  forward(deleteAcls, perRequest(ACTIONS.alterCluster))
  forward(
    describeStandbys,
    policy(ACTIONS.describeCluster, async ({ check, permissions, serve }) => {
      throwIfDenied(check(undefined))
      const { body } = await serve()
      if (permissions.may('describe-configs', 'cluster')) return { body }
      // An obstacle is the text that says what keeps a standby from storing its next consistent point.
      const standbys = body.standbys.map((one) => ({ ...one, obstacle: one.obstacle && HIDDEN_OBSTACLE }))
      return { body: { ...body, standbys } }
    }),
  )
}

/** On a node with both roles, clients get the broker's handler, which forwards, and other nodes get the controller's. */
export function addControllerRequests(
  router: AuthorizingRouter,
  { broker, controller }: Roles,
  authentication: NativeAuthentication,
): void {
  const ofController = new Map<AnyApi, Handler<AnyApi>>()
  controller?.addHandlers({
    handle: (api, handler) => void ofController.set(api, handler as Handler<AnyApi>),
  })
  listForwardedApis((api: AnyApi, policy: Policy<AnyApi>) => {
    const forClients = broker === null ? ofController.get(api)! : forwardingHandler(api, broker)
    const forPeers = ofController.get(api) ?? forClients
    ofController.delete(api)
    // Only the connection of another node has an `identity`.
    const serve: AuthorizedHandler<AnyApi> = (call, permissions) =>
      (call.connection.identity === null ? forClients : forPeers)(call, permissions)
    // `downConvert` rewrites the metadata records in the format that the client's version can decode.
    if (api === readMetadataLog)
      router.handle(api, policy, async (call, permissions) =>
        downConvert(call.apiVersion, (await serve(call, permissions))!),
      )
    else if (api === alterUser)
      router.handle(api, policy, (call, permissions) =>
        // If the change revokes the caller's own login, this keeps the connection open until the response is sent.
        authentication.whileChangingUsers(call.connection, () => serve(call, permissions)),
      )
    else router.handle(api, policy, serve)
  })
  // The router asserts that only other nodes may call the rest.
  for (const [api, handler] of ofController) router.handle(api as PeerApi, handler)
}
