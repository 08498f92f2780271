import { describe, expect, it } from 'vitest'
import {
  createJsonTopic,
  EAGER_CLEANUP,
  failOver,
  freezePoint,
  large,
  leaderOf,
  logOn,
  SMALL_SEGMENTS,
  setStandbyBlocked,
  setStandbyLink,
  standbyReport,
  startRegions,
  untilPoint,
  valuesOf,
} from './regions.ts'

describe('the point of a standby', () => {
  it('SBY-06: jobs are finished and deleted after it -> they run again', async () => {
    const stage = await startRegions({ settings: EAGER_CLEANUP })
    const configs = { ...SMALL_SEGMENTS, 'retention.ms': '1', 'retention.wait.for.queues': 'true' }
    const [jobs, done] = [
      await createJsonTopic(stage, 'jobs', { configs }),
      await createJsonTopic(stage, 'done'),
    ]
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g']
    for (const name of names) await stage.done(jobs.send(large(name)))
    await freezePoint(stage)
    jobs.work('workers', ({ value }) => done.send((value as string).trim()))
    await stage.until(() => logOn(stage, 1, 'jobs')!.logStartOffset === names.length, 20_000)
    await stage.pass(1_000)

    await failOver(stage)
    await stage.until(() => logOn(stage, 4, 'done')!.logEndOffset >= names.length)
    expect((await valuesOf(stage, 'done')).map(String).sort()).toEqual(names)
  })

  it('the broker that gives the cuts takes no connections -> another one gives them', async () => {
    const stage = await startRegions()
    await createJsonTopic(stage, 't', { partitions: 3 })
    await untilPoint(stage)
    for (const id of [2, 3, 4]) {
      stage.network.setLink(`node-${id}`, 'node-1', { refuseDials: true })
      stage.network.breakChannels(`node-${id}`, 'node-1')
    }
    await untilPoint(stage, 4, 10_000)
    expect(standbyReport(stage)!.obstacle).toBeNull()
  })

  it('a cut waits for markers on a disk that hangs -> the next cut follows as soon as that replica is out', async () => {
    const stage = await startRegions()
    const topic = await createJsonTopic(stage, 't')
    const follower = stage.node(stage.voterIds.findLast((id) => id !== leaderOf(stage, 't'))!)
    const committed = stage.client.transaction((tx) => topic.send('x', { tx }))
    const log = logOn(stage, leaderOf(stage, 't'), 't')!
    // The second record is the marker.
    await stage.until(() => log.logEndOffset === 2)
    follower.disk.extraDelayMs = (kind) => (kind === 'sync' ? 3_600_000 : 0)
    await untilPoint(stage, 4, 5_000)
    expect(stage.events).toContain('node-sidelined')
    await stage.done(committed)
  })

  it('a broker stops in the pause after a slow cut -> the pause ends', async () => {
    const stage = await startRegions({ settings: { 'controlled.shutdown.timeout.ms': 500 } })
    const topic = await createJsonTopic(stage, 't')
    const committed = stage.client.transaction((tx) => topic.send('x', { tx }))
    await stage.until(() => logOn(stage, leaderOf(stage, 't'), 't')!.logEndOffset === 2)
    const nodes = stage.voterIds.map((id) => stage.node(id))
    for (const { disk } of nodes) disk.extraDelayMs = (kind) => (kind === 'sync' ? 2_200 : 0)
    await stage.pass(2_200)
    for (const { disk } of nodes) disk.extraDelayMs = () => 0
    await stage.done(committed)
    await stage.pass(2_000)
    expect(standbyReport(stage)!.pointAgeMs).toBeGreaterThan(4_000)
    // It must not learn that it has left the ISRs, which would end the pause too.
    setStandbyBlocked(stage, true, [1])
    for (const id of [2, 3]) setStandbyLink(stage, id, { blocked: true }, 1)
    nodes[0]!.stop()
    await stage.until(() => nodes[0]!.currentIncarnation === null, 5_000)
  })
})
