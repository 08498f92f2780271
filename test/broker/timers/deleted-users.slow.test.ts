import { expect, it } from 'vitest'
import { TimerStage } from './timer-stage.ts'

const ADA = { name: 'ada', password: 'first password' }
const BY_BOB = { principal: 'User:bob' }

it('a user is deleted -> only its schedules end, and are listed; a new password ends none', async () => {
  const stage = await new TimerStage({ nodes: 1 }).start()
  const { virtual, admin } = stage
  await stage.send({ id: 'before the user', every: '300d' })
  await virtual.done(admin.users.create(ADA))
  await stage.send({ id: 'tick', every: '1s' }, { id: 'once', delay: '1d' })
  expect(await stage.trySend([{ id: 'of a certificate', every: '300d' }], BY_BOB)).toBe('stored')
  await virtual.done(admin.users.setPassword({ ...ADA, password: 'second password' }))
  await virtual.pass(3_000)
  expect(await stage.pending()).toEqual({ jobs: 4 })

  const { schedules, isComplete } = await virtual.done(admin.users.delete('ada'))
  expect([schedules.map(({ timerId }) => timerId), isComplete]).toEqual([['tick', 'before the user'], true])
  await virtual.pass(1_500)
  const runs = await stage.values()
  await virtual.pass(5_000)
  expect([await stage.values(), await stage.pending()]).toEqual([runs, { jobs: 2 }])
})

it('a schedule commits after its user was deleted and created again -> it is not listed, and never runs', async () => {
  const stage = await new TimerStage({ nodes: 1 }).start()
  const { virtual, admin } = stage
  await virtual.done(admin.users.create(ADA))
  const end = await stage.sendInTransaction('tx', { id: 'tick', every: '1s' }, { id: 'rare', every: '300d' })
  await virtual.done(admin.users.delete('ada'))
  await virtual.done(admin.users.create(ADA))
  await virtual.pass(2_000)
  await end(true)
  await virtual.pass(3_000)
  expect([await stage.values(), (await virtual.done(admin.timers.list())).timers]).toEqual([[], []])
})

it('the only broker of the timers is down while a user is deleted and created again -> its schedule stays ended', async () => {
  const stage = await new TimerStage({ settings: { 'timer.topic.replication.factor': 1 } }).start()
  const { virtual, admin, leader } = stage
  await virtual.done(admin.users.create(ADA))
  await stage.send({ id: 'rare', every: '300d' })
  await virtual.pass(2_000)
  leader.kill()
  await virtual.pass(10_000)
  expect(await virtual.done(admin.users.delete('ada'), 60_000)).toEqual({ schedules: [], isComplete: false })
  await virtual.done(admin.users.create(ADA))
  leader.start()
  await virtual.untilAllReady()
  await virtual.pass(5_000)
  expect(await stage.pending()).toEqual({})
})
