import { createAcls, deleteAcls, describeAcls } from '../../formats/protocol/security.ts'
import {
  ACL_OPERATIONS,
  ACL_PATTERNS,
  ACL_PERMISSIONS,
  ACL_RESOURCES,
  ACL_WILDCARD,
  type Acl,
  type AclQuery,
  aclValidationError,
  CLUSTER_RESOURCE_NAME,
} from '../../model/acls.ts'
import {
  ACLS_PER_CHANGE_MAX,
  IP_ADDRESS_MAX_CHARACTERS,
  PRINCIPAL_MAX_CHARACTERS,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../model/limits.ts'
import { CONTROLLER } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { choiceOption, type Option, type OptionsInput, resolveOptions } from '../common/options.ts'
import {
  fetchAllPages,
  optionalTextOption,
  REQUIRED_TEXT_OPTION,
  startCall,
  type TimeoutOptions,
  throwIfInvalidArgument,
} from './admin-call.ts'

const withoutDefault = <T>({ allowed, check }: Option<T>): Option<T> => ({ allowed, check })

const ACL_FIELDS = {
  /** Whom the ACL applies to, such as `User:ada`. */
  principal: REQUIRED_TEXT_OPTION,
  /** The operation that the ACL allows or denies. */
  operation: withoutDefault(choiceOption(ACL_OPERATIONS, 'read')),
  /** The type of resource. */
  resource: withoutDefault(choiceOption(ACL_RESOURCES, 'topic')),
  /** The resource name or prefix; `*` matches all. Not needed for the cluster resource. */
  name: optionalTextOption(TOPIC_NAME_MAX_CHARACTERS),
  /** How `name` is matched against resource names. Default `literal`. */
  pattern: choiceOption(ACL_PATTERNS, 'literal'),
  /** Whether the ACL allows or denies the operation. Default `allow`. */
  permission: choiceOption(ACL_PERMISSIONS, 'allow'),
  /** The client IP address or CIDR range, such as `10.0.0.0/8`, that the ACL applies to. Default: any. */
  host: optionalTextOption(IP_ADDRESS_MAX_CHARACTERS),
} as const

const FILTER_FIELDS = {
  /** The principal to filter by, such as `User:ada`. */
  principal: optionalTextOption(PRINCIPAL_MAX_CHARACTERS),
  /** The operation to filter by. `all` is not a wildcard: it matches only ACLs whose operation is `all`. */
  operation: choiceOption([...ACL_OPERATIONS, null], null),
  /** The type of resource to filter by. */
  resource: choiceOption([...ACL_RESOURCES, null], null),
  /** The resource name or prefix to filter by. */
  name: optionalTextOption(TOPIC_NAME_MAX_CHARACTERS),
  /** `match` selects all ACLs that apply to the named resource: literal, prefixed or `*`. */
  pattern: choiceOption([...ACL_PATTERNS, 'match', null], null),
  /** Selects the ACLs that allow, or those that deny. */
  permission: choiceOption([...ACL_PERMISSIONS, null], null),
  /** The IP address or CIDR range that the ACL names. An address does not select the ranges that contain it. */
  host: optionalTextOption(IP_ADDRESS_MAX_CHARACTERS),
} as const

/** An ACL for `acls.add`. */
export type NewAcl = OptionsInput<typeof ACL_FIELDS> & Pick<Acl, 'principal' | 'operation' | 'resource'>

/** Matches ACLs with these values. An omitted field matches any value. */
export type AclFilter = OptionsInput<typeof FILTER_FIELDS>

/**
 * Manages ACLs: `client.admin.acls`. A change waits up to 2 s until it is in effect on every live broker.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * await client.admin.acls.add([
 *   { principal: 'User:billing', operation: 'read', resource: 'topic', name: 'orders' },
 *   { principal: 'User:billing', operation: 'read', resource: 'group', name: 'billing' },
 * ])
 * console.log(await client.admin.acls.list({ principal: 'User:billing' }))
 * ```
 */
export class AclAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Adds ACLs atomically. An ACL that already exists is not an error.
   * @throws VltavaError INVALID_ARGUMENT; POLICY_VIOLATION if no user could change ACLs afterwards
   */
  async add(newAcls: NewAcl | readonly NewAcl[], options: TimeoutOptions = {}): Promise<void> {
    const acls = toListWithinLimit(newAcls, 'acls.add').map(resolveAcl)
    await startCall(this.#context, options, 'acls.add').run((call) =>
      call.send(createAcls, { acls }, CONTROLLER),
    )
  }

  /** Lists the ACLs that match the filter, sorted by resource. */
  async list(match: AclFilter = {}, options: TimeoutOptions = {}): Promise<readonly Acl[]> {
    const filter = resolveOptions(FILTER_FIELDS, match, 'acls.list')
    const call = startCall(this.#context, options, 'acls.list')
    return fetchAllPages((after) => call.send(describeAcls, { filter, after }, CONTROLLER))
  }

  /**
   * Removes the ACLs that match any of the filters. An ACL from `list` can be passed as a filter for itself.
   * @returns the removed ACLs, except those removed by an attempt whose response was lost
   * @throws VltavaError INVALID_ARGUMENT for an empty filter; POLICY_VIOLATION if no user could change ACLs afterwards
   */
  async remove(
    match: AclFilter | readonly AclFilter[],
    options: TimeoutOptions = {},
  ): Promise<readonly Acl[]> {
    const filters = toListWithinLimit(match, 'acls.remove').map(resolveRemovalFilter)
    return await startCall(this.#context, options, 'acls.remove').run(async (call) =>
      (await call.send(deleteAcls, { filters }, CONTROLLER)).removed.flat(),
    )
  }
}

function toListWithinLimit<T>(input: T | readonly T[], call: string): readonly T[] {
  const all: readonly T[] = Array.isArray(input) ? input : [input as T]
  throwIfInvalidArgument(
    all.length > ACLS_PER_CHANGE_MAX ? `takes ${ACLS_PER_CHANGE_MAX} at once, got ${all.length}.` : null,
    call,
  )
  return all
}

function resolveAcl(input: NewAcl): Acl {
  const { name, host, ...rest } = resolveOptions(ACL_FIELDS, input, 'acls.add')
  const acl = {
    ...rest,
    name: name ?? (rest.resource === 'cluster' ? CLUSTER_RESOURCE_NAME : ''),
    host: host ?? ACL_WILDCARD,
  }
  throwIfInvalidArgument(aclValidationError(acl), 'acls.add')
  return acl
}

/** Rejects an empty ACL filter: `{ principal: undefined }` is more likely a mistake than a request to remove every ACL. */
function resolveRemovalFilter(input: AclFilter): AclQuery {
  const filter = resolveOptions(FILTER_FIELDS, input, 'acls.remove')
  const matchesAll = Object.values({ ...filter, pattern: null }).every((value) => value === null)
  throwIfInvalidArgument(
    matchesAll ? 'the filter names nothing. To remove all rules, pass the result of acls.list().' : null,
    'acls.remove',
  )
  return filter
}
