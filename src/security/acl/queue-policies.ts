// The ACL checks of the native APIs for the membership, the administration and the jobs of queues. Each policy runs before its handler
// (`serve`), and removes from the response the topics that the caller may not describe.
//
// `check` tests the policy's own action on a target, and returns the denial or null. `ACTIONS.x.check` tests a further action.
import type { ResponseOf } from '../../formats/protocol/api.ts'
import {
  deleteQueue,
  describeQueue,
  listQueues,
  resetQueue,
} from '../../formats/protocol/queues/queue-admin.ts'
import {
  cancelDelayedJob,
  cancelQueueJobs,
  describeQueueJob,
  findJobCopies,
  findJobs,
  listQueueJobs,
  retryQueueJobs,
} from '../../formats/protocol/queues/queue-jobs.ts'
import { leaveQueue, queueHeartbeat } from '../../formats/protocol/queues/queue-membership.ts'
import { checkReplay } from '../../formats/protocol/security/check-replay.ts'
import { retryTopicName } from '../../model/queues/dead-letter-format.ts'
import { unfinishedCount } from '../../model/queues/share-state.ts'
import { ACTIONS } from './actions.ts'
import { authorizeRequest, type Policy, policy, throwIfDenied } from './native-policy.ts'

/** One check is missing here. Only the handler knows which topics a request connects to a dead-letter topic, so it checks those itself. */
export const QUEUE_POLICIES: readonly Policy[] = [
  policy(queueHeartbeat, ACTIONS.consumeInGroup, ({ body, check, permissions, serve }) => {
    throwIfDenied(check(body.groupId))
    for (const { topic } of body.topics) throwIfDenied(ACTIONS.readTopic.check(permissions, topic))
    for (const deadLetterTopic of [body.options, ...body.topics].map((one) => one?.deadLetterTopic))
      if (deadLetterTopic) throwIfDenied(ACTIONS.produce.check(permissions, deadLetterTopic))
    return serve()
  }),
  authorizeRequest(leaveQueue, ACTIONS.consumeInGroup, ({ groupId }) => groupId),
  authorizeRequest(checkReplay, ACTIONS.readTopic, ({ deadLetterTopic }) => deadLetterTopic),
  policy(listQueues, ACTIONS.anyone, async ({ permissions, serve }) => ({
    body: { queues: (await serve()).body.queues.filter(({ groupId }) => permissions.mayListGroup(groupId)) },
  })),
  policy(describeQueue, ACTIONS.describeGroup, async ({ body, check, permissions, serve }) => {
    throwIfDenied(check(body.groupId))
    const { members, topics, conflicts, isPaused, isPinned, isPausing } = (await serve()).body
    const isVisible = (topic: string): boolean => permissions.mayDescribe(topic)
    return {
      body: {
        members: members.map((member) => ({ ...member, topics: member.topics.filter(isVisible) })),
        topics: topics.filter(({ topic }) => isVisible(topic)),
        ...(hidesRecords(body.groupId, topics, isVisible) && { hidesTopics: true }),
        conflicts: conflicts?.filter(({ topic }) => isVisible(topic)),
        isPaused,
        isPinned,
        isPausing,
      },
    }
  }),
  policy(listQueueJobs, ACTIONS.describeGroup, ({ body, check, permissions, serve }) => {
    throwIfDenied(check(body.groupId) ?? ACTIONS.describeTopic.check(permissions, body))
    return serve()
  }),
  policy(describeQueueJob, ACTIONS.describeGroup, ({ body, check, permissions, serve }) => {
    throwIfDenied(check(body.groupId) ?? ACTIONS.describeTopic.check(permissions, body))
    return serve()
  }),
  policy(retryQueueJobs, ACTIONS.readTopic, ({ body, check, permissions, serve }) => {
    throwIfDenied(ACTIONS.consumeInGroup.check(permissions, body.groupId) ?? check(body))
    return serve()
  }),
  policy(findJobs, ACTIONS.describeGroup, ({ body, check, permissions, serve }) => {
    // A web page's token may have only a scope for its own key. That suffices, since the handler reports no job with another key.
    if (body.key !== null && permissions.isLimitedToKeys(body.topicId))
      throwIfDenied(permissions.keyAccess('read', body.topicId).check(body.key))
    else throwIfDenied(check(body.groupId) ?? ACTIONS.describeTopic.check(permissions, body))
    return serve()
  }),
  policy(cancelQueueJobs, ACTIONS.readTopic, ({ body, check, permissions, serve }) => {
    throwIfDenied(ACTIONS.consumeInGroup.check(permissions, body.groupId) ?? check(body))
    return serve()
  }),
  authorizeRequest(findJobCopies, ACTIONS.readTopic, ({ topicId }) => ({ topicId })),
  authorizeRequest(cancelDelayedJob, ACTIONS.produce, ({ topicId }) => ({ topicId })),
  policy(resetQueue, ACTIONS.consumeInGroup, ({ body, check, permissions, serve }) => {
    throwIfDenied(check(body.groupId))
    for (const topicId of new Set(body.partitions.map((entry) => entry.topicId)))
      throwIfDenied(ACTIONS.readTopic.check(permissions, { topicId }))
    return serve()
  }),
  policy(deleteQueue, ACTIONS.deleteGroup, ({ body, check, permissions, serve }) => {
    throwIfDenied(check(body.groupId))
    for (const topic of body.topics ?? []) throwIfDenied(ACTIONS.readTopic.check(permissions, topic))
    return serve()
  }),
]

/**
 * Whether a topic that the caller may not see affects the queue's totals. A monitoring user often has no ACL for the queue's own retry
 * topics, which carry its replayed dead letters. So those topics count only while they have unfinished records.
 */
function hidesRecords(
  queue: string,
  topics: ResponseOf<typeof describeQueue>['topics'],
  isVisible: (topic: string) => boolean,
): boolean {
  const retryTopics = new Set(topics.map(({ topic }) => retryTopicName(topic, queue)))
  return topics.some(({ topic, partitions }) => {
    const isDrained = partitions.every(
      ({ status, undeliveredCount }) =>
        undeliveredCount === 0 && (status === null || unfinishedCount(status) === 0),
    )
    return !isVisible(topic) && !(retryTopics.has(topic) && isDrained)
  })
}
