// Makes the timer coordinator a feature of the broker: the handlers of its requests, and its problems. A *timer* is a record that waits in
// the timer topic until it is due, and is then published to its *target* topic. A *schedule* is a timer that repeats.

import { eraseTimers } from '../../formats/protocol/peer/erasure.ts'
import { updateJobTimers } from '../../formats/protocol/peer/keys.ts'
import { cancelPendingTimer, countTimers, listTimers, prepareTimers } from '../../formats/protocol/timers.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import {
  type AuthorizingRouter,
  perRequest,
  policy,
  throwIfDenied,
} from '../../security/acl/native-policy.ts'
import type { BrokerFeature } from '../feature/broker-feature.ts'
import type { TimerCoordinator } from './timer-coordinator.ts'

export function timersFeature(timers: TimerCoordinator): BrokerFeature {
  return {
    addHandlers: (router) => addTimerHandlers(router, timers),
    onImage: () => timers.onMetadataImageApplied(),
    memory: () => ({ timers: timers.memory }),
    *problems() {
      for (const { topic, blockedReason } of timers.localCounts()) {
        if (blockedReason === null) continue
        yield {
          code: 'timers-blocked',
          message: `Topic ${topic} does not take its delayed records: ${blockedReason}`,
          advice: 'Fix the cause. The delayed records are kept, and are delivered then.',
          topics: [topic],
        }
      }
    },
  }
}

function addTimerHandlers(router: AuthorizingRouter, timers: TimerCoordinator): void {
  // The permissions on a timer are those on its target topic: `write` schedules, replaces and cancels it, `read` lists it, and
  // `describe` counts it.
  router.handle(
    prepareTimers,
    perRequest(ACTIONS.prepareTimers, () => TIMERS_TOPIC),
    async () => ({ body: await timers.prepare() }),
  )
  // A page cannot be filtered afterwards, because its cursor would reveal the due time of a hidden timer.
  router.handle(
    listTimers,
    policy(ACTIONS.readTopic, ({ body, check, serve }) => {
      if (body.topic !== null) throwIfDenied(check(body.topic))
      return serve()
    }),
    async ({ body }, permissions) => {
      // Whoever may delete a user sees all the schedules that would end with it.
      const seesAll = body.principal !== undefined && permissions.may('alter', 'cluster')
      return {
        body: await timers.list(body, (topic) => seesAll || permissions.may('read', 'topic', topic)),
      }
    },
  )
  router.handle(
    countTimers,
    policy(ACTIONS.anyone, async ({ permissions, serve }) => {
      const targets = (await serve()).body.targets
        .filter(({ topic }) => permissions.mayDescribe(topic))
        // The reason may name a timer.
        .map((target) =>
          permissions.may('read', 'topic', target.topic) ? target : { ...target, blockedReason: null },
        )
      return { body: { targets } }
    }),
    async ({ body }) => ({ body: await timers.count(body) }),
  )
  router.handle(
    cancelPendingTimer,
    policy(ACTIONS.produce, ({ body: { topic }, check, permissions, serve }) => {
      // The outcome reveals whether the timer exists, as a listing does.
      throwIfDenied(check(topic) ?? check(TIMERS_TOPIC) ?? ACTIONS.readTopic.check(permissions, topic))
      return serve()
    }),
    async ({ body }) => ({ body: await timers.cancel(body) }),
  )
  router.handle(updateJobTimers, async ({ body, payload }) => ({
    body: await timers.updateJobTimers(body, payload),
  }))
  router.handle(eraseTimers, async ({ body }) => ({ body: await timers.eraseTimers(body) }))
}
