// Throttles Kafka clients as in KIP-219: the response is sent at once with a throttle time, and a request that arrives before
// that time is over mutes the connection. Kafka has no quota error, so if no memory is left to delay a request, the connection is
// closed and the client retries. The exceptions are served over the quota: produces with acks=0, and requests whose delay has a limit.

import type { fetchApi } from '../../formats/kafka-wire/apis/fetch.ts'
import type { produceApi } from '../../formats/kafka-wire/apis/produce.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import type { QuotaClass } from '../../io/net/router.ts'
import { VltavaError } from '../../model/errors.ts'
import { THROTTLE_MAX_MS, THROTTLE_QUEUE_MIN_BYTES } from '../../model/limits.ts'
import { type QuotaAccount, quotaUsage } from '../../security/quotas/account.ts'
import { DelayQueue, maxDelayMs, type QuotaManager } from '../../security/quotas/quota-manager.ts'
import type { IncomingCall, IncomingCallHandler, KafkaClientConnection } from '../serving/call.ts'

/** Fetch throttle times are short, because some clients also delay heartbeats that share the connection. */
const FETCH_THROTTLE_MAX_MS = 2_000

type Response = ReturnType<IncomingCallHandler>

interface ThrottledCall {
  readonly quota: QuotaClass
  readonly call: IncomingCall
  readonly handler: IncomingCallHandler
  readonly sizeBytes: number
}

interface ClientState {
  readonly account: QuotaAccount
  readonly queue: DelayQueue
}

export class KafkaThrottler {
  readonly #quotas: QuotaManager
  readonly #clients = new WeakMap<KafkaClientConnection, ClientState>()

  constructor(quotas: QuotaManager) {
    this.#quotas = quotas
  }

  /** Calls the handler, synchronously unless over quota. Throws SERVER_BUSY if the request cannot be delayed. */
  serve(throttled: ThrottledCall): Response {
    const { quota, call, handler } = throttled
    if (!this.#quotas.isOn) return handler(call)
    const { account, queue } = this.#clientState(call)
    // `quota` is the request's class, and `usage` says which quotas apply: those for produces, for fetches, or only that for request time.
    // A request must wait if one of those is used up or has waiting requests, or if earlier requests of its connection wait.
    const usage = quotaUsage(quota)
    if (!this.#quotas.delayedRequests.mustWait(queue, account, usage))
      return serveAndCharge(throttled, account, 0)
    // The limit is short for the class `priority`, follows the request's own wait time for a fetch, and is otherwise Infinity.
    const limitMs = maxDelayMs(
      quota,
      call.request,
      quota === 'fetch' ? FETCH_THROTTLE_MAX_MS : Number.POSITIVE_INFINITY,
    )
    const isOneWay = usage === 'produce' && (call.request as RequestOf<typeof produceApi>).acks === 0
    const bytes = call.connection.heldBytes ?? throttled.sizeBytes
    if (!this.#hasMemoryToDelay(bytes, isOneWay)) {
      // Serve a request at once if its client would not notice a refusal (acks=0), or if its delay has a limit anyway (fetch, priority).
      if (isOneWay || Number.isFinite(limitMs)) return serveOverQuota(throttled, account)
      throw new VltavaError(
        'SERVER_BUSY',
        `${account.principal} is over its quota, and the memory for requests that wait is full. Use fewer producers, or raise the quota.`,
      )
    }
    const unmute = call.connection.mute?.()
    return new Promise((resolve) => {
      this.#quotas.delay(queue, {
        account,
        usage,
        bytes,
        maxDelayMs: limitMs,
        connection: call.connection,
        isOneWay,
        // `expired` means that the request leaves the queue although the client is still over its quota.
        onRelease: (expired, waitedMs) => {
          if (!expired) resolve(serveAndCharge(throttled, account, waitedMs))
          else resolve(call.connection.isOpen ? serveOverQuota(throttled, account) : null)
          unmute?.()
        },
      })
    })
  }

  /** Whether there is memory to delay a request. acks=0 produces cannot be rejected, so they get twice the limit. */
  #hasMemoryToDelay(bytes: number, isOneWay: boolean): boolean {
    const { delayedRequests, delayedRequestsMaxBytes } = this.#quotas
    if (isOneWay) return delayedRequests.bytes < 2 * delayedRequestsMaxBytes
    return bytes <= THROTTLE_QUEUE_MIN_BYTES || delayedRequests.bytes < delayedRequestsMaxBytes
  }

  /** Replaces the connection's quota account when its client id or principal changes, but keeps its delay queue. */
  #clientState({ connection, clientId }: IncomingCall): ClientState {
    const { principal } = connection.login
    const known = this.#clients.get(connection)
    if (known?.account.principal === principal && known.account.clientId === clientId) return known
    const client = {
      account: this.#quotas.newAccount(principal, clientId),
      queue: known?.queue ?? new DelayQueue(),
    }
    this.#clients.set(connection, client)
    return client
  }
}

/**
 * Runs the handler, charges the client's quotas, and sets the response's throttle time. The class `priority`, as of heartbeats, gets none.
 */
async function serveAndCharge(
  { quota, call, handler, sizeBytes }: ThrottledCall,
  account: QuotaAccount,
  waitedMs: number,
): Promise<unknown> {
  const response = await account.runAndChargeRequest(quota, call.request, sizeBytes, waitedMs, (request) =>
    handler({ ...call, request }),
  )
  if (response === null || quota === 'priority') return response
  if (quota === 'fetch') account.charge(quota, fetchedBytes(response as ResponseOf<typeof fetchApi>))
  const maxMs = quota === 'fetch' ? FETCH_THROTTLE_MAX_MS : THROTTLE_MAX_MS
  return { ...(response as object), throttleTimeMs: Math.min(account.throttleMs(quotaUsage(quota)), maxMs) }
}

/**
 * Serves a request that can wait no longer although its client is still over quota. A fetch gets an empty response, and any other request
 * runs.
 */
function serveOverQuota(throttled: ThrottledCall, account: QuotaAccount): Response {
  if (throttled.quota !== 'fetch') return serveAndCharge(throttled, account, 0)
  // The handler reads nothing, but a fetch session must see the request: franz-go never again uses sessions after losing one here.
  const response = throttled.handler({ ...throttled.call, isThrottled: true })
  // The Java client accepts an empty fetch response only with a throttle time. Report half the real throttle time, so that the
  // client fetches again before other clients use up their shared quota.
  const throttleTimeMs = Math.min(1 + Math.floor(account.throttleMs('fetch') / 2), FETCH_THROTTLE_MAX_MS)
  return Promise.resolve(response).then((empty) => ({ ...(empty as object), throttleTimeMs }))
}

function fetchedBytes({ responses = [] }: ResponseOf<typeof fetchApi>): number {
  const parts = responses.flatMap(({ partitions = [] }) => partitions.flatMap(({ records }) => records ?? []))
  return parts.reduce((sum, part) => sum + part.length, 0)
}
