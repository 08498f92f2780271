import type { AuthorizedTimerListing } from '../../guard/acl/timer-policies.ts'
import type { Router } from '../../net/router.ts'
import { countTimers, listTimers, prepareTimers } from '../../protocol/timers/timers.ts'
import type { TimerCoordinator } from './timer-coordinator.ts'

export function addTimerHandlers(router: Pick<Router, 'handle'>, timers: TimerCoordinator): void {
  router.handle(prepareTimers, async () => ({ body: await timers.prepare() }))
  router.handle(listTimers, async ({ body }) => {
    const { mayRead = () => true } = body as AuthorizedTimerListing
    return { body: await timers.list(body, mayRead) }
  })
  router.handle(countTimers, async ({ body }) => ({ body: await timers.count(body) }))
}
