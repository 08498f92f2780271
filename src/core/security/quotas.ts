// Finds the quota that applies to a client, and the token bucket that counts the client's usage against it.
import { ThrottleBudget } from '../../base/pacing.ts'
import { QUOTA_BUDGETS_MAX } from '../../model/limits.ts'
import { PrincipalIndex } from '../../model/principal-matching.ts'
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

/** Finds the names that a user's quotas may be stored under, as a certificate subject has several spellings. */
export class QuotaUserNameResolver {
  #cachedIndex: { readonly quotas: ReadonlyMap<string, Quota>; readonly index: PrincipalIndex } | null = null

  /** The user's own name first, then other spellings of its certificate subject. */
  userNameSpellings(user: string, quotas: ReadonlyMap<string, Quota>): readonly string[] {
    if (!user.includes('=')) return [user]
    if (this.#cachedIndex?.quotas !== quotas) {
      const users = [...quotas.values()].flatMap(({ entity }) => entity.user ?? [])
      this.#cachedIndex = { quotas, index: new PrincipalIndex(users) }
    }
    return this.#cachedIndex.index.namesOfClient(user)
  }
}

const EVICTION_SCAN_INTERVAL_MS = 1_000

/**
 * A node's token buckets for quotas. Clients choose their own ids, so the number of buckets must be bounded. A bucket is evicted only when
 * it is full of tokens, because its client then has no usage to remember. Beyond the limit, new clients share one bucket per configured
 * quota (`fallbackKey`).
 */
export class QuotaBudgets {
  readonly #budgets = new Map<string, ThrottleBudget>()
  #lastEvictionScanAtMs = Number.NEGATIVE_INFINITY

  get size(): number {
    return this.#budgets.size
  }

  /** Returns the token bucket for a quota, whose `value` is a rate per second. Do not keep the bucket: it may be evicted. */
  bucketFor(quota: ResolvedQuota, nowMs: number): ThrottleBudget {
    const budget = this.#budgets.get(quota.key) ?? this.#add(quota, nowMs)
    budget.setRate(Math.max(1, quota.value), nowMs)
    return budget
  }

  #add(quota: ResolvedQuota, nowMs: number): ThrottleBudget {
    if (nowMs >= this.#lastEvictionScanAtMs + EVICTION_SCAN_INTERVAL_MS) {
      this.#lastEvictionScanAtMs = nowMs
      for (const [key, budget] of this.#budgets) if (budget.isFull(nowMs)) this.#budgets.delete(key)
    }
    const key = this.#budgets.size < QUOTA_BUDGETS_MAX ? quota.key : quota.fallbackKey
    const budget = this.#budgets.get(key) ?? new ThrottleBudget()
    this.#budgets.set(key, budget)
    return budget
  }
}
