import { expect, it } from 'vitest'
import { OLD, Site } from './site.ts'

it('a topic is restored after an erasure -> it has its timers, but neither the records nor the timers of that key', async () => {
  const site = await Site.start({ url: OLD })
  const topic = site.topic('t')
  await site.done(topic.create({ keyIndex: true, partitions: 2 }))
  for (const key of ['ada', 'bob']) {
    await site.done(topic.send(key, { key }))
    await site.done(topic.send(key, { key, delay: '1d', timerId: key }))
  }
  await site.backUp()
  await site.done(topic.erase('ada'))
  await site.done(site.admin.deleteTopic('t'))
  expect((await site.restore({ topic: 't' })).warnings).toEqual([])
  const restored = site.topic('t')
  expect([await site.done(restored.get('ada')), (await site.done(restored.get('bob')))?.value]).toEqual([
    null,
    'bob',
  ])
  expect((await site.done(restored.listTimers())).timers).toMatchObject([{ timerId: 'bob' }])
})
