import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Peers } from '../../../src/broker/cluster/peers.ts'
import { json } from '../../../src/client/browser.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { Stage } from '../../support/stage.ts'
import { electAll, imageOn, joinNode, recoverNode, replaceDisks } from '../recovery/operator.ts'
import {
  createJsonTopic,
  failOver,
  isOnDisk,
  leaderOf,
  logOn,
  setPeers,
  setStandbyBlocked,
  startRegions,
  uncopied,
  untilPoint,
  valuesOf,
} from './regions.ts'

async function bytesOn(stage: Stage, nodeId: number, topic: string, partition: number): Promise<string> {
  const log = logOn(stage, nodeId, topic, partition)!
  const range = {
    offset: log.localLogStartOffset,
    endOffset: log.logEndOffset,
    maxBytes: 1e7,
    atLeastOneBatch: true,
  }
  return Buffer.concat(await stage.done(Promise.resolve(log.read(range)))).toString('hex')
}

async function expectEqualCopies(stage: Stage, ids: readonly number[]): Promise<void> {
  const [first, ...others] = ids
  await stage.until(() => others.every((id) => uncopied(stage, id).length === 0))
  for (const { name, partitions } of imageOn(stage, first!).topics.values())
    for (const { partition } of partitions)
      for (const id of others)
        expect(await bytesOn(stage, id, name, partition), `${name}/${partition} on ${id}`).toBe(
          await bytesOn(stage, first!, name, partition),
        )
}

describe('the way back', () => {
  it('the comparison of an idle log fails once -> it is repeated, and the returning node gets a point', async () => {
    const stage = await startRegions()
    const orders = await createJsonTopic(stage, 'orders')
    await stage.done(stage.newClient().producer().send({ topic: orders.name, value: '"before"' }))
    await untilPoint(stage)
    const { recoveryId } = await failOver(stage)
    await stage.done(stage.client.admin.standbys.add({ nodeId: 1 }))
    await joinNode(stage, 1, recoveryId)
    setPeers(stage, 1, [1, 2, 3, 4])
    const toBroker = Reflect.get(Peers.prototype, 'toBroker')
    let reads = 0
    const spy = vi.spyOn(Peers.prototype, 'toBroker').mockImplementation(function (this: Peers, ...args) {
      const fails = args[1].name === 'replica-read' && reads++ === 0
      return fails ? Promise.reject(new VltavaError('SERVER_BUSY')) : toBroker.apply(this, args)
    })
    onTestFinished(() => spy.mockRestore())
    await stage.start(1)
    await untilPoint(stage, 1)
    expect(reads).toBe(2)
  })

  it('SBY-15: over to the standby and back, twice -> the lost records are set aside, and all copies are equal', async () => {
    const stage = await startRegions()
    const { admin } = stage.client
    const orders = await createJsonTopic(stage, 'orders')
    const send = (value: string) =>
      stage.done(stage.newClient().transaction((tx) => tx.send({ topic: orders.name, value: `"${value}"` })))
    const isSettled = () =>
      [...imageOn(stage, 4).topics.values()].every(({ partitions }) =>
        partitions.every(({ reassignment }) => !reassignment),
      )
    const kept: string[] = []

    for (const round of [1, 2]) {
      await send(`before ${round}`)
      await untilPoint(stage)
      setStandbyBlocked(stage, true)
      await send(`lost ${round}`)
      const { recoveryId } = await failOver(stage)
      setStandbyBlocked(stage, false)
      await send(`after ${round}`)
      kept.push(`before ${round}`, `after ${round}`)

      for (const id of [1, 2, 3]) {
        await stage.done(admin.standbys.add({ nodeId: id }))
        await joinNode(stage, id, recoveryId)
        setPeers(stage, id, [1, 2, 3, 4])
      }
      await stage.start(1, 2, 3)
      for (const id of [1, 2, 3]) await untilPoint(stage, id)
      await expectEqualCopies(stage, [4, 1, 2, 3])

      const restarts = stage.events.filter((event) => event === 'partition-moved-away').length
      for (const nodeId of [1, 2, 3]) {
        await stage.done(admin.standbys.promote({ nodeId }))
        await stage.until(isSettled)
      }
      expect(stage.events.filter((event) => event === 'partition-moved-away')).toHaveLength(restarts)
      await stage.until(() => imageOn(stage, 4).voters.length === 4)
      await stage.done(admin.brokers.drain({ broker: 4, allowFewerReplicas: true }))
      await stage.done(admin.quorum.removeVoter({ nodeId: 4 }))
      await stage.done(admin.standbys.add({ nodeId: 4 }))
      await untilPoint(stage)
      await expectEqualCopies(stage, [1, 2, 3, 4])
      expect(await valuesOf(stage, 'orders')).toEqual(kept)
    }
    for (const round of [1, 2]) expect(isOnDisk(stage, 1, `lost ${round}`)).toBe(true)
  })

  it('SBY-15: an old node had deleted its whole log beyond the point -> it copies the reused offsets', async () => {
    const stage = await startRegions({ ordinary: 1 })
    const { client } = stage
    const orders = await createJsonTopic(stage, 'orders')
    await stage.done(orders.send('a'))
    await untilPoint(stage)
    setStandbyBlocked(stage, true)
    await stage.done(orders.send('lost'))
    await stage.done(client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 2 }))
    const { recoveryId } = await failOver(stage)
    setStandbyBlocked(stage, false)
    const recovered = stage.newClient()
    for (const value of ['b', 'c']) await stage.done(recovered.topic('orders', { value: json() }).send(value))

    await stage.done(recovered.admin.standbys.add({ nodeId: 1 }))
    await joinNode(stage, 1, recoveryId)
    setPeers(stage, 1, [1, 2])
    await stage.start(1)
    await stage.until(() => logOn(stage, 1, 'orders')?.logEndOffset === 3)
    expect(await bytesOn(stage, 1, 'orders', 0)).toBe(await bytesOn(stage, 2, 'orders', 0))
  })

  it('SBY-15: another standby has a longer log -> it joins, follows the recovered node, and gets a point of the new history', async () => {
    const stage = await startRegions({ standbys: 2 })
    const orders = await createJsonTopic(stage, 'orders')
    await stage.done(orders.send('kept'))
    await untilPoint(stage)
    setStandbyBlocked(stage, true)
    await stage.done(orders.send('only on 5'))
    await untilPoint(stage, 5)
    stage.kill(5)
    const { recoveryId, standby } = await failOver(stage)
    expect(standby).toMatchObject({ formerNodes: [1, 2, 3], otherStandbys: [5] })
    await joinNode(stage, 5, recoveryId)
    setPeers(stage, 5, [4, 5])
    await stage.start(5)
    await stage.done(stage.newClient().topic('orders', { value: json() }).send('new'))
    await untilPoint(stage, 5)

    await expectEqualCopies(stage, [4, 5])
    stage.kill(4, 5)
    await recoverNode(stage, 5)
    await stage.start(5)
    expect(await valuesOf(stage, 'orders')).toEqual(['kept', 'new'])
  })

  it('a standby has the only copy of an offline partition -> after its promotion, an unclean election takes its log', async () => {
    const stage = await startRegions()
    const { client } = stage
    await stage.done(client.admin.createTopic({ name: 'single', partitions: 1, replicationFactor: 1 }))
    await stage.done(client.topic('single', { value: json() }).send('a'))
    await untilPoint(stage)
    const lost = leaderOf(stage, 'single')
    stage.kill(lost)
    await replaceDisks(stage, lost)

    await stage.done(client.admin.standbys.promote({ nodeId: 4 }))
    await electAll(stage)
    expect(await valuesOf(stage, 'single')).toEqual(['a'])
  })
})
