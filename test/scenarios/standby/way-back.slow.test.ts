import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Peers } from '../../../src/broker/cluster/peers.ts'
import { json } from '../../../src/client/browser.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { electAll, imageOn, joinNode, recoverNode, replaceDisks } from '../recovery/operator.ts'
import { Regions } from './regions.ts'

async function bytesOn(regions: Regions, nodeId: number, topic: string, partition: number): Promise<string> {
  const log = regions.logOn(nodeId, topic, partition)!
  const range = {
    offset: log.localLogStartOffset,
    endOffset: log.logEndOffset,
    maxBytes: 1e7,
    atLeastOneBatch: true,
  }
  return Buffer.concat(await regions.done(Promise.resolve(log.read(range)))).toString('hex')
}

async function expectEqualCopies(regions: Regions, ids: readonly number[]): Promise<void> {
  const [first, ...others] = ids
  await regions.stage.until(() => others.every((id) => regions.uncopied(id).length === 0))
  for (const { name, partitions } of imageOn(regions.stage, first!).topics.values())
    for (const { partition } of partitions)
      for (const id of others)
        expect(await bytesOn(regions, id, name, partition), `${name}/${partition} on ${id}`).toBe(
          await bytesOn(regions, first!, name, partition),
        )
}

describe('the way back', () => {
  it('the comparison of an idle log fails once -> it is repeated, and the returning node gets a point', async () => {
    const regions = await Regions.start()
    const { stage } = regions
    const orders = await regions.topic('orders')
    await regions.done(stage.newClient().producer().send({ topic: orders.name, value: '"before"' }))
    await regions.untilPoint()
    const { recoveryId } = await regions.failOver()
    await regions.done(regions.client.admin.standbys.add({ nodeId: 1 }))
    await joinNode(stage, 1, recoveryId)
    regions.setPeers(1, [1, 2, 3, 4])
    const toBroker = Reflect.get(Peers.prototype, 'toBroker')
    let reads = 0
    const spy = vi.spyOn(Peers.prototype, 'toBroker').mockImplementation(function (this: Peers, ...args) {
      const fails = args[1].name === 'replica-read' && reads++ === 0
      return fails ? Promise.reject(new VltavaError('SERVER_BUSY')) : toBroker.apply(this, args)
    })
    onTestFinished(() => spy.mockRestore())
    await stage.start(1)
    await regions.untilPoint(1)
    expect(reads).toBe(2)
  })

  it('SBY-15: over to the standby and back, twice -> the lost records are set aside, and all copies are equal', async () => {
    const regions = await Regions.start()
    const { stage } = regions
    const { admin } = regions.client
    const orders = await regions.topic('orders')
    const send = (value: string) =>
      regions.done(
        stage.newClient().transaction((tx) => tx.send({ topic: orders.name, value: `"${value}"` })),
      )
    const isSettled = () =>
      [...imageOn(stage, 4).topics.values()].every(({ partitions }) =>
        partitions.every(({ reassignment }) => !reassignment),
      )
    const kept: string[] = []

    for (const round of [1, 2]) {
      await send(`before ${round}`)
      await regions.untilPoint()
      regions.setBlocked(true)
      await send(`lost ${round}`)
      const { recoveryId } = await regions.failOver()
      regions.setBlocked(false)
      await send(`after ${round}`)
      kept.push(`before ${round}`, `after ${round}`)

      for (const id of [1, 2, 3]) {
        await regions.done(admin.standbys.add({ nodeId: id }))
        await joinNode(stage, id, recoveryId)
        regions.setPeers(id, [1, 2, 3, 4])
      }
      await stage.start(1, 2, 3)
      for (const id of [1, 2, 3]) await regions.untilPoint(id)
      await expectEqualCopies(regions, [4, 1, 2, 3])

      const restarts = stage.events.filter((event) => event === 'partition-moved-away').length
      for (const nodeId of [1, 2, 3]) {
        await regions.done(admin.standbys.promote({ nodeId }))
        await stage.until(isSettled)
      }
      expect(stage.events.filter((event) => event === 'partition-moved-away')).toHaveLength(restarts)
      await stage.until(() => imageOn(stage, 4).voters.length === 4)
      await regions.done(admin.brokers.drain({ broker: 4, allowFewerReplicas: true }))
      await regions.done(admin.quorum.removeVoter({ nodeId: 4 }))
      await regions.done(admin.standbys.add({ nodeId: 4 }))
      await regions.untilPoint()
      await expectEqualCopies(regions, [1, 2, 3, 4])
      expect(await regions.values('orders')).toEqual(kept)
    }
    for (const round of [1, 2]) expect(regions.isOnDisk(1, `lost ${round}`)).toBe(true)
  })

  it('SBY-15: an old node had deleted its whole log beyond the point -> it copies the reused offsets', async () => {
    const regions = await Regions.start({ ordinary: 1 })
    const { stage, client } = regions
    const orders = await regions.topic('orders')
    await regions.done(orders.send('a'))
    await regions.untilPoint()
    regions.setBlocked(true)
    await regions.done(orders.send('lost'))
    await regions.done(client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 2 }))
    const { recoveryId } = await regions.failOver()
    regions.setBlocked(false)
    const recovered = stage.newClient()
    for (const value of ['b', 'c'])
      await regions.done(recovered.topic('orders', { value: json() }).send(value))

    await regions.done(recovered.admin.standbys.add({ nodeId: 1 }))
    await joinNode(stage, 1, recoveryId)
    regions.setPeers(1, [1, 2])
    await stage.start(1)
    await stage.until(() => regions.logOn(1, 'orders')?.logEndOffset === 3)
    expect(await bytesOn(regions, 1, 'orders', 0)).toBe(await bytesOn(regions, 2, 'orders', 0))
  })

  it('SBY-15: another standby has a longer log -> it joins, follows the recovered node, and gets a point of the new history', async () => {
    const regions = await Regions.start({ standbys: 2 })
    const { stage } = regions
    const orders = await regions.topic('orders')
    await regions.done(orders.send('kept'))
    await regions.untilPoint()
    regions.setBlocked(true)
    await regions.done(orders.send('only on 5'))
    await regions.untilPoint(5)
    stage.kill(5)
    const { recoveryId, standby } = await regions.failOver()
    expect(standby).toMatchObject({ formerNodes: [1, 2, 3], otherStandbys: [5] })
    await joinNode(stage, 5, recoveryId)
    regions.setPeers(5, [4, 5])
    await stage.start(5)
    await regions.done(stage.newClient().topic('orders', { value: json() }).send('new'))
    await regions.untilPoint(5)

    await expectEqualCopies(regions, [4, 5])
    stage.kill(4, 5)
    await recoverNode(stage, 5)
    await stage.start(5)
    expect(await regions.values('orders')).toEqual(['kept', 'new'])
  })

  it('a standby has the only copy of an offline partition -> after its promotion, an unclean election takes its log', async () => {
    const regions = await Regions.start()
    const { stage, client } = regions
    await regions.done(client.admin.createTopic({ name: 'single', partitions: 1, replicationFactor: 1 }))
    await regions.done(client.topic('single', { value: json() }).send('a'))
    await regions.untilPoint()
    const lost = regions.leaderOf('single')
    stage.kill(lost)
    await replaceDisks(stage, lost)

    await regions.done(client.admin.standbys.promote({ nodeId: 4 }))
    await electAll(stage)
    expect(await regions.values('single')).toEqual(['a'])
  })
})
