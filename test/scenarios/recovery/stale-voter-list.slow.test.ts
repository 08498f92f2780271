import { expect, it } from 'vitest'
import { imageOn, startRecoverable } from './operator.ts'

it('a voter lists only itself -> health objects, and its empty disk founds no cluster', async () => {
  const stage = await startRecoverable()
  const node = stage.node(1)
  const { clusterId } = imageOn(stage, 2)
  stage.kill(1)
  node.settings = { 'controller.quorum.voters': `1@${node.name}:1` }
  node.start()
  await stage.until(() => node.server?.controller?.ownVote.state === 'voter')
  await stage.untilAllReady()
  const health = await stage.done(stage.newClient().admin.cluster.health({ strict: true }))
  expect(health.problems.map(({ code }) => code)).toEqual(['voter-list-stale'])

  stage.kill(1)
  node.wipeDisk()
  await stage.pass(10_000)
  node.start()
  await stage.pass(10_000)
  expect([node.isReady, node.server!.directory.clusterId]).toEqual([false, null])
  expect(stage.events).toContain('cluster-exists')

  stage.kill(1)
  node.settings = {}
  await stage.start(1)
  await stage.until(() => node.server!.controller!.ownVote.state === 'voter')
  expect([imageOn(stage, 1).clusterId, stage.failures]).toEqual([clusterId, []])
})
