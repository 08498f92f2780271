import { describe, expect, it, vi } from 'vitest'
import { json, text } from '../../../src/client/browser.ts'
import { fetchMetadata } from '../../../src/formats/protocol/peer/broker-lifecycle.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { DATA_DIR } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { Stage } from '../../support/stage.ts'
import { electAll, recoverNode } from '../recovery/operator.ts'
import {
  addStandby,
  COMPACTED,
  clientOf,
  createJsonTopic,
  EAGER_CLEANUP,
  failOver,
  freezePoint,
  isOnDisk,
  large,
  leaderOf,
  logOn,
  recordsOf,
  setStandbyBlocked,
  startRegions,
  stopNode,
  untilPoint,
  valuesOf,
} from './regions.ts'

const COPIES = `${DATA_DIR}/standby-point-logs`

async function problemsOf(stage: Stage, code: string) {
  const { problems, notices } = await stage.done(stage.newClient().admin.cluster.health())
  return [...problems, ...notices].filter((problem) => problem.code === code)
}

describe('a log that starts later than that of its leader', () => {
  it('an unclean election brings deleted records back -> the other replica copies them before it is in sync', async () => {
    const stage = await startRegions()
    const { client } = stage
    const orders = await createJsonTopic(stage, 'orders', { configs: { 'min.insync.replicas': '1' } })
    await stage.done(client.admin.reassignPartitions([{ topic: 'orders', partition: 0, replicas: [2, 3] }]))
    for (const value of ['a', 'b', 'c']) await stage.done(orders.send(value))
    await stopNode(stage, 3)
    await stage.done(client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 2 }))
    await stage.until(() => logOn(stage, 4, 'orders')!.logStartOffset === 2)
    stage.kill(2)
    await stage.start(3)
    await stage.pass(10_000)
    await electAll(stage)
    await stage.start(2)
    await stage.done(client.admin.reassignPartitions([{ topic: 'orders', partition: 0, replicas: [2] }]))
    await stage.until(() => logOn(stage, 3, 'orders') === undefined)
    expect(await valuesOf(stage, 'orders')).toEqual(['a', 'b', 'c'])

    await untilPoint(stage)
    await failOver(stage)
    expect(await valuesOf(stage, 'orders')).toEqual(['a', 'b', 'c'])
  })
})

describe('the records that a recovery has given up', () => {
  async function goBack(before: (stage: Stage) => Promise<unknown> | undefined): Promise<Stage> {
    const stage = await startRegions({ ordinary: 1 })
    const { client } = stage
    const orders = await createJsonTopic(stage, 'orders')
    for (const value of ['first', 'second']) await stage.done(orders.send(value))
    await untilPoint(stage)
    setStandbyBlocked(stage, true)
    await stage.done(orders.send('given up'))
    await stage.done(client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 1 }))
    await failOver(stage)
    setStandbyBlocked(stage, false)
    await before(stage)
    await stage.done(stage.newClient().admin.standbys.add({ nodeId: 1 }))
    await stage.start(1)
    await untilPoint(stage, 1)
    return stage
  }

  it('an old node returns -> it sets them aside, health names the file, and its point has the first record too', async () => {
    const stage = await goBack(() => undefined)
    expect(await problemsOf(stage, 'log-tails-saved')).toMatchObject([
      {
        severity: 'notice',
        message: expect.stringMatching(/Broker 1 .*\/0\.2-2\.\d+\.recovery\.tail \(orders\)$/),
      },
    ])
    expect(isOnDisk(stage, 1, 'given up', `${DATA_DIR}/topics`)).toBe(true)
    stage.kill(1, 2)
    await recoverNode(stage, 1)
    await stage.start(1)
    expect(await valuesOf(stage, 'orders')).toEqual(['first', 'second'])
  })

  it.each([3, 5])(
    'the new leader has deleted up to offset %i -> the old node sets its whole log aside',
    async (end) => {
      const stage = await goBack(async (recovered) => {
        const client = recovered.newClient()
        for (let i = 2; i < end; i++) await recovered.done(client.topic('orders', { value: json() }).send(i))
        await recovered.done(client.admin.deleteRecords({ topic: 'orders', partition: 0, before: end }))
      })
      expect(await problemsOf(stage, 'log-tails-saved')).toMatchObject([
        { message: expect.stringContaining('/0.1-2.') },
      ])
    },
  )
})

describe('an old node whose log is empty at the start of the recovered one', () => {
  it('nothing is written -> it gets a point; later records -> it copies them', async () => {
    const stage = await startRegions({ ordinary: 1 })
    const { client } = stage
    const orders = await createJsonTopic(stage, 'orders')
    await stage.done(orders.send('deleted'))
    await stage.done(client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 'end' }))
    await untilPoint(stage)
    await failOver(stage)
    await stage.done(client.admin.standbys.add({ nodeId: 1 }))
    await stage.start(1)
    await untilPoint(stage, 1)
    await stage.done(orders.send('new'))
    await stage.done(client.admin.cluster.moveTo({ nodeIds: [1] }))
    expect(await valuesOf(stage, 'orders')).toEqual(['new'])
  })
})

describe('a standby whose only leader returns on an old snapshot', () => {
  async function rollBack({ isStandbyRestarted = false } = {}): Promise<Stage> {
    const settings = { 'replica.high.watermark.checkpoint.interval.ms': 600_000 }
    const stage = await startRegions({ ordinary: 1, settings })
    const orders = await createJsonTopic(stage, 'orders')
    await stage.done(orders.send('a'))
    const restore = stage.node(1).disk.snapshot()
    await stage.done(orders.send('newer'))
    await untilPoint(stage)
    stage.kill(1, ...(isStandbyRestarted ? [2] : []))
    restore()
    await stage.start(1, 2)
    await stage.until(() => stage.events.includes('log-conflict'))
    await stage.pass(20_000)
    return stage
  }

  it.each([false, true])(
    'SBY-07: restarted %s -> the partition stops, health reports the conflict, and a recovery has every record',
    async (isStandbyRestarted) => {
      const stage = await rollBack({ isStandbyRestarted })
      expect(leaderOf(stage, 'orders')).toBeNull()
      expect(await problemsOf(stage, 'logs-conflict')).toMatchObject([
        { message: expect.stringMatching(/^Standby 2 keeps .* orders\/0 .* offsets 1 to 1$/) },
      ])
      await failOver(stage)
      expect(await valuesOf(stage, 'orders')).toEqual(['a', 'newer'])
    },
  )

  it('the operator promotes it, as health advises -> the partition goes on with every record', async () => {
    const stage = await rollBack()
    await stage.done(stage.newClient().admin.standbys.promote({ nodeId: 2 }))
    await electAll(stage)
    expect(await valuesOf(stage, 'orders')).toEqual(['a', 'newer'])
  })

  async function writeOnOldDisk(stage: Stage, restore: () => void): Promise<void> {
    stage.kill(1, 2)
    restore()
    await stage.start(1)
    const orders = clientOf(stage, 1).topic('orders', { value: json() })
    for (const value of ['old disk 1', 'old disk 2']) await stage.done(orders.send(value))
  }

  it.each([
    [2, ['a', 'newer'], 0],
    [1, ['a', 'old disk 1', 'old disk 2'], 1],
  ])(
    'both have records of their own -> no default choice, also after the promotion; %i is named',
    async (replica, values, saved) => {
      const stage = await startRegions({ ordinary: 1 })
      const orders = await createJsonTopic(stage, 'orders')
      await stage.done(orders.send('a'))
      const restore = stage.node(1).disk.snapshot()
      await stage.done(orders.send('newer'))
      await untilPoint(stage)
      await writeOnOldDisk(stage, restore)
      await stage.start(2)
      await stage.until(() => stage.events.includes('log-conflict'))
      await stage.pass(20_000)
      const { admin } = stage.newClient()
      const plan = (to: number | null) =>
        stage.done(admin.planUncleanElections({ topic: 'orders', replica: to }))
      expect((await plan(null))[0]!.error?.message).toMatch(
        /standby 2 has 1 record that broker 1.* repeat the election with --to 2/,
      )

      await stage.done(admin.standbys.promote({ nodeId: 2 }))
      await stage.pass(5_000)
      expect((await plan(null))[0]!.error?.message).toContain('To keep them, name it (--to 2)')
      await stage.done(admin.electUncleanLeaders(await plan(replica)))
      await stage.pass(5_000)
      expect(await valuesOf(stage, 'orders')).toEqual(values)
      expect(await problemsOf(stage, 'log-tails-saved')).toHaveLength(saved)
    },
  )

  it('the old disk lacks metadata too -> health advises the recovery on the standby first', async () => {
    const stage = await startRegions({ ordinary: 1 })
    await createJsonTopic(stage, 'orders')
    const restore = stage.node(1).disk.snapshot()
    await createJsonTopic(stage, 'newer')
    await untilPoint(stage)
    await stage.pass(1_000)
    await writeOnOldDisk(stage, restore)
    stage.node(2).start()
    await stage.until(() => stage.events.includes('metadata-conflict'))
    await stage.pass(5_000)
    const advice = (await problemsOf(stage, 'metadata-conflict')).map((problem) => problem.advice)
    expect([...new Set(advice)]).toEqual([
      expect.stringMatching(/To keep those, .* recover .* on the standby/),
    ])
  })

  it('the old disk does not know the standby, which runs -> it keeps running, and health reports the conflict', async () => {
    const stage = await startRegions({ ordinary: 1, startsStandbys: false })
    await createJsonTopic(stage, 'orders')
    const restore = stage.node(1).disk.snapshot()
    await addStandby(stage)
    await stage.pass(1_000)
    stage.kill(1)
    restore()
    // Its heartbeat reaches the controller before its next fetch of metadata. A sole voter sends no `applied`.
    const { prototype } = Connection
    const request = Reflect.get(prototype, 'request')
    const spy = vi.spyOn(prototype, 'request').mockImplementation(function (this: Connection, api, ...rest) {
      return api.name === fetchMetadata.name && Reflect.get(rest[0] as object, 'applied') !== undefined
        ? Promise.reject(new VltavaError('REQUEST_TIMED_OUT'))
        : request.call(this, api, ...rest)
    })
    await stage.start(1)
    await stage.pass(10_000)
    spy.mockRestore()
    expect(stage.failures).toEqual([])
    expect(await problemsOf(stage, 'metadata-conflict')).not.toEqual([])
  })

  it('the old disk has used a leader epoch again, and rejoins after a recovery -> it keeps none of its own records', async () => {
    const stage = await startRegions({ ordinary: 1 })
    const orders = await createJsonTopic(stage, 'orders')
    await stage.done(orders.send('a'))
    const restore = stage.node(1).disk.snapshot()
    stage.kill(1)
    await stage.start(1)
    await stage.done(orders.send('newer'))
    await untilPoint(stage)
    await writeOnOldDisk(stage, restore)
    const lastEpochOn1 = logOn(stage, 1, 'orders')!.epochs.epochAt(1)

    await failOver(stage)
    expect(logOn(stage, 2, 'orders')!.epochs.epochAt(1)).toBe(lastEpochOn1)
    const { admin } = clientOf(stage, 2)
    await stage.done(admin.standbys.add({ nodeId: 1 }))
    await stage.start(1)
    await untilPoint(stage, 1)
    await stage.done(admin.cluster.moveTo({ nodeIds: [1] }))
    expect(await valuesOf(stage, 'orders')).toEqual(['a', 'newer'])
    expect((await problemsOf(stage, 'log-tails-saved'))[0]!.message).toMatch(/0\.0-1\.\d+\.recovery\.tail/)
  })

  it('the operator chooses the old disk -> the standby saves its records, follows, and gets a new point', async () => {
    const stage = await rollBack()
    const { admin } = stage.newClient()
    const plans = await stage.done(
      admin.planUncleanElections({ topic: 'orders', partitions: [0], replica: 1 }),
    )
    await stage.done(admin.electUncleanLeaders(plans))
    await untilPoint(stage)
    expect(await problemsOf(stage, 'log-tails-saved')).toHaveLength(1)
    await failOver(stage)
    expect(await valuesOf(stage, 'orders')).toEqual(['a'])
  })
})

describe('a point whose log must be copied again', () => {
  async function overtake(configs: Record<string, string> = {}): Promise<Stage> {
    const stage = await startRegions({ ordinary: 1, settings: EAGER_CLEANUP })
    const { client } = stage
    const orders = await createJsonTopic(stage, 'orders', { configs })
    const remove = (before: number | 'end') =>
      stage.done(client.admin.deleteRecords({ topic: 'orders', partition: 0, before }))
    await stage.done(orders.sendAll(['deleted', 'a'].map((value) => ({ key: value, value }))))
    await remove(1)
    for (let i = 0; i < 9; i++) await stage.done(orders.send(large(`${i}`), { key: 'hot' }))
    const aborted = client.transaction(async (tx) => {
      await tx.send({ topic: 'orders', key: 'aborted', value: '0' })
      throw new Error('abort')
    })
    await expect(stage.done(aborted)).rejects.toThrow('abort')
    await stage.pass(5_000)
    await freezePoint(stage)
    setStandbyBlocked(stage, true)
    await stage.pass(15_000)
    await stage.done(client.topic('orders', { key: text(), value: json() }).send('later', { key: 'b' }))
    await remove('end')
    setStandbyBlocked(stage, false)
    await stage.until(() => stage.events.includes('standby-point-log-copied'))
    await stage.until(() => logOn(stage, 2, 'orders')!.localLogStartOffset > 12)
    return stage
  }

  const lastValues = async (stage: Stage) =>
    Object.fromEntries(
      (await recordsOf(stage, 'orders')).map(({ key, value }) => [key, String(value).trim()]),
    )

  it.each([
    ['a plain topic', {}],
    ['a compacted topic', { ...COMPACTED, 'cleanup.policy': 'compact,delete' }],
  ])(
    'SBY-07: a deletion in %s overtakes the standby -> a recovery has the records of the point',
    async (_, configs) => {
      const stage = await overtake(configs)
      stage.kill(1)
      stage.node(2).losePower()
      stage.node(2).start()
      await stage.pass(5_000)
      stage.kill(2)
      const preview = await recoverNode(stage, 2, { apply: false })
      expect((await failOver(stage)).topics).toEqual(preview.topics)
      expect(await lastValues(stage)).toEqual({ a: 'a', hot: '8' })
      expect(isOnDisk(stage, 2, '', COPIES)).toBe(false)
    },
  )

  it('the next point is stored -> the copy goes', async () => {
    const stage = await overtake()
    expect(isOnDisk(stage, 2, '"a"', COPIES)).toBe(true)
    await untilPoint(stage)
    expect(isOnDisk(stage, 2, '', COPIES)).toBe(false)
    await failOver(stage)
    expect(await valuesOf(stage, 'orders')).toEqual([])
  })

  it('the copy is corrupt -> the recovery is refused', async () => {
    const stage = await overtake()
    stage.kill(1, 2)
    const { fileSystem } = stage.node(2).disk
    expect(fileSystem.flip(`${COPIES}/${fileSystem.peekNames(COPIES)[0]}`, 70, 1)).toBe(true)
    await expect(recoverNode(stage, 2)).rejects.toThrow('The log of orders/0 has lost records')
  })
})
