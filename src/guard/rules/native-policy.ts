// The kinds of rows in the table of the native APIs.
import type { TopicId } from '../../model/ids.ts'
import type { Outgoing } from '../../net/connection.ts'
import type { AnyApi, Api, RequestOf, ResponseOf } from '../../protocol/api.ts'
import { errorOfWire, type WireError } from '../../protocol/error-schema.ts'
import type { Action, TopicAction } from './actions.ts'
import type { Rights } from './rights.ts'

type Served<A extends AnyApi> = Outgoing<ResponseOf<A>> | Promise<Outgoing<ResponseOf<A>>>

interface Checked<A extends AnyApi, Act> {
  readonly body: RequestOf<A>
  readonly payload: Uint8Array
  readonly action: Act
  readonly rights: Rights
  /** Calls the handler, by default with the whole request. Call it before the first `await`, to keep requests in order. */
  readonly serve: (body?: RequestOf<A>, payload?: Uint8Array) => Served<A>
}

export interface Policy {
  readonly api: AnyApi
  readonly action: Action<never>
  readonly authorize: (call: Checked<AnyApi, Action<never>>) => Served<AnyApi>
}

/** Declares the action of an API. `authorize` applies it to the resources that the request names. */
export function policy<A extends AnyApi, Act extends Action<never>>(
  api: A,
  action: Act,
  authorize: (call: Checked<A, Act>) => Served<A>,
): Policy {
  return { api, action, authorize } as unknown as Policy
}

export function throwIf(refusal: WireError | null): void {
  if (refusal !== null) throw errorOfWire(refusal)
}

/** Allows or denies the request as a whole. */
export function authorizeRequest<A extends AnyApi, Target>(
  api: A,
  action: Action<Target>,
  target: (body: RequestOf<A>) => Target,
): Policy {
  return policy(api, action, ({ body, rights, serve }) => {
    throwIf(action.check(rights, target(body)))
    return serve()
  })
}

/** For actions without a target. */
export function authorizeAll(action: Action, apis: readonly AnyApi[]): readonly Policy[] {
  return apis.map((api) => authorizeRequest(api, action, () => undefined))
}

interface Parted<Entry> {
  readonly refusals: readonly (WireError | null)[]
  readonly allowed: readonly Entry[]
  /** Puts the refused entries back among the answers, in the order of the request. */
  readonly merge: <Told>(served: readonly Told[], refused: (error: WireError) => Told) => Told[]
}

/** Asks once for each topic. */
export function partedByTopic<Entry extends { readonly topicId: TopicId }>(
  action: TopicAction,
  rights: Rights,
  entries: readonly Entry[],
): Parted<Entry> {
  const known = new Map<TopicId, WireError | null>()
  const refusals = entries.map(({ topicId }) => {
    if (!known.has(topicId)) known.set(topicId, action.checkById(rights, topicId))
    return known.get(topicId) ?? null
  })
  return {
    refusals,
    allowed: entries.filter((_, i) => refusals[i] === null),
    merge(served, refused) {
      let next = 0
      return refusals.map((error) => (error === null ? served[next++]! : refused(error)))
    },
  }
}

/** Each partition is served or refused by itself. @param blank the answer for a partition beside its error */
export function onPartitions<
  Request extends { readonly partitions: readonly { readonly topicId: TopicId }[] },
  Told,
>(
  api: Api<Request, { readonly partitions: readonly Told[] }>,
  action: TopicAction,
  blank: Omit<NoInfer<Told>, 'error'>,
): Policy {
  return policy(api as AnyApi, action, async ({ body, rights, serve }) => {
    const { allowed, merge } = partedByTopic(action, rights, body.partitions)
    const served = await serve({ ...body, partitions: allowed })
    return { body: { partitions: merge(served.body.partitions, (error) => ({ ...blank, error })) } }
  })
}
