// A quota account finds the quotas that apply to one client, charges its requests to their token buckets, and says how long it must wait.

import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { ComponentSettings } from '../../core/metadata/settings/node-settings.ts'
import {
  type QuotaBudgets,
  type QuotaUserNameResolver,
  type ResolvedQuota,
  resolveQuota,
} from '../../core/security/quotas.ts'
import type { QuotaClass } from '../../io/net/router.ts'
import { PRINCIPAL_MAX_CHARACTERS } from '../../model/limits.ts'
import { userNameOf } from '../../model/login.ts'
import type { Quota } from '../../model/quotas.ts'
import type { MetadataCache } from '../common/metadata-cache.ts'

/** Every request counts against `request_percentage`; produces and fetches also against their byte rate. */
export type QuotaUsage = 'produce' | 'fetch' | 'request'

export function quotaUsage(quotaClass: QuotaClass): QuotaUsage {
  if (quotaClass === 'produce') return 'produce'
  return quotaClass === 'fetch' || quotaClass === 'read' ? 'fetch' : 'request'
}

export interface FetchRequestLimits {
  readonly maxBytes: number
  readonly minBytes: number
  readonly maxWaitMs: number
}

/** The event loop time per second that one point of `request_percentage` allows. */
const MICROSECONDS_PER_PERCENT = 10_000
/** A flat charge for unmeasured work: socket I/O, decoding, and everything after a handler's first `await`. */
const REQUEST_BASE_COST_MICROSECONDS = 50
/** As in Kafka, throttling for request time is capped, because a GC pause is charged to whichever request it interrupts. */
const REQUEST_TIME_THROTTLE_MAX_MS = 1_000

/** What the quotas and the connection limits of one node share. */
export interface QuotaContext {
  readonly clock: Clock
  readonly log: Log
  readonly settings: ComponentSettings<'connections'>
  readonly metadata: MetadataCache
  readonly budgets: QuotaBudgets
  readonly users: QuotaUserNameResolver
}

type ResolvedQuotas = Readonly<Record<QuotaUsage, ResolvedQuota | null>>

/** The quotas of one (user, client id) pair, kept current with the metadata. */
export class QuotaAccount {
  readonly principal: string
  readonly clientId: string
  readonly #context: QuotaContext
  #quotaConfigsOfCache: ReadonlyMap<string, Quota> | null = null
  #cachedQuotas: ResolvedQuotas = { produce: null, fetch: null, request: null }

  constructor(context: QuotaContext, principal: string, clientId: string) {
    this.#context = context
    this.principal = principal
    this.clientId = clientId
  }

  quotasFor(usage: QuotaUsage): readonly ResolvedQuota[] {
    const quotas = this.#currentQuotas
    return [quotas.request, usage === 'request' ? null : quotas[usage]].filter((quota) => quota !== null)
  }

  bytesPerSecond(usage: 'produce' | 'fetch'): number {
    return Math.ceil(this.#currentQuotas[usage]?.value ?? Number.POSITIVE_INFINITY)
  }

  throttleMs(usage: QuotaUsage): number {
    const quotas = this.#currentQuotas
    return Math.max(this.msUntilWithinQuota(quotas.request), this.msUntilWithinQuota(quotas[usage]))
  }

  msUntilWithinQuota(quota: ResolvedQuota | null): number {
    if (quota === null) return 0
    const nowMs = this.#context.clock.monotonicMs()
    return this.#context.budgets.bucketFor(quota, nowMs).waitMs(nowMs)
  }

  /** `amount` is in bytes, or for `request` in microseconds. */
  charge(usage: QuotaUsage, amount: number): void {
    const quota = this.#currentQuotas[usage]
    if (quota === null) return
    const nowMs = this.#context.clock.monotonicMs()
    this.#context.budgets.bucketFor(quota, nowMs).charge(amount, nowMs)
  }

  /**
   * Runs a request of either protocol and charges its time and, for a produce, `sizeBytes`. A fetch reaches the handler with lowered
   * limits, and the caller charges the bytes of its response.
   */
  runAndChargeRequest<T>(
    quotaClass: QuotaClass,
    request: unknown,
    sizeBytes: number,
    waitedMs: number,
    handler: (request: unknown) => T,
  ): T {
    if (quotaClass === 'produce') this.charge('produce', sizeBytes)
    const limited =
      quotaClass === 'fetch' ? this.#limitFetch(request as FetchRequestLimits, waitedMs) : request
    return this.runAndChargeTime(() => handler(limited))
  }

  /** Limits a fetch response to one second's byte quota (or one batch); a larger one would cause a long throttle. */
  #limitFetch(request: FetchRequestLimits, waitedMs: number): FetchRequestLimits {
    const maxBytes = Math.min(request.maxBytes, this.bytesPerSecond('fetch'))
    if (maxBytes === request.maxBytes && waitedMs === 0) return request
    const maxWaitMs = Math.max(0, Math.ceil(request.maxWaitMs - waitedMs))
    // Cap minBytes at half of maxBytes, since whole batches rarely fill maxBytes exactly.
    return { ...request, maxBytes, minBytes: Math.min(request.minBytes, Math.ceil(maxBytes / 2)), maxWaitMs }
  }

  /**
   * Charges the time that `work` takes synchronously to `request_percentage`, but at most one second's quota. Nothing is charged while the
   * client must already wait for REQUEST_TIME_THROTTLE_MAX_MS.
   */
  runAndChargeTime<T>(work: () => T): T {
    const quota = this.#currentQuotas.request
    if (quota === null) return work()
    const { clock } = this.#context
    const startMs = clock.monotonicMs()
    try {
      return work()
    } finally {
      const microseconds = REQUEST_BASE_COST_MICROSECONDS + 1_000 * (clock.monotonicMs() - startMs)
      if (this.msUntilWithinQuota(quota) < REQUEST_TIME_THROTTLE_MAX_MS)
        this.charge('request', Math.min(microseconds, quota.value))
    }
  }

  get #currentQuotas(): ResolvedQuotas {
    const configs = this.#context.metadata.image?.quotas ?? null
    if (configs === null || configs === this.#quotaConfigsOfCache) return this.#cachedQuotas
    // Kafka allows 32 KiB client ids. Truncate to one character over the longest quota name, so that it cannot match by accident.
    const clientId = this.clientId.slice(0, PRINCIPAL_MAX_CHARACTERS + 1)
    const client = { user: userNameOf(this.principal), clientId, ip: null }
    const names = this.#context.users.userNameSpellings(client.user, configs)
    const time = resolveQuota(configs, 'request_percentage', client, names)
    this.#quotaConfigsOfCache = configs
    this.#cachedQuotas = {
      produce: resolveQuota(configs, 'producer_byte_rate', client, names),
      fetch: resolveQuota(configs, 'consumer_byte_rate', client, names),
      request: time === null ? null : { ...time, value: time.value * MICROSECONDS_PER_PERCENT },
    }
    return this.#cachedQuotas
  }
}
