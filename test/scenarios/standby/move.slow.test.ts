import { describe, expect, it, vi } from 'vitest'
import { recoveredText } from '../../../src/cli/cluster/recover-text.ts'
import { json } from '../../../src/client/browser.ts'
import { nonObserverReplicas } from '../../../src/core/metadata/cluster-image.ts'
import type { MoveProgress } from '../../../src/model/standby/move-progress.ts'
import type { Stage } from '../../support/stage.ts'
import { imageOn, replaceDisks } from '../recovery/operator.ts'
import {
  addStandby,
  createJsonTopic,
  failOver,
  firstStandby,
  logOn,
  sleep,
  standbyReport,
  startRegions,
  stopNode,
  untilPoint,
  valuesOf,
} from './regions.ts'

const OLD = [1, 2, 3]
const NEW = [4, 5, 6]

/** An application that writes one number after another to `orders`, and must never see an error. */
function startLoad(stage: Stage): () => Promise<void> {
  const orders = stage.newClient().topic('orders', { value: json() })
  const sent: number[] = []
  let isStopped = false
  const run = async (): Promise<void> => {
    while (!isStopped) {
      await orders.send(sent.length, { partition: 0 })
      sent.push(sent.length)
      await sleep(stage, 20)
    }
  }
  const done = run()
  return async () => {
    isStopped = true
    await stage.done(done)
    expect((await valuesOf(stage, 'orders')).filter((value) => typeof value === 'number')).toEqual(sent)
  }
}

function moveTo(stage: Stage, nodeIds: readonly number[]): Promise<MoveProgress> {
  return stage.done(stage.client.admin.cluster.moveTo({ nodeIds }), 120_000)
}

/** Interrupts the move after its next step that does not wait. Resolves to the stage of that step. */
async function oneStep(stage: Stage, nodeIds: readonly number[]): Promise<MoveProgress['stage']> {
  const stop = new AbortController()
  let reached: MoveProgress['stage'] = 'partitions'
  const onProgress = (progress: MoveProgress): void => {
    reached = progress.stage
    if (progress.waitingFor === null) stop.abort()
  }
  const moved = stage.client.admin.cluster.moveTo({ nodeIds, onProgress, signal: stop.signal })
  await stage.done(moved.catch((error: unknown) => expect(error).toMatchObject({ code: 'ABORTED' })))
  return reached
}

function replicasOf(stage: Stage, nodeId: number, topic: string): readonly (readonly number[])[] {
  const { topics, topicIds } = imageOn(stage, nodeId)
  return topics.get(topicIds.get(topic)!)!.partitions.map(nonObserverReplicas)
}

async function expectRunsOn(stage: Stage, nodeIds: readonly number[], standbys: readonly number[]) {
  const health = await stage.done(stage.client.admin.cluster.health({ waitMs: 5_000 }))
  // No node lists the other new nodes as controllers, which it would need on an empty disk.
  const tolerated = ['log-tails-saved', ...(nodeIds === NEW ? ['voter-list-stale'] : [])]
  expect(health.problems.filter(({ code }) => !tolerated.includes(code))).toEqual([])
  const image = imageOn(stage, nodeIds[0]!)
  expect(image.voters.map(({ nodeId }) => nodeId).toSorted((a, b) => a - b)).toEqual(nodeIds)
  expect(image.standbys!.nodeIds).toEqual(standbys)
  expect(replicasOf(stage, nodeIds[0]!, 'orders').map((ids) => ids.toSorted((a, b) => a - b))).toEqual(
    Array.from({ length: 3 }, () => nodeIds),
  )
  const leaders = image.topics.get(image.topicIds.get('orders')!)!.partitions.map(({ leader }) => leader)
  expect([...new Set(leaders)].toSorted((a, b) => a! - b!)).toEqual(nodeIds)
}

/** Loses the ordinary nodes, recovers the standby, and lets the old nodes rejoin as standbys. */
async function failOverAndRejoin(stage: Stage): Promise<void> {
  const ordinaryIds = stage.voterIds
  await untilPoint(stage)
  await failOver(stage)
  const { problems } = await stage.done(stage.client.admin.cluster.health())
  expect(problems.filter(({ code }) => code === 'voter-missing').map(({ advice }) => advice)).toEqual(
    ordinaryIds.map(() =>
      expect.stringMatching(`^Do not start it yet.*"vltava standby add ${ordinaryIds.join(' ')}"`),
    ),
  )
  await stage.done(stage.client.admin.standbys.add({ nodeIds: ordinaryIds }))
  await stage.start(...ordinaryIds)
  for (const id of ordinaryIds) await untilPoint(stage, id)
}

describe('a move of the cluster', () => {
  it.each([3, 1])(
    'back to %i old nodes, twice and under load -> every record stays, and the standby keeps its logs',
    async (ordinary) => {
      const stage = await startRegions({ ordinary })
      await createJsonTopic(stage, 'orders', { partitions: 3 })
      for (let round = 0; round < 2; round++) {
        await failOverAndRejoin(stage)
        const log = logOn(stage, firstStandby(stage), 'orders')
        const stopLoad = round === 1 ? startLoad(stage) : null
        expect(await moveTo(stage, stage.voterIds)).toMatchObject({
          stage: 'done',
          partitionsMoved: 3,
        })
        expect(standbyReport(stage)!.pointAgeMs).not.toBeNull()
        await stopLoad?.()
        await expectRunsOn(stage, stage.voterIds, [firstStandby(stage)])
        expect(logOn(stage, firstStandby(stage), 'orders')).toBe(log)
      }
      expect(stage.events).not.toContain('partition-moved-away')
    },
  )

  it('planned, there and back, and interrupted after every step -> topics keep their factors, and no write fails', async () => {
    const stage = await startRegions({ standbys: 3 })
    await createJsonTopic(stage, 'orders', { partitions: 3 })
    await stage.done(stage.client.admin.createTopic({ name: 'two', partitions: 3, replicationFactor: 2 }))
    const stopLoad = startLoad(stage)
    for (const [to, from] of [
      [NEW, OLD],
      [OLD, NEW],
    ] as const) {
      for (const id of to) await untilPoint(stage, id)
      const stages: string[] = []
      while (stages.at(-1) !== 'done' && stages.length < 30) {
        stages.push(await oneStep(stage, to))
        await stage.done(sleep(stage, 500))
      }
      // Three votes are added, the controller is transferred, three votes are removed, and the standbys are declared.
      expect(stages).toEqual(['partitions', 'partitions', ...Array(8).fill('votes'), 'done'])
      await expectRunsOn(stage, to, from)
      expect(
        replicasOf(stage, to[0]!, 'two')
          .flat()
          .toSorted((a, b) => a - b),
      ).toEqual(to.flatMap((id) => [id, id]))
    }
    await stopLoad()
  })

  it('all nodes restart after every step, with unchanged settings -> the move ends', async () => {
    const stage = await startRegions({ standbys: 3 })
    const orders = await createJsonTopic(stage, 'orders', { partitions: 3 })
    for (const id of NEW) await untilPoint(stage, id)
    const sent: number[] = []
    const roles = (): string => {
      const { voters, standbys, topics } = imageOn(stage, 4)
      const observers = [...topics.values()].map(({ partitions }) => partitions.map((one) => one.observers))
      return JSON.stringify([voters, standbys, observers])
    }
    for (let reached = ''; reached !== 'done'; ) {
      // A restart elects other leaders, so the move first repeats those steps.
      for (const before = roles(); reached !== 'done' && roles() === before; ) {
        reached = await oneStep(stage, NEW)
        await stage.done(sleep(stage, 200))
      }
      await stage.done(orders.send(sent.length, { partition: 0 }))
      sent.push(sent.length)
      stage.kill(...OLD, ...NEW)
      await stage.start(...OLD, ...NEW)
    }
    await moveTo(stage, NEW)
    await expectRunsOn(stage, NEW, OLD)
    expect(await valuesOf(stage, 'orders')).toEqual(sent)
  })

  it('an old broker without a vote has not returned since the recovery -> the way back goes without it', async () => {
    const stage = await startRegions({ ordinary: 1, standbys: 2, startsStandbys: false })
    await addStandby(stage, 2)
    stage.node(3).settings = { 'process.roles': 'broker' }
    await stage.start(3)
    await stage.done((await createJsonTopic(stage, 'orders', { partitions: 2 })).send('a', { partition: 0 }))
    await untilPoint(stage)
    stage.kill(3)
    const advice = recoveredText(await failOver(stage))
    expect(advice).toContain('`vltava cluster move-to 1`')
    expect(advice).toContain('Start the old brokers without a vote (3) on empty data directories')

    await stage.done(stage.client.admin.standbys.add({ nodeId: 1 }))
    await stage.start(1)
    await untilPoint(stage, 1)
    expect(await moveTo(stage, [1])).toMatchObject({ stage: 'done', standbys: [2] })
    await replaceDisks(stage, 3)
    await stage.done(stage.client.admin.cluster.balance())
    expect(replicasOf(stage, 1, 'orders').flat()).toContain(3)
    expect(await valuesOf(stage, 'orders')).toEqual(['a'])
  })

  it('a former node gets no point -> the call ends after a minute, and says that the cluster has moved', async () => {
    const stage = await startRegions({ ordinary: 1 })
    const { keeper } = stage.node(1).server!.broker!.standby
    vi.spyOn(keeper, 'report', 'get').mockReturnValue({ pointAgeMs: null, obstacle: 'It is slow.' })
    await expect(moveTo(stage, [2])).rejects.toThrow(
      /^The cluster has moved, but .* Standby 1 .* It is slow\.$/,
    )
  })

  it('a former node is down during the move -> it returns as a standby', async () => {
    const stage = await startRegions({ standbys: 3 })
    await createJsonTopic(stage, 'orders', { partitions: 3 })
    await stopNode(stage, 3)
    for (const id of NEW) await untilPoint(stage, id)
    expect(await moveTo(stage, NEW)).toMatchObject({ stage: 'done', standbys: OLD })
    await stage.start(3)
    await untilPoint(stage, 3)
    await expectRunsOn(stage, NEW, OLD)
  })

  it.each([1, 2, 4, 7, 9])('reversed after %i steps -> the cluster is as before', async (steps) => {
    const stage = await startRegions({ standbys: 3 })
    await createJsonTopic(stage, 'orders', { partitions: 3 })
    await stage.done(stage.client.admin.createTopic({ name: 'one', partitions: 3, replicationFactor: 1 }))
    const before = replicasOf(stage, 1, 'one')
    const stopLoad = startLoad(stage)
    for (const id of NEW) await untilPoint(stage, id)
    for (let step = 0; step < steps; step++) await oneStep(stage, NEW)
    await moveTo(stage, OLD)
    // The reports from before the promotion do not count as points.
    for (const id of NEW)
      expect(stage.node(id).server!.broker!.standby.keeper.report?.pointAgeMs).toBeTypeOf('number')
    await stopLoad()
    await expectRunsOn(stage, OLD, NEW)
    expect(replicasOf(stage, 1, 'one')).toEqual(before)
  })

  it('a target dies during the move -> the call says so and gives up, and a move to the other nodes ends', async () => {
    const stage = await startRegions({ standbys: 3 })
    await createJsonTopic(stage, 'orders', { partitions: 3 })
    for (const id of NEW) await untilPoint(stage, id)
    const stopLoad = startLoad(stage)
    const waits = new Set<string | null>()
    const onProgress = ({ waitingFor }: MoveProgress): void => {
      if (waits.size === 0) stage.kill(6)
      waits.add(waitingFor)
    }
    const moved = stage.client.admin.cluster.moveTo({ nodeIds: NEW, onProgress })
    const message =
      'Node 6 is not running. Start it, or leave it out of the list of nodes. If it does run, "vltava cluster health" says why the cluster has not admitted it.'
    await expect(stage.done(moved, 120_000)).rejects.toMatchObject({ message, definite: false })
    expect(waits).toContain(message)
    expect(await moveTo(stage, [4, 5])).toMatchObject({ stage: 'done', standbys: [1, 2, 3, 6] })
    await stopLoad()
  })

  it('a target is stopped -> a definite refusal, and nothing has changed', async () => {
    const stage = await startRegions({ standbys: 2 })
    await createJsonTopic(stage, 'orders')
    await stopNode(stage, 5)
    await stage.until(() => imageOn(stage, 1).brokers.get(5)!.fenced)
    const before = imageOn(stage, 1)
    await expect(moveTo(stage, [4, 5])).rejects.toMatchObject({
      message: expect.stringContaining('Node 5 is not running'),
      definite: true,
    })
    expect(imageOn(stage, 1)).toBe(before)
  })
})
