// Serves Kafka's DescribeAcls, CreateAcls and DeleteAcls. The broker lists ACLs from its own metadata, and forwards changes to the active
// controller. These APIs also work while the authorizer is off, so that ACLs can be set up before it is enabled.

import { groupBy } from '../../base/collections.ts'
import { createAclsApi, deleteAclsApi, describeAclsApi } from '../../formats/kafka-wire/apis/security.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { createAcls, deleteAcls } from '../../formats/protocol/security.ts'
import {
  ACL_OPERATIONS,
  ACL_PATTERNS,
  ACL_PERMISSIONS,
  ACL_RESOURCES,
  type Acl,
  type AclQuery,
  aclMatcher,
  aclValidationError,
} from '../../model/acls.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  IP_ADDRESS_MAX_CHARACTERS,
  KAFKA_ACLS_AT_ONCE_MAX,
  KAFKA_ADMIN_ENTRIES_MAX,
  PRINCIPAL_MAX_CHARACTERS,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../model/limits.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import type { EntryResult } from '../serving/kafka-errors.ts'
import { entryErrors, type Policy, perRequest } from '../serving/policy.ts'
import {
  controllerForwarder,
  describeSecurityMetadata,
  SUCCESS,
  TOO_MANY_ENTRIES,
  toEntryResult,
} from './entries.ts'

type AclFilter = RequestOf<typeof describeAclsApi>
type AclCreation = RequestOf<typeof createAclsApi>['creations'][number]

/** Kafka's ACL enums start with UNKNOWN and ANY, followed by the names in the order of the ACL_* lists. */
const ANY_ENUM_CODE = 1
const FIRST_SPECIFIC_ENUM_CODE = 2
const FILTER_PATTERN_TYPES = ['match', ...ACL_PATTERNS] as const

export function addAclHandlers(router: KafkaRouter): void {
  router.handle(describeAclsApi, perRequest(ACTIONS.describeCluster), handleDescribeAcls)
  router.handle(createAclsApi, createAclsPolicy, handleCreateAcls)
  router.handle(deleteAclsApi, deleteAclsPolicy, handleDeleteAcls)
}

function handleDescribeAcls({
  broker,
  request: filter,
}: KafkaCall<typeof describeAclsApi>): ResponseOf<typeof describeAclsApi> {
  // This returns an error response if the callback throws, or if the broker has not loaded the ACLs yet.
  return describeSecurityMetadata(broker, ({ acls }) => {
    const query = toAclQuery(filter)
    const found = query === null ? [] : [...acls.values()].filter(aclMatcher(query))
    const byResource = groupBy(found, ({ resource, pattern, name }) => `${resource} ${pattern} ${name}`)
    return {
      resources: [...byResource.values()].map((group) => ({
        ...toAclBinding(group[0]!),
        acls: group.map(toAclBinding),
      })),
    }
  })
}

/** Checks the permission once for the whole request. The response has no top-level error, so a denial is repeated in each entry. */
const createAclsPolicy: Policy<typeof createAclsApi> = perRequest(
  ACTIONS.alterCluster,
  (error, { creations }) => ({
    results: entryErrors(creations, error),
  }),
)

async function handleCreateAcls({
  broker,
  request: { creations },
}: KafkaCall<typeof createAclsApi>): Promise<ResponseOf<typeof createAclsApi>> {
  const forward = controllerForwarder(broker)
  const results = await processInBatches(creations, toAcl, async (acls) => {
    await forward(createAcls, { acls })
    return acls.map(() => SUCCESS)
  })
  return { results }
}

const deleteAclsPolicy: Policy<typeof deleteAclsApi> = perRequest(
  ACTIONS.alterCluster,
  (error, { filters }) => ({
    filterResults: entryErrors(filters, error),
  }),
)

async function handleDeleteAcls({
  broker,
  request,
}: KafkaCall<typeof deleteAclsApi>): Promise<ResponseOf<typeof deleteAclsApi>> {
  const forward = controllerForwarder(broker)
  const filterResults = await processInBatches(request.filters, toAclQuery, async (filters) => {
    const { removed } = await forward(deleteAcls, { filters })
    return removed.map((acls) => ({ matchingAcls: acls.map(toAclBinding) }))
  })
  return { filterResults }
}

/**
 * Batches ACL changes, as each request costs a Raft commit, and returns one result for each entry. Invalid entries fail alone, and those
 * translated to null succeed without being sent. If a batch fails, each of its entries gets the error.
 */
async function processInBatches<Entry, Native, Result>(
  entries: readonly Entry[],
  translate: (entry: Entry) => Native | null,
  run: (batch: readonly Native[]) => Promise<readonly Result[]>,
): Promise<(Result | EntryResult)[]> {
  const waiting: { readonly at: number; readonly native: Native }[] = []
  const outcomes = entries.map((entry, at): Result | EntryResult => {
    if (at >= KAFKA_ADMIN_ENTRIES_MAX) return TOO_MANY_ENTRIES
    try {
      const native = translate(entry)
      if (native !== null) waiting.push({ at, native })
      return SUCCESS
    } catch (thrown) {
      return toEntryResult(thrown)
    }
  })
  while (waiting.length > 0) {
    const batch = waiting.splice(0, KAFKA_ACLS_AT_ONCE_MAX)
    const results = await run(batch.map(({ native }) => native)).catch((thrown: unknown) =>
      batch.map(() => toEntryResult(thrown)),
    )
    for (const [i, { at }] of batch.entries()) outcomes[at] = results[i]!
  }
  return outcomes
}

function toAcl({ principal, host, resourceName: name, ...codes }: AclCreation): Acl {
  const acl: Acl = {
    principal,
    host,
    name,
    operation: enumNameOfCode(ACL_OPERATIONS, codes.operation, 'operation'),
    permission: enumNameOfCode(ACL_PERMISSIONS, codes.permissionType, 'permission'),
    resource: enumNameOfCode(ACL_RESOURCES, codes.resourceType, 'resource type'),
    pattern: enumNameOfCode(
      ACL_PATTERNS,
      codes.resourcePatternType,
      'pattern type',
      // The pattern types also have MATCH before the stored ones; only a filter may use it.
      FIRST_SPECIFIC_ENUM_CODE + 1,
    ),
  }
  const problem = aclValidationError(acl)
  if (problem !== null) throw new VltavaError('INVALID_REQUEST', problem)
  return acl
}

/** null for a filter that can match no stored ACL, such as one for delegation tokens. */
function toAclQuery(filter: AclFilter): AclQuery | null {
  const { principalFilter: principal, hostFilter: host, resourceNameFilter: name } = filter
  const isOutOfRange =
    filter.resourceTypeFilter >= FIRST_SPECIFIC_ENUM_CODE + ACL_RESOURCES.length ||
    filter.operation >= FIRST_SPECIFIC_ENUM_CODE + ACL_OPERATIONS.length ||
    (principal ?? '').length > PRINCIPAL_MAX_CHARACTERS ||
    (host ?? '').length > IP_ADDRESS_MAX_CHARACTERS ||
    (name ?? '').length > TOPIC_NAME_MAX_CHARACTERS
  if (isOutOfRange) return null
  const orAny = <Name extends string>(names: readonly Name[], code: number, field: string): Name | null =>
    code === ANY_ENUM_CODE ? null : enumNameOfCode(names, code, field)
  return {
    principal,
    host,
    name,
    operation: orAny(ACL_OPERATIONS, filter.operation, 'operation'),
    permission: orAny(ACL_PERMISSIONS, filter.permissionType, 'permission'),
    resource: orAny(ACL_RESOURCES, filter.resourceTypeFilter, 'resource type'),
    pattern: orAny(FILTER_PATTERN_TYPES, filter.patternTypeFilter, 'pattern type'),
  }
}

function enumNameOfCode<Name extends string>(
  names: readonly Name[],
  code: number,
  field: string,
  first = FIRST_SPECIFIC_ENUM_CODE,
): Name {
  const name = names[code - first]
  if (name !== undefined) return name
  throw new VltavaError(
    'INVALID_REQUEST',
    `The ${field} of a rule is one of ${names.join(', ')}, got number ${code}.`,
  )
}

function toAclBinding(acl: Acl): Omit<AclCreation, 'resourcePatternType'> & { readonly patternType: number } {
  return {
    resourceType: FIRST_SPECIFIC_ENUM_CODE + ACL_RESOURCES.indexOf(acl.resource),
    resourceName: acl.name,
    patternType: FIRST_SPECIFIC_ENUM_CODE + FILTER_PATTERN_TYPES.indexOf(acl.pattern),
    principal: acl.principal,
    host: acl.host,
    operation: FIRST_SPECIFIC_ENUM_CODE + ACL_OPERATIONS.indexOf(acl.operation),
    permissionType: FIRST_SPECIFIC_ENUM_CODE + ACL_PERMISSIONS.indexOf(acl.permission),
  }
}
