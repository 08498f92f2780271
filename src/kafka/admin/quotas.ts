// Serves Kafka's DescribeClientQuotas and AlterClientQuotas (KIP-546). A quota belongs to an entity, whose components are a user, a client
// id or an IP address. Kafka encodes the default of a component as a null name, and omits the components that are absent.
import { alterClientQuotasApi, describeClientQuotasApi } from '../../formats/kafka-wire/apis/security.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { alterQuotas } from '../../formats/protocol/security.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  QUOTA_DEFAULT,
  QUOTA_ENTITY_FIELDS,
  QUOTA_NAMES,
  type Quota,
  type QuotaEntity,
  type QuotaName,
  quotaChangeValidationError,
  quotaMatcher,
  toQuotaValueList,
} from '../../model/quotas.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { entryErrors, type Policy, perRequest } from '../serving/policy.ts'
import { controllerForwarder, describeSecurityMetadata, processEntries, SUCCESS } from './entries.ts'

type QuotaFilter = RequestOf<typeof describeClientQuotasApi>

const ENTITY_TYPES = { user: 'user', clientId: 'client-id', ip: 'ip' } as const
const MATCH_TYPES = { exact: 0, default: 1, any: 2 } as const

export function addQuotaHandlers(router: KafkaRouter): void {
  router.handle(describeClientQuotasApi, perRequest(ACTIONS.describeQuotas), handleDescribeQuotas)
  router.handle(alterClientQuotasApi, alterQuotasPolicy, handleAlterQuotas)
}

function handleDescribeQuotas({
  broker,
  request,
}: KafkaCall<typeof describeClientQuotasApi>): ResponseOf<typeof describeClientQuotasApi> {
  return describeSecurityMetadata(broker, ({ quotas }) => ({
    entries: [...quotas.values()].filter(toQuotaFilter(request)).map(({ entity, values }) => ({
      entity: QUOTA_ENTITY_FIELDS.filter((part) => entity[part] !== null).map((part) => ({
        entityType: ENTITY_TYPES[part],
        entityName: entity[part] === QUOTA_DEFAULT ? null : entity[part],
      })),
      values: toQuotaValueList(values).map(({ name, value }) => ({ key: name, value })),
    })),
  }))
}

const alterQuotasPolicy: Policy<typeof alterClientQuotasApi> = perRequest(
  ACTIONS.alterQuotas,
  (error, { entries }) => ({
    entries: entryErrors(entries, error),
  }),
)

async function handleAlterQuotas({
  broker,
  request,
}: KafkaCall<typeof alterClientQuotasApi>): Promise<ResponseOf<typeof alterClientQuotasApi>> {
  // Each entry becomes one native request to the active controller. `processEntries` runs them concurrently. Its result for an entry has
  // the `entity`, and the error code of whatever the last callback has thrown.
  const forward = controllerForwarder(broker)
  const entries = await processEntries(
    request.entries,
    ({ entity }) => ({ entity }),
    async ({ entity, ops }) => {
      const change = {
        entity: toEntity(entity, ({ entityName }) => entityName ?? QUOTA_DEFAULT),
        values: ops
          .filter(({ remove }) => !remove)
          .map(({ key, value }) => ({ name: parseQuotaName(key), value })),
        removed: ops.filter(({ remove }) => remove).map(({ key }) => parseQuotaName(key)),
      }
      const problem = quotaChangeValidationError(change)
      if (problem !== null) throw invalidRequestError(problem)
      await forward(alterQuotas, { ...change, validateOnly: request.validateOnly })
      return SUCCESS
    },
  )
  return { entries }
}

/** A quota must match every filter component, and with `strict` have no others. As in Kafka, `any` matches the default. */
function toQuotaFilter({ components, strict }: QuotaFilter): (quota: Quota) => boolean {
  // To `quotaMatcher`, a null part matches every quota. Whether a quota has that part at all is checked below.
  const hasNames = quotaMatcher(
    toEntity(components, ({ matchType, match }) => {
      if (matchType === MATCH_TYPES.exact && match !== null) return match
      if (matchType === MATCH_TYPES.default && match === null) return QUOTA_DEFAULT
      if (matchType === MATCH_TYPES.any && match === null) return null
      throw invalidRequestError(`Match type 0 needs a name, and 1 and 2 take none; got type ${matchType}.`)
    }),
  )
  const named = new Set(components.map(({ entityType }) => entityType))
  if (named.has(ENTITY_TYPES.ip) && named.size > 1)
    throw invalidRequestError('A filter for addresses names no user and no client id.')
  return (quota) =>
    hasNames(quota) &&
    QUOTA_ENTITY_FIELDS.every((part) =>
      named.has(ENTITY_TYPES[part]) ? quota.entity[part] !== null : !strict || quota.entity[part] === null,
    )
}

function toEntity<Part extends { readonly entityType: string }>(
  parts: readonly Part[],
  getName: (part: Part) => string | null,
): QuotaEntity {
  const known = QUOTA_ENTITY_FIELDS.map((part) =>
    parts.find(({ entityType }) => entityType === ENTITY_TYPES[part]),
  )
  const invalidPart = parts.find((part) => !known.includes(part))
  if (invalidPart !== undefined)
    throw invalidRequestError(
      `An entity has each of ${Object.values(ENTITY_TYPES).join(', ')} at most once, got ${quoteTruncated(invalidPart.entityType)}.`,
    )
  const [user = null, clientId = null, ip = null] = known.map((part) => part && getName(part))
  return { user, clientId, ip }
}

function parseQuotaName(key: string): QuotaName {
  const known = QUOTA_NAMES.find((name) => name === key)
  if (known !== undefined) return known
  throw invalidRequestError(`There is no quota ${quoteTruncated(key)}; there are ${QUOTA_NAMES.join(', ')}.`)
}

const quoteTruncated = (text: string): string => JSON.stringify(text.slice(0, 60))
const invalidRequestError = (problem: string): VltavaError => new VltavaError('INVALID_REQUEST', problem)
