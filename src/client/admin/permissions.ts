import type { RequestOf } from '../../formats/protocol/api.ts'
import { describePermissions } from '../../formats/protocol/security.ts'
import type { AclOperation, AclResource } from '../../model/acls.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import { PERMISSION_QUERY_RESOURCES_MAX } from '../../model/limits.ts'
import { checkExistingTopicName } from '../../model/topic-name.ts'
import { checkTransactionalId } from '../../model/transactions.ts'
import { ANY_BROKER, type Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { requireObject, showValue } from '../common/options.ts'
import { startCall, type TimeoutOptions } from './admin-call.ts'

/** The options of `admin.permissions`. */
export interface PermissionsOptions extends TimeoutOptions {
  /** The topics to check, at most 1,000. They need not exist. */
  readonly topics?: readonly string[]
  /** The groups to check, at most 1,000. They need not exist. */
  readonly groups?: readonly string[]
  /** The transactional ids to check, at most 1,000. They need not exist. */
  readonly transactionalIds?: readonly string[]
}

/** The operations that this client may perform. `all` is expanded into single operations. */
export interface Permissions {
  /** Who this client is to the brokers; `User:ANONYMOUS` for an unauthenticated client. */
  readonly principal: string
  /** Whether ACLs or token scopes restrict this client. If not, it may do everything. */
  readonly isEnforced: boolean
  /** Whether the broker enforces ACLs. Super users are always exempt. */
  readonly isAuthorizerOn: boolean
  /** The allowed operations on the cluster. */
  readonly cluster: readonly AclOperation[]
  /** Whether this client may create at least some topics. */
  readonly mayCreateTopics: boolean
  /** The allowed operations on each topic that was asked for. */
  readonly topics: ReadonlyMap<string, readonly AclOperation[]>
  /** The allowed operations on each group that was asked for. */
  readonly groups: ReadonlyMap<string, readonly AclOperation[]>
  /** The allowed operations on each transactional id that was asked for. Absent if none was, or if the broker runs 0.6.0. */
  readonly transactionalIds?: ReadonlyMap<string, readonly AclOperation[]>
  /** Topics that the client may delete only thanks to a cluster-level ACL, which excludes `deleteRecords`. Absent if none. */
  readonly deletableThroughCluster?: readonly string[]
  /** The resource types of which this client may not describe every name, so that its lists may be incomplete. Absent if none. */
  readonly partlyHidden?: readonly AclResource[]
}

export async function fetchPermissions(
  context: ClientContext,
  options: PermissionsOptions,
): Promise<Permissions> {
  const { topics = [], groups = [], transactionalIds, ...rest } = requireObject(options, 'permissions')
  const call = startCall(context, rest, 'permissions')
  return await queryPermissions(call, {
    topics: checkedNames('topics', topics).map(checkExistingTopicName),
    groups: checkedNames('groups', groups).map(checkGroupId),
    ...(transactionalIds !== undefined && {
      transactionalIds: checkedNames('transactionalIds', transactionalIds).map(checkTransactionalId),
    }),
  })
}

export async function queryPermissions(
  call: Call,
  names: RequestOf<typeof describePermissions>,
): Promise<Permissions> {
  const {
    deletableThroughCluster,
    partlyHidden = [],
    transactionalIds,
    ...response
  } = await call.send(describePermissions, names, ANY_BROKER)
  return {
    ...response,
    ...(partlyHidden.length > 0 && { partlyHidden }),
    ...(deletableThroughCluster.length > 0 && { deletableThroughCluster }),
    topics: new Map(names.topics.map((name, i) => [name, response.topics[i] ?? []])),
    groups: new Map(names.groups.map((name, i) => [name, response.groups[i] ?? []])),
    ...(transactionalIds && {
      transactionalIds: new Map(names.transactionalIds?.map((id, i) => [id, transactionalIds[i] ?? []])),
    }),
  }
}

function checkedNames(option: string, names: unknown): readonly string[] {
  if (
    Array.isArray(names) &&
    names.length <= PERMISSION_QUERY_RESOURCES_MAX &&
    names.every((name) => typeof name === 'string')
  )
    return names
  const detail = `permissions: ${option} must be a list of at most ${PERMISSION_QUERY_RESOURCES_MAX} names, got ${showValue(names)}.`
  throw new VltavaError('INVALID_ARGUMENT', detail)
}
