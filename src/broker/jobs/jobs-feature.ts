// Adds the request handlers that find and cancel single jobs (ADR 107). The key index turns a job's id into an offset, and the queue's
// state tells what became of that offset. A delayed job has no offset yet, and is found among the timers.
//
// The *copies* of a job are its records in a dead-letter topic, or in a retry topic, through which a dead letter is delivered again.
import {
  cancelDelayedJob,
  cancelQueueJobs,
  findJobCopies,
  findJobs,
} from '../../formats/protocol/queues/queue-jobs.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { perRequest, policy, throwIfDenied } from '../../security/acl/native-policy.ts'
import type { BrokerFeature, FeatureContext } from '../feature/broker-feature.ts'
import { mayRead } from '../queues/native-shares.ts'
import { cancelOffsets, cancelTimer } from './job-cancellation.ts'
import { JobCopies } from './job-copies.ts'
import { type JobLookupContext, lookUpJobs } from './job-lookup.ts'

export function jobsFeature(
  broker: FeatureContext,
  parts: Omit<JobLookupContext, keyof FeatureContext>,
): BrokerFeature {
  const context = { ...broker, ...parts }
  const copies = new JobCopies(broker, parts.inspector)
  return {
    addHandlers(router) {
      router.handle(
        findJobs,
        policy(ACTIONS.describeGroup, ({ body, check, permissions, serve }) => {
          // A web page's token may have only a scope for its own key. That suffices, since the handler reports no job with another key.
          if (body.key !== null && permissions.isLimitedToKeys(body.topicId))
            throwIfDenied(permissions.keyAccess('read', body.topicId).check(body.key))
          else throwIfDenied(check(body.groupId) ?? ACTIONS.describeTopic.check(permissions, body))
          return serve()
        }),
        async ({ body }, permissions) => ({
          body: await lookUpJobs(context, body, mayRead(context, permissions, body.topicId)),
        }),
      )
      router.handle(
        findJobCopies,
        perRequest(ACTIONS.readTopic, ({ topicId }) => ({ topicId })),
        async ({ body }) => ({ body: await copies.find(body) }),
      )
      router.handle(
        cancelQueueJobs,
        policy(ACTIONS.readTopic, ({ body, check, permissions, serve }) => {
          throwIfDenied(ACTIONS.consumeInGroup.check(permissions, body.groupId) ?? check(body))
          return serve()
        }),
        async ({ body }) => ({
          body: { cancelledCount: await cancelOffsets(context, body) },
        }),
      )
      router.handle(
        cancelDelayedJob,
        perRequest(ACTIONS.produce, ({ topicId }) => ({ topicId })),
        async ({ body }) => ({
          body: { isCancelled: await cancelTimer(context, body) },
        }),
      )
    },
    memory: () => ({}),
  }
}
