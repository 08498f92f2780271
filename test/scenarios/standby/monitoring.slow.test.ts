// What the health check and the metrics say about a standby.

import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/browser.ts'
import { MetricsEndpoint } from '../../../src/server/metrics/metrics-endpoint.ts'
import type { Stage } from '../../support/stage.ts'
import {
  addStandby,
  clientOf,
  createJsonTopic,
  setStandbyBlocked,
  standbyStatus,
  startRegions,
  stopNode,
} from './regions.ts'

async function summary(stage: Stage, client: Client = clientOf(stage, 1)): Promise<string> {
  const { status, problems, notices } = await stage.done(client.admin.cluster.health())
  return [status, ...[...problems, ...notices].map(({ code }) => code)].join(' ')
}

/** The samples whose names match, by name and labels. */
async function scrape(stage: Stage, nodeId: number, names: RegExp): Promise<Record<string, number>> {
  const { body } = await stage.done(new MetricsEndpoint(stage.node(nodeId).server!).scrape())
  const samples = [...String(body).matchAll(/^(\w\S*) (\S+)$/gm)].filter(([, name]) => names.test(name!))
  return Object.fromEntries(samples.map(([, name, value]) => [name, Number(value)]))
}

const activeController = (stage: Stage): number =>
  stage.voterIds.find((id) => stage.node(id).server?.controller?.isActive)!

/** A topic whose only replica is on a broker that is down stops new points. */
async function blockPoints(stage: Stage): Promise<void> {
  const { admin } = stage.client
  await stage.done(admin.createTopic({ name: 'secret', replicationFactor: 1 }))
  await stage.done(admin.reassignPartitions([{ topic: 'secret', partition: 0, replicas: [3] }]))
  await stage.pass(3_000)
  await stopNode(stage, 3)
}

describe('cluster health', () => {
  it.each([
    [3, 1],
    [1, 2],
  ])(
    '%i nodes and %i standbys in another rack -> no finding about racks, votes or replicas',
    async (ordinary, standbys) => {
      const stage = await startRegions({ ordinary, standbys })
      await createJsonTopic(stage, 't')
      expect(await summary(stage)).toBe('healthy')
      const health = await stage.done(stage.client.admin.cluster.health())
      expect(health.brokers).toHaveLength(ordinary)
      expect(health.standbys).toMatchObject(
        Array(standbys).fill({ state: 'running', pointAgeMs: expect.any(Number) }),
      )
    },
  )

  it('a standby has not started, has just died, or is fenced -> only a warning', async () => {
    const stage = await startRegions({ startsStandbys: false })
    await stage.done(stage.client.admin.standbys.add({ nodeId: 4 }))
    expect(await summary(stage)).toBe('healthy standby-down')
    await addStandby(stage)
    await stage.pass(2_000)
    expect(await summary(stage)).toBe('healthy')
    stage.node(4).currentIncarnation!.clock.pause()
    expect(await summary(stage)).toBe('healthy standby-down')
    await stage.pass(90_000)
    const { problems } = await stage.done(clientOf(stage, 1).admin.cluster.health(), 1_000)
    expect(problems).toMatchObject([
      { code: 'standby-down', brokerId: 4, advice: expect.stringMatching(/would lose the last 1\.\d min\./) },
    ])
  })

  it('SBY-08: a new controller has had no report, and has not fenced the standby yet -> the age is unknown', async () => {
    const stage = await startRegions({ settings: { 'broker.session.timeout.ms': 60_000 } })
    setStandbyBlocked(stage, true)
    const nodeId = (activeController(stage) % 3) + 1
    await stage.done(stage.client.admin.quorum.transferController({ nodeId }))
    await stage.pass(2_000)
    const { status, problems } = await stage.done(clientOf(stage, 1).admin.cluster.health())
    expect(status).toBe('healthy')
    expect(problems).toContainEqual(
      expect.objectContaining({ code: 'standby-stale', message: expect.stringContaining('is unknown') }),
    )
  })

  it('SBY-08: only the cut-off standby is in reach -> no controller, and the age of its point', async () => {
    const stage = await startRegions()
    stage.kill(...stage.voterIds)
    await stage.pass(20_000)
    const { status, standbys } = await stage.done(clientOf(stage, 4).admin.cluster.health())
    expect(status).toBe('unavailable')
    expect(standbys![0]!.pointAgeMs).toBeGreaterThan(20_000)
  })

  it('a partition is offline before the first point -> standby-no-point names it', async () => {
    const stage = await startRegions({ startsStandbys: false })
    await blockPoints(stage)
    await stage.done(stage.client.admin.standbys.add({ nodeId: 4 }))
    await stage.start(4)
    await stage.pass(70_000)
    const { problems } = await stage.done(stage.client.admin.cluster.health())
    expect(problems.filter(({ code }) => code.startsWith('standby'))).toMatchObject([
      { code: 'standby-no-point', severity: 'warning', advice: expect.stringContaining('secret') },
    ])
    expect(await scrape(stage, activeController(stage), /^vltava_standby/)).toEqual({
      'vltava_standby_has_point{standby="4"}': 0,
      'vltava_standby_connected{standby="4"}': 1,
    })
  })

  it('the point is over a minute old -> standby-stale names the topic only to a user who may see it', async () => {
    const stage = await startRegions({ settings: { authorizer: 'on', login: 'required' } })
    const { admin } = stage.client
    const auth = { user: 'watcher', password: 'a-long-enough-password' }
    await stage.done(admin.users.create({ name: auth.user, password: auth.password, iterations: 4_096 }))
    await stage.done(
      admin.acls.add({ principal: 'User:watcher', operation: 'describe', resource: 'cluster' }),
    )
    await blockPoints(stage)
    await stage.pass(70_000)
    const stale = { code: 'standby-stale', severity: 'warning' }
    expect((await stage.done(admin.cluster.health())).problems).toContainEqual(
      expect.objectContaining({ ...stale, advice: expect.stringContaining('secret') }),
    )
    for (const nodeId of [1, 4]) {
      const client = stage.newClient({ bootstrapNodes: [nodeId], options: { auth } })
      expect((await standbyStatus(stage, client)).obstacle).toContain('describe-configs')
      const health = await stage.done(client.admin.cluster.health())
      expect(health.problems).toContainEqual(expect.objectContaining(stale))
      expect(JSON.stringify(health)).not.toContain('secret')
    }
  })
})

describe('metrics', () => {
  it('SBY-08: the link is cut -> the age grows on both sides, and no broker counts as missing', async () => {
    const stage = await startRegions()
    const names = /^vltava_(standby|node_is)|brokercount$/
    const counts = {
      kafka_controller_kafkacontroller_activebrokercount: 3,
      kafka_controller_kafkacontroller_fencedbrokercount: 0,
    }
    await stage.pass(2_000)
    expect(await scrape(stage, activeController(stage), names)).toMatchObject(counts)
    expect(await scrape(stage, 1, /^kafka_brokers$/)).toEqual({ kafka_brokers: 3 })
    setStandbyBlocked(stage, true)
    await stage.pass(70_000)
    const age = { asymmetricMatch: (seconds: number) => seconds >= 70 && seconds < 80 }
    const ofStandby = {
      'vltava_standby_point_age_seconds{standby="4"}': age,
      'vltava_standby_has_point{standby="4"}': 1,
      'vltava_standby_connected{standby="4"}': 0,
    }
    expect(await scrape(stage, activeController(stage), names)).toEqual({
      ...ofStandby,
      ...counts,
      vltava_node_is_standby: 0,
    })
    expect(await scrape(stage, 4, names)).toEqual({ ...ofStandby, vltava_node_is_standby: 1 })
    const problems = async (nodeId: number): Promise<string[]> =>
      Object.entries(await scrape(stage, nodeId, /^vltava_problems/)).flatMap(([name, count]) =>
        count > 0 ? name : [],
      )
    expect(await problems(1)).toEqual(['vltava_problems{code="standby-down",severity="warning"}'])
    expect(await problems(4)).toEqual([])
  })
})
