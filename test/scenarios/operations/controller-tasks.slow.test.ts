// The controller's background tasks, as the health check and the metrics show them.
import { afterEach, describe, expect, it, vi } from 'vitest'
import { SnapshotFiles } from '../../../src/controller/metadata-snapshots.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { MetricsEndpoint } from '../../../src/server/metrics/metrics-endpoint.ts'
import { startRecoverable } from '../recovery/operator.ts'

afterEach(() => void vi.restoreAllMocks())

async function start(options: Parameters<typeof startRecoverable>[0]) {
  const stage = await startRecoverable({ voters: 1, nodes: 2, ...options })
  const { admin } = stage.newClient({ bootstrapNodes: [2] })
  const server = stage.node(1).server!
  return {
    stage,
    admin,
    controller: server.controller!.voter!.controller,
    metrics: async () => String((await stage.done(new MetricsEndpoint(server).scrape())).body),
    failingTasks: async () => {
      const { problems, notices } = await stage.done(admin.cluster.health())
      return [...problems, ...notices].flatMap(({ code, message }) =>
        code === 'task-failing' ? [message] : [],
      )
    },
  }
}

describe("the controller's tasks", () => {
  it.each([
    ['with a broker', false, 'broker 1 keeps failing: no space left'],
    ['without a broker', true, 'controller 1 keeps failing: ENOSPC'],
  ])(
    'snapshots keep failing on a node %s -> metrics and health show it until one succeeds',
    async (_, hasDedicatedControllers, text) => {
      const { stage, admin, metrics, failingTasks } = await start({
        hasDedicatedControllers,
        settings: { 'metadata.log.max.snapshot.interval.ms': 20_000 },
      })
      const write = vi
        .spyOn(SnapshotFiles.prototype, 'write')
        .mockRejectedValue(Object.assign(new Error('no space left'), { code: 'ENOSPC' }))
      const snapshot = async (name: string) => {
        await stage.pass(31_000)
        await stage.done(admin.createTopic({ name, replicationFactor: 1 }))
        await stage.pass(100)
      }
      for (const name of ['a', 'b', 'c']) await snapshot(name)
      expect(await failingTasks()).toEqual([`The background task metadata-snapshot of ${text}`])
      expect(await metrics()).toContain('vltava_task_failures_total{task="metadata-snapshot"} 3')
      expect(await metrics()).toContain('vltava_task_retrying_seconds{task="metadata-snapshot"}')

      write.mockRestore()
      await snapshot('d')
      expect([await failingTasks(), stage.failures]).toEqual([[], []])
    },
  )

  it('the commands of tasks are refused -> health names each task, but no topic; the work goes on afterwards', async () => {
    const { stage, admin, controller, failingTasks } = await start({
      nodes: 3,
      hasDedicatedControllers: true,
      settings: { 'leader.imbalance.check.interval.seconds': 5 },
    })
    await stage.done(admin.createTopic({ name: 'secret', replicationFactor: 1 }))
    const runForTask = controller.runForTask.bind(controller)
    const refusal = vi.spyOn(controller, 'runForTask').mockImplementation((run) =>
      runForTask(run, () => {
        throw new VltavaError('SERVER_BUSY', 'Not now, secret.')
      }),
    )
    const grown = admin.alterReplicationFactor({ topic: 'secret', replicationFactor: 2, wait: true })
    await stage.pass(70_000)
    expect((await failingTasks()).sort()).toEqual([
      'The background task adjust-replicas of controller 1 keeps failing: SERVER_BUSY',
      'The background task balance-leaders of controller 1 keeps failing: SERVER_BUSY',
    ])

    refusal.mockRestore()
    await stage.done(grown)
    await stage.pass(6_000)
    expect([await failingTasks(), stage.failures]).toEqual([[], []])
  })
})
