// Finds the quota that applies to a client, and the token bucket that counts the client's usage against it.
import { QUOTA_DEFAULT, type Quota, type QuotaEntity, type QuotaName, quotaKey } from '../../model/quotas.ts'

export interface ResolvedQuota {
  /** The token bucket's key. A default quota gives each user, client id or address its own bucket. */
  readonly key: string
  /** The key of the fallback bucket that all clients of this quota share when there are too many buckets. */
  readonly fallbackKey: string
  readonly value: number
}

/**
 * Returns the first match in the order of Kafka's DefaultQuotaCallback: the user, the default user, no user; and within each, the
 * client id, the default client id, no client id.
 * @param client a user with a client id, or an IP address
 * @param userNames the names under which that user's quotas may be stored
 */
export function resolveQuota(
  quotas: ReadonlyMap<string, Quota>,
  name: QuotaName,
  client: QuotaEntity,
  userNames: readonly (string | null)[] = [client.user],
): ResolvedQuota | null {
  for (const entity of candidateEntities(client, userNames)) {
    const entityKey = quotaKey(entity)
    const value = quotas.get(entityKey)?.values[name]
    if (value === undefined) continue
    const user = entity.user === null ? null : client.user
    const clientId = entity.clientId === null ? null : client.clientId
    return { key: name + quotaKey({ user, clientId, ip: client.ip }), fallbackKey: name + entityKey, value }
  }
  return null
}

function candidateEntities(
  client: QuotaEntity,
  userNames: readonly (string | null)[],
): readonly QuotaEntity[] {
  if (client.ip !== null) return [client, { ...client, ip: QUOTA_DEFAULT }]
  return [userNames, [QUOTA_DEFAULT], [null]].flatMap((users) =>
    [client.clientId, QUOTA_DEFAULT, null].flatMap((clientId) =>
      users.map((user) => ({ user, clientId, ip: null })),
    ),
  )
}
