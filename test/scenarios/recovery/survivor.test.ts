import { describe, expect, it } from 'vitest'
import { lines, VirtualTopic } from '../virtual-topic.ts'
import { outcomesOf, Stage } from './stage.ts'

describe('the survivor of a lost majority', () => {
  it('a dry run after a kill -> it counts the records in the journal, and changes no file', async () => {
    const stage = await Stage.start()
    const orders = await stage.topic('orders')
    await orders.send(lines('a', 5))
    await expect(stage.recover(1, { apply: false })).rejects.toThrow(/in use .* Stop that node first/)
    stage.kill(1, 2, 3)
    const before = await stage.files(1)
    const report = await stage.recover(1, { apply: false })
    expect(outcomesOf(report, 'orders')).toEqual(['in-sync 5'])
    expect(report).toMatchObject({ recoveryId: null, unregisteredBrokers: [2, 3], isProvenStale: false })
    expect(await stage.files(1)).toEqual(before)
  })

  it('recovered -> it serves a producer from before, and empty replacements with the old ids join it', async () => {
    const stage = await Stage.start()
    const { virtual } = stage
    const orders = await stage.topic('orders', { 'flush.messages': '1000' })
    const producer = stage.client().producer()
    await virtual.done(producer.send({ topic: 'orders', value: 'a' }))
    stage.kill(1, 2, 3)
    const sent = producer.send({ topic: 'orders', value: 'b' })
    await stage.recover(3)
    // The replacements start first, and must wait for the survivor instead of forming a cluster.
    for (const id of [1, 2]) {
      stage.node(id).wipeDisk()
      stage.node(id).start()
    }
    await virtual.pass(2_000)
    await stage.startNodes(1, 2, 3)
    await virtual.done(sent)
    expect(await orders.readAll()).toEqual(['a', 'b'])
    await virtual.until(() => stage.imageOn(3).voters.length === 3)
    expect(stage.node(3).server!.directory.recovery).toMatchObject(stage.node(1).server!.directory.recovery!)
    expect(virtual.failures).toEqual([])
  })

  it('a partition whose only replica is lost -> offline until an operator elects, even if the topic allowed unclean elections', async () => {
    const stage = await Stage.start()
    const { virtual } = stage
    const { admin } = stage.client()
    const configs = { 'unclean.leader.election.enable': 'true' }
    await virtual.done(admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1, configs }))
    const single = await VirtualTopic.find(virtual, 'single')
    const partitions = () => stage.imageOn(1).topics.get(single.id)!.partitions
    await virtual.pass(1_000)
    stage.kill(1, 2, 3)
    const report = await stage.recover(1)
    expect(outcomesOf(report, 'single').toSorted()).toEqual([
      'in-sync 0',
      'no-replica null',
      'no-replica null',
    ])
    await stage.startNodes(1)
    // The awaited brokers must not get replicas of new topics, which could then take no writes.
    await virtual.done(admin.createTopic({ name: 'new' }))
    expect((await (await VirtualTopic.find(virtual, 'new')).send(['x'])).errors).toEqual([])
    await stage.replace(2, 3)
    await virtual.pass(20_000)
    expect(partitions().filter(({ leader }) => leader === null)).toHaveLength(2)
    expect([...stage.imageOn(1).brokers.values()].filter(({ cordoned }) => cordoned)).toEqual([])
    await stage.electAll()
    expect(partitions().filter(({ leader }) => leader === null)).toEqual([])
  })

  it('a locked cluster -> its users log in, and its ACLs still decide', async () => {
    const stage = await Stage.start({ settings: { login: 'required', authorizer: 'on' } })
    const { virtual } = stage
    const { admin } = stage.client()
    await stage.topic('orders')
    await virtual.done(admin.users.create({ name: 'alice', password: 'correct horse' }))
    await virtual.done(
      admin.acls.add({ principal: 'User:alice', operation: 'read', resource: 'topic', name: 'orders' }),
    )
    stage.kill(1, 2, 3)
    await stage.recover(1)
    await stage.startNodes(1)
    const as = (password: string) =>
      virtual.cluster.client({ options: { auth: { user: 'alice', password } } }).client.admin
    expect(await virtual.done(as('correct horse').describeTopic('orders'))).toMatchObject({ name: 'orders' })
    await expect(virtual.done(as('correct horse').deleteTopic('orders'))).rejects.toMatchObject({
      code: expect.stringContaining('AUTHORIZ'),
    })
    await expect(virtual.done(as('wrong').describeTopic('orders'))).rejects.toMatchObject({
      code: expect.stringContaining('AUTHENTICATION'),
    })
  })
})
