// Two of three nodes die at once, so the survivor's metadata calls all of them alive.
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { runCommand } from '../../src/cli/main.ts'
import { MetricsEndpoint } from '../../src/server/metrics/metrics-endpoint.ts'
import { startCluster, type TestCluster } from '../../src/testing/index.ts'
import { capture } from './capture.ts'

const WARNING =
  /^Warning: the metadata is stale.*quorum.*\nWrites have stopped.*\n.*do not answer: 2, 3\..*\n/
const LONG = { timeout: 60_000 }

let cluster: TestCluster

async function vltava(line: string): Promise<string> {
  const args = [...line.split(' '), '-b', cluster.server(1).url]
  return (await capture((terminal) => runCommand(args, terminal))).text
}

async function scrape(id: number): Promise<string> {
  return String((await new MetricsEndpoint(cluster.server(id)).scrape()).body)
}

beforeAll(async () => {
  cluster = await startCluster({
    brokers: 3,
    sockets: true,
    settings: { 'broker.session.timeout.ms': 60_000 },
  })
  await cluster.client().admin.createTopic({ name: 'orders', partitions: 3 })
})
afterAll(() => cluster.stop())

describe('a healthy cluster', () => {
  it('metrics of the cluster -> one sample over all nodes', async () => {
    const samples = async (): Promise<unknown> =>
      (await Promise.all([1, 2, 3].map(scrape))).join('').match(/^kafka_(brokers |topic_partitions\{).*/gm)
    await expect.poll(samples, LONG).toEqual(['kafka_brokers 3', 'kafka_topic_partitions{topic="orders"} 3'])
  })

  it('a view -> no warning and no new key', async () => {
    await expect.poll(() => vltava('broker list --json'), LONG).toMatch(/^\[\{"id":1,"url"/)
  })
})

describe('a lost quorum', () => {
  beforeAll(async () => {
    await Promise.all([cluster.kill(2), cluster.kill(3)])
    await vi.waitUntil(() => cluster.server(1).broker!.isMetadataStale, LONG)
  })

  it.each([
    ['broker list', /^BROKER.*\n1 +alive.*\n2 +(unreachable|fenced).*\n3 +(unreachable|fenced)/],
    ['broker list --json', /^\[\{"isStale":true,"isReachable":true,"id":1.*"isReachable":false,"id":2/],
    ['topic list', /^orders\n$/],
    ['topic list --json', /^\[\{"isStale":true,"name":"orders"/],
    ['topic describe orders', /^topic orders.*stale metadata/],
    ['topic describe orders --json', /^\{"isStale":true,"name":"orders"/],
    ['config describe --topic orders', /^NAME/],
    ['export', /^vltava: The metadata is stale/],
    ['group describe absent', /^vltava: /],
  ])('%s -> the warning first', async (line, rest) => {
    const text = await vltava(line)
    expect(text).toMatch(WARNING)
    expect(text.replace(WARNING, '')).toMatch(rest)
  })

  it('metrics and health -> say so, and have no count that looks healthy', async () => {
    const metrics = await scrape(1)
    expect(metrics).toMatch(/^vltava_metadata_stale 1$/m)
    expect(metrics).toMatch(/^kafka_topic_partition_current_offset\{/m)
    expect(metrics).not.toMatch(
      /^kafka_(brokers|\w*(under_?replicated|underminisr|in_sync|offlinepartitions))/m,
    )
    const response = await fetch(`http://127.0.0.1:${cluster.server(1).port}/readyz`)
    expect(await response.json()).toMatchObject({ stale: expect.stringContaining('Writes have stopped') })
  })
})
