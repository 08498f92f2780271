import { expect, it } from 'vitest'
import { toArray } from '../../../support/promises.ts'
import type { Stage } from '../../../support/stage.ts'
import { backUp, fillTopic, NEW, OLD, restoreOn, startSite, topicOf } from './site.ts'

async function passDay(stage: Stage): Promise<void> {
  for (const node of stage.nodes) node.currentIncarnation!.clock.jumpWall(86_400_000)
  await stage.pass(31_000)
}

it.each(['pending', 'complete'])(
  'a backup while the erasure is %s -> the key stays erased in a new cluster',
  async (state) => {
    const old = await startSite({ url: OLD })
    await fillTopic(old, 't', { 'key.index': 'true' }, 2)
    await old.done(topicOf(old, 't').append('ada', ['secret']))
    await old.done(topicOf(old, 't').erase('ada'))
    await backUp(old)
    if (state === 'complete') {
      await passDay(old)
      await backUp(old)
    }
    const site = await startSite({ url: NEW, after: old })
    await restoreOn(site, { from: OLD })
    const topic = topicOf(site, 't')
    const hasSecret = async (keys?: string[]) =>
      (await site.done(toArray(topic.records({ keys, follow: false })))).some(
        ({ value }) => value === 'secret',
      )
    expect([await hasSecret(['ada']), await hasSecret()]).toEqual([false, false])
    await passDay(site)
    expect(await site.done(topic.erasureStatus('ada'))).toMatchObject({ complete: true })
    expect(await hasSecret()).toBe(false)
  },
)
