import type { KafkaApi } from '../../formats/kafka-wire/codec/api.ts'
import type { Field } from '../../formats/kafka-wire/codec/types.ts'
import type { WireError } from '../../formats/protocol/api.ts'
import type { PermissionCheck } from '../../security/acl/actions.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { KafkaCall, KafkaHandler } from '../serving/call.ts'
import { splitAuthorized } from '../serving/policy.ts'

/** How long a request waits for its groups to load. That takes milliseconds, but librdkafka backs off up to 2 s on an error. */
const GROUP_LOAD_WAIT_MS = 1_000

/** Makes a handler first wait while the coordinator loads the request's groups. */
export function whenGroupsLoaded<A extends KafkaApi>(
  groupIdsOf: (call: KafkaCall<A>) => readonly string[],
  handler: KafkaHandler<A>,
): KafkaHandler<A> {
  return async (call) => {
    const { groups, environment } = call.broker
    const deadlineMs = environment.clock.monotonicMs() + GROUP_LOAD_WAIT_MS
    for (const groupId of groupIdsOf(call))
      if (groups.isLoading(groupId))
        await groups.waitWhileLoading(groupId, deadlineMs - environment.clock.monotonicMs())
    return handler(call)
  }
}

/** An API whose request names one group. */
export type GroupApi = KafkaApi<Field<{ readonly groupId: string }, unknown>>

export function whenGroupLoaded<A extends GroupApi>(handler: KafkaHandler<A>): KafkaHandler<A> {
  return whenGroupsLoaded(({ request }) => [request.groupId], handler)
}

export function checkDescribable(permissions: Permissions, topics: readonly string[]): WireError | null {
  const hidden = topics.find((name) => !permissions.mayDescribe(name))
  return hidden === undefined ? null : permissions.check('describe', 'topic', hidden)
}

export function splitAuthorizedGroups(
  groupIds: readonly string[],
  check: PermissionCheck<string>,
): readonly [allowed: string[], denied: { readonly groupId: string }[]] {
  return splitAuthorized(new Set(groupIds), check, (groupId, error) => ({ groupId, ...error }))
}

export function withAuthorizedOperations<
  Group extends { readonly groupId?: string | undefined; readonly authorizedOperations?: number | undefined },
>(group: Group, permissions: Permissions): Group {
  return {
    ...group,
    authorizedOperations:
      group.authorizedOperations && permissions.authorizedOperationBits('group', group.groupId),
  }
}
