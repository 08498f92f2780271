import { describe, expect, it } from 'vitest'
import { imageOn, startRecoverable } from './operator.ts'
import { conflicts, createTopics } from './rolled-back-voter.ts'

describe('a voter on a rolled-back disk', () => {
  it.each(['runs', 'restarts'])(
    'the sole controller forgets a move, and the broker %s -> it keeps the log',
    async (broker) => {
      const stage = await startRecoverable({ voters: 1, nodes: 2 })
      const { admin } = stage.newClient()
      const moveTo = async (id: number): Promise<void> => {
        await stage.done(admin.reassignPartitions([{ topic: 'kept-0', partition: 0, replicas: [id] }]))
        await stage.pass(3_000)
      }
      await createTopics(stage, 'kept')
      await moveTo(1)
      const rollBack = stage.node(1).disk.snapshot()
      await moveTo(2)
      stage.kill(1)
      if (broker === 'restarts') stage.kill(2)
      rollBack()
      for (const id of [1, 2]) stage.node(id).start()
      await stage.pass(15_000)
      expect(stage.node(2).server!.directory.partitions()).toHaveLength(1)
      expect(imageOn(stage, 1).brokers.get(2)!.fenced).toBe(true)
      expect([await conflicts(stage), stage.failures]).toEqual([[expect.stringMatching('^Node 2 ')], []])
    },
  )

  it('RAFT-06: it elects a leader that lacks committed entries -> the third keeps its log, and does not follow', async () => {
    const stage = await startRecoverable()
    const old = stage.node(1).server!.controller!.controllerId!
    const [lagging, intact] = [(old % 3) + 1, ((old + 1) % 3) + 1]
    const rollBack = stage.node(old).disk.snapshot()
    stage.kill(lagging)
    await createTopics(stage, 'kept')
    stage.kill(old, intact)
    rollBack()
    await stage.start(lagging, old)
    stage.node(intact).start()
    await stage.pass(2_000)
    expect(stage.node(intact).server!.controller!.controllerId).toBeNull()
    expect([...imageOn(stage, intact).topicIds.keys()]).toEqual(['kept-0'])
    expect([await conflicts(stage), stage.failures]).toEqual([
      [expect.stringMatching(`^Node ${intact} `)],
      [],
    ])
  })
})
