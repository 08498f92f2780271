import { expect, it } from 'vitest'
import { WiredTimers } from './wired-timers.ts'

const ADA = { name: 'ada', password: 'first password' }
const BY_BOB = { principal: 'User:bob' }

it('a user is deleted -> only its schedules end, and are listed; a new password ends none', async () => {
  const wired = await new WiredTimers({ nodes: 1 }).start()
  const { stage, admin } = wired
  await wired.send({ id: 'before the user', every: '300d' })
  await stage.done(admin.users.create(ADA))
  await wired.send({ id: 'tick', every: '1s' }, { id: 'once', delay: '1d' })
  expect(await wired.trySend([{ id: 'of a certificate', every: '300d' }], BY_BOB)).toBe('stored')
  await stage.done(admin.users.setPassword({ ...ADA, password: 'second password' }))
  await stage.pass(3_000)
  expect(await wired.pending()).toEqual({ jobs: 4 })

  const { schedules, isComplete } = await stage.done(admin.users.delete('ada'))
  expect([schedules.map(({ timerId }) => timerId), isComplete]).toEqual([['tick', 'before the user'], true])
  await stage.pass(1_500)
  const runs = await wired.values()
  await stage.pass(5_000)
  expect([await wired.values(), await wired.pending()]).toEqual([runs, { jobs: 2 }])
})

it('a schedule commits after its user was deleted and created again -> it is not listed, and never runs', async () => {
  const wired = await new WiredTimers({ nodes: 1 }).start()
  const { stage, admin } = wired
  await stage.done(admin.users.create(ADA))
  const end = await wired.sendInTransaction('tx', { id: 'tick', every: '1s' }, { id: 'rare', every: '300d' })
  await stage.done(admin.users.delete('ada'))
  await stage.done(admin.users.create(ADA))
  await stage.pass(2_000)
  await end(true)
  await stage.pass(3_000)
  expect([await wired.values(), (await stage.done(admin.timers.list())).timers]).toEqual([[], []])
})

it('the only broker of the timers is down while a user is deleted and created again -> its schedule stays ended', async () => {
  const wired = await new WiredTimers({ settings: { 'timer.topic.replication.factor': 1 } }).start()
  const { stage, admin, leader } = wired
  await stage.done(admin.users.create(ADA))
  await wired.send({ id: 'rare', every: '300d' })
  await stage.pass(2_000)
  leader.kill()
  await stage.pass(10_000)
  expect(await stage.done(admin.users.delete('ada'), 60_000)).toEqual({ schedules: [], isComplete: false })
  await stage.done(admin.users.create(ADA))
  leader.start()
  await stage.untilAllReady()
  await stage.pass(5_000)
  expect(await wired.pending()).toEqual({})
})
