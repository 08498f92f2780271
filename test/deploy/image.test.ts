import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { httpGet, roundTrip } from './support/clients.ts'
import { type Container, type ContainerOptions, createVolume, startContainer } from './support/container.ts'
import { builtImage } from './support/image.ts'
import { createNetwork, type Network } from './support/network.ts'
import { succeed } from './support/processes.ts'
import { describeWith } from './support/tools.ts'

describeWith(['namespaces'], 'the image without arguments', () => {
  let network: Network
  let options: ContainerOptions
  let broker: Container

  beforeAll(async () => {
    const image = await builtImage()
    network = await createNetwork()
    const host = await network.addHost('3f2a9c41d7e0', ['vltava'])
    await network.publish([7101, 9092].map((port) => ({ host, target: port, published: port })))
    options = {
      image,
      network,
      host,
      mounts: image.volumes.map((path) => createVolume(network, image, path)),
    }
    broker = startContainer(options)
    await broker.waitUntilHealthy()
  })
  afterAll(() => network?.close())

  it('PID 1: Node in a long-term support release, not root, on a read-only root', async () => {
    expect(await succeed(broker.exec(['cat', '/proc/1/cmdline']))).toBe(
      'node\0/usr/local/bin/vltava\0serve\0',
    )
    expect(await succeed(broker.exec(['cat', '/proc/1/status']))).toMatch(/^Uid:\t1000\t1000/m)
    expect(await succeed(broker.exec(['node', '-p', 'typeof process.release.lts']))).toBe('string\n')
    expect((await broker.exec(['touch', '/var/file'])).stderr).toContain('Read-only file system')
  })

  it('node_modules: no development dependency, and no package with an install script', () => {
    const lock = JSON.parse(readFileSync('package-lock.json', 'utf8')) as {
      packages: Record<string, { dev?: true; hasInstallScript?: true }>
    }
    const installed = readdirSync(join(options.image.layers[0], 'opt/vltava'), {
      recursive: true,
      encoding: 'utf8',
    })
    expect(installed).toContain('node_modules/ws')
    expect(
      installed.filter((path) => lock.packages[path]?.dev ?? lock.packages[path]?.hasInstallScript),
    ).toEqual([])
  })

  it('the console and the metrics: served through the published port', async () => {
    expect(await httpGet(network.outside, 'http://localhost:7101/')).toContain('<script')
    expect(await httpGet(network.outside, 'http://localhost:7101/metrics')).toContain('vltava_')
  })

  it('clients in another container and on the host -> write and read, at an address that they reach', async () => {
    const application = await network.addHost('application')
    const kafkaAddress = `${broker.host.address}:9092`
    const cases = [
      [application, 'native', 'ws://vltava:7101', 'ws://vltava:7101'],
      [application, 'kafka', 'vltava:9092', kafkaAddress],
      [network.outside, 'native', 'ws://localhost:7101', 'ws://localhost:7101'],
      [network.gateway, 'kafka', 'localhost:9092', kafkaAddress],
    ] as const
    const given = await Promise.all(
      cases.map(([host, protocol, address], index) =>
        roundTrip(host, { protocol, bootstrap: [address], topic: `topic-${index}`, replicationFactor: 1 }),
      ),
    )
    expect(given).toEqual(cases.map((row) => [row[3]]))
  })

  it('VLTAVA_KAFKA_ADVERTISED_HOST -> a Kafka client works on a host without a route to the container', async () => {
    await succeed(broker.stop())
    broker = startContainer({ ...options, env: { VLTAVA_KAFKA_ADVERTISED_HOST: '127.0.0.1' } })
    await broker.waitUntilHealthy()
    const bootstrap = ['127.0.0.1:9092']
    expect(
      await roundTrip(network.outside, {
        protocol: 'kafka',
        bootstrap,
        topic: 'desktop',
        replicationFactor: 1,
      }),
    ).toEqual(bootstrap)
  })

  it.each([
    ['SIGTERM', 0],
    ['SIGKILL', expect.not.toBeOneOf([0])],
  ] as const)(
    '%s, then a new container on the same volume -> the records are there',
    async (signal, code) => {
      await succeed(broker.exec(['vltava', 'topic', 'create', signal]))
      await succeed(broker.exec(['vltava', 'produce', signal, 'ahoj']))
      expect((await broker.stop(signal)).code).toEqual(code)
      broker = startContainer({ ...options, host: await network.addHost(`after-${signal}`) })
      await broker.waitUntilHealthy()
      expect(await succeed(broker.exec(['vltava', 'consume', signal, '--exit-at-end']))).toContain('ahoj')
    },
  )
})
