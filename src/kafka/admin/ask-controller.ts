// Sends the native requests into which one request of Kafka's protocol is translated, all within its timeout.
import type { BrokerFlows } from '../../broker/broker-flows.ts'
import { VltavaError } from '../../model/errors.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../../protocol/api.ts'
import { SchemaError } from '../../schema/schema.ts'

/** Below the 30 s after which Java and kafkajs give a request up, so that they get the reason. */
const TIMEOUT_DEFAULT_MS = 25_000
/** The most that the native APIs take. */
const TIMEOUT_MAX_MS = 300_000

/** @throws VltavaError of the controller; INVALID_REQUEST; REQUEST_TIMED_OUT */
export type Forward = <A extends AnyApi>(
  api: A,
  request: Omit<RequestOf<A>, 'timeoutMs'>,
) => Promise<ResponseOf<A>>

/** A client that sends 0 or less wants the change made without a wait. It gets the outcome all the same. */
export function effectiveTimeout(requestedMs: number): number {
  return requestedMs > 0 ? Math.min(requestedMs, TIMEOUT_MAX_MS) : TIMEOUT_DEFAULT_MS
}

export function controllerForwarder(broker: BrokerFlows, requestedMs = 0): Forward {
  const { clock } = broker.environment
  const startMs = clock.monotonicMs()
  return async <A extends AnyApi>(api: A, fields: Omit<RequestOf<A>, 'timeoutMs'>) => {
    const timeoutMs = effectiveTimeout(requestedMs) - Math.floor(clock.monotonicMs() - startMs)
    if (timeoutMs <= 0) {
      throw new VltavaError(
        'REQUEST_TIMED_OUT',
        'The time of the request was up before this change was tried; send it again.',
      )
    }
    return broker.forward(api, validated(api, { ...fields, timeoutMs }))
  }
}

/** Kafka's fields allow more than the native ones. A malformed request must not travel on the link between two nodes. */
function validated<A extends AnyApi>({ request: schema }: A, request: unknown): RequestOf<A> {
  try {
    return schema.decode(schema.encode(request), 'request')
  } catch (thrown) {
    throw thrown instanceof SchemaError ? new VltavaError('INVALID_REQUEST', thrown.message) : thrown
  }
}
