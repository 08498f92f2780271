// The broker with a partition's only replica is gone for good, and a standby has the records.

import { expect, it } from 'vitest'
import { json } from '../../../src/client/browser.ts'
import { leaderOf, startRegions, untilPoint, valuesOf } from './regions.ts'

const STANDBY = 4

it.each([false, true])(
  'a drain, a promotion and an unclean election (a move has begun: %s) -> the dead broker can be unregistered',
  async (hasMove) => {
    const stage = await startRegions({ ordinary: 3 })
    const { client } = stage
    const { admin } = client
    await stage.done(admin.createTopic({ name: 't', replicationFactor: 1 }))
    await stage.done(client.topic('t', { value: json() }).send('a'))
    await untilPoint(stage)
    const broker = leaderOf(stage, 't')!
    stage.kill(broker)
    await stage.until(() => leaderOf(stage, 't') === null)
    await stage.pass(3_000)
    if (hasMove) {
      await stage.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [1 + (broker % 3)] }]))
      expect(await stage.done(admin.listReassignments())).toMatchObject([
        { obstacle: expect.stringContaining('has no leader') },
      ])
    }
    const drain = () => stage.done(admin.brokers.drain({ broker }))
    expect(await drain()).toMatchObject({
      ...{ moves: [], underWay: 0 },
      stuck: [
        { reason: expect.stringMatching(/no leader.*vltava partition elect t --partition 0 --unclean/) },
      ],
    })

    await stage.done(admin.standbys.promote({ nodeId: STANDBY }))
    await stage.pass(1_000)
    const [elected] = await stage.done(
      admin.electLeaders({ topic: 't', election: { kind: 'unclean', replica: STANDBY } }),
    )
    expect(elected!.error).toBeNull()
    await stage.pass(1_000)
    expect((await drain()).stuck).toEqual([])
    await stage.pass(5_000)
    await stage.done(admin.brokers.unregister({ broker }))
    expect(await stage.done(admin.listReassignments())).toEqual([])
    expect(await valuesOf(stage, 't')).toEqual(['a'])
  },
)
