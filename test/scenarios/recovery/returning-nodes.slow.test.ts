import { describe, expect, it } from 'vitest'
import {
  checksumsOn,
  fullTopic,
  imageOn,
  joinNode,
  outcomesOf,
  recoverNode,
  replaceDisks,
  startRecoverable,
} from './operator.ts'

describe('old nodes after a recovery', () => {
  it('both return together -> each exits with the way back, and no segment of theirs changes', async () => {
    const stage = await startRecoverable()
    const orders = await fullTopic(stage, 'orders')
    await orders.send(['a'])
    stage.kill(1)
    await orders.send(['only on the old nodes'])
    for (const id of [2, 3]) await stage.done(stage.node(id).server!.directory.journal.checkpoint())
    stage.kill(2, 3)
    const segments = async (id: number) =>
      Object.entries(await checksumsOn(stage, id, '/data/topics')).filter(([path]) => path.endsWith('.log'))
    const before = [await segments(2), await segments(3)]
    const { recoveryId } = await recoverNode(stage, 1)
    await stage.start(1)
    await orders.send(['b'])
    const { term } = stage.node(1).server!.controller!.voter!.driver
    for (const id of [2, 3]) stage.node(id).start()
    await stage.until(() => stage.failures.length === 2)
    for (const failure of stage.failures) expect(failure).toContain(`--join ${recoveryId}`)
    expect(stage.events).toContain('peer-refused')
    expect([await segments(2), await segments(3)]).toEqual(before)
    expect(stage.node(1).server!.controller!.voter!.driver.term).toBe(term)
    expect(await orders.readAll()).toEqual(['a', 'b'])
  })

  it('they run with their old majority when the survivor starts -> they stop, and it goes on', async () => {
    const stage = await startRecoverable()
    const orders = await fullTopic(stage, 'orders')
    await orders.send(['a'])
    stage.kill(1)
    await recoverNode(stage, 1)
    await stage.until(() => orders.hasController)
    await stage.start(1)
    await stage.until(() => stage.failures.length === 2)
    expect(imageOn(stage, 1).voters.map(({ nodeId }) => nodeId)).toEqual([1])
    expect((await orders.send(['b'])).errors).toEqual([])
  })

  it('one joins with its disk -> its unassigned log is set aside, and it votes again', async () => {
    const stage = await startRecoverable()
    const orders = await fullTopic(stage, 'orders')
    await orders.send(['a'])
    stage.kill(1, 2, 3)
    const { recoveryId } = await recoverNode(stage, 1)
    await stage.start(1)
    const before = await checksumsOn(stage, 2)
    const mistyped = recoveryId!.replace('1-', '2-')
    await expect(joinNode(stage, 2, mistyped)).rejects.toThrow('is not the id of a recovery')
    expect((await joinNode(stage, 2, recoveryId, false)).logs).toMatchObject([{ endOffset: 1 }])
    expect(await checksumsOn(stage, 2)).toEqual(before)
    await joinNode(stage, 2, recoveryId)
    expect((await joinNode(stage, 2, recoveryId)).wasMember).toBe(true)
    await stage.start(2)
    await stage.until(() => stage.node(2).server!.directory.recovery!.stage === 'done')
    await replaceDisks(stage, 3)
    await stage.until(() => imageOn(stage, 1).voters.length === 3)
    stage.kill(2)
    expect(Object.keys(await checksumsOn(stage, 2))).toEqual(
      expect.arrayContaining([
        `/data/metadata.before-${recoveryId}`,
        `/data/topics/${orders.id}/0.before-${recoveryId}`,
      ]),
    )
    expect(stage.failures).toEqual([])
  })

  it('two survivors were recovered separately -> they refuse each other, and cannot be merged', async () => {
    const stage = await startRecoverable()
    await fullTopic(stage, 'orders')
    stage.kill(1, 2, 3)
    const { recoveryId } = await recoverNode(stage, 1)
    await recoverNode(stage, 2)
    await stage.start(1, 2)
    await stage.pass(3_000)
    expect([1, 2].map((id) => [...imageOn(stage, id).brokers.keys()])).toEqual([[1], [2]])
    expect(imageOn(stage, 1).recovery!.firstProducerId).not.toBe(imageOn(stage, 2).recovery!.firstProducerId)
    stage.kill(2)
    await expect(joinNode(stage, 2, recoveryId)).rejects.toThrow('cannot be merged')
  })

  it('the recovered cluster is recovered again -> the nodes of the first recovery are old ones', async () => {
    const stage = await startRecoverable()
    const orders = await fullTopic(stage, 'orders')
    await orders.send(['a'])
    stage.kill(1, 2, 3)
    await recoverNode(stage, 1)
    await stage.start(1)
    await replaceDisks(stage, 2)
    stage.kill(1, 2)
    const report = await recoverNode(stage, 1)
    expect([report.recoveryId![0], outcomesOf(report, 'orders')]).toEqual(['2', ['in-sync 1']])
    await stage.start(1)
    stage.node(2).start()
    await stage.until(() => stage.failures.length === 1)
    expect(await orders.readAll()).toEqual(['a'])
  })
})
