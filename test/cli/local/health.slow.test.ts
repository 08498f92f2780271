import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { capture } from '../capture.ts'

const LONG = { timeout: 60_000 }
const directory = mkdtempSync(join(tmpdir(), 'vltava-health-'))
let cluster: TestCluster

const portOf = (id: number) => new URL(cluster.bootstrap.split(',')[id - 1]!).port
const health = (line: string, env = {}) =>
  capture((terminal) => runCommand(`health ${line}`.trim().split(' '), terminal), { env })

beforeAll(async () => {
  cluster = await startCluster({ sockets: true })
})
afterAll(async () => {
  await cluster.stop()
  rmSync(directory, { recursive: true })
})

describe('vltava health', () => {
  it('the settings of serve -> finds the node, whatever the other settings are', async () => {
    const path = join(directory, 'node.yaml')
    writeFileSync(path, `listener: { host: 0.0.0.0, port: ${portOf(2)} }\nprocess.roles: broker\n`)
    expect(await health(`--config ${path}`)).toEqual({ code: 0, text: 'Node 2 is ready.\n' })
    const env = { VLTAVA_LISTENER_PORT: portOf(1), VLTAVA_PROCESS_ROLES: 'broker' }
    expect(await health(`--config ${path} --in-sync --wait 1m`, env)).toEqual({
      code: 0,
      text: 'Node 1 is ready and in sync.\n',
    })
    expect(JSON.parse((await health(`--port ${portOf(3)} --json`, env)).text)).toMatchObject({
      healthy: true,
      node: { nodeId: 3, ready: true },
    })
  })

  it.each([
    ['--live --in-sync', {}, /cannot be used with/],
    ['--wait soon', {}, /--wait: /],
    ['--port 0', {}, /--port: must be an integer from 1/],
    ['', { VLTAVA_LISTENER_PORT: '0' }, /name that port with --port/],
  ])('%j with %j -> a usage error', async (line, env, message) => {
    expect(await health(line, env)).toEqual({ code: 2, text: expect.stringMatching(message) })
  })

  it('another HTTP server, or none -> fails and names the address', async () => {
    const server = createServer((_, response) => response.end('ok'))
    onTestFinished(() => void server.close())
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const { port } = server.address() as AddressInfo
    expect(await health(`--live --port ${port}`)).toEqual({
      code: 1,
      text: expect.stringContaining(`does not serve Vltava's /readyz at 127.0.0.1, port ${port}`),
    })
    await cluster.kill(3)
    expect(await health(`--live --port ${portOf(3)}`)).toEqual({
      code: 1,
      text: expect.stringMatching(/^No node responds/),
    })
    await cluster.restart(3)
    await cluster.whenReady()
  })

  it('a restarted broker that cannot reach a leader -> ready, but in sync only after it has caught up', async () => {
    const { admin } = cluster.client()
    await admin.createTopic({ name: 'orders', configs: { 'min.insync.replicas': '1' } })
    // Broker 2 is then the only possible leader, so the controller cannot route around the broken link.
    await admin.reassignPartitions([{ topic: 'orders', partition: 0, replicas: [2, 3] }])
    await vi.waitUntil(async () => (await admin.listReassignments()).length === 0, LONG)
    await cluster.stopNode(3)
    await cluster.client().producer().send({ topic: 'orders', value: 'missed' })
    cluster.partition([2], [3])
    await cluster.restart(3)
    await vi.waitUntil(async () => (await health(`--port ${portOf(3)}`)).code === 0, LONG)
    expect(await health(`--in-sync --port ${portOf(3)}`)).toEqual({
      code: 1,
      text: 'Node 3 is running, but the broker is not in the ISR of 1 partition yet.\n',
    })
    const waiting = health(`--in-sync --wait 1m --port ${portOf(3)}`)
    cluster.heal()
    expect((await waiting).code).toBe(0)
    expect(cluster.server(3).broker!.image.topics.values().next().value!.partitions[0]!.isr).toContain(3)
  })

  it('a node without a quorum -> live, but not ready', async () => {
    for (const id of [1, 2, 3]) await cluster.kill(id)
    await cluster.restart(1)
    const text = expect.stringMatching(/^Node 1 is running, but the broker is not registered yet\./)
    expect(await health(`--port ${portOf(1)} --live`)).toEqual({ code: 0, text })
    expect(await health(`--port ${portOf(1)} --wait 1ms`)).toEqual({ code: 1, text })
  })
})
