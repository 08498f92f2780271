import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { parse, stringify } from 'yaml'
import { until } from '../../benchmarks/until.ts'
import { findEngine } from '../../scripts/container-engine.mjs'
import { SUBPROTOCOL } from '../../src/io/net/transport.ts'
import { cachedImage } from './support/base-images.ts'
import { type ClientOptions, httpGet, restartUnderLoad, roundTrip, startLoad } from './support/clients.ts'
import {
  type ComposeProject,
  copyComposeFiles,
  createComposeProject,
  renderCompose,
} from './support/compose.ts'
import { type Engine, startEngine } from './support/engine.ts'
import { clientContainers, waitForHealthCheck } from './support/engine-network.ts'
import { expectSecuredGateway } from './support/gateway.ts'
import type { Network } from './support/network.ts'
import { pageBlock, runPageBlock } from './support/page.ts'
import { PROCESS_WAIT, succeed } from './support/processes.ts'
import { CHECKOUT, describeWith } from './support/tools.ts'

const BROKERS = ['vltava-1', 'vltava-2', 'vltava-3']
const MEMORY_LIMIT_BYTES = 256 * 1024 * 1024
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
      expect(service).toMatchObject({
        read_only: true,
        cap_drop: ['ALL'],
        logging: { driver: 'json-file', options: { 'max-size': '20m' } },
      })
      if (service.build === undefined) expect(service.image).toMatch(/:v?\d+\.\d+\.\d+$/)
      else expect(service.build).toEqual({ context: root, dockerfile: 'deploy/Dockerfile' })
      if (service.ulimits !== undefined) expect(service.ulimits).toHaveProperty('nproc')
      // Podman's API splits each argument of a health check at its spaces.
      for (const word of service.healthcheck?.test ?? []) expect(word).not.toMatch(/\s/)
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
describeWith(['engine', 'curl', 'docker-compose', 'openssl', 'prometheus'], 'the Compose cluster', () => {
  let network: Network
  let engine: Engine
  let directory: string
  let project: ComposeProject

  beforeAll(async () => {
    const { services } = await renderCompose(join(CHECKOUT, 'deploy/compose'), [
      '-f',
      'compose.yaml',
      '--profile=monitoring',
    ])
    engine = await startEngine(
      findEngine() === 'podman' ? [await cachedImage(services['prometheus']!.image!)] : [],
    )
    network = engine.network
    project = await createComposeProject(engine)
    directory = project.directory
  })
  afterAll(() => engine?.close())

  const inspect = (service: string, format: string): Promise<string> =>
    engine.command('inspect', `--format=${format}`, project.container(service))

  /** Changes whenever a broker is restarted or replaced. */
  const startTimes = (): Promise<string[]> =>
    Promise.all(BROKERS.map((name) => inspect(name, '{{.State.StartedAt}}')))

  async function executeWithoutRestart(script: string): Promise<string> {
    const before = await startTimes()
    const output = await project.execute(script)
    expect(await startTimes()).toEqual(before)
    return output
  }

  /** A client of each protocol in a container and on the host, each with the addresses that it must be given. */
  function clients(scheme: 'ws' | 'wss', topic: string, more: Partial<ClientOptions> = {}) {
    const application = clientContainers(engine, `${engine.prefix}_default`, [directory])
    const rows = [
      [application, 'native', BROKERS.map((name) => `${scheme}://${name}:7101`)],
      [application, 'kafka', BROKERS.map((name) => `${name}:9092`)],
      [network.outside, 'native', [7101, 7102, 7103].map((port) => `${scheme}://127.0.0.1:${port}`)],
      [network.outside, 'kafka', [9092, 9093, 9094].map((port) => `127.0.0.1:${port}`)],
    ] as const
    return rows.map(([host, protocol, bootstrap], index) => ({
      host,
      options: { protocol, bootstrap, topic: `${topic}-${index}`, ...more },
    }))
  }

  async function expectPrometheusToScrapeAllBrokers(): Promise<void> {
    // Grafana has no stand-in.
    await executeWithoutRestart(pageBlock('Compose: start the monitoring').replace(' grafana', ''))
    const api = (path: string): Promise<string> =>
      httpGet(network.outside, `http://127.0.0.1:9090/api/v1/${path}`)
    let targets = ''
    await until(
      () => `three healthy targets: ${targets}`,
      async () => {
        targets = await api('targets').catch(String)
        return targets.match(/"health":"up"/g)?.length === BROKERS.length
      },
      PROCESS_WAIT,
    )
    expect(await api('rules')).toContain('VltavaNodeDown')
    await project.execute('docker compose stop prometheus')
  }

  it('a cold start without preparation -> a healthy cluster', async () => {
    expect(await project.execute(pageBlock('Compose: start'))).toContain('3 of 3 up')
  })

  it('the command of the first start, run again -> no broker restarts', async () => {
    await executeWithoutRestart(/^docker compose up .*/m.exec(pageBlock('Compose: start'))![0])
  })

  it('a file that the container lacks -> the error says that it looked in the container', async () => {
    expect(
      await project.execute('docker compose exec -T vltava-1 vltava topic list --ca /ca.pem 2>&1 || true'),
    ).toContain('no such file exists in this container')
  })

  it('the console of one broker, opened on the host -> may connect to another broker', async () => {
    const script = `new (require('ws'))('ws://127.0.0.1:7102', '${SUBPROTOCOL}', { origin: 'http://localhost:7101' }).on('open', () => process.exit(0))`
    expect(await network.outside.run([process.execPath, '-e', script])).toMatchObject({ code: 0, stderr: '' })
  })

  it('the gateway profile -> it becomes healthy, and the host writes a record and reads it', async () => {
    await executeWithoutRestart(pageBlock('Compose: start the gateway'))
    expect(await inspect('gateway', '{{.State.Health.Status}}')).toBe('healthy')
    expect(await runPageBlock('Compose: use the gateway', network, network.outside, directory)).toContain(
      '3 apples',
    )
    await project.execute('docker compose stop gateway')
  })

  it('the monitoring profile -> Prometheus loads the alerts and scrapes every broker', () =>
    expectPrometheusToScrapeAllBrokers())

  it('a broker killed under load -> the engine restarts it, and no acknowledged record is lost', async () => {
    // kafkajs must keep trying until the cluster has noticed the crash.
    const loads = clients('ws', 'killed', { retries: 30 }).map(({ host, options }) =>
      startLoad(host, options),
    )
    await restartUnderLoad(loads, ['vltava-1'], async (name) => {
      // After the engine's own `kill`, the restart policy would not apply.
      await succeed(engine.machine.run(['sh', '-c', `kill -KILL ${await inspect(name, '{{.State.Pid}}')}`]))
      await until(
        () => `the restart of ${name}`,
        async () => (await inspect(name, '{{.RestartCount}} {{.State.Running}}')) === '1 true',
        PROCESS_WAIT,
      )
      await project.execute(`docker compose exec ${name} vltava health --in-sync --wait 2m`)
      await waitForHealthCheck(engine, project.container(name))
    })
  })

  it('a rolling replacement under load, inside and outside -> no failed send, and the addresses of the listener used', async () => {
    const limits = { mem_limit: MEMORY_LIMIT_BYTES, memswap_limit: MEMORY_LIMIT_BYTES }
    const services = Object.fromEntries(BROKERS.map((name) => [name, { ...limits }]))
    writeFileSync(join(directory, 'compose.override.yaml'), stringify({ services }))
    const all = clients('ws', 'replaced')
    const loads = all.map(({ host, options }) => startLoad(host, options))
    const script = pageBlock('Compose: replace the brokers').replace('|| break', '|| exit')
    const addresses = await restartUnderLoad(loads, [script], (loop) => project.execute(loop))
    expect(addresses).toEqual(all.map(({ options }) => options.bootstrap))
    for (const name of BROKERS)
      expect(await inspect(name, '{{.HostConfig.Memory}}')).toBe(String(MEMORY_LIMIT_BYTES))
  })

  it('brokers with 256 MiB, and more data than that at full speed -> none is killed', async () => {
    // A broker gives its requests a sixteenth of the limit that it finds.
    expect(await httpGet(network.outside, 'http://127.0.0.1:7101/metrics')).toContain(
      `vltava_memory_limit_bytes{budget="requests"} ${MEMORY_LIMIT_BYTES / 16}\n`,
    )
    const bench = async (command: string): Promise<unknown> =>
      JSON.parse(await executeWithoutRestart(`docker compose run --rm -T cli bench ${command} --json`))
    expect(await bench('produce load --records 30000 --size 10KiB')).toMatchObject({ records: 30_000 })
    expect(await bench('consume load')).toMatchObject({ records: 30_000 })
    for (const name of BROKERS)
      expect(await inspect(name, '{{.State.OOMKilled}} {{.State.Running}}')).toBe('false true')
    expect(await project.execute('docker compose run --rm cli cluster health --wait 1m')).toContain(
      '3 of 3 up',
    )
  })

  it('the secure override -> the data stays, and the admin connects from everywhere', async () => {
    await runPageBlock('Compose: create the secrets', network, network.outside, directory)
    expect(await project.execute(pageBlock('Compose: start securely'))).toContain('admin')
    expect(await project.execute('docker compose run --rm cli topic list')).toContain('orders')
    expect(
      await runPageBlock('Compose: connect from the host', network, network.outside, directory),
    ).toContain('wss://127.0.0.1:7103')
    const password = readFileSync(join(directory, 'secrets/admin.password'), 'utf8').trim()
    const all = clients('wss', 'secure', {
      caFile: join(directory, 'secrets/ca.pem'),
      user: 'admin',
      password,
    })
    const addresses = await Promise.all(all.map(({ host, options }) => roundTrip(host, options)))
    expect(addresses).toEqual(all.map(({ options }) => options.bootstrap))
  })

  it('the secure override: a client without credentials -> refused on every listener', async () => {
    const anonymous = clients('wss', 'anonymous', {
      caFile: join(directory, 'secrets/ca.pem'),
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
    await executeWithoutRestart('docker compose up --wait gateway')
    await expectSecuredGateway(network.outside, {
      url: 'https://127.0.0.1:7180',
      caFile: join(directory, 'secrets/ca.pem'),
      token: await project.execute('docker compose run --rm cli token create --read streams --write streams'),
      topic: 'streams',
    })
    await project.execute('docker compose stop gateway')
  })

  it('the secure override with monitoring -> Prometheus logs in over TLS', async () => {
    await project.execute(pageBlock('Compose: create the user of Prometheus'))
    await expectPrometheusToScrapeAllBrokers()
  })
})
