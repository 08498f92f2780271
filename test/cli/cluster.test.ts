// The commands that work on any cluster, against four brokers and a node that is a controller only.
import { PassThrough } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { progressText } from '../../src/cli/cluster/balance.ts'
import { clusterArguments } from '../../src/cli/cluster/health.ts'
import { runCommand } from '../../src/cli/main.ts'
import type { BalancePlan } from '../../src/client/admin/balance/balance-plan.ts'
import { MetricsEndpoint } from '../../src/server/metrics/metrics-endpoint.ts'
import { TestCluster } from '../../src/testing/cluster/test-cluster.ts'
import { capture } from './capture.ts'

let cluster: TestCluster

function vltava(line: string, env: Record<string, string> = {}): ReturnType<typeof capture> {
  const args = line.replace('BROKERS', cluster.bootstrap).split(' ')
  return capture((terminal) => runCommand(args, terminal), { env })
}

beforeAll(async () => {
  cluster = await TestCluster.start({ brokers: 4, isControllerApart: true, sockets: true, storage: 'memory' })
  const { admin } = cluster.client()
  await admin.brokers.cordon({ broker: 4 })
  await admin.createTopic({ name: 't', partitions: 4 })
  await admin.brokers.uncordon({ broker: 4 })
})
afterAll(() => cluster.stop())

describe('commands for a remote cluster', () => {
  it('cluster health -> 0 with a summary, or with one JSON object', async () => {
    const { code, text } = await vltava('cluster health -b BROKERS --wait')
    expect([code, text]).toEqual([
      0,
      expect.stringMatching(/is healthy\.\n.*node 5 is the active controller\nbrokers +4 of 4 up/s),
    ])
    expect(JSON.parse((await vltava('cluster health -b BROKERS --json')).text)).toMatchObject({
      status: 'healthy',
    })
  })

  it('a command that cluster health suggests -> has the TLS options and the user, but no password', () => {
    const options = {
      brokers: 'wss://a:1',
      ca: 'my ca.pem',
      user: 'ana',
      passwordFile: 'ana.txt',
      password: 'hunter2',
    }
    expect(clusterArguments(options)).toBe(
      " --bootstrap wss://a:1 --ca 'my ca.pem' --user ana --password-file ana.txt",
    )
  })

  it('cluster status -> remote with -b, but local with VLTAVA_BOOTSTRAP', async () => {
    expect(JSON.parse((await vltava('cluster status --brokers BROKERS --json')).text)).toMatchObject({
      controller: 5,
      brokers: [1, 2, 3, 4].map((id) => ({ id, pid: null, state: 'up' })),
    })
    const local = await vltava('cluster status --data-dir no-such-cluster', {
      VLTAVA_BOOTSTRAP: cluster.bootstrap,
    })
    expect([local.code > 0, local.text]).toEqual([true, expect.stringContaining('no-such-cluster')])
    expect(local.text).toContain('give --bootstrap or --profile')
  })

  it('broker list -> names an active controller that is no broker', async () => {
    expect((await vltava('broker list -b BROKERS')).text).toMatch(/\nNode 5 is the active controller\.\n$/)
  })

  it.each([
    ['cluster health --wait soon', '--wait'],
    ['cluster health --timeout 1ms', '--timeout'],
    ['cluster balance --throttle 1', '--throttle'],
    ['cluster balance --at-once 0', '--at-once'],
    ['cluster status --data-dir here', '--data-dir'],
  ])('%s -> a usage error', async (line, flag) => {
    expect(await vltava(`${line} -b BROKERS`)).toEqual({ code: 2, text: expect.stringContaining(flag) })
  })

  it('cluster balance -> a dry run changes nothing, a run moves, and the next finds nothing', async () => {
    const dry = await vltava('cluster balance -b BROKERS --dry-run')
    expect(dry).toEqual({
      code: 0,
      text: expect.stringMatching(/\n4 +0 -> 3 +0 B -> 0 B +0 -> 1\nWould move 3 replicas/),
    })
    const run = await vltava('cluster balance -b BROKERS --throttle 1MiB')
    expect(run).toEqual({
      code: 0,
      text: expect.stringMatching(/0 -> 3.*is balanced/s),
    })
    const [json] = (await vltava('cluster balance -b BROKERS --json')).text.split('\n')
    expect(JSON.parse(json!)).toMatchObject({ moves: [], failed: [], throttle: 'none' })
  })

  it('the progress of a balance -> weighs moves and bytes', () => {
    const plan = { moves: [{ bytes: 3_072 }, { bytes: 1_024 }] } as unknown as BalancePlan
    expect(progressText({ plan, movesEnded: 1, bytesEnded: 3_072, underWay: 1 })).toBe(
      '[############--------]  62%  1 of 2 moves, 3.0 KiB of 4.0 KiB',
    )
  })

  it('metrics -> a broker reports its disk', async () => {
    const { body } = await new MetricsEndpoint(cluster.server(1)).scrape()
    expect(String(body).match(/^vltava_disk_.*/gm)).toEqual([
      expect.stringMatching(/size_bytes [1-9]/),
      expect.stringMatching(/free_bytes [1-9]/),
      'vltava_disk_space_low 0',
      'vltava_disk_full 0',
    ])
  })

  it('a broker dies, and then the controller -> cluster health exits with 3, and then with 4', async () => {
    await cluster.kill(4)
    expect(await vltava('cluster health -b BROKERS')).toEqual({
      code: 3,
      text: expect.stringContaining('degraded: Broker 4'),
    })
    const stdout = Object.assign(new PassThrough({ encoding: 'utf8' }), { isTTY: true })
    const args = ['cluster', 'health', '-b', cluster.bootstrap]
    await capture((terminal) => runCommand(args, terminal), { stdout, env: { NO_COLOR: '1' } })
    expect(stdout.read()).toMatch(/^degraded \[broker-(down|unreachable)\]: Broker 4/m)
    await cluster.kill(5)
    expect(await vltava('cluster health -b BROKERS')).toEqual({
      code: 4,
      text: expect.stringContaining('No controller is active'),
    })
  })
})
