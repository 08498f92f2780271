import { expect, it } from 'vitest'
import { consumerGroupDescribeApi } from '../../../src/formats/kafka-wire/apis/consumer-groups.ts'
import { offsetDeleteApi, offsetFetchApi } from '../../../src/formats/kafka-wire/apis/group-offsets.ts'
import { deleteGroupsApi, describeGroupsApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import { groupId } from '../../broker/groups/wired-group.ts'
import { connectDuringCreation } from './first-group.ts'
import type { KafkaGroup } from './kafka-group.ts'

const GROUP_ID_NOT_FOUND = 69

it.each<[string, (kafka: KafkaGroup) => Promise<unknown>, object]>([
  [
    'OffsetFetch 9',
    (kafka) => kafka.ask(offsetFetchApi, { groups: [{ groupId }] }, 9),
    { groups: [{ errorCode: 0 }] },
  ],
  ['OffsetDelete', (kafka) => kafka.ask(offsetDeleteApi, { groupId }), { errorCode: GROUP_ID_NOT_FOUND }],
  [
    'DescribeGroups',
    (kafka) => kafka.ask(describeGroupsApi, { groups: [groupId] }, 5),
    { groups: [{ errorCode: 0, groupState: 'Dead' }] },
  ],
  [
    'ConsumerGroupDescribe',
    (kafka) => kafka.ask(consumerGroupDescribeApi, { groupIds: [groupId] }),
    { groups: [{ errorCode: GROUP_ID_NOT_FOUND }] },
  ],
  [
    'DeleteGroups',
    (kafka) => kafka.ask(deleteGroupsApi, { groupsNames: [groupId] }),
    { results: [{ errorCode: GROUP_ID_NOT_FOUND }] },
  ],
])(
  '%s: the coordinator has no log yet -> it waits for the log, and serves the request',
  async (_, send, response) => {
    const { coordinator } = await connectDuringCreation(1)
    expect(await send(coordinator)).toMatchObject(response)
  },
)
