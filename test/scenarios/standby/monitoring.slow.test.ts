// What the health check and the metrics say about a standby.
import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/browser.ts'
import { MetricsEndpoint } from '../../../src/server/metrics/metrics-endpoint.ts'
import { Regions } from './regions.ts'

async function summary(regions: Regions, client: Client = regions.clientOf(1)): Promise<string> {
  const { status, problems, notices } = await regions.done(client.admin.cluster.health())
  return [status, ...[...problems, ...notices].map(({ code }) => code)].join(' ')
}

/** The samples whose names match, by name and labels. */
async function scrape(regions: Regions, nodeId: number, names: RegExp): Promise<Record<string, number>> {
  const { body } = await regions.done(new MetricsEndpoint(regions.stage.node(nodeId).server!).scrape())
  const samples = [...String(body).matchAll(/^(\w\S*) (\S+)$/gm)].filter(([, name]) => names.test(name!))
  return Object.fromEntries(samples.map(([, name, value]) => [name, Number(value)]))
}

const activeController = (regions: Regions): number =>
  regions.ordinaryIds.find((id) => regions.stage.node(id).server?.controller?.isActive)!

/** A topic whose only replica is on a broker that is down stops new points. */
async function blockPoints(regions: Regions): Promise<void> {
  const { admin } = regions.client
  await regions.done(admin.createTopic({ name: 'secret', replicationFactor: 1 }))
  await regions.done(admin.reassignPartitions([{ topic: 'secret', partition: 0, replicas: [3] }]))
  await regions.stage.pass(3_000)
  await regions.stop(3)
}

describe('cluster health', () => {
  it.each([
    [3, 1],
    [1, 2],
  ])(
    '%i nodes and %i standbys in another rack -> no finding about racks, votes or replicas',
    async (ordinary, standbys) => {
      const regions = await Regions.start({ ordinary, standbys })
      await regions.topic('t')
      expect(await summary(regions)).toBe('healthy')
      const health = await regions.done(regions.client.admin.cluster.health())
      expect(health.brokers).toHaveLength(ordinary)
      expect(health.standbys).toMatchObject(
        Array(standbys).fill({ state: 'running', pointAgeMs: expect.any(Number) }),
      )
    },
  )

  it('a standby has not started, has just died, or is fenced -> only a warning', async () => {
    const regions = await Regions.start({ startsStandbys: false })
    await regions.done(regions.client.admin.standbys.add({ nodeId: 4 }))
    expect(await summary(regions)).toBe('healthy standby-down')
    await regions.addStandby()
    await regions.stage.pass(2_000)
    expect(await summary(regions)).toBe('healthy')
    regions.stage.node(4).currentIncarnation!.clock.pause()
    expect(await summary(regions)).toBe('healthy standby-down')
    await regions.stage.pass(90_000)
    const { problems } = await regions.done(regions.clientOf(1).admin.cluster.health(), 1_000)
    expect(problems).toMatchObject([
      { code: 'standby-down', brokerId: 4, advice: expect.stringMatching(/would lose the last 1\.\d min\./) },
    ])
  })

  it('SBY-08: a new controller has had no report, and has not fenced the standby yet -> the age is unknown', async () => {
    const regions = await Regions.start({ settings: { 'broker.session.timeout.ms': 60_000 } })
    regions.setBlocked(true)
    const nodeId = (activeController(regions) % 3) + 1
    await regions.done(regions.client.admin.quorum.transferController({ nodeId }))
    await regions.stage.pass(2_000)
    const { status, problems } = await regions.done(regions.clientOf(1).admin.cluster.health())
    expect(status).toBe('healthy')
    expect(problems).toContainEqual(
      expect.objectContaining({ code: 'standby-stale', message: expect.stringContaining('is unknown') }),
    )
  })

  it('SBY-08: only the cut-off standby is in reach -> no controller, and the age of its point', async () => {
    const regions = await Regions.start()
    regions.stage.kill(...regions.ordinaryIds)
    await regions.stage.pass(20_000)
    const { status, standbys } = await regions.done(regions.clientOf(4).admin.cluster.health())
    expect(status).toBe('unavailable')
    expect(standbys![0]!.pointAgeMs).toBeGreaterThan(20_000)
  })

  it('a partition is offline before the first point -> standby-no-point names it', async () => {
    const regions = await Regions.start({ startsStandbys: false })
    await blockPoints(regions)
    await regions.done(regions.client.admin.standbys.add({ nodeId: 4 }))
    await regions.stage.start(4)
    await regions.stage.pass(70_000)
    const { problems } = await regions.done(regions.client.admin.cluster.health())
    expect(problems.filter(({ code }) => code.startsWith('standby'))).toMatchObject([
      { code: 'standby-no-point', severity: 'warning', advice: expect.stringContaining('secret') },
    ])
    expect(await scrape(regions, activeController(regions), /^vltava_standby/)).toEqual({
      'vltava_standby_has_point{standby="4"}': 0,
      'vltava_standby_connected{standby="4"}': 1,
    })
  })

  it('the point is over a minute old -> standby-stale names the topic only to a user who may see it', async () => {
    const regions = await Regions.start({ settings: { authorizer: 'on', login: 'required' } })
    const { admin } = regions.client
    const auth = { user: 'watcher', password: 'a-long-enough-password' }
    await regions.done(admin.users.create({ name: auth.user, password: auth.password, iterations: 4_096 }))
    await regions.done(
      admin.acls.add({ principal: 'User:watcher', operation: 'describe', resource: 'cluster' }),
    )
    await blockPoints(regions)
    await regions.stage.pass(70_000)
    const stale = { code: 'standby-stale', severity: 'warning' }
    expect((await regions.done(admin.cluster.health())).problems).toContainEqual(
      expect.objectContaining({ ...stale, advice: expect.stringContaining('secret') }),
    )
    for (const nodeId of [1, 4]) {
      const client = regions.stage.newClient({ bootstrapNodes: [nodeId], options: { auth } })
      expect((await regions.status(client)).obstacle).toContain('describe-configs')
      const health = await regions.done(client.admin.cluster.health())
      expect(health.problems).toContainEqual(expect.objectContaining(stale))
      expect(JSON.stringify(health)).not.toContain('secret')
    }
  })
})

describe('metrics', () => {
  it('SBY-08: the link is cut -> the age grows on both sides, and no broker counts as missing', async () => {
    const regions = await Regions.start()
    const names = /^vltava_(standby|node_is)|brokercount$/
    const counts = {
      kafka_controller_kafkacontroller_activebrokercount: 3,
      kafka_controller_kafkacontroller_fencedbrokercount: 0,
    }
    await regions.stage.pass(2_000)
    expect(await scrape(regions, activeController(regions), names)).toMatchObject(counts)
    expect(await scrape(regions, 1, /^kafka_brokers$/)).toEqual({ kafka_brokers: 3 })
    regions.setBlocked(true)
    await regions.stage.pass(70_000)
    const age = { asymmetricMatch: (seconds: number) => seconds >= 70 && seconds < 80 }
    const ofStandby = {
      'vltava_standby_point_age_seconds{standby="4"}': age,
      'vltava_standby_has_point{standby="4"}': 1,
      'vltava_standby_connected{standby="4"}': 0,
    }
    expect(await scrape(regions, activeController(regions), names)).toEqual({
      ...ofStandby,
      ...counts,
      vltava_node_is_standby: 0,
    })
    expect(await scrape(regions, 4, names)).toEqual({ ...ofStandby, vltava_node_is_standby: 1 })
    const problems = async (nodeId: number): Promise<string[]> =>
      Object.entries(await scrape(regions, nodeId, /^vltava_problems/)).flatMap(([name, count]) =>
        count > 0 ? name : [],
      )
    expect(await problems(1)).toEqual(['vltava_problems{code="standby-down",severity="warning"}'])
    expect(await problems(4)).toEqual([])
  })
})
