// This room stands in front of the handlers. A row takes out of a request what its caller may not do, and adds the refusals to the
// answer. The operations are those that Kafka's KafkaApis and ControllerApis ask for.
import { BITS } from '../../access/operations.ts'
import type { BrokerFlows } from '../../broker/broker-flows.ts'
import type { Action } from '../../guard/rules/actions.ts'
import type { Rights } from '../../guard/rules/rights.ts'
import type { KafkaApi, RequestOf, ResponseOf } from '../../kafka-wire/codec/api.ts'
import type { AclResource } from '../../model/acls.ts'
import type { WireError } from '../../protocol/error-schema.ts'
import type { KafkaError } from '../serving/kafka-errors.ts'

type Served<A extends KafkaApi> = ResponseOf<A> | Promise<ResponseOf<A>>

export interface Checked<A extends KafkaApi, Act = Action<string>> {
  readonly request: RequestOf<A>
  readonly version: number
  readonly action: Act
  readonly rights: Rights
  readonly broker: BrokerFlows
  /** Calls the handler with these fields replaced. A row calls it before its first `await`, so produces keep their order. */
  readonly serve: (changes?: Partial<RequestOf<A>>) => Served<A>
}

export interface Policy {
  readonly api: KafkaApi
  readonly action: Action<never>
  readonly authorize: (call: Checked<KafkaApi, Action<never>>) => unknown
}

/** Declares the action of an API. `authorize` applies it to the resources that the request names. */
export function policy<A extends KafkaApi, Act extends Action<never>>(
  api: A,
  action: Act,
  authorize: (call: Checked<A, Act>) => Served<A>,
): Policy {
  return { api, action, authorize } as unknown as Policy
}

/** All refusals have Kafka's numbers. */
export function errorOf({ code, detail }: WireError): KafkaError {
  return { errorCode: code, errorMessage: detail }
}

/** Allows or denies the request as a whole. @param denied builds the response; by default a top-level error */
export function authorizeRequest<A extends KafkaApi>(
  api: A,
  action: Action,
  denied: (error: KafkaError, request: RequestOf<A>) => ResponseOf<A> = (error) => error,
): Policy {
  return policy(api, action, ({ request, rights, serve }) => {
    const refusal = action.check(rights)
    return refusal === null ? serve() : denied(errorOf(refusal), request)
  })
}

/** An entry may have two bytes, so only the first refusals of a request carry their text. */
export const MESSAGES_MAX = 100

/** @returns the allowed entries, and the answers for the others */
export function parted<Entry, Told>(
  entries: Iterable<Entry>,
  refusalOf: (entry: Entry) => WireError | null,
  refused: (
    entry: Entry,
    error: { readonly errorCode: number; readonly errorMessage: string | null },
  ) => Told,
): readonly [allowed: Entry[], refused: Told[]] {
  const allowed: Entry[] = []
  const told: Told[] = []
  for (const entry of entries) {
    const refusal = refusalOf(entry)
    if (refusal === null) allowed.push(entry)
    else
      told.push(
        refused(entry, {
          errorCode: refusal.code,
          errorMessage: told.length < MESSAGES_MAX ? refusal.detail : null,
        }),
      )
  }
  return [allowed, told]
}

export function byName(
  action: Action<string>,
  rights: Rights,
): (topic: { readonly name: string }) => WireError | null {
  return ({ name }) => action.check(rights, name)
}

/** The usual answer for a refused topic: each of its partitions has the code. */
export function inEachPartition(
  {
    name,
    partitions,
  }: { readonly name: string; readonly partitions: readonly { readonly partitionIndex: number }[] },
  { errorCode }: { readonly errorCode: number },
): { readonly name: string; readonly partitions: readonly Record<'partitionIndex' | 'errorCode', number>[] } {
  return { name, partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })) }
}

/** Narrows a field of authorized operations, if the handler filled it. */
export function narrowed(
  told: number | undefined,
  rights: Rights,
  resource: AclResource,
  name?: string,
): number | undefined {
  if (told === undefined) return undefined
  return rights.operationsOn(resource, name).reduce((bits, operation) => bits | BITS[operation], 0)
}
