import { expect, it } from 'vitest'
import { cancel } from '../../core/timers/timer-batches.ts'
import { WiredTimers } from './wired-timers.ts'

const schedule = (id: string) => ({ id, every: '1d' })
const delayed = (id: string) => ({ id, delay: '1d' })

it.each([
  ['schedule', schedule, delayed],
  ['delayed record', delayed, schedule],
])('the id of a %s -> the other kind is refused until it is cancelled', async (kind, first, second) => {
  const wired = await new WiredTimers({ nodes: 1 }).start()
  const refused = new RegExp(`^INVALID_RECORD.*belongs to a ${kind} of jobs`)
  await wired.send(first('stored'), first('in transaction'), first('stored'))
  expect(await wired.trySend([second('stored')])).toMatch(refused)
  expect(await wired.trySend([first('same batch'), second('same batch')])).toMatch(refused)
  await wired.send(cancel('stored'), second('stored'))

  const end = await wired.sendInTransaction('tx', first('open'), cancel('in transaction'))
  expect(await wired.trySend([second('open')])).toMatch(refused)
  expect(await wired.trySend([second('in transaction')])).toMatch(refused)
  await end(true)
  await wired.send(second('in transaction'))
})
