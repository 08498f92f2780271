// Generated from the schemas by `npm run codecs`. Do not edit.
import type { Infer } from '../../../../base/schema.ts'
import { append, getKeys } from '../../keys.ts'
import type { BodyCodec, MsgpackReader, MsgpackWriter } from '../body-codec.ts'
import { PATTERN_0 } from './patterns.ts'

const NAMES_1 = ["none","absent","version","end-offset"] as const
const NAMES_2 = ["stored","duplicate","conflict","lost","unwritten","refused","unknown"] as const
const NAMES_3 = ["met","behind","lost","unwritten"] as const
export const KEY_CODECS: readonly BodyCodec[] = [
  { schema: append.request, write: writeAppendRequest, read: readAppendRequest },
  { schema: append.response, write: writeAppendResponse, read: readAppendResponse },
  { schema: getKeys.request, write: writeGetKeysRequest, read: readGetKeysRequest },
  { schema: getKeys.response, write: writeGetKeysResponse, read: readGetKeysResponse },
]

type AppendRequestPartitionsItemItemsItemJobDelay = NonNullable<AppendRequestPartitionsItemItemsItemJob['delay']>
function writeAppendRequestPartitionsItemItemsItemJobDelay(writer: MsgpackWriter, value: AppendRequestPartitionsItemItemsItemJobDelay): void {
  writer.arrayLength(2)
  writer.integer(value.delayMs)
  if (value.dueMs === null) writer.nil()
  else writer.integer(value.dueMs)
}
function readAppendRequestPartitionsItemItemsItemJobDelay(reader: MsgpackReader): AppendRequestPartitionsItemItemsItemJobDelay {
  const length = reader.arrayLength(2, Infinity)
  const value: AppendRequestPartitionsItemItemsItemJobDelay = {
    delayMs: reader.integer(0, 31622400000),
    dueMs: reader.takeNil() ? null : reader.integer(0, 9007199254740991),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type AppendRequestPartitionsItemItemsItemJob = NonNullable<AppendRequestPartitionsItemItemsItem['job']>
function writeAppendRequestPartitionsItemItemsItemJob(writer: MsgpackWriter, value: AppendRequestPartitionsItemItemsItemJob): void {
  writer.arrayLength(3)
  writer.boolean(value.isUntilFinished)
  if (value.delay === null) writer.nil()
  else writeAppendRequestPartitionsItemItemsItemJobDelay(writer, value.delay)
  if (value.freeBelow === null) writer.nil()
  else writer.integer(value.freeBelow)
}
function readAppendRequestPartitionsItemItemsItemJob(reader: MsgpackReader): AppendRequestPartitionsItemItemsItemJob {
  const length = reader.arrayLength(3, Infinity)
  const value: AppendRequestPartitionsItemItemsItemJob = {
    isUntilFinished: reader.boolean(),
    delay: reader.takeNil() ? null : readAppendRequestPartitionsItemItemsItemJobDelay(reader),
    freeBelow: reader.takeNil() ? null : reader.integer(0, 9007199254740991),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type AppendRequestPartitionsItemItemsItem = NonNullable<AppendRequestPartitionsItemItems[number]>
function writeAppendRequestPartitionsItemItemsItem(writer: MsgpackWriter, value: AppendRequestPartitionsItemItemsItem): void {
  let length = 6
  if (value.job !== undefined) length = 7
  writer.arrayLength(length)
  if (value.key === null) writer.nil()
  else writer.bytes(value.key)
  writer.integer(value.batchBytes)
  writer.boolean(value.isIdGenerated)
  writer.integer(NAMES_1.indexOf(value.condition))
  writer.integer(value.expectedOffset)
  writer.integer(value.expectedEpoch)
  if (length === 6) return
  if (value.job === undefined) writer.nil()
  else writeAppendRequestPartitionsItemItemsItemJob(writer, value.job)
}
function readAppendRequestPartitionsItemItemsItem(reader: MsgpackReader): AppendRequestPartitionsItemItemsItem {
  const length = reader.arrayLength(6, Infinity)
  const value: AppendRequestPartitionsItemItemsItem = {
    key: reader.takeNil() ? null : reader.bytes(0, 4096),
    batchBytes: reader.integer(0, 8388608),
    isIdGenerated: reader.boolean(),
    condition: NAMES_1[reader.integer<number>(0, 3)]!,
    expectedOffset: reader.integer(0, 9007199254740991),
    expectedEpoch: reader.integer(-1, 2147483647),
    job: length <= 6 ? undefined : reader.takeNil() ? undefined : readAppendRequestPartitionsItemItemsItemJob(reader),
  }
  if (length > 7) reader.skip(length - 7)
  return value
}

type AppendRequestPartitionsItemItems = NonNullable<AppendRequestPartitionsItem['items']>
function writeAppendRequestPartitionsItemItems(writer: MsgpackWriter, value: AppendRequestPartitionsItemItems): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as AppendRequestPartitionsItemItems[number]
    writeAppendRequestPartitionsItemItemsItem(writer, item)
  }
}
function readAppendRequestPartitionsItemItems(reader: MsgpackReader): AppendRequestPartitionsItemItems {
  const length = reader.arrayLength(0, 1024)
  if (length === 0) return []
  const items: AppendRequestPartitionsItemItems[number][] = [readAppendRequestPartitionsItemItemsItem(reader)]
  while (items.length < length) items.push(readAppendRequestPartitionsItemItemsItem(reader))
  return items
}

type AppendRequestPartitionsItem = NonNullable<AppendRequestPartitions[number]>
function writeAppendRequestPartitionsItem(writer: MsgpackWriter, value: AppendRequestPartitionsItem): void {
  writer.arrayLength(4)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.currentLeaderEpoch)
  writeAppendRequestPartitionsItemItems(writer, value.items)
}
function readAppendRequestPartitionsItem(reader: MsgpackReader): AppendRequestPartitionsItem {
  const length = reader.arrayLength(4, Infinity)
  const value: AppendRequestPartitionsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    currentLeaderEpoch: reader.integer(-1, 2147483647),
    items: readAppendRequestPartitionsItemItems(reader),
  }
  if (length > 4) reader.skip(length - 4)
  return value
}

type AppendRequestPartitions = NonNullable<AppendRequest['partitions']>
function writeAppendRequestPartitions(writer: MsgpackWriter, value: AppendRequestPartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as AppendRequestPartitions[number]
    writeAppendRequestPartitionsItem(writer, item)
  }
}
function readAppendRequestPartitions(reader: MsgpackReader): AppendRequestPartitions {
  const length = reader.arrayLength(0, 1024)
  if (length === 0) return []
  const items: AppendRequestPartitions[number][] = [readAppendRequestPartitionsItem(reader)]
  while (items.length < length) items.push(readAppendRequestPartitionsItem(reader))
  return items
}

type AppendRequest = Infer<typeof append.request>
function writeAppendRequest(writer: MsgpackWriter, value: AppendRequest): void {
  writer.arrayLength(2)
  writer.integer(value.timeoutMs)
  writeAppendRequestPartitions(writer, value.partitions)
}
function readAppendRequest(reader: MsgpackReader): AppendRequest {
  const length = reader.arrayLength(2, Infinity)
  const value: AppendRequest = {
    timeoutMs: reader.integer(0, 300000),
    partitions: readAppendRequestPartitions(reader),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type AppendResponsePartitionsItemError = NonNullable<AppendResponsePartitionsItem['error']>
function writeAppendResponsePartitionsItemError(writer: MsgpackWriter, value: AppendResponsePartitionsItemError): void {
  writer.arrayLength(2)
  writer.integer(value.code)
  writer.text(value.detail)
}
function readAppendResponsePartitionsItemError(reader: MsgpackReader): AppendResponsePartitionsItemError {
  const length = reader.arrayLength(2, Infinity)
  const value: AppendResponsePartitionsItemError = {
    code: reader.integer(-1, 1000000),
    detail: reader.text(4096),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type AppendResponsePartitionsItemItemsItemIdleQueue = NonNullable<AppendResponsePartitionsItemItemsItem['idleQueue']>
function writeAppendResponsePartitionsItemItemsItemIdleQueue(writer: MsgpackWriter, value: AppendResponsePartitionsItemItemsItemIdleQueue): void {
  writer.arrayLength(1)
  if (value.groupId === null) writer.nil()
  else writer.text(value.groupId)
}
function readAppendResponsePartitionsItemItemsItemIdleQueue(reader: MsgpackReader): AppendResponsePartitionsItemItemsItemIdleQueue {
  const length = reader.arrayLength(1, Infinity)
  const value: AppendResponsePartitionsItemItemsItemIdleQueue = {
    groupId: reader.takeNil() ? null : reader.text(249),
  }
  if (length > 1) reader.skip(length - 1)
  return value
}

type AppendResponsePartitionsItemItemsItem = NonNullable<AppendResponsePartitionsItemItems[number]>
function writeAppendResponsePartitionsItemItemsItem(writer: MsgpackWriter, value: AppendResponsePartitionsItemItemsItem): void {
  let length = 7
  if (value.dueMs !== undefined) length = 8
  if (value.sendId !== undefined) length = 9
  if (value.idleQueue !== undefined) length = 10
  if (value.callNumber !== undefined) length = 11
  writer.arrayLength(length)
  if (value.error === null) writer.nil()
  else writeAppendResponsePartitionsItemError(writer, value.error)
  writer.integer(NAMES_2.indexOf(value.outcome))
  writer.integer(value.baseOffset)
  writer.integer(value.nextOffset)
  writer.integer(value.leaderEpoch)
  writer.integer(value.timestampMs)
  writer.boolean(value.isFinal)
  if (length === 7) return
  if (value.dueMs === undefined) writer.nil()
  else writer.integer(value.dueMs)
  if (length === 8) return
  if (value.sendId === undefined) writer.nil()
  else writer.bytes(value.sendId)
  if (length === 9) return
  if (value.idleQueue === undefined) writer.nil()
  else writeAppendResponsePartitionsItemItemsItemIdleQueue(writer, value.idleQueue)
  if (length === 10) return
  if (value.callNumber === undefined) writer.nil()
  else writer.integer(value.callNumber)
}
function readAppendResponsePartitionsItemItemsItem(reader: MsgpackReader): AppendResponsePartitionsItemItemsItem {
  const length = reader.arrayLength(7, Infinity)
  const value: AppendResponsePartitionsItemItemsItem = {
    error: reader.takeNil() ? null : readAppendResponsePartitionsItemError(reader),
    outcome: NAMES_2[reader.integer<number>(0, 6)]!,
    baseOffset: reader.integer(0, 9007199254740991),
    nextOffset: reader.integer(0, 9007199254740991),
    leaderEpoch: reader.integer(-1, 2147483647),
    timestampMs: reader.integer(-1, 9007199254740991),
    isFinal: reader.boolean(),
    dueMs: length <= 7 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 9007199254740991),
    sendId: length <= 8 ? undefined : reader.takeNil() ? undefined : reader.bytes(0, 64),
    idleQueue: length <= 9 ? undefined : reader.takeNil() ? undefined : readAppendResponsePartitionsItemItemsItemIdleQueue(reader),
    callNumber: length <= 10 ? undefined : reader.takeNil() ? undefined : reader.integer(-1, 2147483647),
  }
  if (length > 11) reader.skip(length - 11)
  return value
}

type AppendResponsePartitionsItemItems = NonNullable<AppendResponsePartitionsItem['items']>
function writeAppendResponsePartitionsItemItems(writer: MsgpackWriter, value: AppendResponsePartitionsItemItems): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as AppendResponsePartitionsItemItems[number]
    writeAppendResponsePartitionsItemItemsItem(writer, item)
  }
}
function readAppendResponsePartitionsItemItems(reader: MsgpackReader): AppendResponsePartitionsItemItems {
  const length = reader.arrayLength(0, 1024)
  if (length === 0) return []
  const items: AppendResponsePartitionsItemItems[number][] = [readAppendResponsePartitionsItemItemsItem(reader)]
  while (items.length < length) items.push(readAppendResponsePartitionsItemItemsItem(reader))
  return items
}

type AppendResponsePartitionsItem = NonNullable<AppendResponsePartitions[number]>
function writeAppendResponsePartitionsItem(writer: MsgpackWriter, value: AppendResponsePartitionsItem): void {
  writer.arrayLength(2)
  if (value.error === null) writer.nil()
  else writeAppendResponsePartitionsItemError(writer, value.error)
  writeAppendResponsePartitionsItemItems(writer, value.items)
}
function readAppendResponsePartitionsItem(reader: MsgpackReader): AppendResponsePartitionsItem {
  const length = reader.arrayLength(2, Infinity)
  const value: AppendResponsePartitionsItem = {
    error: reader.takeNil() ? null : readAppendResponsePartitionsItemError(reader),
    items: readAppendResponsePartitionsItemItems(reader),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type AppendResponsePartitions = NonNullable<AppendResponse['partitions']>
function writeAppendResponsePartitions(writer: MsgpackWriter, value: AppendResponsePartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as AppendResponsePartitions[number]
    writeAppendResponsePartitionsItem(writer, item)
  }
}
function readAppendResponsePartitions(reader: MsgpackReader): AppendResponsePartitions {
  const length = reader.arrayLength(0, 1024)
  if (length === 0) return []
  const items: AppendResponsePartitions[number][] = [readAppendResponsePartitionsItem(reader)]
  while (items.length < length) items.push(readAppendResponsePartitionsItem(reader))
  return items
}

type AppendResponse = Infer<typeof append.response>
function writeAppendResponse(writer: MsgpackWriter, value: AppendResponse): void {
  writer.arrayLength(1)
  writeAppendResponsePartitions(writer, value.partitions)
}
function readAppendResponse(reader: MsgpackReader): AppendResponse {
  const length = reader.arrayLength(1, Infinity)
  const value: AppendResponse = {
    partitions: readAppendResponsePartitions(reader),
  }
  if (length > 1) reader.skip(length - 1)
  return value
}

type GetKeysRequestPartitionsItemAfterItem = NonNullable<GetKeysRequestPartitionsItemAfter[number]>
function writeGetKeysRequestPartitionsItemAfterItem(writer: MsgpackWriter, value: GetKeysRequestPartitionsItemAfterItem): void {
  writer.arrayLength(2)
  writer.integer(value.offset)
  writer.integer(value.leaderEpoch)
}
function readGetKeysRequestPartitionsItemAfterItem(reader: MsgpackReader): GetKeysRequestPartitionsItemAfterItem {
  const length = reader.arrayLength(2, Infinity)
  const value: GetKeysRequestPartitionsItemAfterItem = {
    offset: reader.integer(0, 9007199254740991),
    leaderEpoch: reader.integer(-1, 2147483647),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type GetKeysRequestPartitionsItemAfter = NonNullable<GetKeysRequestPartitionsItem['after']>
function writeGetKeysRequestPartitionsItemAfter(writer: MsgpackWriter, value: GetKeysRequestPartitionsItemAfter): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as GetKeysRequestPartitionsItemAfter[number]
    writeGetKeysRequestPartitionsItemAfterItem(writer, item)
  }
}
function readGetKeysRequestPartitionsItemAfter(reader: MsgpackReader): GetKeysRequestPartitionsItemAfter {
  const length = reader.arrayLength(0, 8)
  if (length === 0) return []
  const items: GetKeysRequestPartitionsItemAfter[number][] = [readGetKeysRequestPartitionsItemAfterItem(reader)]
  while (items.length < length) items.push(readGetKeysRequestPartitionsItemAfterItem(reader))
  return items
}

type GetKeysRequestPartitionsItemKeys = NonNullable<GetKeysRequestPartitionsItem['keys']>
function writeGetKeysRequestPartitionsItemKeys(writer: MsgpackWriter, value: GetKeysRequestPartitionsItemKeys): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as GetKeysRequestPartitionsItemKeys[number]
    writer.bytes(item)
  }
}
function readGetKeysRequestPartitionsItemKeys(reader: MsgpackReader): GetKeysRequestPartitionsItemKeys {
  const length = reader.arrayLength(0, 1024)
  if (length === 0) return []
  const items: GetKeysRequestPartitionsItemKeys[number][] = [reader.bytes(0, 4096)]
  while (items.length < length) items.push(reader.bytes(0, 4096))
  return items
}

type GetKeysRequestPartitionsItem = NonNullable<GetKeysRequestPartitions[number]>
function writeGetKeysRequestPartitionsItem(writer: MsgpackWriter, value: GetKeysRequestPartitionsItem): void {
  writer.arrayLength(5)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.currentLeaderEpoch)
  writeGetKeysRequestPartitionsItemAfter(writer, value.after)
  writeGetKeysRequestPartitionsItemKeys(writer, value.keys)
}
function readGetKeysRequestPartitionsItem(reader: MsgpackReader): GetKeysRequestPartitionsItem {
  const length = reader.arrayLength(5, Infinity)
  const value: GetKeysRequestPartitionsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    currentLeaderEpoch: reader.integer(-1, 2147483647),
    after: readGetKeysRequestPartitionsItemAfter(reader),
    keys: readGetKeysRequestPartitionsItemKeys(reader),
  }
  if (length > 5) reader.skip(length - 5)
  return value
}

type GetKeysRequestPartitions = NonNullable<GetKeysRequest['partitions']>
function writeGetKeysRequestPartitions(writer: MsgpackWriter, value: GetKeysRequestPartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as GetKeysRequestPartitions[number]
    writeGetKeysRequestPartitionsItem(writer, item)
  }
}
function readGetKeysRequestPartitions(reader: MsgpackReader): GetKeysRequestPartitions {
  const length = reader.arrayLength(0, 1024)
  if (length === 0) return []
  const items: GetKeysRequestPartitions[number][] = [readGetKeysRequestPartitionsItem(reader)]
  while (items.length < length) items.push(readGetKeysRequestPartitionsItem(reader))
  return items
}

type GetKeysRequest = Infer<typeof getKeys.request>
function writeGetKeysRequest(writer: MsgpackWriter, value: GetKeysRequest): void {
  let length = 2
  if (value.linearizable !== undefined) length = 3
  writer.arrayLength(length)
  writer.integer(value.maxWaitMs)
  writeGetKeysRequestPartitions(writer, value.partitions)
  if (length === 2) return
  if (value.linearizable === undefined) writer.nil()
  else writer.boolean(value.linearizable)
}
function readGetKeysRequest(reader: MsgpackReader): GetKeysRequest {
  const length = reader.arrayLength(2, Infinity)
  const value: GetKeysRequest = {
    maxWaitMs: reader.integer(0, 300000),
    partitions: readGetKeysRequestPartitions(reader),
    linearizable: length <= 2 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type GetKeysResponsePartitionsItemVerdicts = NonNullable<GetKeysResponsePartitionsItem['verdicts']>
function writeGetKeysResponsePartitionsItemVerdicts(writer: MsgpackWriter, value: GetKeysResponsePartitionsItemVerdicts): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as GetKeysResponsePartitionsItemVerdicts[number]
    writer.integer(NAMES_3.indexOf(item))
  }
}
function readGetKeysResponsePartitionsItemVerdicts(reader: MsgpackReader): GetKeysResponsePartitionsItemVerdicts {
  const length = reader.arrayLength(0, 8)
  if (length === 0) return []
  const items: GetKeysResponsePartitionsItemVerdicts[number][] = [NAMES_3[reader.integer<number>(0, 3)]!]
  while (items.length < length) items.push(NAMES_3[reader.integer<number>(0, 3)]!)
  return items
}

type GetKeysResponsePartitionsItemKeysItem = NonNullable<GetKeysResponsePartitionsItemKeys[number]>
function writeGetKeysResponsePartitionsItemKeysItem(writer: MsgpackWriter, value: GetKeysResponsePartitionsItemKeysItem): void {
  writer.arrayLength(2)
  if (value.error === null) writer.nil()
  else writeAppendResponsePartitionsItemError(writer, value.error)
  writer.integer(value.batchBytes)
}
function readGetKeysResponsePartitionsItemKeysItem(reader: MsgpackReader): GetKeysResponsePartitionsItemKeysItem {
  const length = reader.arrayLength(2, Infinity)
  const value: GetKeysResponsePartitionsItemKeysItem = {
    error: reader.takeNil() ? null : readAppendResponsePartitionsItemError(reader),
    batchBytes: reader.integer(-1, 8388608),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type GetKeysResponsePartitionsItemKeys = NonNullable<GetKeysResponsePartitionsItem['keys']>
function writeGetKeysResponsePartitionsItemKeys(writer: MsgpackWriter, value: GetKeysResponsePartitionsItemKeys): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as GetKeysResponsePartitionsItemKeys[number]
    writeGetKeysResponsePartitionsItemKeysItem(writer, item)
  }
}
function readGetKeysResponsePartitionsItemKeys(reader: MsgpackReader): GetKeysResponsePartitionsItemKeys {
  const length = reader.arrayLength(0, 1024)
  if (length === 0) return []
  const items: GetKeysResponsePartitionsItemKeys[number][] = [readGetKeysResponsePartitionsItemKeysItem(reader)]
  while (items.length < length) items.push(readGetKeysResponsePartitionsItemKeysItem(reader))
  return items
}

type GetKeysResponsePartitionsItem = NonNullable<GetKeysResponsePartitions[number]>
function writeGetKeysResponsePartitionsItem(writer: MsgpackWriter, value: GetKeysResponsePartitionsItem): void {
  writer.arrayLength(4)
  if (value.error === null) writer.nil()
  else writeAppendResponsePartitionsItemError(writer, value.error)
  writeGetKeysResponsePartitionsItemVerdicts(writer, value.verdicts)
  writeGetKeysRequestPartitionsItemAfterItem(writer, value.committed)
  writeGetKeysResponsePartitionsItemKeys(writer, value.keys)
}
function readGetKeysResponsePartitionsItem(reader: MsgpackReader): GetKeysResponsePartitionsItem {
  const length = reader.arrayLength(4, Infinity)
  const value: GetKeysResponsePartitionsItem = {
    error: reader.takeNil() ? null : readAppendResponsePartitionsItemError(reader),
    verdicts: readGetKeysResponsePartitionsItemVerdicts(reader),
    committed: readGetKeysRequestPartitionsItemAfterItem(reader),
    keys: readGetKeysResponsePartitionsItemKeys(reader),
  }
  if (length > 4) reader.skip(length - 4)
  return value
}

type GetKeysResponsePartitions = NonNullable<GetKeysResponse['partitions']>
function writeGetKeysResponsePartitions(writer: MsgpackWriter, value: GetKeysResponsePartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as GetKeysResponsePartitions[number]
    writeGetKeysResponsePartitionsItem(writer, item)
  }
}
function readGetKeysResponsePartitions(reader: MsgpackReader): GetKeysResponsePartitions {
  const length = reader.arrayLength(0, 1024)
  if (length === 0) return []
  const items: GetKeysResponsePartitions[number][] = [readGetKeysResponsePartitionsItem(reader)]
  while (items.length < length) items.push(readGetKeysResponsePartitionsItem(reader))
  return items
}

type GetKeysResponse = Infer<typeof getKeys.response>
function writeGetKeysResponse(writer: MsgpackWriter, value: GetKeysResponse): void {
  let length = 1
  if (value.linearizable !== undefined) length = 2
  writer.arrayLength(length)
  writeGetKeysResponsePartitions(writer, value.partitions)
  if (length === 1) return
  if (value.linearizable === undefined) writer.nil()
  else writer.boolean(value.linearizable)
}
function readGetKeysResponse(reader: MsgpackReader): GetKeysResponse {
  const length = reader.arrayLength(1, Infinity)
  const value: GetKeysResponse = {
    partitions: readGetKeysResponsePartitions(reader),
    linearizable: length <= 1 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}
