import { describe, expect, it } from 'vitest'
import { lines } from '../virtual-topic.ts'
import { outcomesOf, Stage } from './stage.ts'

describe('the survivor of a lost majority', () => {
  it('a dry run after a kill -> it counts the records in the journal, and changes no file', async () => {
    const stage = await Stage.start()
    const orders = await stage.topic('orders')
    await orders.send(lines('a', 5))
    stage.kill(1, 2, 3)
    const before = await stage.files(1)
    const report = await stage.recover(1, { apply: false })
    expect(outcomesOf(report, 'orders')).toEqual(['in-sync 5'])
    expect(report).toMatchObject({ recoveryId: null, unregisteredBrokers: [2, 3], isProvenStale: false })
    expect(await stage.files(1)).toEqual(before)
  })

  it('recovered -> it serves alone, also a client from before, and empty replacements join it', async () => {
    const stage = await Stage.start()
    const orders = await stage.topic('orders')
    const client = stage.client()
    await orders.send(lines('a', 5), { client })
    stage.kill(1, 2, 3)
    await stage.recover(3)
    await stage.startNodes(3)
    expect((await orders.send(['b'], { client })).errors).toEqual([])
    expect(await orders.readAll()).toEqual([...lines('a', 5), 'b'])
    await stage.replace(1, 2)
    expect(stage.node(1).server!.directory.recovery).toEqual(stage.node(3).server!.directory.recovery)
    expect(stage.virtual.failures).toEqual([])
  })
})
