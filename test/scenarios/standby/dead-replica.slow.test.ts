// The broker with a partition's only replica is gone for good, and a standby has the records.
import { expect, it } from 'vitest'
import { json } from '../../../src/client/browser.ts'
import { Regions } from './regions.ts'

const STANDBY = 4

it.each([false, true])(
  'a drain, a promotion and an unclean election (a move has begun: %s) -> the dead broker can be unregistered',
  async (hasMove) => {
    const regions = await Regions.start({ ordinary: 3 })
    const { client, stage } = regions
    const { admin } = client
    await regions.done(admin.createTopic({ name: 't', replicationFactor: 1 }))
    await regions.done(client.topic('t', { value: json() }).send('a'))
    await regions.untilPoint()
    const broker = regions.leaderOf('t')!
    stage.kill(broker)
    await stage.until(() => regions.leaderOf('t') === null)
    await stage.pass(3_000)
    if (hasMove) {
      await regions.done(
        admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [1 + (broker % 3)] }]),
      )
      expect(await regions.done(admin.listReassignments())).toMatchObject([
        { obstacle: expect.stringContaining('has no leader') },
      ])
    }
    const drain = () => regions.done(admin.brokers.drain({ broker }))
    expect(await drain()).toMatchObject({
      ...{ moves: [], underWay: 0 },
      stuck: [
        { reason: expect.stringMatching(/no leader.*vltava partition elect t --partition 0 --unclean/) },
      ],
    })

    await regions.done(admin.standbys.promote({ nodeId: STANDBY }))
    await stage.pass(1_000)
    const [elected] = await regions.done(
      admin.electLeaders({ topic: 't', election: { kind: 'unclean', replica: STANDBY } }),
    )
    expect(elected!.error).toBeNull()
    await stage.pass(1_000)
    expect((await drain()).stuck).toEqual([])
    await stage.pass(5_000)
    await regions.done(admin.brokers.unregister({ broker }))
    expect(await regions.done(admin.listReassignments())).toEqual([])
    expect(await regions.values('t')).toEqual(['a'])
  },
)
