import { countTimers, listTimers, prepareTimers } from '../../formats/protocol/timers/timers.ts'
import type { BrokerContext, BrokerFeature } from '../feature/broker-feature.ts'
import { TimerCoordinator, type TimerCoordinatorOptions } from './timer-coordinator.ts'

export function timersFeature(
  context: BrokerContext,
  parts: Pick<TimerCoordinatorOptions, 'transactions' | 'verifier' | 'voterClockReader'>,
): BrokerFeature & { readonly timers: TimerCoordinator } {
  const timers = new TimerCoordinator({ ...context, ...parts })
  return {
    timers,
    addHandlers(router) {
      router.handle(prepareTimers, async () => ({ body: await timers.prepare() }))
      // A page cannot be filtered afterwards, because its cursor would reveal the due time of a hidden timer.
      router.handle(listTimers, async ({ body }, permissions) => {
        // Whoever may delete a user sees all the schedules that would end with it.
        const seesAll = body.principal !== undefined && permissions.may('alter', 'cluster')
        return {
          body: await timers.list(body, (topic) => seesAll || permissions.may('read', 'topic', topic)),
        }
      })
      router.handle(countTimers, async ({ body }) => ({ body: await timers.count(body) }))
    },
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
