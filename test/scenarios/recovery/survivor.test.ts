import { describe, expect, it } from 'vitest'
import { lines } from '../../support/stage.ts'
import {
  checksumsOn,
  electAll,
  fullTopic,
  imageOn,
  outcomesOf,
  recoverNode,
  replaceDisks,
  startRecoverable,
} from './operator.ts'

describe('the survivor of a lost majority', () => {
  it('a dry run after a kill -> it counts the records in the journal, and changes no file', async () => {
    const stage = await startRecoverable()
    const orders = await fullTopic(stage, 'orders')
    await orders.send(lines('a', 5))
    await expect(recoverNode(stage, 1, { apply: false })).rejects.toThrow(/in use .* Stop that node first/)
    stage.kill(1, 2, 3)
    const before = await checksumsOn(stage, 1)
    const report = await recoverNode(stage, 1, { apply: false })
    expect(outcomesOf(report, 'orders')).toEqual(['in-sync 5'])
    expect(report).toMatchObject({ recoveryId: null, unregisteredBrokers: [2, 3], isProvenStale: false })
    expect(await checksumsOn(stage, 1)).toEqual(before)
  })

  it('recovered -> it serves a producer from before, and empty replacements with the old ids join it', async () => {
    const stage = await startRecoverable()
    const orders = await fullTopic(stage, 'orders', { 'flush.messages': '1000' })
    const producer = stage.newClient().producer()
    await stage.done(producer.send({ topic: 'orders', value: 'a' }))
    stage.kill(1, 2, 3)
    const sent = producer.send({ topic: 'orders', value: 'b' })
    await recoverNode(stage, 3)
    // The replacements start first, and must wait for the survivor instead of forming a cluster.
    for (const id of [1, 2]) {
      stage.node(id).wipeDisk()
      stage.node(id).start()
    }
    await stage.pass(2_000)
    await stage.start(1, 2, 3)
    await stage.done(sent)
    expect(await orders.readAll()).toEqual(['a', 'b'])
    await stage.until(() => imageOn(stage, 3).voters.length === 3)
    expect(stage.node(3).server!.directory.recovery).toMatchObject(stage.node(1).server!.directory.recovery!)
    expect(stage.failures).toEqual([])
  })

  it('a partition whose only replica is lost -> offline until an operator elects, even if the topic allowed unclean elections', async () => {
    const stage = await startRecoverable()
    const { admin } = stage.newClient()
    const configs = { 'unclean.leader.election.enable': 'true' }
    await stage.done(admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1, configs }))
    const single = await stage.findTopic('single')
    const partitions = () => imageOn(stage, 1).topics.get(single.id)!.partitions
    await stage.pass(1_000)
    stage.kill(1, 2, 3)
    const report = await recoverNode(stage, 1)
    expect(outcomesOf(report, 'single').toSorted()).toEqual([
      'in-sync 0',
      'no-replica null',
      'no-replica null',
    ])
    await stage.start(1)
    // The awaited brokers must not get replicas of new topics, which could then take no writes.
    await stage.done(admin.createTopic({ name: 'new' }))
    expect((await (await stage.findTopic('new')).send(['x'])).errors).toEqual([])
    await replaceDisks(stage, 2, 3)
    await stage.pass(20_000)
    expect(partitions().filter(({ leader }) => leader === null)).toHaveLength(2)
    expect([...imageOn(stage, 1).brokers.values()].filter(({ cordoned }) => cordoned)).toEqual([])
    await electAll(stage)
    expect(partitions().filter(({ leader }) => leader === null)).toEqual([])
  })

  it('a locked cluster -> its users log in, and its ACLs still decide', async () => {
    const stage = await startRecoverable({ settings: { login: 'required', authorizer: 'on' } })
    const { admin } = stage.newClient()
    await fullTopic(stage, 'orders')
    await stage.done(admin.users.create({ name: 'alice', password: 'correct horse' }))
    await stage.done(
      admin.acls.add({ principal: 'User:alice', operation: 'read', resource: 'topic', name: 'orders' }),
    )
    stage.kill(1, 2, 3)
    await recoverNode(stage, 1)
    await stage.start(1)
    const as = (password: string) => stage.newClient({ options: { auth: { user: 'alice', password } } }).admin
    expect(await stage.done(as('correct horse').describeTopic('orders'))).toMatchObject({ name: 'orders' })
    await expect(stage.done(as('correct horse').deleteTopic('orders'))).rejects.toMatchObject({
      code: expect.stringContaining('AUTHORIZ'),
    })
    await expect(stage.done(as('wrong').describeTopic('orders'))).rejects.toMatchObject({
      code: expect.stringContaining('AUTHENTICATION'),
    })
  })
})
