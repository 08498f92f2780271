// An authorization policy removes denied resources from a request, calls the handler, and adds their errors to the response.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { KafkaApi, RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/api.ts'
import type { Field } from '../../formats/kafka-wire/codec/types.ts'
import type { WireError } from '../../formats/protocol/error-schema.ts'
import type { Action, PermissionCheck, TopicRef } from '../../security/acl/actions.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { EntryResult } from '../admin/entries.ts'
import type { KafkaError } from '../serving/kafka-errors.ts'

type HandlerResult<A extends KafkaApi> = ResponseOf<A> | Promise<ResponseOf<A>>

export interface PolicyCall<A extends KafkaApi, Target = TopicRef> {
  readonly request: RequestOf<A>
  readonly version: number
  readonly check: PermissionCheck<Target>
  readonly permissions: Permissions
  readonly broker: BrokerNode
  /** Calls the handler with `changes` applied to the request. Call it before the first `await`, to keep produces in order. */
  readonly serve: (changes?: Partial<RequestOf<A>>) => HandlerResult<A>
}

export interface Policy {
  readonly api: KafkaApi
  readonly action: Action<never>
  readonly authorize: (call: PolicyCall<KafkaApi, never>) => unknown
}

/** Binds an API to the permission it requires. `authorize` checks it on the resources that a request names. */
export function policy<A extends KafkaApi, Target>(
  api: A,
  action: Action<Target>,
  authorize: (call: PolicyCall<A, Target>) => HandlerResult<A>,
): Policy {
  return { api, action, authorize } as unknown as Policy
}

/** Authorization errors already have Kafka's error codes. */
export function toErrorFields({ code, detail }: WireError): KafkaError {
  return { errorCode: code, errorMessage: detail }
}

/** Allows or denies the request as a whole. `denied` builds the response, by default a top-level error. */
export function authorizeRequest<A extends KafkaApi>(
  api: A,
  action: Action,
  denied: (error: KafkaError, request: RequestOf<A>) => ResponseOf<A> = (error) => error,
): Policy {
  return policy(api, action, ({ request, check, serve }) => {
    const denial = check()
    return denial === null ? serve() : denied(toErrorFields(denial), request)
  })
}

/** The most denials in a request that carry an error message. Otherwise a request of many tiny names could cause a huge response. */
export const DENIAL_MESSAGES_MAX = 100

export function splitAuthorized<Entry, Denied>(
  entries: Iterable<Entry>,
  check: PermissionCheck<Entry>,
  deny: (entry: Entry, error: EntryResult) => Denied,
): readonly [allowed: Entry[], denied: Denied[]] {
  const allowed: Entry[] = []
  const denied: Denied[] = []
  for (const entry of entries) {
    const error = check(entry)
    const hasMessage = denied.length < DENIAL_MESSAGES_MAX
    if (error === null) allowed.push(entry)
    else denied.push(deny(entry, { errorCode: error.code, errorMessage: hasMessage ? error.detail : null }))
  }
  return [allowed, denied]
}

/** Authorizes each topic by name, for APIs whose request and response both have a `topics` list. */
export function authorizeTopics<Topic extends { readonly name: string }, Result>(
  api: KafkaApi<
    Field<{ readonly topics: readonly Topic[] }, unknown>,
    Field<unknown, { readonly topics?: readonly Result[] | undefined }>
  >,
  action: Action<TopicRef>,
  deny: (topic: Topic, error: EntryResult) => NoInfer<Result>,
): Policy {
  return policy(api, action, async ({ request, check, serve }) => {
    const [allowed, denied] = splitAuthorized(request.topics, ({ name }) => check(name), deny)
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...denied] }
  })
}

export function partitionErrors(
  {
    name,
    partitions,
  }: { readonly name: string; readonly partitions: readonly { readonly partitionIndex: number }[] },
  { errorCode }: { readonly errorCode: number },
): { readonly name: string; readonly partitions: readonly Record<'partitionIndex' | 'errorCode', number>[] } {
  return { name, partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })) }
}
