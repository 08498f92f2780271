// Connection limits for native and Kafka clients. Cluster nodes share the port and often an IP address with clients, so a
// connection is counted only once it is known to be a client's.

import { RateLimitedLog } from '../../base/log.ts'
import { ThrottleBudget } from '../../base/pacing.ts'
import { resolveQuota } from '../../core/security/quotas.ts'
import { VltavaError } from '../../model/errors.ts'
import { ANONYMOUS_PRINCIPAL, type Login, OPERATOR_PRINCIPAL } from '../../model/login.ts'
import type { QuotaContext } from './account.ts'

interface Closable {
  onClose(callback: () => void): unknown
}

type LimitSettingName = keyof ConnectionLimits['rejections']

export class ConnectionLimits {
  /** Connections rejected since startup, by limit. */
  readonly rejections = {
    'max.connections.per.ip': 0,
    'max.connections.per.user': 0,
    'max.connection.creation.rate': 0,
    connection_creation_rate: 0,
  }
  readonly #context: QuotaContext
  readonly #warningLog: RateLimitedLog
  readonly #disconnects = new Set<() => void>()
  readonly #openCountByAddress = new Map<string, number>()
  readonly #openCountByUser = new Map<string, number>()
  readonly #nodeCreationRateBudget = new ThrottleBudget()

  constructor(context: QuotaContext) {
    this.#context = context
    this.#warningLog = new RateLimitedLog(context)
  }

  /** Whether the creation rates allow a connection now. It charges nothing, so a listener can poll it before it calls `add`. */
  isUnderCreationRate(ip: string): boolean {
    const nowMs = this.#context.clock.monotonicMs()
    return this.#creationRateLimits(ip, nowMs).every(([, budget]) => budget.waitMs(nowMs) === 0)
  }

  /** Counts a connection until it closes and charges it to the creation rates, or returns an error if it is over a limit. */
  add(connection: Closable, ip: string, disconnect: () => void): VltavaError | null {
    const { clock, settings } = this.#context
    const open = this.#openCountByAddress.get(ip) ?? 0
    if (open >= (settings.perAddressMax ?? Number.POSITIVE_INFINITY))
      return this.#reject(
        'max.connections.per.ip',
        ip,
        `This node has ${open} connections from ${ip} already`,
      )
    const nowMs = clock.monotonicMs()
    const rates = this.#creationRateLimits(ip, nowMs)
    for (const [limit, budget] of rates) {
      if (budget.waitMs(nowMs) > 0) return this.#reject(limit, ip, 'New connections come too fast')
    }
    for (const [, budget] of rates) budget.charge(1, nowMs)
    countWhileOpen(this.#openCountByAddress, ip, connection)
    this.#disconnects.add(disconnect)
    connection.onClose(() => this.#disconnects.delete(disconnect))
    return null
  }

  /** Calls the `disconnect` of every client's open connection. */
  disconnectAll(): void {
    for (const disconnect of [...this.#disconnects]) disconnect()
  }

  /** Returns an error if over the per-user connection limit. Anonymous clients and the operator are exempt. */
  addForUser(connection: Closable, ip: string, { principal, scopes }: Login): VltavaError | null {
    // The operator is a client that has the cluster secret. `scopes` is null unless a token restricts the login to some topics or groups.
    if (principal === ANONYMOUS_PRINCIPAL || (principal === OPERATOR_PRINCIPAL && scopes === null))
      return null
    const open = this.#openCountByUser.get(principal) ?? 0
    if (open >= (this.#context.settings.perUserMax ?? Number.POSITIVE_INFINITY))
      return this.#reject(
        'max.connections.per.user',
        ip,
        `This node has ${open} connections of ${principal} already`,
      )
    countWhileOpen(this.#openCountByUser, principal, connection)
    return null
  }

  /** The token buckets that a new connection must pass: that of the IP address's quota, if it has one, and that of the node. */
  #creationRateLimits(ip: string, nowMs: number): readonly (readonly [LimitSettingName, ThrottleBudget])[] {
    const { settings, metadata, budgets } = this.#context
    this.#nodeCreationRateBudget.setRate(settings.perSecondMax, nowMs)
    const nodeRate = ['max.connection.creation.rate', this.#nodeCreationRateBudget] as const
    const client = { user: null, clientId: null, ip }
    const quota = metadata.image && resolveQuota(metadata.image.quotas, 'connection_creation_rate', client)
    return quota === null
      ? [nodeRate]
      : [['connection_creation_rate', budgets.bucketFor(quota, nowMs)], nodeRate]
  }

  #reject(limit: LimitSettingName, remoteAddress: string, cause: string): VltavaError {
    const reason = `${cause}. Share one client and keep it open, or raise ${limit}.`
    this.rejections[limit]++
    this.#warningLog.warn('connection-refused', { remoteAddress, reason }, limit)
    return new VltavaError('SERVER_BUSY', reason)
  }
}

function countWhileOpen(counts: Map<string, number>, key: string, connection: Closable): void {
  counts.set(key, (counts.get(key) ?? 0) + 1)
  connection.onClose(() => {
    const left = counts.get(key)! - 1
    if (left === 0) counts.delete(key)
    else counts.set(key, left)
  })
}
