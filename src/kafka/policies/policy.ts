// A policy removes unauthorized entries from a request, calls the handler, and adds their errors to the response.
import { BITS } from '../../access/operations.ts'
import type { BrokerFlows } from '../../broker/broker-flows.ts'
import type { Action } from '../../guard/rules/actions.ts'
import type { Permissions } from '../../guard/rules/rights.ts'
import type { KafkaApi, RequestOf, ResponseOf } from '../../kafka-wire/codec/api.ts'
import type { AclResource } from '../../model/acls.ts'
import type { WireError } from '../../protocol/error-schema.ts'
import type { KafkaError } from '../serving/kafka-errors.ts'

type Served<A extends KafkaApi> = ResponseOf<A> | Promise<ResponseOf<A>>

export interface PolicyCall<A extends KafkaApi, Act = Action<string>> {
  readonly request: RequestOf<A>
  readonly version: number
  readonly action: Act
  readonly permissions: Permissions
  readonly broker: BrokerFlows
  /** Calls the handler with these fields replaced. Call it before the first `await`, to keep produces in order. */
  readonly serve: (changes?: Partial<RequestOf<A>>) => Served<A>
}

export interface Policy {
  readonly api: KafkaApi
  readonly action: Action<never>
  readonly authorize: (call: PolicyCall<KafkaApi, Action<never>>) => unknown
}

/** Declares the action of an API. `authorize` applies it to the resources that the request names. */
export function policy<A extends KafkaApi, Act extends Action<never>>(
  api: A,
  action: Act,
  authorize: (call: PolicyCall<A, Act>) => Served<A>,
): Policy {
  return { api, action, authorize } as unknown as Policy
}

/** Authorization errors already have Kafka's error codes. */
export function toErrorFields({ code, detail }: WireError): KafkaError {
  return { errorCode: code, errorMessage: detail }
}

/** Allows or denies the request as a whole. @param denied builds the response; by default a top-level error */
export function authorizeRequest<A extends KafkaApi>(
  api: A,
  action: Action,
  denied: (error: KafkaError, request: RequestOf<A>) => ResponseOf<A> = (error) => error,
): Policy {
  return policy(api, action, ({ request, permissions, serve }) => {
    const denial = action.check(permissions)
    return denial === null ? serve() : denied(toErrorFields(denial), request)
  })
}

/** Only this many denials per request carry a message, or two-byte entries could cause a huge response. */
export const MESSAGES_MAX = 100

export function splitAuthorized<Entry, Denied>(
  entries: Iterable<Entry>,
  check: (entry: Entry) => WireError | null,
  denied: (
    entry: Entry,
    error: { readonly errorCode: number; readonly errorMessage: string | null },
  ) => Denied,
): readonly [allowed: Entry[], denied: Denied[]] {
  const allowed: Entry[] = []
  const result: Denied[] = []
  for (const entry of entries) {
    const denial = check(entry)
    if (denial === null) allowed.push(entry)
    else
      result.push(
        denied(entry, {
          errorCode: denial.code,
          errorMessage: result.length < MESSAGES_MAX ? denial.detail : null,
        }),
      )
  }
  return [allowed, result]
}

export function byName(
  action: Action<string>,
  permissions: Permissions,
): (topic: { readonly name: string }) => WireError | null {
  return ({ name }) => action.check(permissions, name)
}

/** The response for a denied topic, with the error code on each partition. */
export function partitionErrors(
  {
    name,
    partitions,
  }: { readonly name: string; readonly partitions: readonly { readonly partitionIndex: number }[] },
  { errorCode }: { readonly errorCode: number },
): { readonly name: string; readonly partitions: readonly Record<'partitionIndex' | 'errorCode', number>[] } {
  return { name, partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })) }
}

/** Computes an authorized-operations bit field, if the handler filled it in. */
export function authorizedOperations(
  result: number | undefined,
  permissions: Permissions,
  resource: AclResource,
  name?: string,
): number | undefined {
  if (result === undefined) return undefined
  return permissions.allowedOperations(resource, name).reduce((bits, operation) => bits | BITS[operation], 0)
}
