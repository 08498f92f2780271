import { describe, expect, it } from 'vitest'
import { start, TARGET } from './record-loss.ts'

describe('a corrupt record that no replica has', () => {
  it('more damage after the listing -> it is not given up', async () => {
    const { run, admin, send, damage, accept, read } = await start()
    await send('a1', 'b1', 'c1', 'd1')
    await damage([0])
    const first = await run(admin.planRecordLoss(TARGET))
    await send('e1', 'f1')
    await damage([3])
    await run(admin.acceptRecordLoss(first))
    const second = await run(admin.planRecordLoss(TARGET))
    expect(second.ranges).toEqual([{ startOffset: 3, endOffset: 4 }])
    // The restart has put this record into another leader epoch.
    await damage([4])
    await expect(run(admin.acceptRecordLoss(second))).rejects.toThrow(/now spans offsets 3 to 4/)
    await accept()
    expect(await read()).toEqual(['b1', 'c1', 'f1'])
  })
})
