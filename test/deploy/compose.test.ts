import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { parse } from 'yaml'
import { SUBPROTOCOL } from '../../src/io/net/transport.ts'
import { type ClientOptions, httpGet, restartUnderLoad, roundTrip, startLoad } from './support/clients.ts'
import { ComposeProject, copyComposeFiles, renderCompose } from './support/compose.ts'
import { expectSecuredGateway } from './support/gateway.ts'
import { builtImage } from './support/image.ts'
import { createNetwork, type Host, type Network } from './support/network.ts'
import { pageBlock, runPageBlock } from './support/page.ts'
import { until } from './support/processes.ts'
import { describeWith, tool } from './support/tools.ts'

const BROKERS = ['vltava-1', 'vltava-2', 'vltava-3']
const SECURE = ['-f', 'compose.yaml', '-f', 'compose.secure.yaml']

describeWith(['docker-compose'], 'docker-compose config', () => {
  let root: string
  let directory: string
  beforeAll(() => {
    root = mkdtempSync(join(tmpdir(), 'vltava-compose-'))
    directory = copyComposeFiles(root)
  })
  afterAll(() => rmSync(root, { recursive: true }))

  it.each(
    [[], SECURE].flatMap((files) => [
      { options: files, added: [] },
      { options: [...files, '--profile=cli'], added: ['cli'] },
      { options: [...files, '--profile=gateway'], added: ['gateway'] },
      { options: [...files, '--profile=monitoring'], added: ['grafana', 'prometheus'] },
    ]),
  )('$options -> hardened services, on loopback only, whose files exist', async ({ options, added }) => {
    const { services } = await renderCompose(directory, options)
    expect(Object.keys(services).sort()).toEqual([...BROKERS, 'create-secret', ...added].sort())
    for (const service of Object.values(services)) {
      expect(service).toMatchObject({ read_only: true, cap_drop: ['ALL'] })
      if (service.build === undefined) expect(service.image).toMatch(/:v?\d+\.\d+\.\d+$/)
      else expect(service.build).toEqual({ context: root, dockerfile: 'deploy/Dockerfile' })
      for (const port of service.ports ?? []) expect(port.host_ip).toBe('127.0.0.1')
      for (const { type, source } of service.volumes ?? [])
        if (type === 'bind') expect(existsSync(source), source).toBe(true)
    }
  })

  it("Grafana's provisioning: names the mounted dashboard and the port of Prometheus", async () => {
    const { grafana, prometheus } = (await renderCompose(directory, ['--profile=monitoring'])).services
    const sourceOf = (target: string): string =>
      grafana!.volumes!.find((volume) => volume.target === target)!.source
    const provisioned = (kind: string): unknown =>
      parse(readFileSync(sourceOf(`/etc/grafana/provisioning/${kind}/vltava.yml`), 'utf8'))
    const dashboard = grafana!.environment!['GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH']!
    expect(relative(root, sourceOf(dashboard))).toBe('docs/monitoring/grafana-dashboard.json')
    expect(provisioned('dashboards')).toMatchObject({
      providers: [{ options: { path: dirname(dashboard) } }],
    })
    expect(provisioned('datasources')).toMatchObject({
      datasources: [{ type: 'prometheus', url: `http://prometheus:${prometheus!.ports![0]!.target}` }],
    })
  })
})

// The tests follow the deployment page, so each builds on the one before.
describeWith(['namespaces', 'curl', 'docker-compose', 'openssl', 'prometheus'], 'the Compose cluster', () => {
  let network: Network
  let application: Host
  let directory: string
  let project: ComposeProject

  beforeAll(async () => {
    const image = await builtImage()
    network = await createNetwork()
    application = await network.addHost('application')
    directory = copyComposeFiles(network.makeDirectory())
    project = new ComposeProject(network, image, directory)
  })
  afterAll(() => network?.close())

  /** A client of each protocol in a container and on the host, each with the addresses that it must be given. */
  function clients(scheme: 'ws' | 'wss', login: Partial<ClientOptions> = {}) {
    const rows = [
      [application, 'native', BROKERS.map((name) => `${scheme}://${name}:7101`)],
      [application, 'kafka', BROKERS.map((name) => `${name}:9092`)],
      [network.outside, 'native', [7101, 7102, 7103].map((port) => `${scheme}://127.0.0.1:${port}`)],
      [network.outside, 'kafka', [9092, 9093, 9094].map((port) => `127.0.0.1:${port}`)],
    ] as const
    return rows.map(([host, protocol, bootstrap]) => ({
      host,
      options: { protocol, bootstrap, topic: `${scheme}-${host.hostname}-${protocol}`, ...login },
    }))
  }

  async function expectPrometheusToScrapeAllBrokers(): Promise<void> {
    await project.start('prometheus', {
      entrypoint: [
        'prometheus',
        '--config.file=/etc/prometheus/prometheus.yml',
        '--storage.tsdb.path=/var/lib/vltava',
      ],
      user: '65534:65534',
      mounts: [
        { source: tool('prometheus'), target: '/usr/local/bin/prometheus' },
        { source: null, target: '/var/lib/vltava' },
      ],
    })
    const api = (path: string): Promise<string> =>
      httpGet(network.outside, `http://127.0.0.1:9090/api/v1/${path}`)
    let targets = ''
    await until(
      async () => {
        targets = await api('targets').catch(String)
        return targets.match(/"health":"up"/g)?.length === BROKERS.length
      },
      () => `three healthy targets: ${targets}`,
    )
    expect(await api('rules')).toContain('VltavaNodeDown')
    await project.stop('prometheus')
  }

  it('a cold start without preparation -> a healthy cluster', async () => {
    expect(await project.execute(pageBlock('Compose: start'))).toContain('3 of 3 up')
  })

  it('the console of one broker, opened on the host -> may connect to another broker', async () => {
    const script = `new (require('ws'))('ws://127.0.0.1:7102', '${SUBPROTOCOL}', { origin: 'http://localhost:7101' }).on('open', () => process.exit(0))`
    expect(await network.outside.run([process.execPath, '-e', script])).toMatchObject({ code: 0, stderr: '' })
  })

  it('the gateway profile -> the host writes a record and reads it', async () => {
    await project.execute(pageBlock('Compose: start the gateway'))
    expect(await runPageBlock('Compose: use the gateway', network, network.outside, directory)).toContain(
      '3 apples',
    )
    await project.stop('gateway')
  })

  it('the monitoring profile -> Prometheus loads the alerts and scrapes every broker', () =>
    expectPrometheusToScrapeAllBrokers())

  it('a rolling restart under load, inside and outside -> no failed send, and the addresses of the listener used', async () => {
    const all = clients('ws')
    const loads = all.map(({ host, options }) => startLoad(host, options))
    const addresses = await restartUnderLoad(loads, BROKERS, async (name) => {
      await project.stop(name)
      await project.start(name)
    })
    expect(addresses).toEqual(all.map(({ options }) => options.bootstrap))
  })

  it('the secure override -> the data stays, and the admin connects from everywhere', async () => {
    await runPageBlock('Compose: create the secrets', network, network.outside, directory)
    expect(await project.execute(pageBlock('Compose: start securely'))).toContain('admin')
    expect(await project.execute('docker compose run --rm cli topic list')).toContain('orders')
    expect(
      await runPageBlock('Compose: connect from the host', network, network.outside, directory),
    ).toContain('wss://127.0.0.1:7103')
    const password = readFileSync(join(directory, 'secrets/admin.password'), 'utf8').trim()
    const all = clients('wss', { caFile: join(directory, 'secrets/ca.pem'), user: 'admin', password })
    const addresses = await Promise.all(all.map(({ host, options }) => roundTrip(host, options)))
    expect(addresses).toEqual(all.map(({ options }) => options.bootstrap))
  })

  it('the secure override: a client without credentials -> refused on every listener', async () => {
    const anonymous = clients('wss', {
      caFile: join(directory, 'secrets/ca.pem'),
      topic: 'anonymous',
      retries: 0,
    })
    await Promise.all(
      anonymous.map(({ host, options }) =>
        expect(roundTrip(host, options)).rejects.toThrow(
          options.protocol === 'native' ? /AUTHENTICATION/ : /Closed connection/,
        ),
      ),
    )
    expect(await project.execute('docker compose run --rm cli topic list')).not.toContain('anonymous')
  })

  it('the secure override with the gateway -> it serves a token over HTTPS', async () => {
    await project.execute(pageBlock('Compose: create the user of the gateway'))
    await runPageBlock('Compose: create the certificate of the gateway', network, network.outside, directory)
    await project.start('gateway')
    await expectSecuredGateway(network.outside, {
      url: 'https://127.0.0.1:7180',
      caFile: join(directory, 'secrets/ca.pem'),
      token: await project.execute('docker compose run --rm cli token create --read streams --write streams'),
      topic: 'streams',
    })
    await project.stop('gateway')
  })

  it('the secure override with monitoring -> Prometheus logs in over TLS', async () => {
    await project.execute(pageBlock('Compose: create the user of Prometheus'))
    await expectPrometheusToScrapeAllBrokers()
  })
})
