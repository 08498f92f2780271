import { expect, it } from 'vitest'
import { toArray } from '../../../client/typed/stage.ts'
import { NEW, OLD, Site } from './site.ts'

async function passDay({ virtual }: Site): Promise<void> {
  for (const node of virtual.cluster.nodes) node.currentIncarnation!.clock.jumpWall(86_400_000)
  await virtual.pass(31_000)
}

it.each(['pending', 'complete'])(
  'a backup while the erasure is %s -> the key stays erased in a new cluster',
  async (state) => {
    const old = await Site.start({ url: OLD })
    await old.fill('t', { 'key.index': 'true' }, 2)
    await old.done(old.topic('t').append('ada', ['secret']))
    await old.done(old.topic('t').erase('ada'))
    await old.backUp()
    if (state === 'complete') {
      await passDay(old)
      await old.backUp()
    }
    const site = await Site.start({ url: NEW, after: old })
    await site.restore({ from: OLD })
    const topic = site.topic('t')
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
