import { expect, it } from 'vitest'
import { cancel } from '../../core/timers/timer-batches.ts'
import { TimerStage } from './timer-stage.ts'

const schedule = (id: string) => ({ id, every: '1d' })
const delayed = (id: string) => ({ id, delay: '1d' })

it.each([
  ['schedule', schedule, delayed],
  ['delayed record', delayed, schedule],
])('the id of a %s -> the other kind is refused until it is cancelled', async (kind, first, second) => {
  const stage = await new TimerStage({ nodes: 1 }).start()
  const refused = new RegExp(`^INVALID_RECORD.*belongs to a ${kind} of jobs`)
  await stage.send(first('stored'), first('in transaction'), first('stored'))
  expect(await stage.trySend([second('stored')])).toMatch(refused)
  expect(await stage.trySend([first('same batch'), second('same batch')])).toMatch(refused)
  await stage.send(cancel('stored'), second('stored'))

  const end = await stage.sendInTransaction('tx', first('open'), cancel('in transaction'))
  expect(await stage.trySend([second('open')])).toMatch(refused)
  expect(await stage.trySend([second('in transaction')])).toMatch(refused)
  await end(true)
  await stage.send(second('in transaction'))
})
