import { describe, expect, it } from 'vitest'
import { json, PermanentError, RetryLater } from '../../../src/client/node.ts'
import { startStage } from '../../support/stage.ts'

async function start({ replicationFactor = 3 } = {}) {
  const stage = await startStage({ seed: 1, nodes: 3, settings: { 'offsets.topic.num.partitions': 1 } })
  const client = stage.newClient()
  const topic = client.topic('orders', { value: json<string>() })
  await stage.done(topic.create({ partitions: 3, replicationFactor }))
  const steps = async (group: string) =>
    (await stage.done(client.admin.surveys.groupHistory(group))).history!.steps
  return {
    stage,
    topic,
    admin: client.admin,
    steps,
    send: (values: readonly string[]) =>
      stage.done(topic.sendAll(values.map((value, i) => ({ key: `k${i}`, value })))),
    sum: async (group: string, field: 'added' | 'finished' | 'succeeded' | 'failed') =>
      (await steps(group)).reduce((sum, step) => sum + (step[field] ?? 0), 0),
  }
}

describe('the history of groups and queues', () => {
  it('a queue that nobody watches, whose leaders move -> errors, rejections and lost locks are failures; nothing else is', async () => {
    const { stage, topic, admin, send, sum, steps } = await start()
    const seen = new Set<string>()
    const worker = topic.work(
      'q',
      ({ value, key }) => {
        const isFirst = !seen.has(`${value} ${key}`)
        seen.add(`${value} ${key}`)
        if (value === 'reject') throw new PermanentError('no')
        if (value === 'throw' && isFirst) throw new Error('busy')
        if (value === 'postpone' && isFirst) throw new RetryLater('1s')
      },
      { retry: { backoff: '1s' }, onError: () => {} },
    )
    await stage.pass(65_000)
    await send(['ok', 'ok', 'throw', 'throw', 'throw', 'postpone', 'postpone', 'reject'])
    await stage.pass(60_000)
    const sums = async () => [await sum('q', 'succeeded'), await sum('q', 'failed')]
    expect([await sums(), await sum('q', 'added'), await sum('q', 'finished')]).toEqual([[7, 4], 8, 8])

    const { coordinator } = await stage.done(admin.queues.describe('q'))
    stage.nodes.find(({ id }) => id !== coordinator)!.kill()
    await stage.pass(30_000)
    await send(Array(6).fill('ok'))
    await stage.pass(5_000)
    await stage.done(worker.close())
    expect(await sums()).toEqual([13, 4])

    const hang = (): Promise<void> => new Promise(() => {})
    const { client: other, name } = stage.cluster.client()
    other.topic('orders', { value: json() }).work('q', hang, { retry: { backoff: '1s' }, onError: () => {} })
    await send(['hang'])
    await stage.pass(35_000)
    expect([(await steps('q')).at(-2)!.lag, await sums()]).toEqual([1, [13, 4]])
    for (const node of stage.nodes) stage.network.blockOneWay(name, node.name)
    await stage.pass(60_000)
    expect([await sums(), stage.failures]).toEqual([[13, 5], []])
  })

  it('a worker stops with a job in hand, and the queue is reset past a backlog -> no failure, and no finished jobs', async () => {
    const { stage, topic, admin, send, sum, steps } = await start()
    const worker = topic.work(
      'q',
      ({ signal }) =>
        new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
    )
    await stage.pass(5_000)
    await send(Array(9).fill('job'))
    await stage.pass(60_000)
    await stage.done(worker.close({ timeout: '1s' }))
    await stage.pass(5_000)
    await stage.done(admin.queues.reset({ queue: 'q', to: 'end' }))
    await stage.pass(60_000)
    expect((await steps('q')).slice(1, -1).map(({ lag, finished }) => [lag, finished])).toEqual([
      [9, 0],
      [0, null],
      [0, 0],
    ])
    expect(await sum('q', 'failed')).toBe(0)
  })

  it('a group without members -> its lag; unknown while a leader is down; nothing from before its deletion', async () => {
    const { stage, admin, send, steps } = await start({ replicationFactor: 1 })
    const create = () => stage.done(admin.groups.reset({ group: 'g', topics: ['orders'], to: 'beginning' }))
    await create()
    await stage.pass(35_000)
    await send(['a', 'b', 'c'])
    await stage.pass(30_000)
    const { coordinator } = await stage.done(admin.groups.describe('g'))
    const leader = stage.nodes.find(({ id }) => id !== coordinator)!
    leader.kill()
    await stage.pass(35_000)
    leader.start()
    await stage.pass(30_000)
    const closed = (await steps('g')).slice(0, -1)
    expect(closed.map(({ lag, lagMs }) => [lag, lagMs && lagMs > 0])).toEqual([
      [0, 0],
      [3, true],
      [null, null],
      [3, true],
    ])

    await stage.done(admin.groups.delete('g'))
    await expect(steps('g')).rejects.toMatchObject({ code: 'GROUP_ID_NOT_FOUND' })
    await create()
    expect(await steps('g')).toMatchObject([{ lag: null }])
  })

  it('the coordinator dies -> the history begins anew, without the attempts that the leaders counted before', async () => {
    const { stage, topic, admin, send, sum, steps } = await start()
    topic.work('q', () => {})
    await send(Array(9).fill('job'))
    await stage.pass(95_000)
    stage.node((await stage.done(admin.queues.describe('q'))).coordinator).kill()
    await stage.pass(50_000)
    await send(['job'])
    await stage.pass(1_000)
    expect((await steps('q')).reduce((spanMs, { durationMs }) => spanMs + durationMs, 0)).toBeLessThan(52_000)
    expect(await sum('q', 'succeeded')).toBe(1)
  })
})
