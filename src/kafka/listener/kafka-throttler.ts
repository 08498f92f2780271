// Applies quotas to Kafka's clients as KIP-219 says: an answer leaves at once with its throttle time, and a request that comes
// before that time is over mutes its connection. Kafka's clients know no error for a quota, so a request that finds no memory to
// wait in closes its connection, and the client sends it again.
import { type Account, usageOf } from '../../guard/quotas/account.ts'
import { maxDelayMs, type QuotaKeeper } from '../../guard/quotas/quota-keeper.ts'
import { Line } from '../../guard/quotas/waiting-room.ts'
import type { fetchApi } from '../../kafka-wire/apis/fetch.ts'
import type { produceApi } from '../../kafka-wire/apis/produce.ts'
import type { KafkaApi, RequestOf, ResponseOf } from '../../kafka-wire/codec/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { THROTTLE_MAX_MS, THROTTLED_LINE_MIN_BYTES } from '../../model/limits.ts'
import { kafkaQuotaClass } from '../policies/kafka-authorization.ts'
import type { KafkaCall, KafkaCaller, KafkaHandler } from '../serving/call.ts'

/** Some clients send heartbeats over the connection of their fetches, and obey the throttle time of a fetch with both. */
const FETCH_THROTTLE_MAX_MS = 2_000

type Answer = ReturnType<KafkaHandler<KafkaApi>>

export interface PacedCall {
  readonly api: KafkaApi
  readonly call: KafkaCall<KafkaApi>
  readonly handler: KafkaHandler<KafkaApi>
  readonly sizeBytes: number
}

interface Seat {
  readonly account: Account
  readonly line: Line
}

export class KafkaPacer {
  readonly #keeper: QuotaKeeper
  readonly #seats = new WeakMap<KafkaCaller, Seat>()

  constructor(keeper: QuotaKeeper) {
    this.#keeper = keeper
  }

  /** Calls the handler, in this turn unless the client is in debt. @throws VltavaError SERVER_BUSY when it cannot wait */
  serve(paced: PacedCall): Answer {
    const { api, call, handler } = paced
    if (!this.#keeper.isOn) return handler(call)
    const { account, line } = this.#seatOf(call)
    const quota = kafkaQuotaClass(api)
    const usage = usageOf(quota)
    if (!this.#keeper.room.mustWait(line, account, usage)) return charged(paced, account, 0)
    const limitMs = maxDelayMs(
      quota,
      call.request,
      quota === 'fetch' ? FETCH_THROTTLE_MAX_MS : Number.POSITIVE_INFINITY,
    )
    const isOneWay = usage === 'produce' && (call.request as RequestOf<typeof produceApi>).acks === 0
    const bytes = call.connection.heldBytes ?? paced.sizeBytes
    if (!this.#hasRoom(bytes, isOneWay)) {
      if (isOneWay || Number.isFinite(limitMs)) return withoutBudget(paced, account)
      throw new VltavaError(
        'SERVER_BUSY',
        `${account.principal} is over its quota, and the memory for requests that wait is full. Use fewer producers, or raise the quota.`,
      )
    }
    const unmute = call.connection.mute?.()
    return new Promise((resolve) => {
      this.#keeper.hold(line, {
        account,
        usage,
        bytes,
        maxDelayMs: limitMs,
        connection: call.connection,
        isOneWay,
        leave: (isOverdue, waitedMs) => {
          if (!isOverdue) resolve(charged(paced, account, waitedMs))
          else resolve(call.connection.isOpen ? withoutBudget(paced, account) : null)
          unmute?.()
        },
      })
    })
  }

  /** No client repeats records with acks=0. As in the native protocol they get twice the room, and then go in on debt. */
  #hasRoom(bytes: number, isOneWay: boolean): boolean {
    const { room, heldMaxBytes } = this.#keeper
    if (isOneWay) return room.bytes < 2 * heldMaxBytes
    return bytes <= THROTTLED_LINE_MIN_BYTES || room.bytes < heldMaxBytes
  }

  /** Each request has a client id of its own, and a login changes the principal once. */
  #seatOf({ connection, clientId }: KafkaCall<KafkaApi>): Seat {
    const { principal } = connection.login
    const known = this.#seats.get(connection)
    if (known?.account.principal === principal && known.account.clientId === clientId) return known
    const seat = { account: this.#keeper.accountOf(principal, clientId), line: known?.line ?? new Line() }
    this.#seats.set(connection, seat)
    return seat
  }
}

async function charged(
  { api, call, handler, sizeBytes }: PacedCall,
  account: Account,
  waitedMs: number,
): Promise<unknown> {
  const quota = kafkaQuotaClass(api)
  const response = await account.run(quota, call.request, sizeBytes, waitedMs, (request) =>
    handler({ ...call, request }),
  )
  if (response === null || quota === 'priority') return response
  if (quota === 'fetch') account.charge(quota, fetchedBytesOf(response as ResponseOf<typeof fetchApi>))
  const maxMs = quota === 'fetch' ? FETCH_THROTTLE_MAX_MS : THROTTLE_MAX_MS
  return { ...(response as object), throttleTimeMs: Math.min(account.waitMs(usageOf(quota)), maxMs) }
}

function withoutBudget(paced: PacedCall, account: Account): Answer {
  if (kafkaQuotaClass(paced.api) !== 'fetch') return charged(paced, account, 0)
  // Java accepts an answer without its partitions only with a throttle time. With half of the debt the client is back in line in
  // time, or the others who share its budget would always come first.
  return {
    responses: [],
    throttleTimeMs: Math.min(1 + Math.floor(account.waitMs('fetch') / 2), FETCH_THROTTLE_MAX_MS),
  }
}

function fetchedBytesOf({ responses = [] }: ResponseOf<typeof fetchApi>): number {
  const parts = responses.flatMap(({ partitions = [] }) => partitions.flatMap(({ records }) => records ?? []))
  return parts.reduce((sum, part) => sum + part.length, 0)
}
