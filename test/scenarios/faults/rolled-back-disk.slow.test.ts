// A broker returns on a snapshot that was taken while it ran, so its broker epoch is the current one. Node 1 is the controller.
import { describe, expect, it, vi } from 'vitest'
import { dumpedTexts } from '../../io/storage/dumped-texts.ts'
import {
  ALL,
  ALONE,
  expectSaved,
  forkedCluster,
  OLD,
  reportedTail,
  stoppedCluster,
} from './rolled-back-disk.ts'

describe.each(['stop', 'kill'] as const)('a rolled-back disk after a %s of all replicas', (how) => {
  it('it leads before the others start -> they keep their records, and one takes over', async () => {
    const { topic, old, second, third, up, expectEverywhere } = await stoppedCluster(how)
    await up(old)
    expect(topic.image.leader).toBe(old.id)
    await up(third, second)
    await expectEverywhere(ALL)
  })

  it('it leads, and restarts cleanly twice -> the others still take over', async () => {
    const { old, second, third, up, down, expectEverywhere } = await stoppedCluster(how)
    await up(old)
    for (let i = 0; i < 2; i++) await down('stop', old).then(() => up(old))
    await up(third, second)
    await expectEverywhere(ALL)
    await down('stop', old).then(() => up(old))
    expect(old.server!.directory.hadUnconfirmedLogs).toBe(false)
  })

  it('it leads without a write -> an idle group keeps its committed offset', async () => {
    const { old, second, third, up, committedOffset } = await stoppedCluster(how)
    await up(old, third, second)
    expect(await committedOffset()).toBe(ALL.length)
  })

  it('it is the only eligible replica, and the others run -> it never leads', async () => {
    const { topic, old, second, third, up, expectEverywhere } = await stoppedCluster(how, ALONE)
    await up(third, second)
    const { leaderEpoch } = topic.image
    await up(old)
    expect(topic.image).toMatchObject({ leader: second.id, leaderEpoch: leaderEpoch + 1 })
    await expectEverywhere(ALL)
  })
})

describe('a rolled-back disk lacks records that no checkpoint shows as committed', () => {
  it('they cannot be saved, and the replica is reassigned -> its log is set aside', async () => {
    const { stage, admin, topic, old, second, up } = await stoppedCluster('kill', ALONE)
    await up(old)
    await topic.send(['fork'])
    second.start()
    const { fileSystem } = second.disk
    const open = fileSystem.open.bind(fileSystem)
    const full = Object.assign(new Error('full'), { code: 'ENOSPC' })
    vi.spyOn(fileSystem, 'open').mockImplementation((path, mode) =>
      path.endsWith('.tail.tmp') ? Promise.reject(full) : open(path, mode),
    )
    await stage.until(() => stage.events.includes('truncation-failed'))
    await stage.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [old.id] }]))
    await stage.until(() => stage.events.includes('log-set-aside'))
    const [path] = second.server!.directory.topicDirectories.setAsidePaths
    expect(await dumpedTexts(fileSystem.snapshot(), `${path}/${'0'.repeat(20)}.log`)).toEqual(ALL)
  })

  it.each(['file', 'topic'])(
    'its follower takes over -> they are saved until the %s is deleted',
    async (what) => {
      const scene = await stoppedCluster('kill')
      const { stage, admin, topic, old, second, third, up, down } = scene
      scene.rollBackThird()
      await up(old, third)
      await down('stop', old)
      expect(topic.image.leader).toBe(third.id)
      second.settings = { ...second.settings, 'replica.high.watermark.checkpoint.interval.ms': 1_000 }
      const path = await expectSaved(scene)
      await stage.done<unknown>(
        what === 'file' ? second.disk.fileSystem.remove(path) : admin.deleteTopic('t'),
      )
      await stage.pass(2_000)
      expect(await reportedTail(scene)).toBeUndefined()
      expect(second.disk.fileSystem.peek(path)).toBeNull()
    },
  )
})

describe('a rolled-back disk', () => {
  it('has caught up, and the replicas restart cleanly -> an uncommitted tail is not saved', async () => {
    const { topic, old, second, third, up, down, problems, expectEverywhere } = await stoppedCluster('kill')
    await up(old, second, third)
    await down('stop', third, old)
    await topic.send(['uncommitted'], { acks: 1 })
    expect(topic.replicaOn(second)!.log.logEndOffset).toBe(ALL.length + 1)
    await down('stop', second)
    await up(old, second, third)
    await expectEverywhere(ALL)
    expect(await problems()).toEqual([])
  })

  it('of a topic without fsync -> is not eligible', async () => {
    const { topic, old, second, third, up, expectEverywhere } = await stoppedCluster('stop', {
      'flush.messages': '1000',
    })
    await up(old, third)
    expect(topic.image.leader).toBeNull()
    await up(second)
    await expectEverywhere(ALL)
  })

  it('has committed other records -> an idle group is rewound to them', async () => {
    const { stage, committedOffset } = await forkedCluster()
    await stage.pass(1_000)
    expect(await committedOffset()).toBe(OLD.length)
  })

  it('wins an unclean election -> a replica that was down through it and later elections follows', async () => {
    const { stage, topic, old, second, third, up, down, elect, expectEverywhere } = await forkedCluster()
    await up(second)
    await elect(old)
    for (const node of [old, second]) {
      await down('kill', node)
      await up(node)
    }
    const { leaderEpoch } = topic.image
    await up(third)
    await expectEverywhere([...OLD, 'fork'])
    expect(topic.image.leaderEpoch).toBe(leaderEpoch)
    expect(stage.events.filter((event) => event === 'log-conflict')).toHaveLength(1)
  })

  it('wins an unclean election -> after a crash, the old checkpoint does not commit the new records', async () => {
    const { topic, old, second, up, down, elect } = await forkedCluster()
    await up(second)
    await elect(old)
    await down('kill', second, old)
    await up(second)
    expect(topic.replicaOn(second)).toMatchObject({ highWatermark: 2, log: { logEndOffset: 3 } })
  })

  it('goes on leading, because no conflict is reported -> a reassignment sets the conflicting log aside', async () => {
    const { stage, admin, old, second, up } = await forkedCluster()
    second.start()
    await stage.until(() => Boolean(second.server?.broker))
    Object.defineProperty(second.server!.broker!.registry.conflicts, 'reports', { value: [] })
    await up(second)
    await stage.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [old.id] }]))
    await stage.until(() => stage.events.includes('log-set-aside'))
    const { notices } = await stage.done(admin.cluster.health())
    const kept = notices.find(({ code }) => code === 'unused-logs-kept')
    const path = kept!.message.split(': ').at(-1)
    const segment = second.disk.fileSystem.peek(`${path}/${'0'.repeat(20)}.log`)!
    expect(new TextDecoder().decode(segment)).toContain(ALL.at(-1))
  })

  it('is the target of a reassignment during the conflict -> the other log stays', async () => {
    const { stage, admin, old, second, third, up, ends } = await forkedCluster()
    await up(second, third)
    await stage.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [old.id] }]))
    await stage.pass(15_000)
    expect(ends()).toEqual([3, 6, 6])
  })
})
