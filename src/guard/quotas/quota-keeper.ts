// This room enforces quotas. A request is served while its budgets have anything left, whatever its size, and its answer tells
// the debt as a throttle time. The next request waits at the node until that debt is paid (KIP-219).
import { QuotaBudgets } from '../../access/quota-budgets.ts'
import { QuotaUsers } from '../../access/quota-users.ts'
import { LimitedLog } from '../../base/limited-log.ts'
import type { QuotaClass } from '../rules/actions.ts'
import { type FetchBounds, QuotaAccount } from './account.ts'
import { ConnectionLimits, type ConnectionLimitsOptions } from './connection-limits.ts'
import { type DelayedRequest, DelayedRequests, type DelayQueue } from './waiting-room.ts'

/** Requests that keep a membership alive, or lift a quota, wait at most so long. That slows a loop of them, and ends no session. */
const PRIORITY_DELAY_MS = 100
/** A fetch in debt waits at least so long, or a reader that asks for no wait would spin. */
const FETCH_DELAY_MIN_MS = 50

export interface QuotaManagerOptions extends Omit<ConnectionLimitsOptions, 'budgets' | 'users'> {
  /** The memory of all requests that wait. It is apart from that of served requests, which other clients need. */
  readonly heldMaxBytes: number
}

export class QuotaKeeper {
  readonly heldMaxBytes: number
  readonly connections: ConnectionLimits
  readonly room: DelayedRequests
  readonly #options: ConnectionLimitsOptions
  readonly #warnings: LimitedLog

  constructor(options: QuotaManagerOptions) {
    this.heldMaxBytes = options.heldMaxBytes
    this.#options = { ...options, budgets: new QuotaBudgets(), users: new QuotaUsers() }
    this.#warnings = new LimitedLog(options)
    this.connections = new ConnectionLimits(this.#options)
    this.room = new DelayedRequests(options.clock)
  }

  /** After the last quota has gone, new requests still queue behind the ones that wait. */
  get isOn(): boolean {
    return (this.#options.metadata.image?.quotas.size ?? 0) > 0 || !this.room.isEmpty
  }

  newAccount(principal: string, clientId: string): QuotaAccount {
    return new QuotaAccount(this.#options, principal, clientId)
  }

  /** The log names the client, because the metrics must not: their labels would have no bound. */
  delay(queue: DelayQueue, request: DelayedRequest): void {
    const { account, usage } = request
    const fields = { principal: account.principal, clientId: account.clientId.slice(0, 100), usage }
    this.#warnings.warn('client-throttled', fields, usage)
    this.room.add(queue, request)
  }
}

/** How long a request may be delayed. @param limitMs the protocol's own limit for it */
export function maxDelayMs(quota: QuotaClass, request: unknown, limitMs: number): number {
  if (quota === 'priority') return PRIORITY_DELAY_MS
  if (quota !== 'fetch') return limitMs
  return Math.min(Math.max((request as FetchBounds).maxWaitMs, FETCH_DELAY_MIN_MS), limitMs)
}
