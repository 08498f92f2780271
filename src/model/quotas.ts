// Quotas as the metadata stores them, with Kafka's entities and names.
import { decimal, list, nullable, oneOf, type Schema, struct, text } from '../base/schema.ts'
import { canonicalIp } from './ip-address.ts'
import { IP_ADDRESS_MAX_CHARACTERS, PRINCIPAL_MAX_CHARACTERS } from './limits.ts'
import { nameValidationError } from './login.ts'
import { principalMatcher } from './principal-matching.ts'

/** The metadata log stores a quota name as its index in this list, so only append to it. */
export const QUOTA_NAMES = [
  'producer_byte_rate',
  'consumer_byte_rate',
  'request_percentage',
  'connection_creation_rate',
] as const
export type QuotaName = (typeof QUOTA_NAMES)[number]

export function isByteRate(name: string): boolean {
  return name.endsWith('_byte_rate')
}

/** The default entity: applies to each user, client id or address without a quota of its own. */
export const QUOTA_DEFAULT = '<default>'

/** A user, a client id, both, or an address alone. Each part is a name, `<default>`, or null if the entity lacks it. */
export interface QuotaEntity {
  /** The user name, without the `User:` prefix. */
  readonly user: string | null
  readonly clientId: string | null
  readonly ip: string | null
}

/** Values are positive and apply per broker. IP entities have only `connection_creation_rate`; other entities never have it. */
export type QuotaValues = { readonly [Name in QuotaName]?: number }

export interface Quota {
  readonly entity: QuotaEntity
  readonly values: QuotaValues
}

export interface QuotaValue {
  readonly name: QuotaName
  readonly value: number
}

export interface QuotaChange {
  readonly entity: QuotaEntity
  readonly values: readonly QuotaValue[]
  readonly removed: readonly QuotaName[]
}

export const QUOTA_ENTITY_FIELDS = ['user', 'clientId', 'ip'] as const

export const quotaEntitySchema: Schema<QuotaEntity> = struct({
  /** A user without `User:`, or `<default>`; null: the entity names no user. */
  user: nullable(text(PRINCIPAL_MAX_CHARACTERS)),
  /** A client id, or `<default>`; null: the entity names none. */
  clientId: nullable(text(PRINCIPAL_MAX_CHARACTERS)),
  /** An IP address, or `<default>`; null if `user` or `clientId` is set. */
  ip: nullable(text(IP_ADDRESS_MAX_CHARACTERS)),
})

export const quotaValuesSchema: Schema<readonly QuotaValue[]> = list(
  struct({
    /** Kafka's name of the quota. */
    name: oneOf(QUOTA_NAMES),
    /** The quota's limit; above 0. */
    value: decimal(),
  }),
  QUOTA_NAMES.length,
)

/** A unique key per entity, even if a client id contains separator characters. */
export function quotaKey({ user, clientId, ip }: QuotaEntity): string {
  return JSON.stringify([user, clientId, ip])
}

export function toQuotaValues(values: readonly QuotaValue[]): QuotaValues {
  return Object.fromEntries(values.map(({ name, value }) => [name, value]))
}

export function toQuotaValueList(values: QuotaValues): readonly QuotaValue[] {
  return QUOTA_NAMES.flatMap((name) => (values[name] === undefined ? [] : [{ name, value: values[name] }]))
}

export function withCanonicalIp(entity: QuotaEntity): QuotaEntity {
  return entity.ip === null ? entity : { ...entity, ip: canonicalIp(entity.ip) ?? entity.ip }
}

/** Null fields of the filter match anything. */
export function quotaMatcher(filter: QuotaEntity): (quota: Quota) => boolean {
  const { user, clientId, ip } = withCanonicalIp(filter)
  const isUser = user === null ? null : principalMatcher(user)
  return ({ entity }) =>
    (clientId === null || clientId === entity.clientId) &&
    (ip === null || ip === entity.ip) &&
    (isUser === null || (entity.user !== null && isUser(entity.user)))
}

export function quotaChangeValidationError({ entity, values, removed }: QuotaChange): string | null {
  const problem = entityValidationError(entity)
  if (problem !== null) return problem
  const named = [...values.map(({ name }) => name), ...removed]
  if (new Set(named).size < named.length) return 'The change names a quota twice; name it once.'
  for (const { name, value } of values) {
    // Addresses have only this quota, and no other entity has it.
    if ((name === 'connection_creation_rate') !== (entity.ip !== null)) {
      return `${name} is a quota of ${entity.ip === null ? 'addresses' : 'users and client ids'} only.`
    }
    const isWhole = name !== 'request_percentage'
    if (!(value > 0 && (isWhole ? Number.isInteger(value) : Number.isFinite(value)))) {
      return `${name} is a ${isWhole ? 'whole ' : ''}number above 0, got ${value}.`
    }
  }
  return null
}

function entityValidationError({ user, clientId, ip }: QuotaEntity): string | null {
  // The entity needs either an address, or a user or client id, but not both kinds.
  if ((ip === null) === (user === null && clientId === null))
    return 'A quota is for a user, a client id, both, or an address alone.'
  if (ip !== null && ip !== QUOTA_DEFAULT && canonicalIp(ip) === null) {
    return `An address is one IP address, or ${QUOTA_DEFAULT}, got ${JSON.stringify(ip.slice(0, 60))}.`
  }
  if (user === '*' || user?.startsWith('User:'))
    return `A quota names a user without "User:", and all users as ${QUOTA_DEFAULT}.`
  return (
    (user === null ? null : nameValidationError('A user name', user, PRINCIPAL_MAX_CHARACTERS)) ??
    (clientId === null ? null : nameValidationError('A client id', clientId, PRINCIPAL_MAX_CHARACTERS))
  )
}
