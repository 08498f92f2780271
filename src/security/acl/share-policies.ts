// The policies of the requests that members of share groups send to partition leaders. As in Kafka, they need `read` on the group
// and on the topic.

import type { WireError } from '../../formats/protocol/error-schema.ts'
import { closeShareSession, shareAcknowledge, shareFetch } from '../../formats/protocol/queues/share-fetch.ts'
import type { TopicId } from '../../model/ids.ts'
import { ACTIONS } from './actions.ts'
import {
  authorizeEntriesByTopic,
  authorizeRequest,
  type Policy,
  policy,
  throwIfDenied,
} from './native-policy.ts'
import type { Permissions } from './permissions.ts'

/** An ACL may be removed while a fetch is parked, so the broker checks again before it acquires records. */
export function checkShareFetch(
  permissions: Permissions,
  groupId: string,
  topicId: TopicId,
): WireError | null {
  return ACTIONS.consumeInGroup.check(permissions, groupId) ?? ACTIONS.fetch.check(permissions, { topicId })
}

export const SHARE_POLICIES: readonly Policy[] = [
  policy(shareFetch, ACTIONS.fetch, ({ body, check, permissions, serve }) => {
    throwIfDenied(ACTIONS.consumeInGroup.check(permissions, body.groupId))
    for (const topic of body.topics) throwIfDenied(check(topic))
    return serve()
  }),
  policy(shareAcknowledge, ACTIONS.consumeInGroup, async ({ body, check, permissions, serve }) => {
    throwIfDenied(check(body.groupId))
    const { allowed, merge } = authorizeEntriesByTopic(
      (topic) => ACTIONS.readTopic.check(permissions, topic),
      body.acknowledgements,
    )
    const served = await serve({ ...body, acknowledgements: allowed })
    return { body: { errors: merge(served.body.errors, (error) => error) } }
  }),
  authorizeRequest(closeShareSession, ACTIONS.consumeInGroup, ({ groupId }) => groupId),
]
