// What the handlers of Kafka's APIs for consumer groups and share groups have in common: they wait for a group to load, check the
// permissions on groups, and validate the names that members send.
//
// A *policy* authorizes the requests of an API. Its `check` returns the error for a group on which the caller lacks the permission, and
// otherwise null. Its `serve` calls the API's handler.

import { type Random, randomId } from '../../base/random.ts'
import type { Field, KafkaApi } from '../../formats/kafka-wire/codec/schema.ts'
import type { WireError } from '../../formats/protocol/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { GROUP_NAME_PATTERN } from '../../model/group-names.ts'
import { GROUP_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { ACTIONS, type PermissionCheck } from '../../security/acl/actions.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { KafkaCall, KafkaHandler } from '../serving/call.ts'
import { type Policy, policy, splitAuthorized, toErrorFields } from '../serving/policy.ts'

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

type HeartbeatApi = KafkaApi<
  Field<{ readonly groupId: string; readonly subscribedTopicNames: readonly string[] | null }, unknown>
>

/** A member needs the permission on its group, and must be allowed to describe each topic that it names. */
export function heartbeatPolicy<A extends HeartbeatApi>(): Policy<A> {
  return policy(ACTIONS.consumeInGroup, ({ request, check, permissions, serve }) => {
    const denial = check(request.groupId) ?? checkDescribable(permissions, request.subscribedTopicNames ?? [])
    return denial === null ? serve() : toErrorFields(denial)
  })
}

function checkDescribable(permissions: Permissions, topics: readonly string[]): WireError | null {
  const hidden = topics.find((name) => !permissions.mayDescribe(name))
  return hidden === undefined ? null : permissions.check('describe', 'topic', hidden)
}

/** Drops repeated ids, and returns the allowed ones and a response entry with the error for each denied one. */
export function splitAuthorizedGroups(
  groupIds: readonly string[],
  check: PermissionCheck<string>,
): readonly [allowed: string[], denied: { readonly groupId: string }[]] {
  return splitAuthorized(new Set(groupIds), check, (groupId, error) => ({ groupId, ...error }))
}

/**
 * If the request asks for `authorizedOperations`, the handler fills that bit mask with all operations. This narrows it to those that the
 * caller may perform, and leaves it undefined if nobody asked.
 */
export function withAuthorizedOperations<
  Group extends { readonly groupId?: string | undefined; readonly authorizedOperations?: number | undefined },
>(group: Group, permissions: Permissions): Group {
  return {
    ...group,
    authorizedOperations:
      group.authorizedOperations && permissions.authorizedOperationBits('group', group.groupId),
  }
}

/** Leaves space for the random suffix of a member id. */
const CLIENT_LABEL_MAX_CHARACTERS = 200

/** Names sent by Kafka group members are stored, logged and shown to other clients, so they must pass Vltava's validation. */
export function checkName<Name extends string | null>(subject: string, name: Name): Name {
  if (name === null || (name.length <= GROUP_NAME_MAX_CHARACTERS && GROUP_NAME_PATTERN.regex.test(name)))
    return name
  throw new VltavaError(
    'INVALID_REQUEST',
    `${subject} must have ${GROUP_NAME_PATTERN.meaning}, got "${sanitizeClientLabel(name)}".`,
  )
}

/** Truncates the text and replaces its control characters. A client id is only a label, so an unusual one is not rejected. */
export function sanitizeClientLabel(text: string): string {
  return text.slice(0, CLIENT_LABEL_MAX_CHARACTERS).replace(/[\p{Cc}\p{Cs}]/gu, '?')
}

export function newMemberId(prefix: string, random: Random): string {
  return `${sanitizeClientLabel(prefix)}-${randomId(random)}`
}
