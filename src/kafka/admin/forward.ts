// Forwards the native requests for one Kafka request to the controller, within one shared timeout.

import { SchemaError } from '../../base/schema.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { VltavaError } from '../../model/errors.ts'

/** Below the 30 s request timeout of Java and kafkajs, so that they receive the error. */
const TIMEOUT_DEFAULT_MS = 25_000
/** The largest timeout that the native APIs accept. */
const TIMEOUT_MAX_MS = 300_000

type ControllerForwarder = <A extends AnyApi>(
  api: A,
  request: Omit<RequestOf<A>, 'timeoutMs'>,
) => Promise<ResponseOf<A>>

/** In Kafka a timeout of 0 or less means "do not wait"; here it selects the default. */
export function effectiveTimeout(requestedMs: number): number {
  return requestedMs > 0 ? Math.min(requestedMs, TIMEOUT_MAX_MS) : TIMEOUT_DEFAULT_MS
}

export function controllerForwarder(broker: BrokerNode, requestedMs = 0): ControllerForwarder {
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
    return broker.forward(api, validateNativeRequest(api, { ...fields, timeoutMs }))
  }
}

/** Kafka's fields allow more values than the native schema, and a malformed request must not be sent to a peer. */
function validateNativeRequest<A extends AnyApi>({ request: schema }: A, request: unknown): RequestOf<A> {
  try {
    return schema.decode(schema.encode(request), 'request')
  } catch (thrown) {
    throw thrown instanceof SchemaError ? new VltavaError('INVALID_REQUEST', thrown.message) : thrown
  }
}
