import type { Page } from 'playwright-core'
import { expect, it } from 'vitest'
import { consoleUrl } from './chromium.ts'
import { describeInChromium, expectSoon } from './harness.ts'
import { button, column, follow, logIn, overflowOf, PHONE, rows, shows, start, submit } from './steps.ts'

const status = (page: Page): Promise<string | null> => page.locator('#drain-status').textContent()

describeInChromium('console: brokers', (open) => {
  it('a voter is removed -> the list of controllers says why it has no vote', async () => {
    const { cluster, admin } = await start({ brokers: 3 })
    await admin.quorum.removeVoter({ nodeId: 3 })
    const page = await open(consoleUrl(cluster, '/brokers'))
    await follow(page, 'Controllers')
    await expectSoon(async () =>
      (await column(page, 'Controllers', 1)).toSorted((a = '', b = '') => a.localeCompare(b)),
    ).toEqual(['Active controller', expect.stringContaining('None: an operator removed it'), 'Voter'])
  })

  it('a standby -> its role and the age of its point, and no drain or cordon', async () => {
    const { cluster, admin } = await start({ brokers: 2, settings: { 'standby.point.interval.ms': 200 } })
    if ((await admin.quorum.describe()).leaderId !== 1) await admin.quorum.transferController({ nodeId: 1 })
    await admin.quorum.removeVoter({ nodeId: 2 })
    await admin.standbys.add({ nodeId: 2 })
    const page = await open(consoleUrl(cluster, '/brokers'))
    await expectSoon(() => column(page, 'Brokers', 1)).toEqual(['up', 'up standby'])
    await shows(page, 'A recovery on node 2 would lose the last')
    await follow(page, 'Controllers')
    await expectSoon(() => column(page, 'Controllers', 1)).toContain('None: it is a standby')

    await cluster.kill(2)
    await follow(page, 'Overview')
    await follow(page, 'Open broker 2')
    await shows(page, 'Node 2 has been silent for')
    expect([await button(page, 'Drain').count(), await button(page, 'Uncordon').count()]).toEqual([0, 0])
  })

  it('a dead broker -> a drain is offered only while it can finish', async () => {
    const { cluster, admin } = await start({ brokers: 3 })
    await admin.createTopic({ name: 'three', replicationFactor: 3 })
    await admin.createTopic({ name: 'two', partitions: 3, replicationFactor: 2 })
    await cluster.kill(3)
    const page = await open(consoleUrl(cluster), PHONE)
    await follow(page, 'Open broker 3')
    await expectSoon(() => status(page)).toContain('Every broker already hosts three/0. Add a broker first')
    expect(await button(page, 'Drain').isDisabled()).toBe(true)
    expect((await rows(page, 'Partitions'))[0]).toEqual([
      'three/0',
      'follower',
      'out of sync',
      expect.anything(),
      '–',
    ])
    expect(await overflowOf(page)).toBe(0)
    await follow(page, 'Settings')
    await shows(page, 'The broker is down')

    await admin.deleteTopic('three')
    await admin.brokers.cordon({ broker: 1 })
    await admin.brokers.cordon({ broker: 2 })
    await follow(page, 'Overview')
    await follow(page, 'Open broker 3')
    await expectSoon(() => status(page)).toMatch(/No broker can take two\/\d: broker \d is cordoned/)
  })

  it('a drain with a limit, whose page is closed -> continued on a new page; then the broker is uncordoned', async () => {
    const { cluster, client, admin } = await start({ brokers: 2 })
    await admin.createTopic({ name: 'orders', partitions: 4, replicationFactor: 1 })
    const hosted = async (): Promise<number[]> =>
      (await admin.listTopics())[0]!.partitions
        .filter(({ replicas }) => replicas.includes(2))
        .map(({ partition }) => partition)
    const [large, small] = await hosted()
    const producer = client.producer()
    for (let i = 0; i < 6; i++)
      await producer.send({ topic: 'orders', partition: large!, value: new Uint8Array(900_000) })
    const page = await open(consoleUrl(cluster, '/brokers/2'))
    await button(page, 'Drain').click()
    await shows(page, 'Broker 1 receives 2 replicas (5.2 MiB).')
    await page.getByText('Show every move').click()
    expect(await column(page, 'Planned moves', 0)).toEqual([`orders/${large}`, `orders/${small}`])
    expect((await admin.brokers.list())[1]!.isCordoned).toBe(false)
    await page.getByLabel('Moves at once').fill('1')
    await submit(page, 'Limit in MiB', '0.001')
    await shows(page, 'Moved 0 of 2 replicas')
    await expectSoon(async () => (await admin.listReassignments()).length).toBe(1)

    await page.reload()
    await expectSoon(() => status(page)).toContain('Replicas moving now: 1. Not started: 1.')
    await expectSoon(() => column(page, 'Moves', 3)).toEqual(['1 KiB a second'])
    await button(page, 'Continue the drain').click()
    await submit(page, 'Limit in MiB', '500')
    await expectSoon(() => status(page)).toMatch(/^The broker is drained.*vltava broker unregister 2/)
    expect(await hosted()).toEqual([])
    await expectSoon(() => page.getByText('1 KiB a second').count()).toBe(0)

    await button(page, 'Uncordon').click()
    await button(page, 'Uncordon the broker').click()
    await button(page, 'Cordon').click()
    expect((await admin.brokers.list())[1]!.isCordoned).toBe(false)
    await button(page, 'Cordon the broker').click()
    await follow(page, 'Brokers')
    await expectSoon(() => column(page, 'Brokers', 1)).toEqual(['up', 'up cordoned'])
    await expectSoon(() => column(page, 'Brokers', 7)).toEqual(['4', '0'])
  })

  it('settings and partitions -> filtered, changed with units, and offered as the ACLs allow', async () => {
    const { cluster, admin } = await start({ settings: { login: 'required', authorizer: 'on' } })
    await admin.users.create({ name: 'ana', password: 'a long password' })
    await admin.createTopic({ name: 'orders', partitions: 51 })
    await admin.createTopic({ name: 'salaries' })
    const ana = { principal: 'User:ana', resource: 'cluster' } as const
    await admin.acls.add({ ...ana, resource: 'topic', name: 'orders', operation: 'describe' })
    const page = await open(consoleUrl(cluster, '/brokers/1'), PHONE)
    await logIn(page, 'ana', 'a long password')
    await shows(page, '1 to 50 of 51')
    await page.getByRole('searchbox').fill('S/50')
    await expectSoon(() => rows(page, 'Partitions')).toEqual([['orders/50', 'leader', 'in sync', '1', '0 B']])
    expect(await page.getByRole('main').textContent()).not.toMatch(/salaries|Maintenance|Settings/)

    await admin.acls.add([
      { ...ana, operation: 'alter' },
      { ...ana, operation: 'describe-configs' },
    ])
    await expectSoon(() => status(page)).toContain('"describe" on all topics')
    expect(await button(page, 'Drain').isDisabled()).toBe(true)
    await follow(page, 'Settings')
    await page.getByLabel('Show').selectOption('Dynamic')
    await shows(page, 'no limit')
    expect(await page.getByRole('main').textContent()).not.toMatch(/9007199254740991|node\.id|Change/)

    await admin.acls.add({ ...ana, operation: 'alter-configs' })
    const name = 'log.cleaner.io.max.bytes.per.second'
    const setting = async () => (await rows(page, 'Settings')).find((row) => row[0] === name)?.slice(1, 3)
    const change = async (typed: string): Promise<void> => {
      await button(page, `Change ${name}`).click()
      await submit(page, /^Value/, typed)
    }
    await follow(page, 'value for all brokers')
    await page.getByRole('heading', { name: 'Brokers' }).waitFor()
    await change('8MiB')
    await expectSoon(setting).toEqual(['8 MiB/s', 'all-brokers'])
    await page.goto(consoleUrl(cluster, '/brokers/1/settings?q=cleaner.io'))
    await page.getByRole('heading', { name: 'Broker 1' }).waitFor()
    await change('no limit')
    await expectSoon(setting).toEqual(['no limit', 'broker'])
    await change('')
    await expectSoon(setting).toEqual(['8 MiB/s', 'all-brokers'])
    expect(await overflowOf(page)).toBe(0)
    await page.goto(consoleUrl(cluster, '/brokers/9'))
    await shows(page, 'No such broker')
  })
})
