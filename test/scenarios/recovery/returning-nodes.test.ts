import { describe, expect, it } from 'vitest'
import { Stage } from './stage.ts'

describe('old nodes after a recovery', () => {
  it.each(['join', 'undo the recovery'])(
    'refused, and restarted while the survivor is down -> they stay out until they %s',
    async (way) => {
      const stage = await Stage.start()
      const { virtual } = stage
      const orders = await stage.topic('orders')
      await orders.send(['a'])
      stage.kill(1, 2, 3)
      const { recoveryId } = await stage.recover(1)
      await stage.startNodes(1)
      for (const count of [2, 4]) {
        for (const id of [2, 3]) stage.node(id).start()
        await virtual.until(() => virtual.failures.length === count)
        for (const id of [1, 2, 3]) stage.node(id).losePower()
      }
      for (const failure of virtual.failures) expect(failure).toContain(`--join ${recoveryId}`)
      for (const id of [2, 3]) {
        if (way === 'join') await stage.join(id, recoveryId)
        else await virtual.done(stage.environment(id).fileSystem.remove('/data/superseded'))
      }
      await stage.startNodes(...(way === 'join' ? [1, 2, 3] : [2, 3]))
      expect(stage.node(2).server!.broker!.image.recovery?.recoveryId).toBe(
        way === 'join' ? recoveryId : undefined,
      )
    },
  )
})
