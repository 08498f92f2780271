// Kafka encodes the default quota entity as a null name, and omits absent components (KIP-546).
import type { BrokerServices } from '../../broker/broker-flows.ts'
import type { alterClientQuotasApi, describeClientQuotasApi } from '../../kafka-wire/apis/users.ts'
import type { RequestOf, ResponseOf } from '../../kafka-wire/codec/api.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  listedQuotaValues,
  QUOTA_DEFAULT,
  QUOTA_ENTITY_FIELDS,
  QUOTA_NAMES,
  type Quota,
  type QuotaEntity,
  type QuotaName,
  quotaChangeProblem,
  quotaMatcher,
} from '../../model/quotas.ts'
import { alterQuotas } from '../../protocol/security/access-admin.ts'
import { describeSecurityMetadata } from './describe-access.ts'
import { processEach, SUCCESS } from './entries.ts'
import { controllerForwarder } from './forward.ts'

type Describe = typeof describeClientQuotasApi
type Alter = typeof alterClientQuotasApi

const TYPES = { user: 'user', clientId: 'client-id', ip: 'ip' } as const
const MATCH = { exact: 0, default: 1, any: 2 } as const

export function handleDescribeQuotas(
  broker: BrokerServices,
  request: RequestOf<Describe>,
): ResponseOf<Describe> {
  return describeSecurityMetadata(broker, ({ quotas }) => ({
    entries: [...quotas.values()].filter(toQuotaFilter(request)).map(({ entity, values }) => ({
      entity: QUOTA_ENTITY_FIELDS.filter((part) => entity[part] !== null).map((part) => ({
        entityType: TYPES[part],
        entityName: entity[part] === QUOTA_DEFAULT ? null : entity[part],
      })),
      values: listedQuotaValues(values).map(({ name, value }) => ({ key: name, value })),
    })),
  }))
}

export async function handleAlterQuotas(
  broker: BrokerServices,
  request: RequestOf<Alter>,
): Promise<ResponseOf<Alter>> {
  const forward = controllerForwarder(broker)
  const entries = await processEach(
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
      const problem = quotaChangeProblem(change)
      if (problem !== null) throw invalid(problem)
      await forward(alterQuotas, { ...change, validateOnly: request.validateOnly })
      return SUCCESS
    },
  )
  return { entries }
}

/**
 * A quota entity must match every filter component, and with `strict` have no others. As in Kafka, `any` includes the default
 * entity.
 */
function toQuotaFilter({ components, strict }: RequestOf<Describe>): (quota: Quota) => boolean {
  const hasNames = quotaMatcher(
    toEntity(components, ({ matchType, match }) => {
      if (matchType === MATCH.exact && match !== null) return match
      if (matchType === MATCH.default && match === null) return QUOTA_DEFAULT
      if (matchType === MATCH.any && match === null) return null
      throw invalid(`Match type 0 needs a name, and 1 and 2 take none; got type ${matchType}.`)
    }),
  )
  const named = new Set(components.map(({ entityType }) => entityType))
  if (named.has(TYPES.ip) && named.size > 1)
    throw invalid('A filter for addresses names no user and no client id.')
  return (quota) =>
    hasNames(quota) &&
    QUOTA_ENTITY_FIELDS.every((part) =>
      named.has(TYPES[part]) ? quota.entity[part] !== null : !strict || quota.entity[part] === null,
    )
}

function toEntity<Part extends { readonly entityType: string }>(
  parts: readonly Part[],
  getName: (part: Part) => string | null,
): QuotaEntity {
  const known = QUOTA_ENTITY_FIELDS.map((part) => parts.find(({ entityType }) => entityType === TYPES[part]))
  const invalidPart = parts.find((part) => !known.includes(part))
  if (invalidPart !== undefined)
    throw invalid(
      `An entity has each of ${Object.values(TYPES).join(', ')} at most once, got ${quoteTruncated(invalidPart.entityType)}.`,
    )
  const [user = null, clientId = null, ip = null] = known.map((part) => part && getName(part))
  return { user, clientId, ip }
}

function parseQuotaName(key: string): QuotaName {
  const known = QUOTA_NAMES.find((name) => name === key)
  if (known !== undefined) return known
  throw invalid(`There is no quota ${quoteTruncated(key)}; there are ${QUOTA_NAMES.join(', ')}.`)
}

const quoteTruncated = (text: string): string => JSON.stringify(text.slice(0, 60))
const invalid = (problem: string): VltavaError => new VltavaError('INVALID_REQUEST', problem)
