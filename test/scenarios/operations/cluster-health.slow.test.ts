// `admin.cluster.health` on whole nodes, as the gate of a rolling restart.

import { describe, expect, it } from 'vitest'
import type { ClusterHealthOptions } from '../../../src/client/admin/health/check-health.ts'
import type { ClusterHealth } from '../../../src/client/admin/health/health-report.ts'
import type { Client } from '../../../src/client/client.ts'
import { Stage, startStage } from '../../support/stage.ts'

let stage: Stage
let client: Client
const done = <T>(work: Promise<T>): Promise<T> => stage.done(work, 120_000)
const health = (options: ClusterHealthOptions = {}, of = client): Promise<ClusterHealth> =>
  done(of.admin.cluster.health(options))
const summary = ({ status, problems }: ClusterHealth): string =>
  [status, ...problems.map(({ code }) => code)].join(' ')

async function start(settings: Record<string, string | number> = {}, seed = 1): Promise<void> {
  stage = await startStage({
    seed,
    nodes: 3,
    settings: { 'offsets.topic.num.partitions': 1, ...settings },
  })
  client = stage.newClient()
  await done(client.admin.createTopic({ name: 't', partitions: 3 }))
}

describe('cluster health', () => {
  it('a healthy cluster -> its whole report', async () => {
    await start()
    expect(await health()).toMatchObject({
      status: 'healthy',
      problems: [],
      quorum: { voters: [1, 2, 3], silentVoters: [] },
      brokers: [1, 2, 3].map((id) => ({ id, state: 'up', software: 'vltava-simulation' })),
      partitions: { total: 3, offline: 0, belowMinimum: 0, underReplicated: 0 },
    })
  })

  it.each(['kill', 'stop', 'pause'] as const)(
    '%s of each broker in turn -> not healthy at once, and healthy only when it is back in every ISR',
    async (fault) => {
      await start({ 'broker.session.timeout.ms': 20_000 })
      for (const node of stage.nodes) {
        node[fault]()
        expect((await health()).status).not.toBe('healthy')
        if (fault === 'pause') node.resume()
        else {
          await stage.until(() => node.server === null)
          node.start()
        }
        expect(summary(await health({ waitMs: 60_000 }))).toBe('healthy')
        expect(node.isReady).toBe(true)
        const { partitions } = await done(client.admin.describeTopic('t'))
        expect(partitions.map(({ isr }) => isr.length)).toEqual([3, 3, 3])
      }
    },
  )

  it.each([0, 5, 20, 50, 100, 300])(
    'a check %i ms after a restart that the controller has not noticed -> healthy only if the broker is ready',
    async (delayMs) => {
      await start({ 'broker.session.timeout.ms': 20_000, 'broker.disconnect.grace.ms': 10_000 }, delayMs)
      const { quorum } = await health()
      const node = stage.nodes.find(({ id }) => id !== quorum!.leaderId)!
      node.kill()
      node.start()
      await stage.pass(delayMs)
      const { status } = await health()
      expect(status).toBe(node.isReady ? 'healthy' : 'degraded')
    },
  )

  it('two of three nodes die -> unavailable without partition counts, also before the survivor notices', async () => {
    await start()
    for (const id of [2, 3]) stage.node(id).kill()
    for (const pauseMs of [0, 20_000]) {
      await stage.pass(pauseMs)
      const startMs = stage.nowMs
      const found = await health()
      expect(found).toMatchObject({ status: 'unavailable', quorum: null, partitions: null })
      expect(found.problems[0]!.code).toBe('no-controller')
      expect(stage.nowMs - startMs).toBeLessThan(7_000)
    }
  })

  it('one broker is cut off from the others -> the counts never come from its stale metadata', async () => {
    await start()
    const names = stage.nodes.map(({ name }) => name)
    stage.network.partition([names.slice(2), names.slice(0, 2)])
    await stage.pass(10_000)
    // A new client starts at a random broker.
    for (let i = 0; i < 6; i++) {
      const found = await health({}, stage.newClient())
      expect(summary(found)).toBe('degraded broker-cut-off partitions-under-replicated replicas-cut-off')
    }
  })

  it('the cluster is not running -> unknown, and a wait lasts until it has started', async () => {
    stage = new Stage({ seed: 1, nodes: 3 })
    client = stage.newClient()
    expect(summary(await health({ waitMs: 10_000 }))).toBe('unknown unreachable')
    const waiting = client.admin.cluster.health({ waitMs: 60_000 })
    await stage.pass(15_000)
    for (const node of stage.nodes) node.start()
    expect(summary(await done(waiting))).toBe('healthy')
  })

  it('a wait is aborted, or its client is closed -> it rejects', async () => {
    await start()
    stage.node(3).kill()
    const abort = new AbortController()
    const waitMs = 3_600_000
    await expect(
      health({ waitMs, signal: abort.signal, onWaiting: () => abort.abort() }),
    ).rejects.toMatchObject({ code: 'ABORTED' })
    await expect(health({ waitMs, onWaiting: () => void client.close() })).rejects.toMatchObject({
      code: 'CLOSED',
    })
  })

  it('a member holds records without committing -> a warning that names its group', async () => {
    await start()
    await done(client.producer().send({ topic: 't', value: 'a' }))
    await done(client.consumer({ group: 'g', topics: ['t'], from: 'beginning' }).ready())
    await stage.pass(40_000)
    const found = await health()
    expect([summary(found), found.groups?.stalled]).toEqual(['healthy groups-stalled', ['g']])
  })

  it('ACLs hide the cluster, topics or groups -> says so, and a wait ends early', async () => {
    await start({ authorizer: 'on', login: 'required' })
    const { admin } = client
    const auth = { user: 'watcher', password: 'a-long-enough-password' }
    await done(admin.users.create({ name: auth.user, password: auth.password, iterations: 4_096 }))
    await done(admin.groups.reset({ group: 'g', to: 'end', topics: ['t'] }))
    const watcher = stage.newClient({ options: { auth } })
    const summaries = [summary(await health({ waitMs: 3_600_000 }, watcher))]
    for (const resource of ['cluster', 'topic', 'group'] as const) {
      const name = resource === 'cluster' ? {} : { name: '*' }
      await done(admin.acls.add({ principal: 'User:watcher', operation: 'describe', resource, ...name }))
      summaries.push(summary(await health({}, watcher)))
    }
    expect(summaries).toEqual([
      'unknown not-authorized groups-unchecked',
      'unknown not-authorized groups-unchecked',
      'healthy groups-unchecked',
      'healthy',
    ])
    const stranger = stage.newClient({ options: { auth: { ...auth, password: 'wrong' } } })
    expect(summary(await health({ waitMs: 3_600_000 }, stranger))).toBe('unknown refused')
  })
})
