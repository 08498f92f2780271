import { describe, expect, it } from 'vitest'
import { commitPositions, fetchPositions } from '../../../src/formats/protocol/groups.ts'
import { expectRefusal, groupId, WiredGroup } from './wired-group.ts'

describe('failover', () => {
  it('TXN-15: the coordinator loses power -> positions, epochs and partitions stay; a member that stays away goes', async () => {
    const group = await new WiredGroup({ 'group.consumer.failover.grace.ms': 2_000 }).start()
    for (const memberId of ['a', 'b', 'a', 'a', 'b']) await group.beat(memberId)
    await group.commit('a', 4)
    group.coordinator.losePower()
    await group.follow()
    expect(await group.offsets()).toEqual([4])
    expect([await group.commit('a', 5), await group.commit('b', 6)]).toEqual([null, 'STALE_MEMBER_EPOCH'])
    expect(await group.beat('a')).toEqual([0])
    await group.stage.pass(2_000)
    expect(await group.beat('a')).toEqual([0, 1])
  })

  it('TXN-15: a coordinator that is cut off -> acknowledges and shows no commit, and sends its members away later', async () => {
    const group = await new WiredGroup().start()
    const { stage, wire, coordinator, others } = group
    await group.beat('a')
    await group.commit('a', 4)
    for (const { name } of others) {
      stage.network.blockOneWay(name, coordinator.name)
      stage.network.blockOneWay(coordinator.name, name)
    }
    const requests = [
      wire.send(commitPositions, group.commitOf('a', 9)),
      wire.send(fetchPositions, { groupId, topics: null, requireStable: false }),
    ]
    await stage.done(
      Promise.all(
        requests.map((request) => expectRefusal(request, 'COORDINATOR_NOT_AVAILABLE', 'waiting for broker')),
      ),
    )
    const { registry } = coordinator.server!.broker!
    await stage.until(() => [...registry.hostedPartitions].some(({ isCutOff }) => isCutOff))
    await expectRefusal(group.offsets(), 'NOT_COORDINATOR', 'reaches no active controller')
    await stage.until(() => group.coordinator !== coordinator)
    await stage.pass(300)
    stage.network.heal()
    await stage.until(() => wire.told.length > 0)
    await expectRefusal(group.commit('a', 9), 'NOT_COORDINATOR')
    await group.follow()
    expect(await group.offsets()).toEqual([4])
  })
})
