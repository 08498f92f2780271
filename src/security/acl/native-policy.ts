// Puts the ACL check in front of every handler of the native protocol. A handler is registered together with its *policy*, which checks
// the permission, passes the allowed part of the request to the handler, and removes from the response what the caller may not see.
//
// A policy names an *action*, the kind of operation that the API performs, which determines the permission and the quota class. The
// action's *target* is the resource that a request names, such as a topic. A *denial* is the error of a failed check; null means
// allowed. Other nodes, and callers who need no authorization, skip the policy.
import { assert } from '../../base/assert.ts'
import {
  type AnyApi,
  fromWireError,
  type PeerApi,
  type RequestOf,
  type ResponseOf,
  type WireError,
} from '../../formats/protocol/api.ts'
import type { OutgoingMessage } from '../../io/net/connection.ts'
import type { Call, Handler, HandlerResult, Router } from '../../io/net/router.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Action, PermissionCheck } from './actions.ts'
import type { Authorizer } from './authorizer.ts'
import { type KeyAccess, type Permissions, UNRESTRICTED } from './permissions.ts'

/** A handler gets the caller's permissions for the checks that only it can make, such as of topics that it reaches indirectly. */
export type AuthorizedHandler<A extends AnyApi> = (
  call: Call<A>,
  permissions: Permissions,
) => HandlerResult<A> | Promise<HandlerResult<A>>

type Served<A extends AnyApi> = OutgoingMessage<ResponseOf<A>> | Promise<OutgoingMessage<ResponseOf<A>>>

interface PolicyCall<A extends AnyApi, Target> {
  readonly body: RequestOf<A>
  readonly payload: Uint8Array
  /** Checks the policy's own action on a target. `ACTIONS.x.check` checks a further action. */
  readonly check: PermissionCheck<Target>
  readonly permissions: Permissions
  /** Calls the handler, by default with the whole request. Call it before the first `await`, to keep requests in order. */
  readonly serve: (body?: RequestOf<A>, payload?: Uint8Array) => Served<A>
}

export interface Policy<A extends AnyApi> {
  readonly action: Action<never>
  readonly authorize: (call: PolicyCall<A, never>) => Served<A>
}

export class AuthorizingRouter {
  readonly #router: Router
  readonly #authorizer: Authorizer

  constructor(router: Router, authorizer: Authorizer) {
    this.#router = router
    this.#authorizer = authorizer
  }

  /** Only an API between nodes needs no policy, because the router refuses it to all others (SEC-29). */
  handle<A extends PeerApi>(api: A, handler: Handler<A>): void
  handle<A extends AnyApi>(api: A, policy: Policy<NoInfer<A>>, handler: AuthorizedHandler<A>): void
  handle(api: AnyApi, ...rest: [Handler<AnyApi>] | [Policy<AnyApi>, AuthorizedHandler<AnyApi>]): void {
    if (rest.length === 1) {
      assert(api.caller === 'peer', `clients may call ${api.name}, so it needs a policy`)
      this.#router.handle(api, rest[0])
      return
    }
    const [{ action, authorize }, handler] = rest
    const authorizer = this.#authorizer
    const authorized: Handler<AnyApi> = (call) => {
      const { connection } = call
      if (connection.handshakeStage === 'peer' || !authorizer.needsAuthorization(connection.login))
        return handler(call, UNRESTRICTED)
      const permissions = authorizer.permissionsFor(connection, 'native', api.name)
      return authorize({
        body: call.body,
        payload: call.payload,
        check: (target) => action.check(permissions, target),
        permissions,
        serve: (body = call.body, payload = call.payload) =>
          handler({ ...call, body, payload }, permissions) as Served<AnyApi>,
      })
    }
    this.#router.handle(api, authorized, { quota: action.quota })
  }
}

/** `authorize` checks the action on the resources that a request names. */
export function policy<A extends AnyApi, Target>(
  action: Action<Target>,
  authorize: (call: PolicyCall<A, Target>) => Served<A>,
): Policy<A> {
  return { action, authorize } as unknown as Policy<A>
}

/** Allows or denies the request as a whole. An action on the cluster needs no target. */
export function perRequest<A extends AnyApi>(action: Action): Policy<A>
export function perRequest<A extends AnyApi, Target>(
  action: Action<Target>,
  target: (body: RequestOf<A>) => NoInfer<Target>,
): Policy<A>
export function perRequest(action: Action<never>, target?: (body: unknown) => unknown): Policy<AnyApi> {
  return policy(action, ({ body, check, serve }) => {
    throwIfDenied(check(target?.(body) as never))
    return serve()
  })
}

/** Allows or denies each partition separately. A denied partition's response has the fields of `blank` plus the error. */
export function perPartition<A extends AnyApi>(
  action: Action<{ readonly topicId: TopicId }>,
  blank: ResponseOf<A> extends { readonly partitions: readonly (infer Result)[] }
    ? Omit<Result, 'error'>
    : never,
): Policy<A> {
  return policy<AnyApi, { readonly topicId: TopicId }>(action, async ({ body, check, serve }) => {
    const { allowed, merge } = authorizeEntriesByTopic(check, body.partitions)
    const served = await serve({ ...body, partitions: allowed })
    return { body: { partitions: merge(served.body.partitions, (error) => ({ ...blank, error })) } }
  }) as Policy<A>
}

export function throwIfDenied(denial: WireError | null): void {
  if (denial !== null) throw fromWireError(denial)
}

/** A login token's `topic-key` scope grants only some keys of a topic, so the APIs that name keys check each of them (KEY-17). */
export function requireKeys(access: KeyAccess, keys: readonly Uint8Array[]): void {
  throwIfDenied(access.topicDenial)
  for (const key of keys) throwIfDenied(access.check(key))
}

/** Checks before and after the handler, because an ACL may be removed, or the login token replaced, while the request waits. */
export async function checkBeforeAndAfter<Result>(
  serve: () => Result | Promise<Result>,
  check: () => void,
): Promise<Result> {
  check()
  const served = await serve()
  check()
  return served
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
