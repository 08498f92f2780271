import { expect, it } from 'vitest'
import { AWAITED_OFFSETS_MAX } from '../../../src/broker/groups/offset-waiters.ts'
import { awaitOffsets } from '../../../src/formats/protocol/groups.ts'
import { groupId, Wire, WiredGroup } from './wired-group.ts'

it('await-offsets: the budget is used up -> further requests do not wait, until a connection closes', async () => {
  const group = await new WiredGroup({ 'offsets.topic.num.partitions': 1 }).start()
  const { stage, wire, orders } = group
  const offsets = Array.from({ length: 990 }, (_, partition) => ({ partition, offset: 5 }))
  const request = { groupId, topicId: orders.id, offsets, maxWaitMs: 10_000 }
  const other = await new Wire(stage).connect(group.coordinator)
  const held = Promise.allSettled(
    Array.from({ length: AWAITED_OFFSETS_MAX / 1_000 }, (_, i) =>
      other.send(awaitOffsets, { ...request, groupId: `other-${i}` }),
    ),
  )
  await stage.pass(500)
  expect(await stage.done(wire.send(awaitOffsets, request), 100)).toEqual({ positions: [] })

  other.connection.close()
  await Promise.all([held, stage.pass(100)])
  const waiting = wire.send(awaitOffsets, request)
  await group.commit(null, 4)
  await group.commit(null, 5)
  expect(await stage.done(waiting, 100)).toEqual({
    positions: [{ partition: 0, offset: 5, leaderEpoch: 0 }],
  })
})
