import { expect, it } from 'vitest'
import { offsetFetchApi } from '../../../src/formats/kafka-wire/apis/group-offsets.ts'
import { groupId } from '../../broker/groups/wired-group.ts'
import { connectDuringCreation } from './first-group.ts'

const COORDINATOR_LOAD_IN_PROGRESS = 14
const NOT_COORDINATOR = 16

it('OffsetFetch 7: the coordinator has no log yet -> it waits for the log, and serves the request', async () => {
  const { coordinator } = await connectDuringCreation(1)
  expect(await coordinator.ask(offsetFetchApi, { groupId }, 7)).toMatchObject({ errorCode: 0 })
})

it('OffsetFetch: the log outlasts the wait -> the coordinator reports that it is loading, and a follower that it is none', async () => {
  const { coordinator, follower } = await connectDuringCreation(10_000)
  const responses = [
    await follower.ask(offsetFetchApi, { groupId }, 7),
    await coordinator.ask(offsetFetchApi, { groupId }, 7),
  ]
  expect(responses).toMatchObject([
    { errorCode: NOT_COORDINATOR },
    { errorCode: COORDINATOR_LOAD_IN_PROGRESS },
  ])
})
