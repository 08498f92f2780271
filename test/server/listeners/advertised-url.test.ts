import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import { createClient } from '../../../src/client/node.ts'
import { readConfig } from '../../../src/server/config.ts'
import { resolveAdvertisedUrl } from '../../../src/server/listeners/listener-plan.ts'
import { createNodeEnvironment } from '../../../src/server/node-environment.ts'
import { NodeServer } from '../../../src/server/node-server.ts'
import { SMALL_JOURNAL } from '../../../src/testing/cluster/node-lifecycle.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'

describe('where others reach a node', () => {
  const voters = { 'controller.quorum.voters': '1@kafka-1:7201,2@kafka-2:7202' }
  const wildcards = ['0.0.0.0', '::', '[::]', '::ffff:0.0.0.0']

  it.each<[Readonly<Record<string, string>>, string, boolean]>([
    [{}, 'ws://127.0.0.1:7101', false],
    [{ 'listener.host': '::1' }, 'ws://[::1]:7101', false],
    [{ 'listener.host': '[::1]' }, 'ws://[::1]:7101', false],
    [{ 'listener.host': '::ffff:127.0.0.1' }, 'ws://[::ffff:127.0.0.1]:7101', false],
    [{ 'listener.host': 'node-1.example', ...voters }, 'ws://node-1.example:7101', false],
    [{ 'listener.host': '::', 'advertised.url': 'wss://a.example' }, 'wss://a.example:443', false],
    [{ 'listener.host': 'fe80::1%eth0', 'advertised.url': 'ws://a:1' }, 'ws://a:1', false],
    [{ 'advertised.url': 'ws://0.0.0.0:7199' }, 'ws://10.0.0.5:7199', true],
    [{ 'advertised.url': 'ws://0.0.0.0:7199', ...voters }, 'ws://kafka-1:7201', false],
    [{ 'listener.host': '::', 'controller.quorum.voters': '1@127.0.0.1:7201' }, 'ws://127.0.0.1:7201', true],
    ...wildcards.flatMap((host): [Readonly<Record<string, string>>, string, boolean][] => [
      [{ 'listener.host': host, ...voters }, 'ws://kafka-1:7201', false],
      [{ 'listener.host': host }, 'ws://10.0.0.5:7101', true],
    ]),
  ])('%j -> %s', (flags, url, isGuess) => {
    const config = readConfig({ flags, environment: {}, file: null })
    const listener = { port: 7101, reachableHost: '10.0.0.5' }
    expect(resolveAdvertisedUrl(config, listener)).toEqual({ url, isGuess })
  })

  it.each(['fe80::1%eth0', 'http://a', '127.0.0.1:7101', 'a b'])(
    'to listen on %j alone -> refused',
    (host) => {
      expect(() => readConfig({ flags: { 'listener.host': host }, environment: {}, file: null })).toThrow(
        `listener.host: ${JSON.stringify(host)} is no name or address that a URL can carry`,
      )
    },
  )
})

/** A node that was told to listen on all addresses; here it listens on loopback all the same. */
async function startOnAll(log: RecordingLog, secret: Uint8Array | null) {
  const directory = await mkdtemp(join(tmpdir(), 'vltava-advertised-'))
  const environment = createNodeEnvironment(log)
  const server = await NodeServer.start({
    environment: {
      ...environment,
      listeners: {
        listen: (options) => environment.listeners.listen({ ...options, host: '127.0.0.1' }),
      },
    },
    config: readConfig({
      flags: { ...SMALL_JOURNAL, 'log.dir': directory, 'listener.host': '0.0.0.0', 'listener.port': 0 },
      environment: {},
      file: null,
    }),
    secret,
    software: 'test/1.0',
  })
  const stop = async (): Promise<void> => {
    await server.stop()
    await rm(directory, { recursive: true })
  }
  return { server, stop }
}

describe('a node that listens on all addresses', () => {
  it('each client is told the address that it used', async () => {
    const log = new RecordingLog()
    const { server, stop } = await startOnAll(log, null)
    try {
      await vi.waitUntil(() => server.isReady, { timeout: 60_000 })
      for (const host of ['localhost', '127.0.0.1']) {
        const url = `ws://${host}:${server.port}`
        const client = createClient({ bootstrap: url })
        const { brokers } = await client.admin.describeCluster()
        expect(brokers.map((broker) => broker.url)).toEqual([url])
        await client.close()
      }
      expect(log.named('advertised-url-guessed')).toEqual([])
    } finally {
      await stop()
    }
  })

  it('other nodes may come, and nothing says its address -> a warning that names the setting', async () => {
    const log = new RecordingLog()
    const { server, stop } = await startOnAll(log, new Uint8Array(32))
    await stop()
    const [warning] = log.named('advertised-url-guessed')
    expect(warning).toMatchObject({ level: 'warn', fields: { url: server.url } })
    expect(warning!.fields['reason']).toContain('advertised.url')
    expect(server.url).not.toContain('0.0.0.0')
  })
})
