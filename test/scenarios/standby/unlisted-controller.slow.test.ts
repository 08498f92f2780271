import { expect, it } from 'vitest'
import { Regions } from './regions.ts'

it('a promoted standby is the active controller -> a node that does not list it registers after a restart', async () => {
  const regions = await Regions.start()
  const { stage, virtual, client } = regions
  await regions.done(client.admin.standbys.promote({ nodeId: 4 }))
  await virtual.until(() => [1, 2, 3, 4].every((id) => stage.imageOn(id).voters.length === 4))
  await regions.done(client.admin.quorum.transferController({ nodeId: 4 }))

  stage.kill(1)
  await stage.startNodes(1)
  expect(stage.node(4).server!.controller!.isActive).toBe(true)
})
