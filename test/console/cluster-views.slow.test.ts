import { once } from 'node:events'
import { expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { silentLog } from '../../src/base/log.ts'
import { freePorts } from '../../src/cli/local/ports.ts'
import { SUBPROTOCOL } from '../../src/io/net/transport.ts'
import {
  makeTemporaryDirectory,
  removeTemporaryDirectory,
} from '../../src/io/platform/node/temporary-directory.ts'
import { createNodeEnvironment, NodeServer, readConfig } from '../../src/server/index.ts'
import { writeCertificates } from '../support/certificates.ts'
import { consoleUrl } from './chromium.ts'
import { describeInChromium, expectSoon } from './harness.ts'
import { button, column, follow, rows, shows, start, submit, viewsPreloaded } from './steps.ts'

const MARKUP = '<img src=x onerror=alert(1)>'

describeInChromium('console: overview, topics and login', (open) => {
  it('the broker that served the page is killed and comes back -> each view tells it, without a reload', async () => {
    const { cluster, client, admin } = await start({ brokers: 3 })
    await admin.createTopic({ name: 'orders', partitions: 3 })
    const page = await open(consoleUrl(cluster))
    await shows(page, 'Nothing needs attention')
    await page.locator('canvas').first().waitFor()
    const producer = client.producer()
    await expectSoon(async () => {
      await producer.send({ topic: 'orders', value: 'x' })
      return page.getByRole('region', { name: 'Bytes per second' }).textContent()
    }).toMatch(/In [1-9]/)

    await viewsPreloaded(page)
    await cluster.kill(1)
    await expectSoon(() => column(page, 'Brokers', 1)).toEqual(['down', 'up', 'up'])
    await shows(page, '3 partitions under-replicated')
    await shows(page, /vltava explain orders\/0 --bootstrap ws:/)
    await page
      .getByRole('row', { name: /in place of broker 1.*Node \d: ./ })
      .first()
      .getByRole('link')
      .click()
    await expectSoon(() => page.getByText('1: out of sync').count()).toBe(3)
    await follow(page, 'Topics')
    await expectSoon(() => column(page, 'Topics', 1)).toEqual(['at minimum'])

    await cluster.restart(1)
    await expectSoon(() => column(page, 'Topics', 1)).toEqual(['healthy'])
    await follow(page, 'Overview')
    await shows(page, 'Nothing needs attention')
    await shows(page, 'Broker 1 joined the in-sync set')

    await cluster.kill(2)
    await cluster.kill(3)
    await shows(page, 'No controller is active')
    const top = (): Promise<string | null> => page.locator('main > :first-child').textContent()
    await expectSoon(top).toMatch(/^The metadata is stale.*Writes have stopped/)
    await expectSoon(() => page.locator('.stats').textContent()).toMatch(/up1 of 3.*OfflineUnknown/)
    await follow(page, 'Topics')
    await expectSoon(() => column(page, 'Topics', 1)).toEqual(['unknown'])
    expect(await button(page, 'Create topic').isDisabled()).toBe(true)
    await follow(page, 'orders')
    await follow(page, 'Partitions')
    await shows(page, '3: no answer')
    for (const name of ['Add partitions', 'Change replicas', 'Delete', 'Move partition 0'])
      expect(await button(page, name).isDisabled()).toBe(true)
    await follow(page, 'Groups')
    await expectSoon(top).toMatch(/^The metadata is stale/)
    await follow(page, 'Overview')
    await shows(page, 'No controller is active')
    await cluster.kill(1)
    await shows(page, 'this view is out of date')
    expect(await column(page, 'Brokers', 0)).toEqual(['1', '2', '3'])
  })

  it('a topic -> created, configured, widened, emptied and deleted; bad input stays in its dialog', async () => {
    const { cluster, client, admin } = await start({})
    const page = await open(consoleUrl(cluster, '/topics'))
    await shows(page, 'No topics yet')
    await button(page, 'Create topic').press('Enter')
    await page.getByRole('dialog').press('Escape')
    await expectSoon(() => page.locator(':focus').textContent()).toBe('Create topic')
    await page.keyboard.press('Enter')
    await page.getByLabel('Settings').fill('max.compaction.lag.ms=0s')
    await submit(page, 'Name', 'orders')
    await shows(page, 'max.compaction.lag.ms must be a duration of at least 1 ms or “no limit”, got "0"')
    await page.getByLabel('Settings').fill('retention.ms = 2h\nretention.bytes=no limit\nflush.ms=no limit')
    await submit(page, 'Name', 'no good')
    await expectSoon(() => page.getByRole('dialog').getByRole('alert').textContent()).toContain('no good')
    await page.getByLabel('Job queue').check()
    await submit(page, 'Name', 'orders')

    await follow(page, 'Settings')
    expect(await admin.describeConfigs('orders')).toContainEqual(
      expect.objectContaining({ name: 'retention.wait.for.queues', value: 'true' }),
    )
    const retention = async () =>
      (await rows(page, 'Settings')).find(([name]) => name === 'retention.ms')?.slice(1, 3)
    await expectSoon(retention).toEqual(['2 h', 'topic'])
    for (const [typed, shown] of [
      ['3600000ms', ['1 h', 'topic']],
      ['3h', ['3 h', 'topic']],
      ['No limit', ['no limit', 'topic']],
      ['', ['no limit', 'default']],
    ] as const) {
      await button(page, 'Change retention.ms').click()
      await submit(page, /^Value/, typed)
      await expectSoon(retention).toEqual(shown)
    }

    await client.producer().send({ topic: 'orders', value: 'x' })
    await follow(page, 'Partitions')
    await button(page, 'Change replicas').click()
    await submit(page, /^Replicas/, '1')
    await expectSoon(
      async () =>
        (await client.admin.surveys.metadata()).topics.find(({ name }) => name === 'orders')?.replication,
    ).toEqual({ requested: 1, target: null })
    await button(page, 'Add partitions').click()
    await page.getByLabel('New total').fill('2')
    // The page draws in a microtask, so no answer can arrive before this look.
    const whileSending = `(async () => {
      const dialog = document.querySelector('dialog')
      dialog.querySelector('form').requestSubmit()
      await null
      const escapes = dialog.dispatchEvent(new Event('cancel', { cancelable: true }))
      return { escapes, buttons: dialog.querySelectorAll('button:enabled').length }
    })()`
    expect(await page.evaluate(whileSending)).toEqual({ escapes: false, buttons: 0 })
    await expectSoon(() => rows(page, 'Partitions')).toEqual([
      ['0', 'Broker 1', '1: in sync', '0', '1', '69 B', 'Move'],
      ['1', 'Broker 1', '1: in sync', '0', '0', '0 B', 'Move'],
    ])
    await button(page, 'Empty').click()
    await submit(page, 'Type orders', 'orders')
    await expectSoon(() => column(page, 'Partitions', 3)).toEqual(['1', '0'])

    await button(page, 'Delete').click()
    await submit(page, 'Type orders', 'order')
    expect(await button(page, 'Delete the topic').isDisabled()).toBe(true)
    await submit(page, 'Type orders', 'orders')
    await shows(page, 'No topics yet')
    expect(await admin.listTopics()).toEqual([])
    await page.goBack()
    await shows(page, 'No such topic')
  })

  it('a move with a limit -> shown under way and cancelled; without the limit it ends', async () => {
    const { cluster, client, admin } = await start({ brokers: 2 })
    await admin.createTopic({ name: 'orders', replicationFactor: 1 })
    const producer = client.producer()
    for (let i = 0; i < 6; i++) await producer.send({ topic: 'orders', value: new Uint8Array(900_000) })
    const replicas = async () => (await admin.listTopics())[0]!.partitions[0]!.replicas
    const from = (await replicas())[0]!
    const page = await open(consoleUrl(cluster, '/topics/orders/partitions'))
    await button(page, 'Move partition 0').click()
    await page.getByLabel('Limit in MiB').fill('0.001')
    await submit(page, /^Replicas/, '9')
    expect(await page.getByRole('dialog').getByRole('alert').textContent()).toContain('9')
    const settings = async () => (await admin.brokers.describeConfigs(null)).map(({ value }) => value)
    expect(await settings()).not.toContain('1049')
    await submit(page, /^Replicas/, String(3 - from))
    await expectSoon(() => column(page, 'Moves', 3)).toEqual(['1 KiB a second'])
    expect(await settings()).not.toContain('1049')
    await button(page, 'Cancel the move').click()
    await expectSoon(replicas).toEqual([from])
    await admin.brokers.alterConfigs({ broker: null, set: { 'follower.replication.throttled.rate': '1049' } })
    await shows(page, 'at most 1 KiB a second')
    await button(page, 'Remove the limit').click()
    await expectSoon(settings).not.toContain('1049')
    await button(page, 'Move partition 0').click()
    await submit(page, /^Replicas/, String(3 - from))
    await expectSoon(replicas).toEqual([3 - from])
  })

  it('SEC-05: a broker with TLS that is advertised as ws:// -> its page works over https, a plain one is refused', async () => {
    const directory = await makeTemporaryDirectory('vltava-console-')
    onTestFinished(() => removeTemporaryDirectory(directory))
    const { settings, ca } = writeCertificates(directory)
    const [port] = await freePorts(1)
    const flags = {
      ...settings,
      'log.dir': `${directory}/data`,
      'listener.port': port,
      'advertised.url': `ws://localhost:${port}`,
      'kafka.listener.port': -1,
    }
    const config = readConfig({ flags, environment: {}, file: null })
    const server = await NodeServer.start({
      environment: createNodeEnvironment(silentLog),
      config,
      secret: null,
      software: 'shop/1.0',
    })
    onTestFinished(() => server.stop())
    const page = await open(`https://127.0.0.1:${port}/`, { ignoreHTTPSErrors: true })
    await expectSoon(async () => (await rows(page, 'Brokers')).join()).toMatch(
      /^1,up,.*shop\/1.0,0,.+B of .+B,.+iB$/,
    )
    const socket = new WebSocket(`wss://127.0.0.1:${port}`, SUBPROTOCOL, {
      ca,
      origin: `http://localhost:${port}`,
    })
    await expect(once(socket, 'open')).rejects.toThrow('403')
  })

  it('SEC-19: on a phone -> names stay text, nothing overflows; search, order, zone and theme outlast a reload', async () => {
    const { cluster, client, admin } = await start({})
    const long = 'x'.repeat(200)
    for (const name of ['shop.a', 'shop.b']) await admin.createTopic({ name })
    await admin.createTopic({ name: long, partitions: 51 })
    await client.producer().send({ topic: 'shop.b', value: 'x' })
    await admin.groups.reset({ group: MARKUP, topics: ['shop.b'], to: 'beginning' })
    const page = await open(consoleUrl(cluster, '/topics'), { viewport: { width: 360, height: 700 } })
    const width = (): Promise<number> => page.evaluate('document.documentElement.scrollWidth')
    await page.getByLabel('Search topics').fill('SHOP')
    await button(page, 'Lag').click()
    await page.getByLabel('Time zone').selectOption('Asia/Tokyo')
    await page.getByLabel('Theme').selectOption('Dark')
    await page.reload()
    await expectSoon(() => rows(page, 'Topics')).toEqual([
      ['shop.b', 'healthy', '1', MARKUP, '1', '1', '1', '69 B'],
      ['shop.a', 'healthy', '–', '–', '1', '1', '0', '0 B'],
    ])
    expect(await page.evaluate('getComputedStyle(document.body).backgroundColor')).toBe('rgb(14, 19, 26)')
    expect(await width()).toBe(360)
    const rightEdge = async (name: string): Promise<number> => {
      const box = (await button(page, name).boundingBox())!
      return box.x + box.width
    }
    await page.getByLabel('Search topics').fill('')
    await page.getByRole('link', { name: long }).waitFor()
    expect(await rightEdge('Lag')).toBeLessThan(360)
    await page.goto(consoleUrl(cluster, '/topics/shop.a/settings'))
    expect(await rightEdge('Change retention.ms')).toBeLessThan(360)
    await page.goto(consoleUrl(cluster, `/topics/${long}/partitions`))
    await button(page, 'Next').click()
    await expectSoon(() => column(page, 'Partitions', 0)).toEqual(['50'])
    expect(await width()).toBe(360)
    await page.goto(consoleUrl(cluster, '/100%'))
    await follow(page, 'Go to the overview')
    await shows(page, 'Time (Asia/Tokyo)')
    expect(await width()).toBe(360)
  })

  it('delete on the cluster -> the page offers to delete a topic, but not to empty it', async () => {
    const { cluster, admin } = await start({ settings: { login: 'required', authorizer: 'on' } })
    await admin.users.create({ name: 'ana', password: 'a long password' })
    await admin.createTopic({ name: 'orders' })
    await admin.acls.add([
      { principal: 'User:ana', operation: 'delete', resource: 'cluster' },
      { principal: 'User:ana', operation: 'describe', resource: 'topic', name: 'orders' },
    ])
    const page = await open(consoleUrl(cluster, '/topics/orders/partitions'))
    await page.getByLabel('User').fill('ana')
    await submit(page, 'Password', 'a long password')
    await button(page, 'Delete').waitFor()
    expect(await button(page, 'Empty').count()).toBe(0)
  })

  it('a locked cluster -> a login for the tab alone, only the allowed offers, and the form again when the login ends', async () => {
    const { cluster, admin } = await start({ settings: { login: 'required', authorizer: 'on' } })
    const auth = { user: 'ana', password: 'a long password' }
    await admin.users.create({ name: auth.user, password: auth.password })
    for (const name of ['shop.orders', 'salaries']) await admin.createTopic({ name })
    const rule = { principal: 'User:ana', resource: 'topic', name: 'shop.', pattern: 'prefixed' } as const
    await admin.acls.add({ ...rule, operation: 'read' })
    const page = await open(consoleUrl(cluster, '/topics/shop.orders/partitions'))
    await page.getByLabel('User').fill('ana')
    await submit(page, 'Password', 'wrong')
    await page.getByRole('alert').waitFor()
    expect(await page.evaluate('sessionStorage.length')).toBe(0)
    await submit(page, 'Password', auth.password)
    await shows(page, '1: in sync')
    expect(await page.getByRole('main').textContent()).not.toMatch(/Add partitions|Empty|Delete|Settings/)
    await follow(page, 'Overview')
    await shows(page, 'ACLs hide the quorum')
    expect(await page.getByRole('heading', { level: 2 }).allTextContents()).toEqual(['Brokers'])
    await follow(page, 'Topics')
    await expectSoon(() => column(page, 'Topics', 0)).toEqual(['shop.orders'])
    expect(await button(page, 'Create topic').count()).toBe(0)
    await admin.acls.add({ ...rule, operation: 'create' })
    await page.reload()
    await button(page, 'Create topic').waitFor()
    expect(await page.context().storageState()).toEqual({ cookies: [], origins: [] })

    await button(page, 'Log out').click()
    await button(page, 'Use a token instead').click()
    expect(await page.evaluate('sessionStorage.length')).toBe(0)
    const scopes = [{ resource: 'topic', name: 'shop.orders', access: 'read' }] as const
    await submit(page, 'Token', (await cluster.client({ auth }).admin.tokens.create({ scopes })).token)
    await expectSoon(() => column(page, 'Topics', 0)).toEqual(['shop.orders'])
    expect(await button(page, 'Create topic').count()).toBe(0)
    await admin.users.delete('ana')
    await button(page, 'Log in').waitFor()
    expect(await page.getByRole('main').textContent()).not.toContain('shop.orders')
  })
})
