import { describe, expect, it } from 'vitest'
import { EAGER_CLEANUP, large, Regions, SMALL_SEGMENTS } from './regions.ts'

describe('the point of a standby', () => {
  it('SBY-06: jobs are finished and deleted after it -> they run again', async () => {
    const regions = await Regions.start({ settings: EAGER_CLEANUP })
    const configs = { ...SMALL_SEGMENTS, 'retention.ms': '1', 'retention.wait.for.queues': 'true' }
    const [jobs, done] = [await regions.topic('jobs', { configs }), await regions.topic('done')]
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g']
    for (const name of names) await regions.done(jobs.send(large(name)))
    await regions.freezePoint()
    jobs.work('workers', ({ value }) => done.send((value as string).trim()))
    await regions.stage.until(() => regions.logOn(1, 'jobs')!.logStartOffset === names.length, 20_000)
    await regions.stage.pass(1_000)

    await regions.failOver()
    await regions.stage.until(() => regions.logOn(4, 'done')!.logEndOffset >= names.length)
    expect((await regions.values('done')).map(String).sort()).toEqual(names)
  })

  it('the broker that gives the cuts takes no connections -> another one gives them', async () => {
    const regions = await Regions.start()
    await regions.topic('t', { partitions: 3 })
    await regions.untilPoint()
    for (const id of [2, 3, 4]) {
      regions.stage.network.setLink(`node-${id}`, 'node-1', { refuseDials: true })
      regions.stage.network.breakChannels(`node-${id}`, 'node-1')
    }
    await regions.untilPoint(4, 10_000)
    expect(regions.report()!.obstacle).toBeNull()
  })

  it('a cut waits for markers on a disk that hangs -> the next cut follows as soon as that replica is out', async () => {
    const regions = await Regions.start()
    const topic = await regions.topic('t')
    const follower = regions.stage.node(regions.ordinaryIds.findLast((id) => id !== regions.leaderOf('t'))!)
    const committed = regions.client.transaction((tx) => topic.send('x', { tx }))
    const log = regions.logOn(regions.leaderOf('t'), 't')!
    // The second record is the marker.
    await regions.stage.until(() => log.logEndOffset === 2)
    follower.disk.extraDelayMs = (kind) => (kind === 'sync' ? 3_600_000 : 0)
    await regions.untilPoint(4, 5_000)
    expect(regions.stage.events).toContain('node-sidelined')
    await regions.done(committed)
  })

  it('a broker stops in the pause after a slow cut -> the pause ends', async () => {
    const regions = await Regions.start({ settings: { 'controlled.shutdown.timeout.ms': 500 } })
    const topic = await regions.topic('t')
    const committed = regions.client.transaction((tx) => topic.send('x', { tx }))
    await regions.stage.until(() => regions.logOn(regions.leaderOf('t'), 't')!.logEndOffset === 2)
    const nodes = regions.ordinaryIds.map((id) => regions.stage.node(id))
    for (const { disk } of nodes) disk.extraDelayMs = (kind) => (kind === 'sync' ? 2_200 : 0)
    await regions.stage.pass(2_200)
    for (const { disk } of nodes) disk.extraDelayMs = () => 0
    await regions.done(committed)
    await regions.stage.pass(2_000)
    expect(regions.report()!.pointAgeMs).toBeGreaterThan(4_000)
    // It must not learn that it has left the ISRs, which would end the pause too.
    regions.setBlocked(true, [1])
    for (const id of [2, 3]) regions.setLink(id, { blocked: true }, 1)
    nodes[0]!.stop()
    await regions.stage.until(() => nodes[0]!.currentIncarnation === null, 5_000)
  })
})
