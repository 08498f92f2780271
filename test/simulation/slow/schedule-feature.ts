// A schedule that is due again before its last run is committed. It must go on, and a service must still be able to replace it.
import { PUBLISHED_TIMER_HEADERS } from '../../../src/model/timers.ts'
import { demand } from '../invariants/violation.ts'
import type { SlowApplication } from './slow-application.ts'

export async function schedules(app: SlowApplication): Promise<void> {
  const { topic } = app
  for (const value of ['first', 'second']) {
    await app.retry(`schedules ${value}`, () => topic.schedule('tick', value, { every: '1s', partition: 0 }))
    await app.retry(`reads two runs of ${value}`, async () => {
      let [lastMs, count] = [0, 0]
      for await (const record of topic.records({ from: 'beginning' })) {
        const dueMs = Number(record.headers[PUBLISHED_TIMER_HEADERS.due])
        demand(dueMs > lastMs, 'SCHEDULE', () => `the run ${dueMs} follows the run ${lastMs}`)
        lastMs = dueMs
        if (record.value === value && ++count === 2) break
      }
    })
  }
  await app.retry('cancels', () => topic.cancelTimer('tick'))
  await app.until('has no timer', async () => (await topic.listTimers()).timers.length === 0)
}
