import { describe, expect, it, vi } from 'vitest'
import { acceptLoss } from '../../../src/cli/partition.ts'
import { capture } from '../../cli/capture.ts'
import { start, TARGET } from './record-loss.ts'

describe('a corrupt record that no replica has', () => {
  it.each(['delete', 'compact'])(
    'policy %s -> health fails; after the loss is accepted, the index works, also after a power loss',
    async (policy) => {
      const { stage, run, admin, topic, send, damage, get, read } = await start([1], {
        'cleanup.policy': policy,
      })
      await send('a1', 'a2', 'b1', 'c1', 'd1')
      await damage([1, 3])
      const { status, problems } = await run(admin.cluster.health())
      expect([status, problems[0]]).toMatchObject([
        'unavailable',
        { code: 'key-index-stalled', command: expect.stringContaining('partition accept-loss t/0') },
      ])
      const plan = await run(admin.planRecordLoss(TARGET))
      expect(plan.ranges).toEqual([
        { startOffset: 1, endOffset: 2 },
        { startOffset: 3, endOffset: 4 },
      ])
      for (let i = 0; i < 2; i++) await run(admin.acceptRecordLoss(plan))
      await run(topic.append('c', ['c2'], { ifVersion: null }))
      for (let i = 0; i < 2; i++) {
        expect([await get('a'), await get('c'), await read()]).toEqual(['a1', 'c2', ['a1', 'b1', 'd1', 'c2']])
        expect((await run(admin.cluster.health())).problems).toEqual([])
        stage.node(1).losePower()
        stage.node(1).start()
        await stage.untilAllReady()
      }
    },
  )

  it('the command -> lists the offsets, and accepts only those', async () => {
    const { run, admin, send, damage, get } = await start()
    await send('a1', 'a2', 'b1')
    await damage([1])
    const command = (options = {}) => run(capture((terminal) => acceptLoss(admin, TARGET, options, terminal)))
    await expect(command({ offsets: '0-1' })).rejects.toThrow(/are 1-1/)
    expect(await command()).toEqual({
      code: 1,
      text: expect.stringMatching(/up to 1 record\.\nTheir keys .*\n.*--offsets 1-1\n$/),
    })
    expect(await command({ offsets: '1-1' })).toMatchObject({ code: 0 })
    expect(await command()).toEqual({ code: 0, text: expect.stringContaining('no corrupt records') })
    expect(await get('a')).toBe('a1')
  })

  it('a follower has it, and has yet to deliver it -> refused, and repaired', async () => {
    const { stage, log, send, damage, accept, get } = await start([2, 3])
    await send('a1', 'a2', 'b1')
    await damage([1])
    const follower = stage.node(5 - log.image.leader!)
    const { health } = log.replicaOn(follower)!.log
    const { path, position } = health.corruptRanges[0]!
    const repair = vi.spyOn(log.replicaOn(log.leaders[0]!)!.log.repair, 'repair').mockResolvedValue(false)
    follower.disk.fileSystem.flip(path, position + 66, 1)
    await stage.done(health.verifySegment(log.replicaOn(follower)!.log.context.segments.first))
    await expect(accept()).rejects.toThrow(/has records at offsets 1 to 1/)
    repair.mockRestore()
    await stage.pass(35_000)
    expect(await get('a')).toBe('a2')
  })

  it('two replicas -> refused while one is down; accepted once both report the damage', async () => {
    const { stage, log, send, damage, accept, get } = await start([2, 3])
    await send('a1', 'a2', 'b1')
    await damage([1])
    const follower = stage.node(5 - log.image.leader!)
    follower.kill()
    await expect(accept()).rejects.toThrow(/replica on broker \d may have the records/)
    follower.start()
    await stage.untilAllReady()
    await accept()
    await stage.until(() => log.replicaOn(follower)!.log.health.corruptRanges.length === 0, 60_000)
    expect(await get('a')).toBe('a1')
  })

  it.each([
    ['an aborted record', 1, ['c1', 'd1', 'f1']],
    ['an abort marker', 2, null],
    ['a committed record', 4, ['c1', 'f1']],
    ['a commit marker before an abort', 5, null],
  ])('%s -> no other record changes its outcome', async (_, offset, expected) => {
    const { run, client, stage, send, damage, accept, read } = await start()
    for (const values of [['a1', 'b1'], ['c1', 'd1'], ['e1']]) {
      const ended = client.transaction(async (tx) => {
        for (const value of values) await tx.send({ topic: 't', key: value[0]!, value })
        if (values[0] !== 'c1') throw new Error('abort')
      })
      await run(ended.catch(() => {}))
      await stage.pass(500)
    }
    await send('f1')
    await damage([offset])
    if (expected === null) return await expect(accept()).rejects.toThrow(/marker of the transaction/)
    await accept()
    expect(await read()).toEqual(expected)
  })
})
