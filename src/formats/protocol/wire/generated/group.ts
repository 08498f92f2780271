// Generated from the schemas by `npm run codecs`. Do not edit.
import type { Infer } from '../../../../base/schema.ts'
import { commitPositions, groupHeartbeat } from '../../groups.ts'
import type { BodyCodec, MsgpackReader, MsgpackWriter } from '../body-codec.ts'
import { PATTERN_1 } from './patterns.ts'
import { PATTERN_0 } from './patterns.ts'

const NAMES_1 = ["uniform","range"] as const
export const GROUP_CODECS: readonly BodyCodec[] = [
  { schema: commitPositions.request, write: writeCommitPositionsRequest, read: readCommitPositionsRequest },
  { schema: commitPositions.response, write: writeCommitPositionsResponse, read: readCommitPositionsResponse },
  { schema: groupHeartbeat.request, write: writeGroupHeartbeatRequest, read: readGroupHeartbeatRequest },
  { schema: groupHeartbeat.response, write: writeGroupHeartbeatResponse, read: readGroupHeartbeatResponse },
]

type CommitPositionsRequestMember = NonNullable<CommitPositionsRequest['member']>
function writeCommitPositionsRequestMember(writer: MsgpackWriter, value: CommitPositionsRequestMember): void {
  writer.arrayLength(2)
  writer.text(value.memberId)
  writer.integer(value.memberEpoch)
}
function readCommitPositionsRequestMember(reader: MsgpackReader): CommitPositionsRequestMember {
  const length = reader.arrayLength(2, Infinity)
  const value: CommitPositionsRequestMember = {
    memberId: reader.text(249, PATTERN_1),
    memberEpoch: reader.integer(0, 2147483647),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type CommitPositionsRequestPositionsItem = NonNullable<CommitPositionsRequestPositions[number]>
function writeCommitPositionsRequestPositionsItem(writer: MsgpackWriter, value: CommitPositionsRequestPositionsItem): void {
  let length = 5
  if (value.metadata !== undefined) length = 6
  writer.arrayLength(length)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.offset)
  writer.integer(value.leaderEpoch)
  writer.boolean(value.rewind)
  if (length === 5) return
  if (value.metadata === undefined) writer.nil()
  else writer.text(value.metadata)
}
function readCommitPositionsRequestPositionsItem(reader: MsgpackReader): CommitPositionsRequestPositionsItem {
  const length = reader.arrayLength(5, Infinity)
  const value: CommitPositionsRequestPositionsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    offset: reader.integer(0, 9007199254740991),
    leaderEpoch: reader.integer(-1, 2147483647),
    rewind: reader.boolean(),
    metadata: length <= 5 ? undefined : reader.takeNil() ? undefined : reader.text(4096),
  }
  if (length > 6) reader.skip(length - 6)
  return value
}

type CommitPositionsRequestPositions = NonNullable<CommitPositionsRequest['positions']>
function writeCommitPositionsRequestPositions(writer: MsgpackWriter, value: CommitPositionsRequestPositions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as CommitPositionsRequestPositions[number]
    writeCommitPositionsRequestPositionsItem(writer, item)
  }
}
function readCommitPositionsRequestPositions(reader: MsgpackReader): CommitPositionsRequestPositions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: CommitPositionsRequestPositions[number][] = [readCommitPositionsRequestPositionsItem(reader)]
  while (items.length < length) items.push(readCommitPositionsRequestPositionsItem(reader))
  return items
}

type CommitPositionsRequestTransaction = NonNullable<CommitPositionsRequest['transaction']>
function writeCommitPositionsRequestTransaction(writer: MsgpackWriter, value: CommitPositionsRequestTransaction): void {
  writer.arrayLength(3)
  writer.text(value.transactionalId)
  writer.integer(value.producerId)
  writer.integer(value.producerEpoch)
}
function readCommitPositionsRequestTransaction(reader: MsgpackReader): CommitPositionsRequestTransaction {
  const length = reader.arrayLength(3, Infinity)
  const value: CommitPositionsRequestTransaction = {
    transactionalId: reader.text(512),
    producerId: reader.integer(0, 9007199254740991),
    producerEpoch: reader.integer(0, 32767),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type CommitPositionsRequest = Infer<typeof commitPositions.request>
function writeCommitPositionsRequest(writer: MsgpackWriter, value: CommitPositionsRequest): void {
  let length = 4
  if (value.transaction !== null) length = 5
  writer.arrayLength(length)
  writer.text(value.groupId)
  if (value.member === null) writer.nil()
  else writeCommitPositionsRequestMember(writer, value.member)
  writer.boolean(value.initial)
  writeCommitPositionsRequestPositions(writer, value.positions)
  if (length === 4) return
  if (value.transaction === null) writer.nil()
  else writeCommitPositionsRequestTransaction(writer, value.transaction)
}
function readCommitPositionsRequest(reader: MsgpackReader): CommitPositionsRequest {
  const length = reader.arrayLength(4, Infinity)
  const value: CommitPositionsRequest = {
    groupId: reader.text(249),
    member: reader.takeNil() ? null : readCommitPositionsRequestMember(reader),
    initial: reader.boolean(),
    positions: readCommitPositionsRequestPositions(reader),
    transaction: length <= 4 ? null : reader.takeNil() ? null : readCommitPositionsRequestTransaction(reader),
  }
  if (length > 5) reader.skip(length - 5)
  return value
}

type CommitPositionsResponsePositionsItemError = NonNullable<CommitPositionsResponsePositionsItem['error']>
function writeCommitPositionsResponsePositionsItemError(writer: MsgpackWriter, value: CommitPositionsResponsePositionsItemError): void {
  writer.arrayLength(2)
  writer.integer(value.code)
  writer.text(value.detail)
}
function readCommitPositionsResponsePositionsItemError(reader: MsgpackReader): CommitPositionsResponsePositionsItemError {
  const length = reader.arrayLength(2, Infinity)
  const value: CommitPositionsResponsePositionsItemError = {
    code: reader.integer(-1, 1000000),
    detail: reader.text(4096),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type CommitPositionsResponsePositionsItem = NonNullable<CommitPositionsResponsePositions[number]>
function writeCommitPositionsResponsePositionsItem(writer: MsgpackWriter, value: CommitPositionsResponsePositionsItem): void {
  writer.arrayLength(1)
  if (value.error === null) writer.nil()
  else writeCommitPositionsResponsePositionsItemError(writer, value.error)
}
function readCommitPositionsResponsePositionsItem(reader: MsgpackReader): CommitPositionsResponsePositionsItem {
  const length = reader.arrayLength(1, Infinity)
  const value: CommitPositionsResponsePositionsItem = {
    error: reader.takeNil() ? null : readCommitPositionsResponsePositionsItemError(reader),
  }
  if (length > 1) reader.skip(length - 1)
  return value
}

type CommitPositionsResponsePositions = NonNullable<CommitPositionsResponse['positions']>
function writeCommitPositionsResponsePositions(writer: MsgpackWriter, value: CommitPositionsResponsePositions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as CommitPositionsResponsePositions[number]
    writeCommitPositionsResponsePositionsItem(writer, item)
  }
}
function readCommitPositionsResponsePositions(reader: MsgpackReader): CommitPositionsResponsePositions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: CommitPositionsResponsePositions[number][] = [readCommitPositionsResponsePositionsItem(reader)]
  while (items.length < length) items.push(readCommitPositionsResponsePositionsItem(reader))
  return items
}

type CommitPositionsResponse = Infer<typeof commitPositions.response>
function writeCommitPositionsResponse(writer: MsgpackWriter, value: CommitPositionsResponse): void {
  writer.arrayLength(1)
  writeCommitPositionsResponsePositions(writer, value.positions)
}
function readCommitPositionsResponse(reader: MsgpackReader): CommitPositionsResponse {
  const length = reader.arrayLength(1, Infinity)
  const value: CommitPositionsResponse = {
    positions: readCommitPositionsResponsePositions(reader),
  }
  if (length > 1) reader.skip(length - 1)
  return value
}

type GroupHeartbeatRequestTopics = NonNullable<GroupHeartbeatRequest['topics']>
function writeGroupHeartbeatRequestTopics(writer: MsgpackWriter, value: GroupHeartbeatRequestTopics): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as GroupHeartbeatRequestTopics[number]
    writer.text(item)
  }
}
function readGroupHeartbeatRequestTopics(reader: MsgpackReader): GroupHeartbeatRequestTopics {
  const length = reader.arrayLength(0, 1000)
  if (length === 0) return []
  const items: GroupHeartbeatRequestTopics[number][] = [reader.text(249)]
  while (items.length < length) items.push(reader.text(249))
  return items
}

type GroupHeartbeatRequestOwnedItemPartitions = NonNullable<GroupHeartbeatRequestOwnedItem['partitions']>
function writeGroupHeartbeatRequestOwnedItemPartitions(writer: MsgpackWriter, value: GroupHeartbeatRequestOwnedItemPartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as GroupHeartbeatRequestOwnedItemPartitions[number]
    writer.integer(item)
  }
}
function readGroupHeartbeatRequestOwnedItemPartitions(reader: MsgpackReader): GroupHeartbeatRequestOwnedItemPartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: GroupHeartbeatRequestOwnedItemPartitions[number][] = [reader.integer(0, 2147483647)]
  while (items.length < length) items.push(reader.integer(0, 2147483647))
  return items
}

type GroupHeartbeatRequestOwnedItem = NonNullable<GroupHeartbeatRequestOwned[number]>
function writeGroupHeartbeatRequestOwnedItem(writer: MsgpackWriter, value: GroupHeartbeatRequestOwnedItem): void {
  writer.arrayLength(2)
  writer.text(value.topicId)
  writeGroupHeartbeatRequestOwnedItemPartitions(writer, value.partitions)
}
function readGroupHeartbeatRequestOwnedItem(reader: MsgpackReader): GroupHeartbeatRequestOwnedItem {
  const length = reader.arrayLength(2, Infinity)
  const value: GroupHeartbeatRequestOwnedItem = {
    topicId: reader.text(22, PATTERN_0),
    partitions: readGroupHeartbeatRequestOwnedItemPartitions(reader),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type GroupHeartbeatRequestOwned = NonNullable<GroupHeartbeatRequest['owned']>
function writeGroupHeartbeatRequestOwned(writer: MsgpackWriter, value: GroupHeartbeatRequestOwned): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as GroupHeartbeatRequestOwned[number]
    writeGroupHeartbeatRequestOwnedItem(writer, item)
  }
}
function readGroupHeartbeatRequestOwned(reader: MsgpackReader): GroupHeartbeatRequestOwned {
  const length = reader.arrayLength(0, 1000)
  if (length === 0) return []
  const items: GroupHeartbeatRequestOwned[number][] = [readGroupHeartbeatRequestOwnedItem(reader)]
  while (items.length < length) items.push(readGroupHeartbeatRequestOwnedItem(reader))
  return items
}

type GroupHeartbeatRequest = Infer<typeof groupHeartbeat.request>
function writeGroupHeartbeatRequest(writer: MsgpackWriter, value: GroupHeartbeatRequest): void {
  writer.arrayLength(10)
  writer.text(value.groupId)
  writer.text(value.memberId)
  writer.integer(value.memberEpoch)
  if (value.instanceId === null) writer.nil()
  else writer.text(value.instanceId)
  writer.text(value.clientId)
  if (value.rack === null) writer.nil()
  else writer.text(value.rack)
  writeGroupHeartbeatRequestTopics(writer, value.topics)
  if (value.assignor === null) writer.nil()
  else writer.integer(NAMES_1.indexOf(value.assignor))
  writer.integer(value.rebalanceTimeoutMs)
  writeGroupHeartbeatRequestOwned(writer, value.owned)
}
function readGroupHeartbeatRequest(reader: MsgpackReader): GroupHeartbeatRequest {
  const length = reader.arrayLength(10, Infinity)
  const value: GroupHeartbeatRequest = {
    groupId: reader.text(249),
    memberId: reader.text(249, PATTERN_1),
    memberEpoch: reader.integer(0, 2147483647),
    instanceId: reader.takeNil() ? null : reader.text(249, PATTERN_1),
    clientId: reader.text(249),
    rack: reader.takeNil() ? null : reader.text(249),
    topics: readGroupHeartbeatRequestTopics(reader),
    assignor: reader.takeNil() ? null : NAMES_1[reader.integer<number>(0, 1)]!,
    rebalanceTimeoutMs: reader.integer(1, 2147483647),
    owned: readGroupHeartbeatRequestOwned(reader),
  }
  if (length > 10) reader.skip(length - 10)
  return value
}

type GroupHeartbeatResponseAssignmentItemPartitions = NonNullable<GroupHeartbeatResponseAssignmentItem['partitions']>
function writeGroupHeartbeatResponseAssignmentItemPartitions(writer: MsgpackWriter, value: GroupHeartbeatResponseAssignmentItemPartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as GroupHeartbeatResponseAssignmentItemPartitions[number]
    writer.integer(item)
  }
}
function readGroupHeartbeatResponseAssignmentItemPartitions(reader: MsgpackReader): GroupHeartbeatResponseAssignmentItemPartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: GroupHeartbeatResponseAssignmentItemPartitions[number][] = [reader.integer(0, 2147483647)]
  while (items.length < length) items.push(reader.integer(0, 2147483647))
  return items
}

type GroupHeartbeatResponseAssignmentItem = NonNullable<GroupHeartbeatResponseAssignment[number]>
function writeGroupHeartbeatResponseAssignmentItem(writer: MsgpackWriter, value: GroupHeartbeatResponseAssignmentItem): void {
  writer.arrayLength(3)
  writer.text(value.topic)
  writer.text(value.topicId)
  writeGroupHeartbeatResponseAssignmentItemPartitions(writer, value.partitions)
}
function readGroupHeartbeatResponseAssignmentItem(reader: MsgpackReader): GroupHeartbeatResponseAssignmentItem {
  const length = reader.arrayLength(3, Infinity)
  const value: GroupHeartbeatResponseAssignmentItem = {
    topic: reader.text(249),
    topicId: reader.text(22, PATTERN_0),
    partitions: readGroupHeartbeatResponseAssignmentItemPartitions(reader),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type GroupHeartbeatResponseAssignment = NonNullable<GroupHeartbeatResponse['assignment']>
function writeGroupHeartbeatResponseAssignment(writer: MsgpackWriter, value: GroupHeartbeatResponseAssignment): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as GroupHeartbeatResponseAssignment[number]
    writeGroupHeartbeatResponseAssignmentItem(writer, item)
  }
}
function readGroupHeartbeatResponseAssignment(reader: MsgpackReader): GroupHeartbeatResponseAssignment {
  const length = reader.arrayLength(0, 1000)
  if (length === 0) return []
  const items: GroupHeartbeatResponseAssignment[number][] = [readGroupHeartbeatResponseAssignmentItem(reader)]
  while (items.length < length) items.push(readGroupHeartbeatResponseAssignmentItem(reader))
  return items
}

type GroupHeartbeatResponse = Infer<typeof groupHeartbeat.response>
function writeGroupHeartbeatResponse(writer: MsgpackWriter, value: GroupHeartbeatResponse): void {
  writer.arrayLength(5)
  writer.integer(value.memberEpoch)
  writer.integer(value.heartbeatIntervalMs)
  writer.integer(value.sessionTimeoutMs)
  writeGroupHeartbeatResponseAssignment(writer, value.assignment)
  writeGroupHeartbeatRequestTopics(writer, value.missingTopics)
}
function readGroupHeartbeatResponse(reader: MsgpackReader): GroupHeartbeatResponse {
  const length = reader.arrayLength(5, Infinity)
  const value: GroupHeartbeatResponse = {
    memberEpoch: reader.integer(0, 2147483647),
    heartbeatIntervalMs: reader.integer(1, 2147483647),
    sessionTimeoutMs: reader.integer(1, 2147483647),
    assignment: readGroupHeartbeatResponseAssignment(reader),
    missingTopics: readGroupHeartbeatRequestTopics(reader),
  }
  if (length > 5) reader.skip(length - 5)
  return value
}
