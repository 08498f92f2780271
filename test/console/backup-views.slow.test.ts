import { expect, it } from 'vitest'
import { consoleUrl } from './chromium.ts'
import { describeInChromium, expectSoon } from './harness.ts'
import { button, column, follow, overflowOf, PHONE, shows, start } from './steps.ts'

describeInChromium('console: backups', (open) => {
  it('a backup from the page, and a topic restored from it -> both fit a phone, and the topic has a remote size', async () => {
    const { cluster, client, admin } = await start({ settings: { 'remote.storage.url': 'memory://store' } })
    await admin.createTopic({ name: 'orders' })
    await client.producer().send({ topic: 'orders', value: 'a' })
    const page = await open(consoleUrl(cluster), PHONE)
    await follow(page, 'Backups')
    await shows(page, 'This cluster has no backups')
    await button(page, 'Create backup').click()
    await button(page, 'Start').click()
    await expectSoon(() => column(page, 'Backups', 1)).toEqual(['complete'])
    expect(await column(page, 'Backups', 5)).toEqual(['69 B'])

    await admin.restores.wait(await admin.restores.start({ topic: 'orders', as: 'copy', download: false }))
    await expectSoon(() => column(page, 'Restores', 1)).toEqual(['complete'])
    expect(await overflowOf(page)).toBe(0)
    await follow(page, 'Topics')
    await expectSoon(() => column(page, 'Topics', 8)).toEqual(['69 B', '0 B'])
    await follow(page, 'copy')
    await follow(page, 'Partitions')
    await expectSoon(() => column(page, 'Partitions', 6)).toEqual(['69 B'])
  })
})
