// Asks a broker what this client may do.
import { OPERATIONS_OF } from '../../access/operations.ts'
import type { AclOperation } from '../../model/acls.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import { PERMISSION_NAMES_MAX } from '../../model/limits.ts'
import { ANONYMOUS_PRINCIPAL } from '../../model/login.ts'
import { checkExistingTopicName } from '../../model/topic-name.ts'
import { describePermissions } from '../../protocol/security/permissions.ts'
import type { ClusterCalls } from '../cluster/cluster-calls.ts'
import { objectGiven, showValue } from '../common/options.ts'
import { resolveTimeoutMs, type TimeoutOptions } from './admin-options.ts'

export interface PermissionsOptions extends TimeoutOptions {
  /** At most 1,000 names each. They need not exist. */
  readonly topics?: readonly string[]
  readonly groups?: readonly string[]
}

/** Allowed operations; `all` is spelled out. */
export interface Permissions {
  /** `User:ANONYMOUS` without a login. */
  readonly principal: string
  /** Whether rules or the scopes of a token bind this client. If not, it may do everything. */
  readonly isEnforced: boolean
  /** Whether the broker applies rules. Super users are free of them either way. */
  readonly isAuthorizerOn: boolean
  readonly cluster: readonly AclOperation[]
  /** Whether it may create a topic of some name. */
  readonly mayCreateTopics: boolean
  readonly topics: ReadonlyMap<string, readonly AclOperation[]>
  readonly groups: ReadonlyMap<string, readonly AclOperation[]>
  /** The topics that it may delete only through `delete` on the cluster, which does not allow `deleteRecords`. Absent if none. */
  readonly deletableThroughCluster?: readonly string[]
}

export async function permissionsOf(calls: ClusterCalls, options: PermissionsOptions): Promise<Permissions> {
  const { topics = [], groups = [], ...rest } = objectGiven(options, 'permissions')
  const deadlineMs = calls.deadlineMs(resolveTimeoutMs(rest, 'permissions'))
  const names = {
    topics: checkedNames('topics', topics).map(checkExistingTopicName),
    groups: checkedNames('groups', groups).map(checkGroupId),
  }
  const { deletableThroughCluster, ...answer } = await calls.ask(async (connection, timeoutMs) => {
    if (connection.knows(describePermissions))
      return (await connection.request(describePermissions, names, { timeoutMs })).body
    // An older broker has no rules.
    return {
      principal: ANONYMOUS_PRINCIPAL,
      isEnforced: false,
      isAuthorizerOn: false,
      cluster: [...OPERATIONS_OF.cluster],
      mayCreateTopics: true,
      topics: names.topics.map(() => [...OPERATIONS_OF.topic]),
      groups: names.groups.map(() => [...OPERATIONS_OF.group]),
      deletableThroughCluster: [],
    }
  }, deadlineMs)
  return {
    ...answer,
    ...(deletableThroughCluster.length > 0 && { deletableThroughCluster }),
    topics: new Map(names.topics.map((name, i) => [name, answer.topics[i] ?? []])),
    groups: new Map(names.groups.map((name, i) => [name, answer.groups[i] ?? []])),
  }
}

function checkedNames(option: string, names: unknown): readonly string[] {
  if (
    Array.isArray(names) &&
    names.length <= PERMISSION_NAMES_MAX &&
    names.every((name) => typeof name === 'string')
  )
    return names
  const detail = `permissions: ${option} must be a list of at most ${PERMISSION_NAMES_MAX} names, got ${showValue(names)}.`
  throw new VltavaError('INVALID_ARGUMENT', detail)
}
