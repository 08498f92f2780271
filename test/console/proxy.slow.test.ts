// The console behind a real nginx that terminates TLS, with the configuration of the manual.
import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts } from '../../src/cli/local/ports.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { joining, useNodes } from '../server/listeners/listener-cluster.ts'
import { writeCertificates } from '../support/certificates.ts'
import { SKIP_NGINX, startNginx } from '../support/nginx.ts'
import { describeInChromium, expectSoon } from './harness.ts'
import { button, column, follow, logIn, shows, viewsPreloaded } from './steps.ts'

const MANUAL = readFileSync(new URL('../../docs/reference/listeners.md', import.meta.url), 'utf8')
const MANUAL_CONFIG = /```text\r?\n(map \$http_upgrade .*?)```/s.exec(MANUAL)![1]!
const PASSWORD = 'a long password'
const TRUSTING = { ignoreHTTPSErrors: true }

/** Serves the manual's configuration on loopback, with these ports for its three brokers. */
function startProxy(port: number, brokerPorts: readonly number[], edit = (config: string) => config) {
  const directory = makeDirectory('console-proxy')
  onTestFinished(() => removeDirectory(directory))
  const { settings } = writeCertificates(directory)
  return startNginx(
    edit(MANUAL_CONFIG)
      .replace('listen 443', `listen 127.0.0.1:${port}`)
      .replace('/etc/nginx/example.pem', settings['ssl.certificate.location'])
      .replace('/etc/nginx/example.key', settings['ssl.key.location'])
      .replace(/10\.0\.0\.(\d):7201/g, (_, id) => `127.0.0.1:${brokerPorts[id - 1] ?? brokerPorts[0]}`),
  )
}

describeInChromium('console: behind nginx', (open) => {
  const fixture = useNodes()

  it.skipIf(SKIP_NGINX).each([
    ['passes the prefix on', (config: string) => config],
    ['strips the prefix', (config: string) => config.replaceAll(':7201;', ':7201/;')],
  ])(
    'a path for each broker, and a proxy that %s -> a login and the records of all brokers, only through the proxy',
    async (_, edit) => {
      const [port, ...brokerPorts] = (await freePorts(4)) as [number, ...number[]]
      await startProxy(port, brokerPorts, edit)
      const proxy = `vltava.localhost:${port}`
      const settingsOf = (id: number) => ({
        'listener.port': undefined,
        listeners: `INTERNAL://127.0.0.1:0,PROXY://127.0.0.1:${brokerPorts[id - 1]}`,
        'advertised.listeners': `PROXY=wss://${proxy}/broker-${id}`,
        login: 'optional',
        authorizer: 'on',
        'super.users': 'User:root',
        'allow.everyone.if.no.acl.found': 'true',
      })
      const first = await fixture.start(settingsOf(1))
      for (const id of [2, 3]) await fixture.start({ ...settingsOf(id), ...joining(first, id) })
      const client = fixture.client(`127.0.0.1:${first.port}`)
      await client.admin.users.create({ name: 'root', password: PASSWORD })
      await client.admin.createTopic({ name: 'orders', partitions: 3, replicationFactor: 1 })
      for (const partition of [0, 1, 2])
        await client.producer().send({ topic: 'orders', partition, key: `order-${partition}`, value: 'a' })

      const page = await open(`https://${proxy}/broker-2`, TRUSTING)
      expect(page.url()).toBe(`https://${proxy}/broker-2/`)
      const sockets = new Set<string>()
      page.on('websocket', (socket) => sockets.add(socket.url().replace(/\/$/, '')))
      await button(page, 'Log in').click()
      await logIn(page, 'root', PASSWORD)
      await shows(page, '3 of 3')
      await viewsPreloaded(page)
      await follow(page, 'Topics')
      await follow(page, 'orders')
      const keys = async () =>
        (await column(page, 'Records', 3)).toSorted((a = '', b = '') => a.localeCompare(b))
      await expectSoon(keys).toEqual(['order-0', 'order-1', 'order-2'])
      await page.reload()
      await expectSoon(keys).toEqual(['order-0', 'order-1', 'order-2'])
      expect(page.url()).toContain('/broker-2/#/topics/orders')
      expect(sockets).toEqual(new Set([1, 2, 3].map((id) => `wss://${proxy}/broker-${id}`)))
    },
  )

  it.skipIf(SKIP_NGINX)(
    'a proxy under a name that the broker does not advertise -> the page names the remedy, and works after it',
    async () => {
      const [port, brokerPort] = (await freePorts(2)) as [number, number]
      await startProxy(port, [brokerPort], (config) =>
        config
          .replace('/broker-1/', '/')
          .replace('proxy_http_version', 'proxy_set_header X-Forwarded-Proto $scheme; $&'),
      )
      const origin = `https://vltava.localhost:${port}`
      const settings = { 'listener.port': brokerPort, 'log.dir': '/data' }
      const refusing = await fixture.start(settings)
      const page = await open(origin, TRUSTING)
      await shows(page, `add ${origin} to allowed.origins`)

      await refusing.stop()
      await fixture.start({ ...settings, 'allowed.origins': origin })
      await follow(page, 'Topics')
      await button(page, 'Create topic').click()
      await page.getByLabel('Name', { exact: true }).fill('orders')
      await button(page, 'Create').click()
      await shows(page, 'This topic has no records')
    },
  )
})
