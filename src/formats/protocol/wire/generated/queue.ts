// Generated from the schemas by `npm run codecs`. Do not edit.
import type { Infer } from '../../../../base/schema.ts'
import { shareFetch, shareAcknowledge } from '../../queues.ts'
import type { BodyCodec, MsgpackReader, MsgpackWriter } from '../body-codec.ts'
import { PATTERN_1 } from './patterns.ts'
import { PATTERN_0 } from './patterns.ts'

const NAMES_1 = ["all","no-last-attempts","none","last-attempt"] as const
const NAMES_2 = ["gap","accept","release","reject","renew","return"] as const
export const QUEUE_CODECS: readonly BodyCodec[] = [
  { schema: shareFetch.request, write: writeShareFetchRequest, read: readShareFetchRequest },
  { schema: shareFetch.response, write: writeShareFetchResponse, read: readShareFetchResponse },
  { schema: shareAcknowledge.request, write: writeShareAcknowledgeRequest, read: readShareAcknowledgeRequest },
  { schema: shareAcknowledge.response, write: writeShareAcknowledgeResponse, read: readShareAcknowledgeResponse },
]

type ShareFetchRequestTopicsItemPartitions = NonNullable<ShareFetchRequestTopicsItem['partitions']>
function writeShareFetchRequestTopicsItemPartitions(writer: MsgpackWriter, value: ShareFetchRequestTopicsItemPartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ShareFetchRequestTopicsItemPartitions[number]
    writer.integer(item)
  }
}
function readShareFetchRequestTopicsItemPartitions(reader: MsgpackReader): ShareFetchRequestTopicsItemPartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: ShareFetchRequestTopicsItemPartitions[number][] = [reader.integer(0, 2147483647)]
  while (items.length < length) items.push(reader.integer(0, 2147483647))
  return items
}

type ShareFetchRequestTopicsItem = NonNullable<ShareFetchRequestTopics[number]>
function writeShareFetchRequestTopicsItem(writer: MsgpackWriter, value: ShareFetchRequestTopicsItem): void {
  writer.arrayLength(2)
  writer.text(value.topicId)
  writeShareFetchRequestTopicsItemPartitions(writer, value.partitions)
}
function readShareFetchRequestTopicsItem(reader: MsgpackReader): ShareFetchRequestTopicsItem {
  const length = reader.arrayLength(2, Infinity)
  const value: ShareFetchRequestTopicsItem = {
    topicId: reader.text(22, PATTERN_0),
    partitions: readShareFetchRequestTopicsItemPartitions(reader),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type ShareFetchRequestTopics = NonNullable<ShareFetchRequest['topics']>
function writeShareFetchRequestTopics(writer: MsgpackWriter, value: ShareFetchRequestTopics): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ShareFetchRequestTopics[number]
    writeShareFetchRequestTopicsItem(writer, item)
  }
}
function readShareFetchRequestTopics(reader: MsgpackReader): ShareFetchRequestTopics {
  const length = reader.arrayLength(0, 1000)
  if (length === 0) return []
  const items: ShareFetchRequestTopics[number][] = [readShareFetchRequestTopicsItem(reader)]
  while (items.length < length) items.push(readShareFetchRequestTopicsItem(reader))
  return items
}

type ShareFetchRequest = Infer<typeof shareFetch.request>
function writeShareFetchRequest(writer: MsgpackWriter, value: ShareFetchRequest): void {
  let length = 8
  if (value.priority !== undefined) length = 9
  if (value.windowRecords !== undefined) length = 10
  if (value.fetchesInFlight !== undefined) length = 11
  if (value.freeSlots !== undefined) length = 12
  if (value.skipsErasures !== undefined) length = 13
  writer.arrayLength(length)
  writer.text(value.groupId)
  writer.text(value.memberId)
  writeShareFetchRequestTopics(writer, value.topics)
  writer.integer(value.maxRecords)
  writer.integer(value.maxBytes)
  writer.integer(value.maxWaitMs)
  if (value.abandoned === undefined) writer.nil()
  else writer.integer(NAMES_1.indexOf(value.abandoned))
  writer.integer(value.extraWaitMs)
  if (length === 8) return
  if (value.priority === undefined) writer.nil()
  else writer.integer(value.priority)
  if (length === 9) return
  if (value.windowRecords === undefined) writer.nil()
  else writer.integer(value.windowRecords)
  if (length === 10) return
  if (value.fetchesInFlight === undefined) writer.nil()
  else writer.integer(value.fetchesInFlight)
  if (length === 11) return
  if (value.freeSlots === undefined) writer.nil()
  else writer.integer(value.freeSlots)
  if (length === 12) return
  if (value.skipsErasures === undefined) writer.nil()
  else writer.boolean(value.skipsErasures)
}
function readShareFetchRequest(reader: MsgpackReader): ShareFetchRequest {
  const length = reader.arrayLength(6, Infinity)
  const value: ShareFetchRequest = {
    groupId: reader.text(249),
    memberId: reader.text(249, PATTERN_1),
    topics: readShareFetchRequestTopics(reader),
    maxRecords: reader.integer(0, 10000),
    maxBytes: reader.integer(1, 8388608),
    maxWaitMs: reader.integer(0, 30000),
    abandoned: length <= 6 ? undefined : reader.takeNil() ? undefined : NAMES_1[reader.integer<number>(0, 3)]!,
    extraWaitMs: length <= 7 ? 0 : reader.integer(0, 60000),
    priority: length <= 8 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 9007199254740991),
    windowRecords: length <= 9 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 10000),
    fetchesInFlight: length <= 10 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 1024),
    freeSlots: length <= 11 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 9007199254740991),
    skipsErasures: length <= 12 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
  }
  if (length > 13) reader.skip(length - 13)
  return value
}

type ShareFetchResponsePartitionsItemError = NonNullable<ShareFetchResponsePartitionsItem['error']>
function writeShareFetchResponsePartitionsItemError(writer: MsgpackWriter, value: ShareFetchResponsePartitionsItemError): void {
  writer.arrayLength(2)
  writer.integer(value.code)
  writer.text(value.detail)
}
function readShareFetchResponsePartitionsItemError(reader: MsgpackReader): ShareFetchResponsePartitionsItemError {
  const length = reader.arrayLength(2, Infinity)
  const value: ShareFetchResponsePartitionsItemError = {
    code: reader.integer(-1, 1000000),
    detail: reader.text(4096),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type ShareFetchResponsePartitionsItemAcquiredItem = NonNullable<ShareFetchResponsePartitionsItemAcquired[number]>
function writeShareFetchResponsePartitionsItemAcquiredItem(writer: MsgpackWriter, value: ShareFetchResponsePartitionsItemAcquiredItem): void {
  writer.arrayLength(3)
  writer.integer(value.firstOffset)
  writer.integer(value.lastOffset)
  writer.integer(value.deliveryCount)
}
function readShareFetchResponsePartitionsItemAcquiredItem(reader: MsgpackReader): ShareFetchResponsePartitionsItemAcquiredItem {
  const length = reader.arrayLength(3, Infinity)
  const value: ShareFetchResponsePartitionsItemAcquiredItem = {
    firstOffset: reader.integer(0, 9007199254740991),
    lastOffset: reader.integer(0, 9007199254740991),
    deliveryCount: reader.integer(1, 1000),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type ShareFetchResponsePartitionsItemAcquired = NonNullable<ShareFetchResponsePartitionsItem['acquired']>
function writeShareFetchResponsePartitionsItemAcquired(writer: MsgpackWriter, value: ShareFetchResponsePartitionsItemAcquired): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ShareFetchResponsePartitionsItemAcquired[number]
    writeShareFetchResponsePartitionsItemAcquiredItem(writer, item)
  }
}
function readShareFetchResponsePartitionsItemAcquired(reader: MsgpackReader): ShareFetchResponsePartitionsItemAcquired {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: ShareFetchResponsePartitionsItemAcquired[number][] = [readShareFetchResponsePartitionsItemAcquiredItem(reader)]
  while (items.length < length) items.push(readShareFetchResponsePartitionsItemAcquiredItem(reader))
  return items
}

type ShareFetchResponsePartitionsItem = NonNullable<ShareFetchResponsePartitions[number]>
function writeShareFetchResponsePartitionsItem(writer: MsgpackWriter, value: ShareFetchResponsePartitionsItem): void {
  writer.arrayLength(9)
  writer.text(value.topicId)
  writer.integer(value.partition)
  if (value.error === null) writer.nil()
  else writeShareFetchResponsePartitionsItemError(writer, value.error)
  writer.integer(value.lockId)
  writer.integer(value.lockDurationMs)
  writer.integer(value.deliveryCountLimit)
  writer.boolean(value.hasDeadLetterTopic)
  writeShareFetchResponsePartitionsItemAcquired(writer, value.acquired)
  writer.integer(value.batchesBytes)
}
function readShareFetchResponsePartitionsItem(reader: MsgpackReader): ShareFetchResponsePartitionsItem {
  const length = reader.arrayLength(9, Infinity)
  const value: ShareFetchResponsePartitionsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    error: reader.takeNil() ? null : readShareFetchResponsePartitionsItemError(reader),
    lockId: reader.integer(0, 9007199254740991),
    lockDurationMs: reader.integer(0, 3600000),
    deliveryCountLimit: reader.integer(0, 9007199254740991),
    hasDeadLetterTopic: reader.boolean(),
    acquired: readShareFetchResponsePartitionsItemAcquired(reader),
    batchesBytes: reader.integer(0, 16777216),
  }
  if (length > 9) reader.skip(length - 9)
  return value
}

type ShareFetchResponsePartitions = NonNullable<ShareFetchResponse['partitions']>
function writeShareFetchResponsePartitions(writer: MsgpackWriter, value: ShareFetchResponsePartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ShareFetchResponsePartitions[number]
    writeShareFetchResponsePartitionsItem(writer, item)
  }
}
function readShareFetchResponsePartitions(reader: MsgpackReader): ShareFetchResponsePartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: ShareFetchResponsePartitions[number][] = [readShareFetchResponsePartitionsItem(reader)]
  while (items.length < length) items.push(readShareFetchResponsePartitionsItem(reader))
  return items
}

type ShareFetchResponseBlockage = NonNullable<ShareFetchResponse['blockage']>
function writeShareFetchResponseBlockage(writer: MsgpackWriter, value: ShareFetchResponseBlockage): void {
  writer.arrayLength(4)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.text(value.detail)
  writer.integer(value.forMs)
}
function readShareFetchResponseBlockage(reader: MsgpackReader): ShareFetchResponseBlockage {
  const length = reader.arrayLength(4, Infinity)
  const value: ShareFetchResponseBlockage = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    detail: reader.text(4096),
    forMs: reader.integer(0, 9007199254740991),
  }
  if (length > 4) reader.skip(length - 4)
  return value
}

type ShareFetchResponse = Infer<typeof shareFetch.response>
function writeShareFetchResponse(writer: MsgpackWriter, value: ShareFetchResponse): void {
  let length = 2
  if (value.hasLastAttempts !== undefined) length = 3
  if (value.blockage !== undefined) length = 4
  if (value.supportsDelays !== undefined) length = 5
  if (value.expectsFetch !== undefined) length = 6
  writer.arrayLength(length)
  writeShareFetchResponsePartitions(writer, value.partitions)
  writer.boolean(value.hasMore)
  if (length === 2) return
  if (value.hasLastAttempts === undefined) writer.nil()
  else writer.boolean(value.hasLastAttempts)
  if (length === 3) return
  if (value.blockage === undefined) writer.nil()
  else writeShareFetchResponseBlockage(writer, value.blockage)
  if (length === 4) return
  if (value.supportsDelays === undefined) writer.nil()
  else writer.boolean(value.supportsDelays)
  if (length === 5) return
  if (value.expectsFetch === undefined) writer.nil()
  else writer.boolean(value.expectsFetch)
}
function readShareFetchResponse(reader: MsgpackReader): ShareFetchResponse {
  const length = reader.arrayLength(2, Infinity)
  const value: ShareFetchResponse = {
    partitions: readShareFetchResponsePartitions(reader),
    hasMore: reader.boolean(),
    hasLastAttempts: length <= 2 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
    blockage: length <= 3 ? undefined : reader.takeNil() ? undefined : readShareFetchResponseBlockage(reader),
    supportsDelays: length <= 4 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
    expectsFetch: length <= 5 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
  }
  if (length > 6) reader.skip(length - 6)
  return value
}

type ShareAcknowledgeRequestAcknowledgementsItem = NonNullable<ShareAcknowledgeRequestAcknowledgements[number]>
function writeShareAcknowledgeRequestAcknowledgementsItem(writer: MsgpackWriter, value: ShareAcknowledgeRequestAcknowledgementsItem): void {
  let length = 8
  if (value.delayMs !== undefined) length = 9
  if (value.backoffMs !== undefined) length = 10
  if (value.backoffMaxMs !== undefined) length = 11
  if (value.retryAfterMs !== undefined) length = 12
  writer.arrayLength(length)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.lockId)
  writer.integer(value.firstOffset)
  writer.integer(value.lastOffset)
  writer.integer(NAMES_2.indexOf(value.type))
  if (value.error === null) writer.nil()
  else writer.text(value.error)
  if (value.cause === null) writer.nil()
  else writer.text(value.cause)
  if (length === 8) return
  if (value.delayMs === undefined) writer.nil()
  else writer.integer(value.delayMs)
  if (length === 9) return
  if (value.backoffMs === undefined) writer.nil()
  else writer.integer(value.backoffMs)
  if (length === 10) return
  if (value.backoffMaxMs === undefined) writer.nil()
  else writer.integer(value.backoffMaxMs)
  if (length === 11) return
  if (value.retryAfterMs === undefined) writer.nil()
  else writer.integer(value.retryAfterMs)
}
function readShareAcknowledgeRequestAcknowledgementsItem(reader: MsgpackReader): ShareAcknowledgeRequestAcknowledgementsItem {
  const length = reader.arrayLength(8, Infinity)
  const value: ShareAcknowledgeRequestAcknowledgementsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    lockId: reader.integer(0, 9007199254740991),
    firstOffset: reader.integer(0, 9007199254740991),
    lastOffset: reader.integer(0, 9007199254740991),
    type: NAMES_2[reader.integer<number>(0, 5)]!,
    error: reader.takeNil() ? null : reader.text(1000),
    cause: reader.takeNil() ? null : reader.text(1000),
    delayMs: length <= 8 ? undefined : reader.takeNil() ? undefined : reader.integer(1000, 86400000),
    backoffMs: length <= 9 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 86400000),
    backoffMaxMs: length <= 10 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 86400000),
    retryAfterMs: length <= 11 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 86400000),
  }
  if (length > 12) reader.skip(length - 12)
  return value
}

type ShareAcknowledgeRequestAcknowledgements = NonNullable<ShareAcknowledgeRequest['acknowledgements']>
function writeShareAcknowledgeRequestAcknowledgements(writer: MsgpackWriter, value: ShareAcknowledgeRequestAcknowledgements): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ShareAcknowledgeRequestAcknowledgements[number]
    writeShareAcknowledgeRequestAcknowledgementsItem(writer, item)
  }
}
function readShareAcknowledgeRequestAcknowledgements(reader: MsgpackReader): ShareAcknowledgeRequestAcknowledgements {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: ShareAcknowledgeRequestAcknowledgements[number][] = [readShareAcknowledgeRequestAcknowledgementsItem(reader)]
  while (items.length < length) items.push(readShareAcknowledgeRequestAcknowledgementsItem(reader))
  return items
}

type ShareAcknowledgeRequest = Infer<typeof shareAcknowledge.request>
function writeShareAcknowledgeRequest(writer: MsgpackWriter, value: ShareAcknowledgeRequest): void {
  let length = 3
  if (value.mayWait !== undefined) length = 4
  writer.arrayLength(length)
  writer.text(value.groupId)
  writer.text(value.memberId)
  writeShareAcknowledgeRequestAcknowledgements(writer, value.acknowledgements)
  if (length === 3) return
  if (value.mayWait === undefined) writer.nil()
  else writer.boolean(value.mayWait)
}
function readShareAcknowledgeRequest(reader: MsgpackReader): ShareAcknowledgeRequest {
  const length = reader.arrayLength(3, Infinity)
  const value: ShareAcknowledgeRequest = {
    groupId: reader.text(249),
    memberId: reader.text(249, PATTERN_1),
    acknowledgements: readShareAcknowledgeRequestAcknowledgements(reader),
    mayWait: length <= 3 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
  }
  if (length > 4) reader.skip(length - 4)
  return value
}

type ShareAcknowledgeResponseErrors = NonNullable<ShareAcknowledgeResponse['errors']>
function writeShareAcknowledgeResponseErrors(writer: MsgpackWriter, value: ShareAcknowledgeResponseErrors): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ShareAcknowledgeResponseErrors[number]
    if (item === null) writer.nil()
    else writeShareFetchResponsePartitionsItemError(writer, item)
  }
}
function readShareAcknowledgeResponseErrors(reader: MsgpackReader): ShareAcknowledgeResponseErrors {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: ShareAcknowledgeResponseErrors[number][] = [reader.takeNil() ? null : readShareFetchResponsePartitionsItemError(reader)]
  while (items.length < length) items.push(reader.takeNil() ? null : readShareFetchResponsePartitionsItemError(reader))
  return items
}

type ShareAcknowledgeResponse = Infer<typeof shareAcknowledge.response>
function writeShareAcknowledgeResponse(writer: MsgpackWriter, value: ShareAcknowledgeResponse): void {
  writer.arrayLength(1)
  writeShareAcknowledgeResponseErrors(writer, value.errors)
}
function readShareAcknowledgeResponse(reader: MsgpackReader): ShareAcknowledgeResponse {
  const length = reader.arrayLength(1, Infinity)
  const value: ShareAcknowledgeResponse = {
    errors: readShareAcknowledgeResponseErrors(reader),
  }
  if (length > 1) reader.skip(length - 1)
  return value
}
