import { describe, expect, it } from 'vitest'
import { json } from '../../../src/client/browser.ts'
import type { Stage } from '../../support/stage.ts'
import { checksumsOn, imageOn, recoverNode } from '../recovery/operator.ts'
import {
  addStandby,
  clientOf,
  createJsonTopic,
  failOver,
  firstStandby,
  logOn,
  setPeers,
  setStandbyBlocked,
  startRegions,
  stopNode,
  untilPoint,
  valuesOf,
} from './regions.ts'

/** The record `lost` is only on the old nodes, which are down. The first standby is recovered, and has taken `new`. */
async function failedOver(options: Parameters<typeof startRegions>[0] = {}) {
  const stage = await startRegions(options)
  const orders = await createJsonTopic(stage, 'orders')
  await stage.done(orders.send('kept'))
  await untilPoint(stage)
  setStandbyBlocked(stage, true)
  await stage.done(orders.send('lost'))
  stage.kill(...stage.nodes.map(({ id }) => id))
  const { recoveryId } = await failOver(stage)
  setStandbyBlocked(stage, false)
  await send(stage, firstStandby(stage), 'new')
  return { stage, recoveryId }
}

function send(stage: Stage, via: number, value: string): Promise<unknown> {
  return stage.done(clientOf(stage, via).topic('orders', { value: json() }).send(value))
}

async function addStandbys(stage: Stage, via: number, ids: readonly number[]): Promise<void> {
  for (const nodeId of ids) await stage.done(clientOf(stage, via).admin.standbys.add({ nodeId }))
}

async function startAsStandbys(stage: Stage, ids: readonly number[]): Promise<void> {
  await stage.start(...ids)
  for (const id of ids) await untilPoint(stage, id)
}

/** Resolves to the messages with which the nodes have exited. */
async function exits(stage: Stage, count: number): Promise<string[]> {
  await stage.until(() => stage.failures.length === count)
  return stage.failures.splice(0)
}

describe('a starting cluster with a standby', () => {
  it.each([1, 3])(
    '%i old nodes boot after the recovery -> none elects a controller, and the message leads back',
    async (ordinary) => {
      const { stage } = await failedOver({ ordinary })
      const eventCount = stage.events.length
      for (const id of stage.voterIds) stage.node(id).start()
      const messages = await exits(stage, ordinary)
      for (const id of stage.voterIds) expect(messages.join()).toContain(`\`vltava standby add ${id}\``)
      expect(stage.events.slice(eventCount).filter((event) => /raft|controller|broker/.test(event))).toEqual(
        [],
      )
      expect(Object.keys(await checksumsOn(stage, 1)).filter((path) => path.includes('.before-'))).toEqual([])
    },
  )

  it('the standby drops all packets -> the start waits for it for two seconds', async () => {
    const stage = await startRegions({ ordinary: 1 })
    setStandbyBlocked(stage, true)
    stage.kill(1)
    stage.node(1).start()
    await stage.until(() => stage.node(1).server !== null, 2_500)
    await stage.until(() => stage.node(1).isReady)
  })

  it('a recovered copy of the standby runs on another port, and dials in -> the cluster starts as usual', async () => {
    const stage = await startRegions({ ordinary: 1 })
    stage.kill(1, 2)
    await recoverNode(stage, 2)
    stage.node(2).settings = {
      ...stage.node(2).settings,
      'listener.port': 7201,
      'advertised.url': 'ws://node-2:7201',
    }
    await stage.start(2, 1)
    await stage.pass(10_000)
    expect([stage.node(1).isReady, imageOn(stage, 1).recovery]).toEqual([true, undefined])
  })
})

describe('an old node whose disk is from before its standby', () => {
  it('the recovered node dials it -> its health says so, and the remedy brings it back', async () => {
    const stage = await startRegions({ ordinary: 1, startsStandbys: false })
    await stage.done((await createJsonTopic(stage, 'orders')).send('a'))
    const restore = stage.node(1).disk.snapshot()
    await addStandby(stage)
    await failOver(stage)
    restore()
    await addStandbys(stage, 2, [1])
    await stage.start(1)
    await stage.pass(5_000)
    const { problems } = await stage.done(clientOf(stage, 1).admin.cluster.health())
    expect(problems).toMatchObject([
      { code: 'metadata-conflict', advice: expect.stringContaining('Add node 2') },
    ])

    await stopNode(stage, 1)
    setPeers(stage, 1, [1, 2])
    stage.node(1).start()
    await exits(stage, 1)
    await startAsStandbys(stage, [1])
  })
})

describe('old nodes with empty disks and their old list of voters', () => {
  it.each([0, 2_000])('they start %i ms apart -> they found no cluster, and say why', async (gapMs) => {
    const { stage } = await failedOver()
    await addStandbys(stage, 4, [1, 2, 3])
    for (const id of [1, 2, 3]) {
      stage.node(id).wipeDisk()
      stage.node(id).start()
      await stage.pass(gapMs)
    }
    await stage.pass(5_000)
    expect([1, 2, 3].map((id) => stage.node(id).server!.directory.clusterId)).toEqual([null, null, null])
    expect(stage.events).toContain('cluster-exists')
  })
})

describe('old nodes that the recovered cluster lists as standbys', () => {
  it.each([1, 3])(
    '%i start as they are -> they rejoin, restart in order, and can take over again',
    async (ordinary) => {
      const { stage } = await failedOver({ ordinary })
      const [ids, standbyId] = [stage.voterIds, firstStandby(stage)]
      await addStandbys(stage, standbyId, ids)
      await startAsStandbys(stage, ids)
      for (const id of ids) await stopNode(stage, id)
      await send(stage, standbyId, 'while they restart')
      await startAsStandbys(stage, ids)

      stage.kill(...ids, standbyId)
      const { recoveryId } = await recoverNode(stage, 1)
      await stage.start(1)
      const others = [...ids.slice(1), standbyId]
      await addStandbys(stage, 1, [standbyId])
      await startAsStandbys(stage, others)
      for (const id of others) expect(imageOn(stage, id).recovery!.recoveryId).toBe(recoveryId)
      expect(await valuesOf(stage, 'orders')).toEqual(['kept', 'new', 'while they restart'])
    },
  )

  it('they booted before they were added -> they stay out while the recovered node is down, and rejoin when it runs', async () => {
    const { stage } = await failedOver()
    for (const id of [1, 2, 3]) stage.node(id).start()
    await exits(stage, 3)
    await addStandbys(stage, 4, [1, 2, 3])
    stage.kill(4)
    for (const id of [1, 2, 3]) stage.node(id).start()
    await exits(stage, 3)
    await stage.start(4)
    await startAsStandbys(stage, [1, 2, 3])
  })

  it('they still run behind a cut link -> they exit when it heals, and rejoin at their restart', async () => {
    const stage = await startRegions()
    await createJsonTopic(stage, 'orders')
    await untilPoint(stage)
    setStandbyBlocked(stage, true)
    stage.kill(4)
    await recoverNode(stage, 4)
    await stage.start(4)
    await addStandbys(stage, 4, [1, 2, 3])
    setStandbyBlocked(stage, false)
    await exits(stage, 3)
    await startAsStandbys(stage, [1, 2, 3])
  })

  it('another old standby starts as it is -> it rejoins without a command', async () => {
    const { stage, recoveryId } = await failedOver({ standbys: 2 })
    await startAsStandbys(stage, [5])
    expect(imageOn(stage, 5).recovery!.recoveryId).toBe(recoveryId)
  })

  it('the power fails again and again during the rejoin -> it completes, and the old metadata is kept once', async () => {
    const { stage, recoveryId } = await failedOver({ ordinary: 1 })
    await addStandbys(stage, 2, [1])
    const node = stage.node(1)
    const has = (name: string) => (): boolean => node.disk.fileSystem.peekNames('/data').includes(name)
    const hasRejoined = (): boolean => stage.events.includes('rejoined-as-standby')
    for (const isDue of [has('superseded'), has(`metadata.before-${recoveryId}`), hasRejoined]) {
      node.start()
      await stage.until(isDue)
      node.losePower()
    }
    await startAsStandbys(stage, [1])
    expect(node.disk.fileSystem.peekNames('/data').filter((name) => name.startsWith('metadata.'))).toEqual([
      `metadata.before-${recoveryId}`,
    ])
    expect(logOn(stage, 1, 'orders')!.logEndOffset).toBe(2)
  })
})
