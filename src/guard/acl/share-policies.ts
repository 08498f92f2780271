// The policies of the requests that members of share groups send to partition leaders. As in Kafka, they need `read` on the group
// and on the topic.
import type { TopicId } from '../../model/ids.ts'
import type { WireError } from '../../protocol/error-schema.ts'
import { closeShareSession, shareAcknowledge, shareFetch } from '../../protocol/queues/share-fetch.ts'
import { ACTIONS } from './actions.ts'
import {
  authorizeEntriesByTopic,
  authorizeRequest,
  type Policy,
  policy,
  throwIfDenied,
} from './native-policy.ts'

/** An ACL may be removed while a fetch is parked, so the broker checks again before it acquires records. */
export interface AuthorizedShareFetch {
  readonly authorize?: (topicId: TopicId) => WireError | null
}

export const SHARE_POLICIES: readonly Policy[] = [
  policy(shareFetch, ACTIONS.fetch, ({ body, check, permissions, serve }) => {
    const checkGroup = (): WireError | null => ACTIONS.consumeInGroup.check(permissions, body.groupId)
    throwIfDenied(checkGroup())
    for (const topic of body.topics) throwIfDenied(check(topic))
    const authorized: AuthorizedShareFetch = { authorize: (topicId) => checkGroup() ?? check({ topicId }) }
    return serve({ ...body, ...authorized })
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
