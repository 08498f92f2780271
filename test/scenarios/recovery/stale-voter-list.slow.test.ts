import { expect, it } from 'vitest'
import { Stage } from './stage.ts'

it('a voter lists only itself -> health objects, and its empty disk founds no cluster', async () => {
  const stage = await Stage.start()
  const { virtual } = stage
  const node = stage.node(1)
  const { clusterId } = stage.imageOn(2)
  stage.kill(1)
  node.settings = { 'controller.quorum.voters': `1@${node.name}:1` }
  node.start()
  await virtual.until(() => node.server?.controller?.ownVote.state === 'voter')
  await virtual.untilAllReady()
  const health = await virtual.done(stage.client().admin.cluster.health({ strict: true }))
  expect(health.problems.map(({ code }) => code)).toEqual(['voter-list-stale'])

  stage.kill(1)
  node.wipeDisk()
  await virtual.pass(10_000)
  node.start()
  await virtual.pass(10_000)
  expect([node.isReady, node.server!.directory.clusterId]).toEqual([false, null])
  expect(virtual.events).toContain('cluster-exists')

  stage.kill(1)
  node.settings = {}
  await stage.startNodes(1)
  await virtual.until(() => node.server!.controller!.ownVote.state === 'voter')
  expect([stage.imageOn(1).clusterId, virtual.failures]).toEqual([clusterId, []])
})
