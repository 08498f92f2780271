// Requests to one particular broker, for calls that must not wait for a frozen one.
import { settledWithin } from '../../base/async/settled-within.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Api } from '../../protocol/api.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'

export interface BrokerQuery<Request, Response> {
  readonly api: Api<Request, Response>
  readonly request: NoInfer<Request>
  /** Also limits the time for connecting. */
  readonly deadlineMs: number
}

export function remainingMs({ environment }: ClientContext, deadlineMs: number): number {
  return Math.max(1, Math.ceil(deadlineMs - environment.clock.monotonicMs()))
}

/**
 * Sends one request without retries, and returns the response or the error. An API that the broker lacks is UNSUPPORTED_VERSION.
 * @throws VltavaError ABORTED, CLOSED
 */
export async function queryBroker<Request, Response>(
  context: ClientContext,
  broker: BrokerView,
  { api, request, deadlineMs }: BrokerQuery<Request, Response>,
): Promise<Response | VltavaError> {
  const { calls, environment } = context
  const send = async (): Promise<Response> => {
    const connection = await calls.dial(broker)
    if (!connection.supports(api)) throw new VltavaError('UNSUPPORTED_VERSION')
    return (await calls.query(connection, api, request, { timeoutMs: remainingMs(context, deadlineMs) })).body
  }
  const timeoutMs = remainingMs(context, deadlineMs)
  let outcome: Response | VltavaError = new VltavaError(
    'REQUEST_TIMED_OUT',
    `No response within ${timeoutMs} ms.`,
  )
  const sent = send()
    .catch(toVltavaError)
    .then((result) => {
      outcome = result
    })
  await settledWithin(environment.clock, [sent], timeoutMs)
  return outcome instanceof VltavaError ? unlessCallEnded(outcome) : outcome
}

/** Returns an error that is about the cluster, and throws one that means that the caller has given up. */
export function unlessCallEnded(thrown: unknown): VltavaError {
  const error = toVltavaError(thrown)
  if (error.code === 'ABORTED' || error.code === 'CLOSED') throw error
  return error
}
