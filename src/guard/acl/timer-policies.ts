// A timer belongs to its target topic: `write` schedules, replaces and cancels it, `read` lists it, and `describe` counts it.

import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { WireError } from '../../protocol/error-schema.ts'
import { countTimers, listTimers, prepareTimers } from '../../protocol/timers/timers.ts'
import { ACTIONS } from './actions.ts'
import { authorizeRequest, type Policy, policy, throwIfDenied } from './native-policy.ts'

/** The targets of timers are named inside the batches, so the leader checks them. */
export interface AuthorizedProduce {
  /** Absent if the client is unrestricted. */
  readonly authorizeTarget?: ((topic: string) => WireError | null) | undefined
}

/** A page cannot be filtered afterwards, because its cursor would reveal the due time of a hidden timer. */
export interface AuthorizedTimerListing {
  readonly mayRead?: (topic: string) => boolean
}

export const TIMER_POLICIES: readonly Policy[] = [
  authorizeRequest(prepareTimers, ACTIONS.prepareTimers, () => TIMERS_TOPIC),
  policy(listTimers, ACTIONS.readTopic, ({ body, check, permissions, serve }) => {
    if (body.topic !== null) throwIfDenied(check(body.topic))
    const listing: AuthorizedTimerListing = { mayRead: (topic) => permissions.may('read', 'topic', topic) }
    return serve({ ...body, ...listing })
  }),
  policy(countTimers, ACTIONS.anyone, async ({ permissions, serve }) => {
    const targets = (await serve()).body.targets
      .filter(({ topic }) => permissions.mayDescribe(topic))
      // The reason may name a timer.
      .map((target) =>
        permissions.may('read', 'topic', target.topic) ? target : { ...target, blockedReason: null },
      )
    return { body: { targets } }
  }),
]
