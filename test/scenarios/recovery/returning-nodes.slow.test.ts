import { describe, expect, it } from 'vitest'
import { outcomesOf, Stage } from './stage.ts'

describe('old nodes after a recovery', () => {
  it('both return together -> each exits with the way back, and no segment of theirs changes', async () => {
    const stage = await Stage.start()
    const { virtual } = stage
    const orders = await stage.topic('orders')
    await orders.send(['a'])
    stage.kill(1)
    await orders.send(['only on the old nodes'])
    for (const id of [2, 3]) await virtual.done(stage.node(id).server!.directory.checkpointJournal())
    stage.kill(2, 3)
    const segments = async (id: number) =>
      Object.entries(await stage.files(id, '/data/topics')).filter(([path]) => path.endsWith('.log'))
    const before = [await segments(2), await segments(3)]
    const { recoveryId } = await stage.recover(1)
    await stage.startNodes(1)
    await orders.send(['b'])
    const { term } = stage.node(1).server!.controller!.voter!.driver
    for (const id of [2, 3]) stage.node(id).start()
    await virtual.until(() => virtual.failures.length === 2)
    for (const failure of virtual.failures) expect(failure).toContain(`--join ${recoveryId}`)
    expect(virtual.events).toContain('peer-refused')
    expect([await segments(2), await segments(3)]).toEqual(before)
    expect(stage.node(1).server!.controller!.voter!.driver.term).toBe(term)
    expect(await orders.readAll()).toEqual(['a', 'b'])
  })

  it('they run with their old majority when the survivor starts -> they stop, and it goes on', async () => {
    const stage = await Stage.start()
    const orders = await stage.topic('orders')
    await orders.send(['a'])
    stage.kill(1)
    await stage.recover(1)
    await stage.virtual.until(() => orders.hasController)
    await stage.startNodes(1)
    await stage.virtual.until(() => stage.virtual.failures.length === 2)
    expect(stage.imageOn(1).voters.map(({ nodeId }) => nodeId)).toEqual([1])
    expect((await orders.send(['b'])).errors).toEqual([])
  })

  it('one joins with its disk -> its unassigned log is set aside, and it votes again', async () => {
    const stage = await Stage.start()
    const orders = await stage.topic('orders')
    await orders.send(['a'])
    stage.kill(1, 2, 3)
    const { recoveryId } = await stage.recover(1)
    await stage.startNodes(1)
    const before = await stage.files(2)
    const mistyped = recoveryId!.replace('1-', '2-')
    await expect(stage.join(2, mistyped)).rejects.toThrow('is not the id of a recovery')
    expect((await stage.join(2, recoveryId, false)).logs).toMatchObject([{ endOffset: 1 }])
    expect(await stage.files(2)).toEqual(before)
    await stage.join(2, recoveryId)
    expect((await stage.join(2, recoveryId)).wasMember).toBe(true)
    await stage.startNodes(2)
    await stage.virtual.until(() => stage.node(2).server!.directory.recovery!.stage === 'done')
    await stage.replace(3)
    await stage.virtual.until(() => stage.imageOn(1).voters.length === 3)
    stage.kill(2)
    expect(Object.keys(await stage.files(2))).toEqual(
      expect.arrayContaining([
        `/data/metadata.before-${recoveryId}`,
        `/data/topics/${orders.id}/0.before-${recoveryId}`,
      ]),
    )
    expect(stage.virtual.failures).toEqual([])
  })

  it('two survivors were recovered separately -> they refuse each other, and cannot be merged', async () => {
    const stage = await Stage.start()
    await stage.topic('orders')
    stage.kill(1, 2, 3)
    const { recoveryId } = await stage.recover(1)
    await stage.recover(2)
    await stage.startNodes(1, 2)
    await stage.virtual.pass(3_000)
    expect([1, 2].map((id) => [...stage.imageOn(id).brokers.keys()])).toEqual([[1], [2]])
    expect(stage.imageOn(1).recovery!.firstProducerId).not.toBe(stage.imageOn(2).recovery!.firstProducerId)
    stage.kill(2)
    await expect(stage.join(2, recoveryId)).rejects.toThrow('cannot be merged')
  })

  it('the recovered cluster is recovered again -> the nodes of the first recovery are old ones', async () => {
    const stage = await Stage.start()
    const orders = await stage.topic('orders')
    await orders.send(['a'])
    stage.kill(1, 2, 3)
    await stage.recover(1)
    await stage.startNodes(1)
    await stage.replace(2)
    stage.kill(1, 2)
    const report = await stage.recover(1)
    expect([report.recoveryId![0], outcomesOf(report, 'orders')]).toEqual(['2', ['in-sync 1']])
    await stage.startNodes(1)
    stage.node(2).start()
    await stage.virtual.until(() => stage.virtual.failures.length === 1)
    expect(await orders.readAll()).toEqual(['a'])
  })
})
