import { describe, expect, it } from 'vitest'
import { fullTopic, joinNode, offlineEnvironment, recoverNode, startRecoverable } from './operator.ts'

describe('old nodes after a recovery', () => {
  it.each(['join', 'undo the recovery'])(
    'refused, and restarted while the survivor is down -> they stay out until they %s',
    async (way) => {
      const stage = await startRecoverable()
      const orders = await fullTopic(stage, 'orders')
      await orders.send(['a'])
      stage.kill(1, 2, 3)
      const { recoveryId } = await recoverNode(stage, 1)
      await stage.start(1)
      for (const count of [2, 4]) {
        for (const id of [2, 3]) stage.node(id).start()
        await stage.until(() => stage.failures.length === count)
        for (const id of [1, 2, 3]) stage.node(id).losePower()
      }
      for (const failure of stage.failures) expect(failure).toContain(`--join ${recoveryId}`)
      for (const id of [2, 3]) {
        if (way === 'join') await joinNode(stage, id, recoveryId)
        else await stage.done(offlineEnvironment(stage, id).fileSystem.remove('/data/superseded'))
      }
      await stage.start(...(way === 'join' ? [1, 2, 3] : [2, 3]))
      expect(stage.node(2).server!.broker!.image.recovery?.recoveryId).toBe(
        way === 'join' ? recoveryId : undefined,
      )
    },
  )
})
