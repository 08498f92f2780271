import { expect, it } from 'vitest'
import { text } from '../../../../src/client/typed/codecs/schema-codecs.ts'
import { TIMERS_TOPIC } from '../../../../src/model/topic-name.ts'
import { UNRESTRICTED } from '../../../../src/security/acl/permissions.ts'
import { timerBatch } from '../../../core/timers/timer-batches.ts'
import { type Stage, servicesOf } from '../../../support/stage.ts'
import { backUp, imageOf, NEW, OLD, readTopic, restartAll, restoreOn, startSite, topicOf } from './site.ts'

const idsOf = async (site: Stage, topic: string) =>
  (await site.done(site.admin.timers.list({ topic }))).timers.map(({ timerId }) => timerId).sort()

async function scheduleAs(site: Stage, name: string): Promise<void> {
  await site.done(site.admin.users.create({ name, password: 'a password' }))
  const { topicId } = await site.done(servicesOf(site.node(1)).timers.prepare())
  await site.pass(500)
  const batches = timerBatch([{ id: name, topic: 't', every: '300d' }], 0)
  await site.done(
    servicesOf(site.node(1)).produce.append(
      [{ topicId, partition: 0, currentLeaderEpoch: -1, pipelined: false, batches }],
      { principal: `User:${name}`, permissions: UNRESTRICTED, acks: -1, timeoutMs: 5_000 },
    ),
  )
}

it('a topic is restored under its name -> each timer of the backup is published once; under another name -> none', async () => {
  const site = await startSite({ url: OLD, nodes: 3 })
  const sender = site.newClient()
  const topic = sender.topic('t', { value: text() })
  await site.done(topic.create({ keyIndex: true, queue: true }))
  await site.done(topicOf(site, 'other').create())
  await site.done(topicOf(site, 'other').send('other', { delay: '1d', timerId: 'soon' }))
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
  await site.pass(3_000)
  await backUp(site)
  await restoreOn(site, { topic: 't', as: 'copy' })
  await site.pass(25_000)
  await site.done(sender.admin.deleteTopic('t'))

  await restoreOn(site, { topic: 't' })
  await restartAll(site)
  await site.pass(40_000)
  expect([await idsOf(site, 't'), await idsOf(site, 'copy')]).toEqual([['late', 'rare'], []])
  expect((await readTopic(site, 't')).map(({ value }) => value).sort()).toEqual(['before', 'job', 'soon'])
  expect((await readTopic(site, 'copy')).map(({ value }) => value)).toEqual(['before'])
})

it('schedules of users -> gone with those that this cluster has deleted, and bound to the users of another', async () => {
  const old = await startSite({ url: OLD })
  await old.done(topicOf(old, 't').create())
  for (const name of ['ada', 'bob', 'cy']) await scheduleAs(old, name)
  await backUp(old)
  await old.done(old.admin.deleteTopic('t'))
  for (const name of ['ada', 'bob']) await old.done(old.admin.users.delete(name))
  await old.done(old.admin.users.create({ name: 'bob', password: 'another' }))
  await restoreOn(old, { topic: 't' })
  expect(await idsOf(old, 't')).toEqual(['cy'])

  const whole = await startSite({ url: NEW, after: old })
  await restoreOn(whole, { from: OLD })
  await whole.done(whole.admin.users.delete('ada'))
  expect(await idsOf(whole, 't')).toEqual(['bob', 'cy'])

  const single = await startSite({ url: null, after: whole, settings: { 'timer.topic.num.partitions': 3 } })
  await restoreOn(single, { from: OLD, topic: 't' })
  await single.done(topicOf(single, 't').cancelTimer('bob'))
  expect(await idsOf(single, 't')).toEqual(['ada', 'cy'])
  expect(imageOf(single).topics.get(imageOf(single).topicIds.get(TIMERS_TOPIC)!)!.partitions).toHaveLength(3)
})
