// The building blocks of the native protocol's ACL checks. A policy wraps the handler of one API: it checks the permission of the API's
// action, and either fails the request or calls the handler with the allowed part of it.
//
// An *action* is the kind of operation that an API performs, such as producing, and determines the permission that it needs. Its *target*
// is the resource that a request names, such as a topic.
import type { AnyApi, Api, RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { fromWireError, type WireError } from '../../formats/protocol/error-schema.ts'
import type { OutgoingMessage } from '../../io/net/connection.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Action, PermissionCheck } from './actions.ts'
import type { Permissions } from './permissions.ts'

export type HandlerResult<A extends AnyApi> =
  | OutgoingMessage<ResponseOf<A>>
  | Promise<OutgoingMessage<ResponseOf<A>>>

interface PolicyCall<A extends AnyApi, Target> {
  readonly body: RequestOf<A>
  readonly payload: Uint8Array
  readonly check: PermissionCheck<Target>
  readonly permissions: Permissions
  /** Calls the handler, by default with the whole request. Call it before the first `await`, to keep requests in order. */
  readonly serve: (body?: RequestOf<A>, payload?: Uint8Array) => HandlerResult<A>
}

export interface Policy {
  readonly api: AnyApi
  readonly action: Action<never>
  readonly authorize: (call: PolicyCall<AnyApi, never>) => HandlerResult<AnyApi>
}

/** Binds an API to the permission it requires. `authorize` checks it on the resources that a request names. */
export function policy<A extends AnyApi, Target>(
  api: A,
  action: Action<Target>,
  authorize: (call: PolicyCall<A, Target>) => HandlerResult<A>,
): Policy {
  return { api, action, authorize } as unknown as Policy
}

export function throwIfDenied(denial: WireError | null): void {
  if (denial !== null) throw fromWireError(denial)
}

/** Allows or denies the request as a whole. */
export function authorizeRequest<A extends AnyApi, Target>(
  api: A,
  action: Action<Target>,
  target: (body: RequestOf<A>) => Target,
): Policy {
  return policy(api, action, ({ body, check, serve }) => {
    throwIfDenied(check(target(body)))
    return serve()
  })
}

export function policiesWithoutTarget(action: Action, apis: readonly AnyApi[]): readonly Policy[] {
  return apis.map((api) => authorizeRequest(api, action, () => undefined))
}

export interface AuthorizedEntries<Entry> {
  readonly denials: readonly (WireError | null)[]
  readonly allowed: readonly Entry[]
  /** Merges the results of allowed partitions with the errors of denied ones, in request order. */
  readonly merge: <Result>(served: readonly Result[], denied: (error: WireError) => Result) => Result[]
}

/** Checks (and audits) each topic once, however many partitions it has. */
export function authorizeEntriesByTopic<Entry extends { readonly topicId: TopicId }>(
  check: PermissionCheck<{ readonly topicId: TopicId }>,
  entries: readonly Entry[],
): AuthorizedEntries<Entry> {
  const known = new Map<TopicId, WireError | null>()
  const denials = entries.map(({ topicId }) => {
    if (!known.has(topicId)) known.set(topicId, check({ topicId }))
    return known.get(topicId) ?? null
  })
  return splitAuthorized(entries, denials)
}

export function splitAuthorized<Entry>(
  entries: readonly Entry[],
  denials: readonly (WireError | null)[],
): AuthorizedEntries<Entry> {
  return {
    denials,
    allowed: entries.filter((_, i) => denials[i] === null),
    merge(served, denied) {
      let next = 0
      return denials.map((error) => (error === null ? served[next++]! : denied(error)))
    },
  }
}

/** Allows or denies each partition separately. A denied partition's response has the fields of `blank` plus the error. */
export function authorizePartitions<
  Request extends { readonly partitions: readonly { readonly topicId: TopicId }[] },
  Result,
>(
  api: Api<Request, { readonly partitions: readonly Result[] }>,
  action: Action<{ readonly topicId: TopicId }>,
  blank: Omit<NoInfer<Result>, 'error'>,
): Policy {
  return policy(api as AnyApi, action, async ({ body, check, serve }) => {
    const { allowed, merge } = authorizeEntriesByTopic(check, body.partitions)
    const served = await serve({ ...body, partitions: allowed })
    return { body: { partitions: merge(served.body.partitions, (error) => ({ ...blank, error })) } }
  })
}
