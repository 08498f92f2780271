// Generated from the schemas by `npm run codecs`. Do not edit.
import type { Infer } from '../../../../base/schema.ts'
import { replicaFetch, flushNotification, highWatermarkNotification } from '../../peer/replication.ts'
import type { BodyCodec, MsgpackReader, MsgpackWriter } from '../body-codec.ts'
import { PATTERN_0 } from './patterns.ts'

const NAMES_1 = ["recovering","slow","stalled"] as const
export const REPLICA_CODECS: readonly BodyCodec[] = [
  { schema: replicaFetch.request, write: writeReplicaFetchRequest, read: readReplicaFetchRequest },
  { schema: replicaFetch.response, write: writeReplicaFetchResponse, read: readReplicaFetchResponse },
  { schema: flushNotification.request, write: writeFlushNotificationRequest, read: readFlushNotificationRequest },
  { schema: highWatermarkNotification.request, write: writeHighWatermarkNotificationRequest, read: readHighWatermarkNotificationRequest },
]

type ReplicaFetchRequestPartitionsItem = NonNullable<ReplicaFetchRequestPartitions[number]>
function writeReplicaFetchRequestPartitionsItem(writer: MsgpackWriter, value: ReplicaFetchRequestPartitionsItem): void {
  writer.arrayLength(9)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.currentLeaderEpoch)
  writer.integer(value.fetchOffset)
  writer.integer(value.flushedOffset)
  writer.integer(value.lastFetchedEpoch)
  writer.integer(value.maxBytes)
  writer.integer(value.logStartOffset)
  writer.boolean(value.damaged)
}
function readReplicaFetchRequestPartitionsItem(reader: MsgpackReader): ReplicaFetchRequestPartitionsItem {
  const length = reader.arrayLength(9, Infinity)
  const value: ReplicaFetchRequestPartitionsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    currentLeaderEpoch: reader.integer(0, 2147483647),
    fetchOffset: reader.integer(0, 9007199254740991),
    flushedOffset: reader.integer(0, 9007199254740991),
    lastFetchedEpoch: reader.integer(-1, 2147483647),
    maxBytes: reader.integer(1, 16777216),
    logStartOffset: reader.integer(0, 9007199254740991),
    damaged: reader.boolean(),
  }
  if (length > 9) reader.skip(length - 9)
  return value
}

type ReplicaFetchRequestPartitions = NonNullable<ReplicaFetchRequest['partitions']>
function writeReplicaFetchRequestPartitions(writer: MsgpackWriter, value: ReplicaFetchRequestPartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ReplicaFetchRequestPartitions[number]
    writeReplicaFetchRequestPartitionsItem(writer, item)
  }
}
function readReplicaFetchRequestPartitions(reader: MsgpackReader): ReplicaFetchRequestPartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: ReplicaFetchRequestPartitions[number][] = [readReplicaFetchRequestPartitionsItem(reader)]
  while (items.length < length) items.push(readReplicaFetchRequestPartitionsItem(reader))
  return items
}

type ReplicaFetchRequestSession = NonNullable<ReplicaFetchRequest['session']>
function writeReplicaFetchRequestSession(writer: MsgpackWriter, value: ReplicaFetchRequestSession): void {
  writer.arrayLength(2)
  writer.integer(value.id)
  writer.integer(value.epoch)
}
function readReplicaFetchRequestSession(reader: MsgpackReader): ReplicaFetchRequestSession {
  const length = reader.arrayLength(2, Infinity)
  const value: ReplicaFetchRequestSession = {
    id: reader.integer(1, 64),
    epoch: reader.integer(0, 9007199254740991),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type ReplicaFetchRequestForgottenItem = NonNullable<ReplicaFetchRequestForgotten[number]>
function writeReplicaFetchRequestForgottenItem(writer: MsgpackWriter, value: ReplicaFetchRequestForgottenItem): void {
  writer.arrayLength(2)
  writer.text(value.topicId)
  writer.integer(value.partition)
}
function readReplicaFetchRequestForgottenItem(reader: MsgpackReader): ReplicaFetchRequestForgottenItem {
  const length = reader.arrayLength(2, Infinity)
  const value: ReplicaFetchRequestForgottenItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type ReplicaFetchRequestForgotten = NonNullable<ReplicaFetchRequest['forgotten']>
function writeReplicaFetchRequestForgotten(writer: MsgpackWriter, value: ReplicaFetchRequestForgotten): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ReplicaFetchRequestForgotten[number]
    writeReplicaFetchRequestForgottenItem(writer, item)
  }
}
function readReplicaFetchRequestForgotten(reader: MsgpackReader): ReplicaFetchRequestForgotten {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: ReplicaFetchRequestForgotten[number][] = [readReplicaFetchRequestForgottenItem(reader)]
  while (items.length < length) items.push(readReplicaFetchRequestForgottenItem(reader))
  return items
}

type ReplicaFetchRequest = Infer<typeof replicaFetch.request>
function writeReplicaFetchRequest(writer: MsgpackWriter, value: ReplicaFetchRequest): void {
  let length = 7
  if (value.allowsLateHighWatermarks !== false) length = 8
  if (value.windowBytes !== undefined) length = 9
  if (value.fetchesInFlight !== undefined) length = 10
  if (value.heldUs !== undefined) length = 11
  if (value.diskFault !== undefined) length = 12
  writer.arrayLength(length)
  writer.integer(value.brokerEpoch)
  writer.integer(value.maxWaitMs)
  writer.integer(value.maxBytes)
  writeReplicaFetchRequestPartitions(writer, value.partitions)
  if (value.session === null) writer.nil()
  else writeReplicaFetchRequestSession(writer, value.session)
  writeReplicaFetchRequestForgotten(writer, value.forgotten)
  writer.boolean(value.diskFull)
  if (length === 7) return
  writer.boolean(value.allowsLateHighWatermarks)
  if (length === 8) return
  if (value.windowBytes === undefined) writer.nil()
  else writer.integer(value.windowBytes)
  if (length === 9) return
  if (value.fetchesInFlight === undefined) writer.nil()
  else writer.integer(value.fetchesInFlight)
  if (length === 10) return
  if (value.heldUs === undefined) writer.nil()
  else writer.integer(value.heldUs)
  if (length === 11) return
  if (value.diskFault === undefined) writer.nil()
  else writer.integer(NAMES_1.indexOf(value.diskFault))
}
function readReplicaFetchRequest(reader: MsgpackReader): ReplicaFetchRequest {
  const length = reader.arrayLength(4, Infinity)
  const value: ReplicaFetchRequest = {
    brokerEpoch: reader.integer(0, 9007199254740991),
    maxWaitMs: reader.integer(0, 60000),
    maxBytes: reader.integer(1, 16777216),
    partitions: readReplicaFetchRequestPartitions(reader),
    session: length <= 4 ? null : reader.takeNil() ? null : readReplicaFetchRequestSession(reader),
    forgotten: length <= 5 ? [] : readReplicaFetchRequestForgotten(reader),
    diskFull: length <= 6 ? false : reader.boolean(),
    allowsLateHighWatermarks: length <= 7 ? false : reader.boolean(),
    windowBytes: length <= 8 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 16777216),
    fetchesInFlight: length <= 9 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 1024),
    heldUs: length <= 10 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 9007199254740991),
    diskFault: length <= 11 ? undefined : reader.takeNil() ? undefined : NAMES_1[reader.integer<number>(0, 2)]!,
  }
  if (length > 12) reader.skip(length - 12)
  return value
}

type ReplicaFetchResponsePartitionsItemError = NonNullable<ReplicaFetchResponsePartitionsItem['error']>
function writeReplicaFetchResponsePartitionsItemError(writer: MsgpackWriter, value: ReplicaFetchResponsePartitionsItemError): void {
  writer.arrayLength(2)
  writer.integer(value.code)
  writer.text(value.detail)
}
function readReplicaFetchResponsePartitionsItemError(reader: MsgpackReader): ReplicaFetchResponsePartitionsItemError {
  const length = reader.arrayLength(2, Infinity)
  const value: ReplicaFetchResponsePartitionsItemError = {
    code: reader.integer(-1, 1000000),
    detail: reader.text(4096),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type ReplicaFetchResponsePartitionsItemDiverging = NonNullable<ReplicaFetchResponsePartitionsItem['diverging']>
function writeReplicaFetchResponsePartitionsItemDiverging(writer: MsgpackWriter, value: ReplicaFetchResponsePartitionsItemDiverging): void {
  writer.arrayLength(2)
  writer.integer(value.epoch)
  writer.integer(value.endOffset)
}
function readReplicaFetchResponsePartitionsItemDiverging(reader: MsgpackReader): ReplicaFetchResponsePartitionsItemDiverging {
  const length = reader.arrayLength(2, Infinity)
  const value: ReplicaFetchResponsePartitionsItemDiverging = {
    epoch: reader.integer(-1, 2147483647),
    endOffset: reader.integer(0, 9007199254740991),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type ReplicaFetchResponsePartitionsItemArrivalsItem = NonNullable<ReplicaFetchResponsePartitionsItemArrivals[number]>
function writeReplicaFetchResponsePartitionsItemArrivalsItem(writer: MsgpackWriter, value: ReplicaFetchResponsePartitionsItemArrivalsItem): void {
  writer.arrayLength(2)
  writer.integer(value.offset)
  writer.integer(value.timeMs)
}
function readReplicaFetchResponsePartitionsItemArrivalsItem(reader: MsgpackReader): ReplicaFetchResponsePartitionsItemArrivalsItem {
  const length = reader.arrayLength(2, Infinity)
  const value: ReplicaFetchResponsePartitionsItemArrivalsItem = {
    offset: reader.integer(0, 9007199254740991),
    timeMs: reader.integer(0, 9007199254740991),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type ReplicaFetchResponsePartitionsItemArrivals = NonNullable<ReplicaFetchResponsePartitionsItem['arrivals']>
function writeReplicaFetchResponsePartitionsItemArrivals(writer: MsgpackWriter, value: ReplicaFetchResponsePartitionsItemArrivals): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ReplicaFetchResponsePartitionsItemArrivals[number]
    writeReplicaFetchResponsePartitionsItemArrivalsItem(writer, item)
  }
}
function readReplicaFetchResponsePartitionsItemArrivals(reader: MsgpackReader): ReplicaFetchResponsePartitionsItemArrivals {
  const length = reader.arrayLength(0, 64)
  if (length === 0) return []
  const items: ReplicaFetchResponsePartitionsItemArrivals[number][] = [readReplicaFetchResponsePartitionsItemArrivalsItem(reader)]
  while (items.length < length) items.push(readReplicaFetchResponsePartitionsItemArrivalsItem(reader))
  return items
}

type ReplicaFetchResponsePartitionsItem = NonNullable<ReplicaFetchResponsePartitions[number]>
function writeReplicaFetchResponsePartitionsItem(writer: MsgpackWriter, value: ReplicaFetchResponsePartitionsItem): void {
  let length = 6
  if (value.removedBelow !== 0) length = 7
  if (value.continuesAt !== undefined) length = 8
  if (value.isAwaited !== undefined) length = 9
  if (value.arrivals !== undefined) length = 10
  writer.arrayLength(length)
  if (value.error === null) writer.nil()
  else writeReplicaFetchResponsePartitionsItemError(writer, value.error)
  if (value.diverging === null) writer.nil()
  else writeReplicaFetchResponsePartitionsItemDiverging(writer, value.diverging)
  writer.integer(value.highWatermark)
  writer.integer(value.logStartOffset)
  writer.integer(value.batchesBytes)
  writer.integer(value.compactedBelow)
  if (length === 6) return
  writer.integer(value.removedBelow)
  if (length === 7) return
  if (value.continuesAt === undefined) writer.nil()
  else writer.integer(value.continuesAt)
  if (length === 8) return
  if (value.isAwaited === undefined) writer.nil()
  else writer.boolean(value.isAwaited)
  if (length === 9) return
  if (value.arrivals === undefined) writer.nil()
  else writeReplicaFetchResponsePartitionsItemArrivals(writer, value.arrivals)
}
function readReplicaFetchResponsePartitionsItem(reader: MsgpackReader): ReplicaFetchResponsePartitionsItem {
  const length = reader.arrayLength(6, Infinity)
  const value: ReplicaFetchResponsePartitionsItem = {
    error: reader.takeNil() ? null : readReplicaFetchResponsePartitionsItemError(reader),
    diverging: reader.takeNil() ? null : readReplicaFetchResponsePartitionsItemDiverging(reader),
    highWatermark: reader.integer(0, 9007199254740991),
    logStartOffset: reader.integer(0, 9007199254740991),
    batchesBytes: reader.integer(0, 16777216),
    compactedBelow: reader.integer(0, 9007199254740991),
    removedBelow: length <= 6 ? 0 : reader.integer(0, 9007199254740991),
    continuesAt: length <= 7 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 9007199254740991),
    isAwaited: length <= 8 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
    arrivals: length <= 9 ? undefined : reader.takeNil() ? undefined : readReplicaFetchResponsePartitionsItemArrivals(reader),
  }
  if (length > 10) reader.skip(length - 10)
  return value
}

type ReplicaFetchResponsePartitions = NonNullable<ReplicaFetchResponse['partitions']>
function writeReplicaFetchResponsePartitions(writer: MsgpackWriter, value: ReplicaFetchResponsePartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ReplicaFetchResponsePartitions[number]
    writeReplicaFetchResponsePartitionsItem(writer, item)
  }
}
function readReplicaFetchResponsePartitions(reader: MsgpackReader): ReplicaFetchResponsePartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: ReplicaFetchResponsePartitions[number][] = [readReplicaFetchResponsePartitionsItem(reader)]
  while (items.length < length) items.push(readReplicaFetchResponsePartitionsItem(reader))
  return items
}

type ReplicaFetchResponse = Infer<typeof replicaFetch.response>
function writeReplicaFetchResponse(writer: MsgpackWriter, value: ReplicaFetchResponse): void {
  let length = 3
  if (value.windowStands !== undefined) length = 4
  writer.arrayLength(length)
  writeReplicaFetchResponsePartitions(writer, value.partitions)
  if (value.sessionId === null) writer.nil()
  else writer.integer(value.sessionId)
  writeReplicaFetchRequestForgotten(writer, value.about)
  if (length === 3) return
  if (value.windowStands === undefined) writer.nil()
  else writer.boolean(value.windowStands)
}
function readReplicaFetchResponse(reader: MsgpackReader): ReplicaFetchResponse {
  const length = reader.arrayLength(3, Infinity)
  const value: ReplicaFetchResponse = {
    partitions: readReplicaFetchResponsePartitions(reader),
    sessionId: reader.takeNil() ? null : reader.integer(1, 64),
    about: readReplicaFetchRequestForgotten(reader),
    windowStands: length <= 3 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
  }
  if (length > 4) reader.skip(length - 4)
  return value
}

type FlushNotificationRequestPartitionsItem = NonNullable<FlushNotificationRequestPartitions[number]>
function writeFlushNotificationRequestPartitionsItem(writer: MsgpackWriter, value: FlushNotificationRequestPartitionsItem): void {
  let length = 4
  if (value.logEndOffset !== undefined) length = 5
  writer.arrayLength(length)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.leaderEpoch)
  writer.integer(value.flushedOffset)
  if (length === 4) return
  if (value.logEndOffset === undefined) writer.nil()
  else writer.integer(value.logEndOffset)
}
function readFlushNotificationRequestPartitionsItem(reader: MsgpackReader): FlushNotificationRequestPartitionsItem {
  const length = reader.arrayLength(4, Infinity)
  const value: FlushNotificationRequestPartitionsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    leaderEpoch: reader.integer(0, 2147483647),
    flushedOffset: reader.integer(0, 9007199254740991),
    logEndOffset: length <= 4 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 9007199254740991),
  }
  if (length > 5) reader.skip(length - 5)
  return value
}

type FlushNotificationRequestPartitions = NonNullable<FlushNotificationRequest['partitions']>
function writeFlushNotificationRequestPartitions(writer: MsgpackWriter, value: FlushNotificationRequestPartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as FlushNotificationRequestPartitions[number]
    writeFlushNotificationRequestPartitionsItem(writer, item)
  }
}
function readFlushNotificationRequestPartitions(reader: MsgpackReader): FlushNotificationRequestPartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: FlushNotificationRequestPartitions[number][] = [readFlushNotificationRequestPartitionsItem(reader)]
  while (items.length < length) items.push(readFlushNotificationRequestPartitionsItem(reader))
  return items
}

type FlushNotificationRequest = Infer<typeof flushNotification.request>
function writeFlushNotificationRequest(writer: MsgpackWriter, value: FlushNotificationRequest): void {
  let length = 3
  if (value.diskFault !== undefined) length = 4
  writer.arrayLength(length)
  writer.integer(value.brokerEpoch)
  writeFlushNotificationRequestPartitions(writer, value.partitions)
  writer.boolean(value.diskFull)
  if (length === 3) return
  if (value.diskFault === undefined) writer.nil()
  else writer.integer(NAMES_1.indexOf(value.diskFault))
}
function readFlushNotificationRequest(reader: MsgpackReader): FlushNotificationRequest {
  const length = reader.arrayLength(2, Infinity)
  const value: FlushNotificationRequest = {
    brokerEpoch: reader.integer(0, 9007199254740991),
    partitions: readFlushNotificationRequestPartitions(reader),
    diskFull: length <= 2 ? false : reader.boolean(),
    diskFault: length <= 3 ? undefined : reader.takeNil() ? undefined : NAMES_1[reader.integer<number>(0, 2)]!,
  }
  if (length > 4) reader.skip(length - 4)
  return value
}

type HighWatermarkNotificationRequestPartitionsItem = NonNullable<HighWatermarkNotificationRequestPartitions[number]>
function writeHighWatermarkNotificationRequestPartitionsItem(writer: MsgpackWriter, value: HighWatermarkNotificationRequestPartitionsItem): void {
  writer.arrayLength(4)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.leaderEpoch)
  writer.integer(value.highWatermark)
}
function readHighWatermarkNotificationRequestPartitionsItem(reader: MsgpackReader): HighWatermarkNotificationRequestPartitionsItem {
  const length = reader.arrayLength(4, Infinity)
  const value: HighWatermarkNotificationRequestPartitionsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    leaderEpoch: reader.integer(0, 2147483647),
    highWatermark: reader.integer(0, 9007199254740991),
  }
  if (length > 4) reader.skip(length - 4)
  return value
}

type HighWatermarkNotificationRequestPartitions = NonNullable<HighWatermarkNotificationRequest['partitions']>
function writeHighWatermarkNotificationRequestPartitions(writer: MsgpackWriter, value: HighWatermarkNotificationRequestPartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as HighWatermarkNotificationRequestPartitions[number]
    writeHighWatermarkNotificationRequestPartitionsItem(writer, item)
  }
}
function readHighWatermarkNotificationRequestPartitions(reader: MsgpackReader): HighWatermarkNotificationRequestPartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: HighWatermarkNotificationRequestPartitions[number][] = [readHighWatermarkNotificationRequestPartitionsItem(reader)]
  while (items.length < length) items.push(readHighWatermarkNotificationRequestPartitionsItem(reader))
  return items
}

type HighWatermarkNotificationRequest = Infer<typeof highWatermarkNotification.request>
function writeHighWatermarkNotificationRequest(writer: MsgpackWriter, value: HighWatermarkNotificationRequest): void {
  writer.arrayLength(1)
  writeHighWatermarkNotificationRequestPartitions(writer, value.partitions)
}
function readHighWatermarkNotificationRequest(reader: MsgpackReader): HighWatermarkNotificationRequest {
  const length = reader.arrayLength(1, Infinity)
  const value: HighWatermarkNotificationRequest = {
    partitions: readHighWatermarkNotificationRequestPartitions(reader),
  }
  if (length > 1) reader.skip(length - 1)
  return value
}
