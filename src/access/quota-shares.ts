// Finds the quota of a client, and the clients with which it shares that quota.
import { QUOTA_DEFAULT, type Quota, type QuotaEntity, type QuotaName, quotaKey } from '../model/quotas.ts'

export interface QuotaShare {
  /** Equal for all clients that draw on one budget. A default gives each user, client id or address a budget of its own. */
  readonly key: string
  /** Equal for all clients under one stored quota. */
  readonly commonKey: string
  readonly value: number
}

/**
 * The first entity that has a value of this name counts, in the eight steps of Kafka's DefaultQuotaCallback: the user before the
 * default user before none, and within each the client id before the default one before none.
 * @param client a user with a client id, or an address
 * @param userNames the names under which quotas of that user may be stored
 */
export function shareOf(
  quotas: ReadonlyMap<string, Quota>,
  name: QuotaName,
  client: QuotaEntity,
  userNames: readonly (string | null)[] = [client.user],
): QuotaShare | null {
  for (const entity of entitiesOf(client, userNames)) {
    const stored = quotaKey(entity)
    const value = quotas.get(stored)?.values[name]
    if (value === undefined) continue
    const user = entity.user === null ? null : client.user
    const clientId = entity.clientId === null ? null : client.clientId
    return { key: name + quotaKey({ user, clientId, ip: client.ip }), commonKey: name + stored, value }
  }
  return null
}

function entitiesOf(client: QuotaEntity, userNames: readonly (string | null)[]): readonly QuotaEntity[] {
  if (client.ip !== null) return [client, { ...client, ip: QUOTA_DEFAULT }]
  return [userNames, [QUOTA_DEFAULT], [null]].flatMap((users) =>
    [client.clientId, QUOTA_DEFAULT, null].flatMap((clientId) =>
      users.map((user) => ({ user, clientId, ip: null })),
    ),
  )
}
