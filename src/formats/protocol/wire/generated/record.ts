// Generated from the schemas by `npm run codecs`. Do not edit.
import type { Infer } from '../../../../base/schema.ts'
import { produce } from '../../produce.ts'
import { fetch } from '../../fetch.ts'
import type { BodyCodec, MsgpackReader, MsgpackWriter } from '../body-codec.ts'
import { PATTERN_0 } from './patterns.ts'

const NAMES_1 = ["read_committed","read_uncommitted"] as const
export const RECORD_CODECS: readonly BodyCodec[] = [
  { schema: produce.request, write: writeProduceRequest, read: readProduceRequest },
  { schema: produce.response, write: writeProduceResponse, read: readProduceResponse },
  { schema: fetch.request, write: writeFetchRequest, read: readFetchRequest },
  { schema: fetch.response, write: writeFetchResponse, read: readFetchResponse },
]

type ProduceRequestPartitionsItem = NonNullable<ProduceRequestPartitions[number]>
function writeProduceRequestPartitionsItem(writer: MsgpackWriter, value: ProduceRequestPartitionsItem): void {
  let length = 4
  if (value.pipelined !== false) length = 5
  writer.arrayLength(length)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.currentLeaderEpoch)
  writer.integer(value.batchesBytes)
  if (length === 4) return
  writer.boolean(value.pipelined)
}
function readProduceRequestPartitionsItem(reader: MsgpackReader): ProduceRequestPartitionsItem {
  const length = reader.arrayLength(4, Infinity)
  const value: ProduceRequestPartitionsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    currentLeaderEpoch: reader.integer(-1, 2147483647),
    batchesBytes: reader.integer(0, 16777216),
    pipelined: length <= 4 ? false : reader.boolean(),
  }
  if (length > 5) reader.skip(length - 5)
  return value
}

type ProduceRequestPartitions = NonNullable<ProduceRequest['partitions']>
function writeProduceRequestPartitions(writer: MsgpackWriter, value: ProduceRequestPartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ProduceRequestPartitions[number]
    writeProduceRequestPartitionsItem(writer, item)
  }
}
function readProduceRequestPartitions(reader: MsgpackReader): ProduceRequestPartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: ProduceRequestPartitions[number][] = [readProduceRequestPartitionsItem(reader)]
  while (items.length < length) items.push(readProduceRequestPartitionsItem(reader))
  return items
}

type ProduceRequest = Infer<typeof produce.request>
function writeProduceRequest(writer: MsgpackWriter, value: ProduceRequest): void {
  let length = 3
  if (value.transactionalId !== null) length = 4
  writer.arrayLength(length)
  writer.integer(value.acks)
  writer.integer(value.timeoutMs)
  writeProduceRequestPartitions(writer, value.partitions)
  if (length === 3) return
  if (value.transactionalId === null) writer.nil()
  else writer.text(value.transactionalId)
}
function readProduceRequest(reader: MsgpackReader): ProduceRequest {
  const length = reader.arrayLength(3, Infinity)
  const value: ProduceRequest = {
    acks: reader.integer(-1, 1),
    timeoutMs: reader.integer(0, 3600000),
    partitions: readProduceRequestPartitions(reader),
    transactionalId: length <= 3 ? null : reader.takeNil() ? null : reader.text(512),
  }
  if (length > 4) reader.skip(length - 4)
  return value
}

type ProduceResponsePartitionsItemError = NonNullable<ProduceResponsePartitionsItem['error']>
function writeProduceResponsePartitionsItemError(writer: MsgpackWriter, value: ProduceResponsePartitionsItemError): void {
  writer.arrayLength(2)
  writer.integer(value.code)
  writer.text(value.detail)
}
function readProduceResponsePartitionsItemError(reader: MsgpackReader): ProduceResponsePartitionsItemError {
  const length = reader.arrayLength(2, Infinity)
  const value: ProduceResponsePartitionsItemError = {
    code: reader.integer(-1, 1000000),
    detail: reader.text(4096),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type ProduceResponsePartitionsItemReplicasItem = NonNullable<ProduceResponsePartitionsItemReplicas[number]>
function writeProduceResponsePartitionsItemReplicasItem(writer: MsgpackWriter, value: ProduceResponsePartitionsItemReplicasItem): void {
  writer.arrayLength(2)
  writer.integer(value.id)
  writer.boolean(value.flushed)
}
function readProduceResponsePartitionsItemReplicasItem(reader: MsgpackReader): ProduceResponsePartitionsItemReplicasItem {
  const length = reader.arrayLength(2, Infinity)
  const value: ProduceResponsePartitionsItemReplicasItem = {
    id: reader.integer(0, 2147483647),
    flushed: reader.boolean(),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type ProduceResponsePartitionsItemReplicas = NonNullable<ProduceResponsePartitionsItem['replicas']>
function writeProduceResponsePartitionsItemReplicas(writer: MsgpackWriter, value: ProduceResponsePartitionsItemReplicas): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ProduceResponsePartitionsItemReplicas[number]
    writeProduceResponsePartitionsItemReplicasItem(writer, item)
  }
}
function readProduceResponsePartitionsItemReplicas(reader: MsgpackReader): ProduceResponsePartitionsItemReplicas {
  const length = reader.arrayLength(0, 64)
  if (length === 0) return []
  const items: ProduceResponsePartitionsItemReplicas[number][] = [readProduceResponsePartitionsItemReplicasItem(reader)]
  while (items.length < length) items.push(readProduceResponsePartitionsItemReplicasItem(reader))
  return items
}

type ProduceResponsePartitionsItem = NonNullable<ProduceResponsePartitions[number]>
function writeProduceResponsePartitionsItem(writer: MsgpackWriter, value: ProduceResponsePartitionsItem): void {
  let length = 5
  if (value.producerEvicted !== false) length = 6
  if (value.logAppendTimeMs !== -1) length = 7
  if (value.invalidTimestamp !== false) length = 8
  if (value.allRecordsInvalid !== false) length = 9
  writer.arrayLength(length)
  if (value.error === null) writer.nil()
  else writeProduceResponsePartitionsItemError(writer, value.error)
  writer.integer(value.baseOffset)
  writer.integer(value.leaderEpoch)
  writer.integer(value.logStartOffset)
  writeProduceResponsePartitionsItemReplicas(writer, value.replicas)
  if (length === 5) return
  writer.boolean(value.producerEvicted)
  if (length === 6) return
  writer.integer(value.logAppendTimeMs)
  if (length === 7) return
  writer.boolean(value.invalidTimestamp)
  if (length === 8) return
  writer.boolean(value.allRecordsInvalid)
}
function readProduceResponsePartitionsItem(reader: MsgpackReader): ProduceResponsePartitionsItem {
  const length = reader.arrayLength(4, Infinity)
  const value: ProduceResponsePartitionsItem = {
    error: reader.takeNil() ? null : readProduceResponsePartitionsItemError(reader),
    baseOffset: reader.integer(0, 9007199254740991),
    leaderEpoch: reader.integer(0, 2147483647),
    logStartOffset: reader.integer(0, 9007199254740991),
    replicas: length <= 4 ? [] : readProduceResponsePartitionsItemReplicas(reader),
    producerEvicted: length <= 5 ? false : reader.boolean(),
    logAppendTimeMs: length <= 6 ? -1 : reader.integer(-1, 9007199254740991),
    invalidTimestamp: length <= 7 ? false : reader.boolean(),
    allRecordsInvalid: length <= 8 ? false : reader.boolean(),
  }
  if (length > 9) reader.skip(length - 9)
  return value
}

type ProduceResponsePartitions = NonNullable<ProduceResponse['partitions']>
function writeProduceResponsePartitions(writer: MsgpackWriter, value: ProduceResponsePartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as ProduceResponsePartitions[number]
    writeProduceResponsePartitionsItem(writer, item)
  }
}
function readProduceResponsePartitions(reader: MsgpackReader): ProduceResponsePartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: ProduceResponsePartitions[number][] = [readProduceResponsePartitionsItem(reader)]
  while (items.length < length) items.push(readProduceResponsePartitionsItem(reader))
  return items
}

type ProduceResponse = Infer<typeof produce.response>
function writeProduceResponse(writer: MsgpackWriter, value: ProduceResponse): void {
  writer.arrayLength(1)
  writeProduceResponsePartitions(writer, value.partitions)
}
function readProduceResponse(reader: MsgpackReader): ProduceResponse {
  const length = reader.arrayLength(1, Infinity)
  const value: ProduceResponse = {
    partitions: readProduceResponsePartitions(reader),
  }
  if (length > 1) reader.skip(length - 1)
  return value
}

type FetchRequestPartitionsItem = NonNullable<FetchRequestPartitions[number]>
function writeFetchRequestPartitionsItem(writer: MsgpackWriter, value: FetchRequestPartitionsItem): void {
  let length = 6
  if (value.fromReplica !== false) length = 7
  if (value.isolation !== undefined) length = 8
  writer.arrayLength(length)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.currentLeaderEpoch)
  writer.integer(value.fetchOffset)
  writer.integer(value.maxBytes)
  writer.integer(value.lastFetchedEpoch)
  if (length === 6) return
  writer.boolean(value.fromReplica)
  if (length === 7) return
  if (value.isolation === undefined) writer.nil()
  else writer.integer(NAMES_1.indexOf(value.isolation))
}
function readFetchRequestPartitionsItem(reader: MsgpackReader): FetchRequestPartitionsItem {
  const length = reader.arrayLength(5, Infinity)
  const value: FetchRequestPartitionsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    currentLeaderEpoch: reader.integer(-1, 2147483647),
    fetchOffset: reader.integer(0, 9007199254740991),
    maxBytes: reader.integer(1, 16777216),
    lastFetchedEpoch: length <= 5 ? -1 : reader.integer(-1, 2147483647),
    fromReplica: length <= 6 ? false : reader.boolean(),
    isolation: length <= 7 ? undefined : reader.takeNil() ? undefined : NAMES_1[reader.integer<number>(0, 1)]!,
  }
  if (length > 8) reader.skip(length - 8)
  return value
}

type FetchRequestPartitions = NonNullable<FetchRequest['partitions']>
function writeFetchRequestPartitions(writer: MsgpackWriter, value: FetchRequestPartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as FetchRequestPartitions[number]
    writeFetchRequestPartitionsItem(writer, item)
  }
}
function readFetchRequestPartitions(reader: MsgpackReader): FetchRequestPartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: FetchRequestPartitions[number][] = [readFetchRequestPartitionsItem(reader)]
  while (items.length < length) items.push(readFetchRequestPartitionsItem(reader))
  return items
}

type FetchRequestSession = NonNullable<FetchRequest['session']>
function writeFetchRequestSession(writer: MsgpackWriter, value: FetchRequestSession): void {
  writer.arrayLength(2)
  writer.integer(value.id)
  writer.integer(value.epoch)
}
function readFetchRequestSession(reader: MsgpackReader): FetchRequestSession {
  const length = reader.arrayLength(2, Infinity)
  const value: FetchRequestSession = {
    id: reader.integer(1, 64),
    epoch: reader.integer(0, 9007199254740991),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type FetchRequestForgottenItem = NonNullable<FetchRequestForgotten[number]>
function writeFetchRequestForgottenItem(writer: MsgpackWriter, value: FetchRequestForgottenItem): void {
  writer.arrayLength(2)
  writer.text(value.topicId)
  writer.integer(value.partition)
}
function readFetchRequestForgottenItem(reader: MsgpackReader): FetchRequestForgottenItem {
  const length = reader.arrayLength(2, Infinity)
  const value: FetchRequestForgottenItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type FetchRequestForgotten = NonNullable<FetchRequest['forgotten']>
function writeFetchRequestForgotten(writer: MsgpackWriter, value: FetchRequestForgotten): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as FetchRequestForgotten[number]
    writeFetchRequestForgottenItem(writer, item)
  }
}
function readFetchRequestForgotten(reader: MsgpackReader): FetchRequestForgotten {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: FetchRequestForgotten[number][] = [readFetchRequestForgottenItem(reader)]
  while (items.length < length) items.push(readFetchRequestForgottenItem(reader))
  return items
}

type FetchRequestKeys = NonNullable<FetchRequest['keys']>
function writeFetchRequestKeys(writer: MsgpackWriter, value: FetchRequestKeys): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as FetchRequestKeys[number]
    writer.bytes(item)
  }
}
function readFetchRequestKeys(reader: MsgpackReader): FetchRequestKeys {
  const length = reader.arrayLength(0, 64)
  if (length === 0) return []
  const items: FetchRequestKeys[number][] = [reader.bytes(0, 4096)]
  while (items.length < length) items.push(reader.bytes(0, 4096))
  return items
}

type FetchRequest = Infer<typeof fetch.request>
function writeFetchRequest(writer: MsgpackWriter, value: FetchRequest): void {
  let length = 6
  if (value.keys !== undefined) length = 7
  if (value.windowBytes !== undefined) length = 8
  if (value.fetchesInFlight !== undefined) length = 9
  writer.arrayLength(length)
  writer.integer(value.maxWaitMs)
  writer.integer(value.minBytes)
  writer.integer(value.maxBytes)
  writeFetchRequestPartitions(writer, value.partitions)
  if (value.session === null) writer.nil()
  else writeFetchRequestSession(writer, value.session)
  writeFetchRequestForgotten(writer, value.forgotten)
  if (length === 6) return
  if (value.keys === undefined) writer.nil()
  else writeFetchRequestKeys(writer, value.keys)
  if (length === 7) return
  if (value.windowBytes === undefined) writer.nil()
  else writer.integer(value.windowBytes)
  if (length === 8) return
  if (value.fetchesInFlight === undefined) writer.nil()
  else writer.integer(value.fetchesInFlight)
}
function readFetchRequest(reader: MsgpackReader): FetchRequest {
  const length = reader.arrayLength(4, Infinity)
  const value: FetchRequest = {
    maxWaitMs: reader.integer(0, 300000),
    minBytes: reader.integer(0, 16777216),
    maxBytes: reader.integer(1, 16777216),
    partitions: readFetchRequestPartitions(reader),
    session: length <= 4 ? null : reader.takeNil() ? null : readFetchRequestSession(reader),
    forgotten: length <= 5 ? [] : readFetchRequestForgotten(reader),
    keys: length <= 6 ? undefined : reader.takeNil() ? undefined : readFetchRequestKeys(reader),
    windowBytes: length <= 7 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 16777216),
    fetchesInFlight: length <= 8 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 1024),
  }
  if (length > 9) reader.skip(length - 9)
  return value
}

type FetchResponsePartitionsItemDiverging = NonNullable<FetchResponsePartitionsItem['diverging']>
function writeFetchResponsePartitionsItemDiverging(writer: MsgpackWriter, value: FetchResponsePartitionsItemDiverging): void {
  writer.arrayLength(2)
  writer.integer(value.epoch)
  writer.integer(value.endOffset)
}
function readFetchResponsePartitionsItemDiverging(reader: MsgpackReader): FetchResponsePartitionsItemDiverging {
  const length = reader.arrayLength(2, Infinity)
  const value: FetchResponsePartitionsItemDiverging = {
    epoch: reader.integer(-1, 2147483647),
    endOffset: reader.integer(0, 9007199254740991),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type FetchResponsePartitionsItemOpenTransaction = NonNullable<FetchResponsePartitionsItem['openTransaction']>
function writeFetchResponsePartitionsItemOpenTransaction(writer: MsgpackWriter, value: FetchResponsePartitionsItemOpenTransaction): void {
  writer.arrayLength(3)
  writer.integer(value.producerId)
  writer.integer(value.firstOffset)
  writer.integer(value.ageMs)
}
function readFetchResponsePartitionsItemOpenTransaction(reader: MsgpackReader): FetchResponsePartitionsItemOpenTransaction {
  const length = reader.arrayLength(3, Infinity)
  const value: FetchResponsePartitionsItemOpenTransaction = {
    producerId: reader.integer(0, 9007199254740991),
    firstOffset: reader.integer(0, 9007199254740991),
    ageMs: reader.integer(0, 9007199254740991),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type FetchResponsePartitionsItem = NonNullable<FetchResponsePartitions[number]>
function writeFetchResponsePartitionsItem(writer: MsgpackWriter, value: FetchResponsePartitionsItem): void {
  let length = 5
  if (value.unstableEndOffset !== undefined) length = 6
  if (value.openTransaction !== undefined) length = 7
  if (value.continuesAt !== undefined) length = 8
  writer.arrayLength(length)
  if (value.error === null) writer.nil()
  else writeProduceResponsePartitionsItemError(writer, value.error)
  writer.integer(value.highWatermark)
  writer.integer(value.logStartOffset)
  writer.integer(value.batchesBytes)
  if (value.diverging === null) writer.nil()
  else writeFetchResponsePartitionsItemDiverging(writer, value.diverging)
  if (length === 5) return
  if (value.unstableEndOffset === undefined) writer.nil()
  else writer.integer(value.unstableEndOffset)
  if (length === 6) return
  if (value.openTransaction === undefined) writer.nil()
  else writeFetchResponsePartitionsItemOpenTransaction(writer, value.openTransaction)
  if (length === 7) return
  if (value.continuesAt === undefined) writer.nil()
  else writer.integer(value.continuesAt)
}
function readFetchResponsePartitionsItem(reader: MsgpackReader): FetchResponsePartitionsItem {
  const length = reader.arrayLength(5, Infinity)
  const value: FetchResponsePartitionsItem = {
    error: reader.takeNil() ? null : readProduceResponsePartitionsItemError(reader),
    highWatermark: reader.integer(0, 9007199254740991),
    logStartOffset: reader.integer(0, 9007199254740991),
    batchesBytes: reader.integer(0, 16777216),
    diverging: reader.takeNil() ? null : readFetchResponsePartitionsItemDiverging(reader),
    unstableEndOffset: length <= 5 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 9007199254740991),
    openTransaction: length <= 6 ? undefined : reader.takeNil() ? undefined : readFetchResponsePartitionsItemOpenTransaction(reader),
    continuesAt: length <= 7 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 9007199254740991),
  }
  if (length > 8) reader.skip(length - 8)
  return value
}

type FetchResponsePartitions = NonNullable<FetchResponse['partitions']>
function writeFetchResponsePartitions(writer: MsgpackWriter, value: FetchResponsePartitions): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as FetchResponsePartitions[number]
    writeFetchResponsePartitionsItem(writer, item)
  }
}
function readFetchResponsePartitions(reader: MsgpackReader): FetchResponsePartitions {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: FetchResponsePartitions[number][] = [readFetchResponsePartitionsItem(reader)]
  while (items.length < length) items.push(readFetchResponsePartitionsItem(reader))
  return items
}

type FetchResponse = Infer<typeof fetch.response>
function writeFetchResponse(writer: MsgpackWriter, value: FetchResponse): void {
  writer.arrayLength(3)
  writeFetchResponsePartitions(writer, value.partitions)
  if (value.sessionId === null) writer.nil()
  else writer.integer(value.sessionId)
  writeFetchRequestForgotten(writer, value.about)
}
function readFetchResponse(reader: MsgpackReader): FetchResponse {
  const length = reader.arrayLength(3, Infinity)
  const value: FetchResponse = {
    partitions: readFetchResponsePartitions(reader),
    sessionId: reader.takeNil() ? null : reader.integer(1, 64),
    about: readFetchRequestForgotten(reader),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}
