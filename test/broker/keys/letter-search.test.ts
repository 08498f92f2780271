// The search of one broker for the copies of an erasure. The source has no marker, as if it had expired, so only a search finds them.

import { describe, expect, it } from 'vitest'
import { LetterEraser } from '../../../src/broker/upkeep/letter-eraser.ts'
import { type LetterSpec, letter, recordsOf, sendAll, valuesOf } from '../../client/dead-letters/letters.ts'
import { dataKeysOf, fillTopic, OLD, startSite, TIERED } from '../object-storage/restore/site.ts'
import { testContext } from '../test-context.ts'

const ERASURE = { topic: 'orders', partition: 0, key: new TextEncoder().encode('ada'), offset: 10 }

async function start(configs: Readonly<Record<string, string>> = {}) {
  const site = await startSite({ url: OLD })
  await fillTopic(site, 'orders', { 'key.index': 'true' })
  await site.done(site.admin.createTopic({ name: 'failed', partitions: 1, configs }))
  const { environment, context } = site.nodes[0]!.server!.broker!
  const time = { nowMs: 0, stepMs: 0 }
  const clock = Object.assign(Object.create(null), {
    monotonicMs: () => (time.nowMs += time.stepMs),
    afterPendingIo: (callback: () => void) => environment.clock.afterPendingIo(callback),
  })
  const settings = { cleaner: { eraseMaxLagMs: 86_400_000 } }
  const eraser = new LetterEraser(
    testContext({ ...context, environment: { ...environment, clock }, settings }),
    () => {},
  )
  return {
    site,
    time,
    write: (value: string, spec: LetterSpec) =>
      site.done(sendAll(site.client, [letter(value, { deadLetterTopic: 'failed', ...spec })])),
    search: () => site.done(eraser.findCopies(ERASURE)),
    clean: async (mayRewrite = true): Promise<void> => {
      const run = { pause: async () => {}, isStopped: () => false, mayRewrite: () => mayRewrite }
      for (const { erase } of eraser.startRound(run)) await site.done(erase(0))
    },
  }
}

const FAILED = { topic: 'failed', partition: 0 }

describe('the search for the copies of an erasure', () => {
  it('one letter is a copy -> it is reported until the cleaner has removed it, which waits for a backup', async () => {
    const { site, write, search, clean } = await start()
    await write('other key', { key: 'bob' })
    await write('other topic', { key: 'ada', source: { topic: 'refunds' } })
    await write('after the marker', { key: 'ada', source: { offset: 11 } })
    expect(await search()).toMatchObject({ copies: [], holders: [FAILED] })
    await write('copy', { key: 'ada' })
    expect((await search()).copies).toMatchObject([{ ...FAILED, isChecked: true }])
    await clean(false)
    expect((await search()).copies).toHaveLength(1)
    await clean()
    expect((await search()).copies).toEqual([])
    const kept = valuesOf(await site.done(recordsOf(site.client, 'failed')))
    expect(kept).toEqual(['other key', 'other topic', 'after the marker'])
  })

  it('the log is too long for one call -> later calls go on, and reach the copy at its end', async () => {
    const { time, write, search } = await start()
    for (let i = 0; i < 12; i++) await write('x'.repeat(300_000), { key: 'bob' })
    await write('copy', { key: 'ada' })
    time.stepMs = 300
    const results: (boolean | undefined)[] = []
    while (results.at(-1) !== true && results.length < 20)
      results.push((await search()).copies.find(({ topic }) => topic === 'failed')?.isChecked)
    expect([...new Set(results)]).toEqual([false, true])
  })

  it('deleted letters are still in the first segment -> they may be copies', async () => {
    const { site, write, search } = await start()
    await write('copy', { key: 'ada' })
    await write('kept', { key: 'bob' })
    await site.done(site.admin.deleteRecords({ ...FAILED, before: 1 }))
    expect((await search()).copies).toMatchObject([FAILED])
  })

  it('the topic is tiered -> its copy is not removed, and stays reported after its upload', async () => {
    const { site, write, search, clean } = await start(TIERED)
    await write('copy', { key: 'ada' })
    await search()
    await clean()
    await site.pass(10_000)
    expect(dataKeysOf(site, 'failed')).not.toEqual([])
    await clean()
    expect((await search()).copies).toMatchObject([FAILED])
  })
})
