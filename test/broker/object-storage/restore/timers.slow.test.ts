import { expect, it } from 'vitest'
import { text } from '../../../../src/client/typed/codecs/schema-codecs.ts'
import { TIMERS_TOPIC } from '../../../../src/model/topic-name.ts'
import { UNRESTRICTED } from '../../../../src/security/acl/permissions.ts'
import { timerBatch } from '../../../core/timers/timer-batches.ts'
import { servicesOf } from '../../timers/timer-stage.ts'
import { NEW, OLD, Site } from './site.ts'

const idsOf = async (site: Site, topic: string) =>
  (await site.done(site.admin.timers.list({ topic }))).timers.map(({ timerId }) => timerId).sort()

async function scheduleAs(site: Site, name: string): Promise<void> {
  await site.done(site.admin.users.create({ name, password: 'a password' }))
  const { topicId } = await site.done(servicesOf(site.virtual.cluster.node(1)).timers.prepare())
  await site.virtual.pass(500)
  const batches = timerBatch([{ id: name, topic: 't', every: '300d' }], 0)
  await site.done(
    servicesOf(site.virtual.cluster.node(1)).produce.append(
      [{ topicId, partition: 0, currentLeaderEpoch: -1, pipelined: false, batches }],
      { principal: `User:${name}`, permissions: UNRESTRICTED, acks: -1, timeoutMs: 5_000 },
    ),
  )
}

it('a topic is restored under its name -> each timer of the backup is published once; under another name -> none', async () => {
  const site = await Site.start({ url: OLD, nodes: 3 })
  const sender = site.virtual.cluster.client().client
  const topic = sender.topic('t', { value: text() })
  await site.done(topic.create({ keyIndex: true, queue: true }))
  await site.done(site.topic('other').create())
  await site.done(site.topic('other').send('other', { delay: '1d', timerId: 'soon' }))
  for (const [timerId, delay] of [
    ['before', '1s'],
    ['soon', '20s'],
    ['cancelled', '20s'],
    ['late', '1d'],
  ] as const)
    await site.done(topic.send(timerId, { delay, timerId }))
  await site.done(topic.send('job', { id: 'job', delay: '20s' }))
  await site.done(topic.cancelTimer('cancelled'))
  await site.done(topic.schedule('rare', 'run', { every: '300d' }))
  await site.virtual.pass(3_000)
  await site.backUp()
  await site.restore({ topic: 't', as: 'copy' })
  await site.virtual.pass(25_000)
  await site.done(sender.admin.deleteTopic('t'))

  await site.restore({ topic: 't' })
  await site.restartAll()
  await site.virtual.pass(40_000)
  expect([await idsOf(site, 't'), await idsOf(site, 'copy')]).toEqual([['late', 'rare'], []])
  expect((await site.read('t')).map(({ value }) => value).sort()).toEqual(['before', 'job', 'soon'])
  expect((await site.read('copy')).map(({ value }) => value)).toEqual(['before'])
})

it('schedules of users -> gone with those that this cluster has deleted, and bound to the users of another', async () => {
  const old = await Site.start({ url: OLD })
  await old.done(old.topic('t').create())
  for (const name of ['ada', 'bob', 'cy']) await scheduleAs(old, name)
  await old.backUp()
  await old.done(old.admin.deleteTopic('t'))
  for (const name of ['ada', 'bob']) await old.done(old.admin.users.delete(name))
  await old.done(old.admin.users.create({ name: 'bob', password: 'another' }))
  await old.restore({ topic: 't' })
  expect(await idsOf(old, 't')).toEqual(['cy'])

  const whole = await Site.start({ url: NEW, after: old })
  await whole.restore({ from: OLD })
  await whole.done(whole.admin.users.delete('ada'))
  expect(await idsOf(whole, 't')).toEqual(['bob', 'cy'])

  const single = await Site.start({ url: null, after: whole, settings: { 'timer.topic.num.partitions': 3 } })
  await single.restore({ from: OLD, topic: 't' })
  await single.done(single.topic('t').cancelTimer('bob'))
  expect(await idsOf(single, 't')).toEqual(['ada', 'cy'])
  expect(single.image.topics.get(single.image.topicIds.get(TIMERS_TOPIC)!)!.partitions).toHaveLength(3)
})
