import { describe, expect, it } from 'vitest'
import type { Stage } from '../../support/stage.ts'
import { imageOn, joinNode, recoverNode, replaceDisks, startRecoverable } from './operator.ts'
import { conflicts, createTopics } from './rolled-back-voter.ts'

const FREQUENT_SNAPSHOTS = { 'metadata.log.max.record.bytes.between.snapshots': 1_024 }

function leaderAndFollowers(stage: Stage): [number, number, number] {
  const leader = stage.node(1).server!.controller!.controllerId!
  return [leader, (leader % 3) + 1, ((leader + 1) % 3) + 1]
}

/** Leaves all voters stopped, and the topic kept-0 on `intact` alone. If the leader lags, the others use the next term twice. */
async function rollBackBesideLaggard(stage: Stage, lags: 'leader' | 'follower') {
  const [leader, follower, intact] = leaderAndFollowers(stage)
  const [lagging, old] = lags === 'leader' ? [leader, follower] : [follower, leader]
  const rollBack = stage.node(old).disk.snapshot()
  stage.kill(lagging)
  await stage.pass(3_000)
  await createTopics(stage, 'kept')
  stage.kill(old, intact)
  rollBack()
  return { lagging, old, intact }
}

describe('a voter on a rolled-back disk', () => {
  it.each([{}, FREQUENT_SNAPSHOTS])('under the same leader, with %j -> it catches up', async (settings) => {
    const stage = await startRecoverable({ settings })
    const [, old] = leaderAndFollowers(stage)
    const rollBack = stage.node(old).disk.snapshot()
    await createTopics(stage, 'kept', 15)
    stage.kill(old)
    rollBack()
    await stage.start(old)
    await stage.until(() => imageOn(stage, old).topicIds.has('kept-14'))
    expect([await conflicts(stage), stage.failures]).toEqual([[], []])
  })

  it.each([-5_000, 0, 300])(
    'the only complete log starts %i ms after the others -> it leads',
    async (delayMs) => {
      const stage = await startRecoverable()
      const { lagging, old, intact } = await rollBackBesideLaggard(stage, 'follower')
      for (const id of delayMs < 0 ? [intact] : [lagging, old]) stage.node(id).start()
      await stage.pass(Math.abs(delayMs))
      await stage.start(lagging, old, intact)
      await stage.until(() => [1, 2, 3].every((id) => imageOn(stage, id).topicIds.has('kept-0')))
      expect([await conflicts(stage), stage.failures]).toEqual([[], []])
    },
  )

  it.each([
    { lags: 'follower', settings: {}, remedy: 'recover' },
    { lags: 'leader', settings: {}, remedy: 'replace' },
    { lags: 'leader', settings: FREQUENT_SNAPSHOTS, remedy: 'recover' },
  ] as const)(
    'elects with a lagging $lags, $settings -> the third keeps its log until $remedy',
    async ({ lags, settings, remedy }) => {
      const stage = await startRecoverable({ settings })
      const { lagging, old, intact } = await rollBackBesideLaggard(stage, lags)
      await stage.start(lagging, old)
      await createTopics(stage, 'other', 15)
      for (let restarts = 0; restarts < 2; restarts++) {
        stage.kill(lagging, old)
        for (const id of [1, 2, 3]) stage.node(id).start()
        await stage.pass(6_000)
        expect([...imageOn(stage, intact).topicIds.keys()]).toEqual(['kept-0'])
        expect(stage.node(intact).server!.broker!.brokerEpoch).toBeNull()
        expect(await conflicts(stage)).toEqual([
          expect.stringMatching(`^Node ${intact} .*vltava cluster recover`),
        ])
        stage.kill(intact)
      }
      if (remedy === 'replace') await replaceDisks(stage, intact)
      else {
        stage.kill(lagging, old)
        const { recoveryId } = await recoverNode(stage, intact)
        for (const id of [lagging, old]) await joinNode(stage, id, recoveryId)
        await stage.start(1, 2, 3)
      }
      await stage.until(() =>
        [1, 2, 3].every((id) => stage.node(id).server!.controller!.ownVote.state === 'voter'),
      )
      expect(imageOn(stage, old).topicIds.has('kept-0')).toBe(remedy === 'recover')
      expect([await conflicts(stage), stage.failures]).toEqual([[], []])
    },
  )

  it('one voter of each history runs -> neither leads, and they say why', async () => {
    const stage = await startRecoverable()
    const { lagging, old, intact } = await rollBackBesideLaggard(stage, 'leader')
    await stage.start(lagging, old)
    stage.kill(lagging)
    await stage.pass(3_000)
    stage.node(intact).start()
    await stage.pass(6_000)
    expect([old, intact].map((id) => stage.node(id).server!.controller!.controllerId)).toEqual([null, null])
    expect(await conflicts(stage)).toEqual([expect.stringContaining('have each committed')])
  })

  it('the sole controller forgets only elections -> a running broker gets the records at their offsets', async () => {
    const stage = await startRecoverable({ voters: 1, nodes: 2, hasDedicatedControllers: true })
    const broker = stage.node(2).server!.broker!
    await stage.pass(3_000)
    const { metadataOffset } = broker.image
    const rollBack = stage.node(1).disk.snapshot()
    for (const elections of [1, 2]) {
      stage.kill(1)
      await stage.start(1)
      await stage.until(() => broker.image.metadataOffset === metadataOffset + elections)
    }
    stage.kill(1)
    rollBack()
    await stage.start(1)
    await createTopics(stage, 'kept', 2)
    expect([...broker.image.topicIds.keys()]).toEqual(['kept-0', 'kept-1'])
    expect([await conflicts(stage), stage.failures]).toEqual([[], []])
  })
})
