import { expect, it } from 'vitest'
import { imageOn } from '../recovery/operator.ts'
import { startRegions } from './regions.ts'

it('a promoted standby is the active controller -> a node that does not list it registers after a restart', async () => {
  const stage = await startRegions()
  const { client } = stage
  await stage.done(client.admin.standbys.promote({ nodeId: 4 }))
  await stage.until(() => [1, 2, 3, 4].every((id) => imageOn(stage, id).voters.length === 4))
  await stage.done(client.admin.quorum.transferController({ nodeId: 4 }))

  stage.kill(1)
  await stage.start(1)
  expect(stage.node(4).server!.controller!.isActive).toBe(true)
})
