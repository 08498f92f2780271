import { expect, it } from 'vitest'
import { backUp, OLD, restoreOn, startSite, topicOf } from './site.ts'

it('a topic is restored after an erasure -> it has its timers, but neither the records nor the timers of that key', async () => {
  const site = await startSite({ url: OLD })
  const topic = topicOf(site, 't')
  await site.done(topic.create({ keyIndex: true, partitions: 2 }))
  for (const key of ['ada', 'bob']) {
    await site.done(topic.send(key, { key }))
    await site.done(topic.send(key, { key, delay: '1d', timerId: key }))
  }
  await backUp(site)
  await site.done(topic.erase('ada'))
  await site.done(site.admin.deleteTopic('t'))
  expect((await restoreOn(site, { topic: 't' })).warnings).toEqual([])
  const restored = topicOf(site, 't')
  expect([await site.done(restored.get('ada')), (await site.done(restored.get('bob')))?.value]).toEqual([
    null,
    'bob',
  ])
  expect((await site.done(restored.listTimers())).timers).toMatchObject([{ timerId: 'bob' }])
})
