// The ACL check in front of every handler of the Kafka listener. A handler is registered together with its *policy*, which checks the
// permission, passes the allowed part of the request to the handler (`serve`), adds an error for the rest, and removes from the response
// what the caller may not see. A policy runs only for clients that ACLs or the scopes of a token restrict.
//
// A policy names an *action*, the kind of operation that the API performs, which determines the permission and the quota class. The
// action's *target* is the resource that a request names, such as a topic.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { Field, KafkaApi, RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import type { WireError } from '../../formats/protocol/api.ts'
import type { Action, PermissionCheck, TopicRef } from '../../security/acl/actions.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { EntryResult, KafkaError } from './kafka-errors.ts'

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

export interface Policy<A extends KafkaApi> {
  readonly action: Action<never>
  readonly authorize: (call: PolicyCall<A, never>) => HandlerResult<A>
}

/** `authorize` checks the action on the resources that a request names. */
export function policy<A extends KafkaApi, Target>(
  action: Action<Target>,
  authorize: (call: PolicyCall<A, Target>) => HandlerResult<A>,
): Policy<A> {
  return { action, authorize } as unknown as Policy<A>
}

/** Allows or denies the whole request, for an action without a target. `denied` builds the response, by default a top-level error. */
export function perRequest<A extends KafkaApi>(
  action: Action,
  denied: (error: KafkaError, request: RequestOf<A>) => ResponseOf<A> = (error) => error,
): Policy<A> {
  return policy(action, ({ request, check, serve }) => {
    const denial = check()
    return denial === null ? serve() : denied(toErrorFields(denial), request)
  })
}

/** Allows or denies the whole request by the group or transactional id that it names. A denial is a top-level error. */
export function perRequestOn<A extends KafkaApi>(
  action: Action<string>,
  target: (request: RequestOf<A>) => string,
): Policy<A> {
  return policy(action, ({ request, check, serve }) => {
    const denial = check(target(request))
    return denial === null ? serve() : toErrorFields(denial)
  })
}

type TopicsApi = KafkaApi<
  Field<{ readonly topics: readonly { readonly name: string }[] }, unknown>,
  Field<unknown, { readonly topics?: readonly unknown[] | undefined }>
>

/** Allows or denies each topic by its name, for an API whose request and response both have a `topics` list. */
export function perTopic<A extends TopicsApi>(
  action: Action<TopicRef>,
  deny: (
    topic: RequestOf<A>['topics'][number],
    error: EntryResult,
  ) => NonNullable<ResponseOf<A>['topics']>[number],
): Policy<A> {
  return policy<TopicsApi, TopicRef>(action, async ({ request, check, serve }) => {
    const [allowed, denied] = splitAuthorized(request.topics, ({ name }) => check(name), deny)
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...denied] }
  }) as Policy<A>
}

/** Authorization errors already have Kafka's error codes. */
export function toErrorFields({ code, detail }: WireError): KafkaError {
  return { errorCode: code, errorMessage: detail }
}

/** The most denials in a request that carry an error message. Otherwise a request of many tiny names could cause a huge response. */
const DENIAL_MESSAGES_MAX = 100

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

/** Repeats the denial of a whole request in each entry, for a response without a top-level error code. */
export function entryErrors<Entry extends object>(
  entries: readonly Entry[],
  error: KafkaError,
): (Entry & { readonly errorCode: number })[] {
  return entries.map((entry, i) => ({
    ...entry,
    ...(i < DENIAL_MESSAGES_MAX ? error : { errorCode: error.errorCode }),
  }))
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
