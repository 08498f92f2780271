// Generated from the schemas by `npm run codecs`. Do not edit.
import type { Infer } from '../../../../base/schema.ts'
import { writeShareState } from '../../peer/queues.ts'
import type { BodyCodec, MsgpackReader, MsgpackWriter } from '../body-codec.ts'
import { PATTERN_0 } from './patterns.ts'

const NAMES_1 = ["read_committed","read_uncommitted"] as const
export const SHARE_CODECS: readonly BodyCodec[] = [
  { schema: writeShareState.request, write: writeWriteShareStateRequest, read: readWriteShareStateRequest },
  { schema: writeShareState.response, write: writeWriteShareStateResponse, read: readWriteShareStateResponse },
]

type WriteShareStateRequestWritesItemState = NonNullable<WriteShareStateRequestWritesItem['state']>
function writeWriteShareStateRequestWritesItemState(writer: MsgpackWriter, value: WriteShareStateRequestWritesItemState): void {
  let length = 7
  if (value.isPatch !== undefined) length = 8
  writer.arrayLength(length)
  writer.integer(value.startOffset)
  writer.integer(value.endOffset)
  writer.integer(value.availableCount)
  writer.integer(value.acquiredCount)
  writer.integer(value.backoffCount)
  writer.integer(value.archivingCount)
  writer.bytes(value.snapshot)
  if (length === 7) return
  if (value.isPatch === undefined) writer.nil()
  else writer.boolean(value.isPatch)
}
function readWriteShareStateRequestWritesItemState(reader: MsgpackReader): WriteShareStateRequestWritesItemState {
  const length = reader.arrayLength(7, Infinity)
  const value: WriteShareStateRequestWritesItemState = {
    startOffset: reader.integer(0, 9007199254740991),
    endOffset: reader.integer(0, 9007199254740991),
    availableCount: reader.integer(0, 9007199254740991),
    acquiredCount: reader.integer(0, 9007199254740991),
    backoffCount: reader.integer(0, 9007199254740991),
    archivingCount: reader.integer(0, 9007199254740991),
    snapshot: reader.bytes(0, 921600),
    isPatch: length <= 7 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
  }
  if (length > 8) reader.skip(length - 8)
  return value
}

type WriteShareStateRequestWritesItemPermits = NonNullable<WriteShareStateRequestWritesItem['permits']>
function writeWriteShareStateRequestWritesItemPermits(writer: MsgpackWriter, value: WriteShareStateRequestWritesItemPermits): void {
  let length = 4
  if (value.priority !== undefined) length = 5
  if (value.isSlow !== undefined) length = 6
  if (value.spareCount !== undefined) length = 7
  writer.arrayLength(length)
  writer.integer(value.lockCount)
  writer.integer(value.unusedCount)
  writer.integer(value.usedCount)
  writer.integer(value.wantedCount)
  if (length === 4) return
  if (value.priority === undefined) writer.nil()
  else writer.integer(value.priority)
  if (length === 5) return
  if (value.isSlow === undefined) writer.nil()
  else writer.boolean(value.isSlow)
  if (length === 6) return
  if (value.spareCount === undefined) writer.nil()
  else writer.integer(value.spareCount)
}
function readWriteShareStateRequestWritesItemPermits(reader: MsgpackReader): WriteShareStateRequestWritesItemPermits {
  const length = reader.arrayLength(4, Infinity)
  const value: WriteShareStateRequestWritesItemPermits = {
    lockCount: reader.integer(0, 9007199254740991),
    unusedCount: reader.integer(0, 9007199254740991),
    usedCount: reader.integer(0, 9007199254740991),
    wantedCount: reader.integer(0, 9007199254740991),
    priority: length <= 4 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 9007199254740991),
    isSlow: length <= 5 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
    spareCount: length <= 6 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 9007199254740991),
  }
  if (length > 7) reader.skip(length - 7)
  return value
}

type WriteShareStateRequestWritesItemAttempts = NonNullable<WriteShareStateRequestWritesItem['attempts']>
function writeWriteShareStateRequestWritesItemAttempts(writer: MsgpackWriter, value: WriteShareStateRequestWritesItemAttempts): void {
  writer.arrayLength(2)
  writer.integer(value.succeeded)
  writer.integer(value.failed)
}
function readWriteShareStateRequestWritesItemAttempts(reader: MsgpackReader): WriteShareStateRequestWritesItemAttempts {
  const length = reader.arrayLength(2, Infinity)
  const value: WriteShareStateRequestWritesItemAttempts = {
    succeeded: reader.integer(0, 9007199254740991),
    failed: reader.integer(0, 9007199254740991),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type WriteShareStateRequestWritesItem = NonNullable<WriteShareStateRequestWrites[number]>
function writeWriteShareStateRequestWritesItem(writer: MsgpackWriter, value: WriteShareStateRequestWritesItem): void {
  let length = 6
  if (value.mayWait !== undefined) length = 7
  if (value.permits !== undefined) length = 8
  if (value.attempts !== undefined) length = 9
  if (value.isCheck !== undefined) length = 10
  writer.arrayLength(length)
  writer.text(value.groupId)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.stateEpoch)
  writer.integer(value.sequence)
  if (value.state === null) writer.nil()
  else writeWriteShareStateRequestWritesItemState(writer, value.state)
  if (length === 6) return
  if (value.mayWait === undefined) writer.nil()
  else writer.boolean(value.mayWait)
  if (length === 7) return
  if (value.permits === undefined) writer.nil()
  else writeWriteShareStateRequestWritesItemPermits(writer, value.permits)
  if (length === 8) return
  if (value.attempts === undefined) writer.nil()
  else writeWriteShareStateRequestWritesItemAttempts(writer, value.attempts)
  if (length === 9) return
  if (value.isCheck === undefined) writer.nil()
  else writer.boolean(value.isCheck)
}
function readWriteShareStateRequestWritesItem(reader: MsgpackReader): WriteShareStateRequestWritesItem {
  const length = reader.arrayLength(6, Infinity)
  const value: WriteShareStateRequestWritesItem = {
    groupId: reader.text(249),
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    stateEpoch: reader.integer(0, 9007199254740991),
    sequence: reader.integer(0, 9007199254740991),
    state: reader.takeNil() ? null : readWriteShareStateRequestWritesItemState(reader),
    mayWait: length <= 6 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
    permits: length <= 7 ? undefined : reader.takeNil() ? undefined : readWriteShareStateRequestWritesItemPermits(reader),
    attempts: length <= 8 ? undefined : reader.takeNil() ? undefined : readWriteShareStateRequestWritesItemAttempts(reader),
    isCheck: length <= 9 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
  }
  if (length > 10) reader.skip(length - 10)
  return value
}

type WriteShareStateRequestWrites = NonNullable<WriteShareStateRequest['writes']>
function writeWriteShareStateRequestWrites(writer: MsgpackWriter, value: WriteShareStateRequestWrites): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as WriteShareStateRequestWrites[number]
    writeWriteShareStateRequestWritesItem(writer, item)
  }
}
function readWriteShareStateRequestWrites(reader: MsgpackReader): WriteShareStateRequestWrites {
  const length = reader.arrayLength(0, 256)
  if (length === 0) return []
  const items: WriteShareStateRequestWrites[number][] = [readWriteShareStateRequestWritesItem(reader)]
  while (items.length < length) items.push(readWriteShareStateRequestWritesItem(reader))
  return items
}

type WriteShareStateRequest = Infer<typeof writeShareState.request>
function writeWriteShareStateRequest(writer: MsgpackWriter, value: WriteShareStateRequest): void {
  writer.arrayLength(1)
  writeWriteShareStateRequestWrites(writer, value.writes)
}
function readWriteShareStateRequest(reader: MsgpackReader): WriteShareStateRequest {
  const length = reader.arrayLength(1, Infinity)
  const value: WriteShareStateRequest = {
    writes: readWriteShareStateRequestWrites(reader),
  }
  if (length > 1) reader.skip(length - 1)
  return value
}

type WriteShareStateResponseResultsItemError = NonNullable<WriteShareStateResponseResultsItem['error']>
function writeWriteShareStateResponseResultsItemError(writer: MsgpackWriter, value: WriteShareStateResponseResultsItemError): void {
  writer.arrayLength(2)
  writer.integer(value.code)
  writer.text(value.detail)
}
function readWriteShareStateResponseResultsItemError(reader: MsgpackReader): WriteShareStateResponseResultsItemError {
  const length = reader.arrayLength(2, Infinity)
  const value: WriteShareStateResponseResultsItemError = {
    code: reader.integer(-1, 1000000),
    detail: reader.text(4096),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type WriteShareStateResponseResultsItemPolicyRateLimit = NonNullable<WriteShareStateResponseResultsItemPolicy['rateLimit']>
function writeWriteShareStateResponseResultsItemPolicyRateLimit(writer: MsgpackWriter, value: WriteShareStateResponseResultsItemPolicyRateLimit): void {
  let length = 2
  if (value.burst !== undefined) length = 3
  writer.arrayLength(length)
  writer.integer(value.max)
  writer.integer(value.perMs)
  if (length === 2) return
  if (value.burst === undefined) writer.nil()
  else writer.integer(value.burst)
}
function readWriteShareStateResponseResultsItemPolicyRateLimit(reader: MsgpackReader): WriteShareStateResponseResultsItemPolicyRateLimit {
  const length = reader.arrayLength(2, Infinity)
  const value: WriteShareStateResponseResultsItemPolicyRateLimit = {
    max: reader.integer(0, 1000000),
    perMs: reader.integer(1, 86400000),
    burst: length <= 2 ? undefined : reader.takeNil() ? undefined : reader.integer(1, 1000000),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type WriteShareStateResponseResultsItemPolicy = NonNullable<WriteShareStateResponseResultsItem['policy']>
function writeWriteShareStateResponseResultsItemPolicy(writer: MsgpackWriter, value: WriteShareStateResponseResultsItemPolicy): void {
  let length = 11
  if (value.backoffJitterPercent !== undefined) length = 12
  if (value.ordersByKey !== undefined) length = 13
  if (value.concurrencyLimit !== undefined) length = 14
  if (value.rateLimit !== undefined) length = 15
  if (value.isPaused !== undefined) length = 16
  if (value.isPinned !== undefined) length = 17
  writer.arrayLength(length)
  writer.integer(value.deliveryCountLimit)
  writer.integer(value.lockDurationMs)
  writer.integer(value.backoffMs)
  writer.integer(value.backoffMaxMs)
  writer.integer(value.locksMax)
  writer.integer(value.backoffRecordsMax)
  writer.integer(value.rangesMax)
  if (value.deadLetterTopic === null) writer.nil()
  else writer.text(value.deadLetterTopic)
  writer.boolean(value.copiesRecord)
  writer.integer(NAMES_1.indexOf(value.isolation))
  writer.boolean(value.allowsRenewal)
  if (length === 11) return
  if (value.backoffJitterPercent === undefined) writer.nil()
  else writer.integer(value.backoffJitterPercent)
  if (length === 12) return
  if (value.ordersByKey === undefined) writer.nil()
  else writer.boolean(value.ordersByKey)
  if (length === 13) return
  if (value.concurrencyLimit === undefined) writer.nil()
  else writer.integer(value.concurrencyLimit)
  if (length === 14) return
  if (value.rateLimit === undefined) writer.nil()
  else writeWriteShareStateResponseResultsItemPolicyRateLimit(writer, value.rateLimit)
  if (length === 15) return
  if (value.isPaused === undefined) writer.nil()
  else writer.boolean(value.isPaused)
  if (length === 16) return
  if (value.isPinned === undefined) writer.nil()
  else writer.boolean(value.isPinned)
}
function readWriteShareStateResponseResultsItemPolicy(reader: MsgpackReader): WriteShareStateResponseResultsItemPolicy {
  const length = reader.arrayLength(11, Infinity)
  const value: WriteShareStateResponseResultsItemPolicy = {
    deliveryCountLimit: reader.integer(1, 1000),
    lockDurationMs: reader.integer(1000, 3600000),
    backoffMs: reader.integer(0, 86400000),
    backoffMaxMs: reader.integer(0, 86400000),
    locksMax: reader.integer(1, 10000),
    backoffRecordsMax: reader.integer(1, 100000000),
    rangesMax: reader.integer(1, 20000),
    deadLetterTopic: reader.takeNil() ? null : reader.text(249),
    copiesRecord: reader.boolean(),
    isolation: NAMES_1[reader.integer<number>(0, 1)]!,
    allowsRenewal: reader.boolean(),
    backoffJitterPercent: length <= 11 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 100),
    ordersByKey: length <= 12 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
    concurrencyLimit: length <= 13 ? undefined : reader.takeNil() ? undefined : reader.integer(1, 1000000),
    rateLimit: length <= 14 ? undefined : reader.takeNil() ? undefined : readWriteShareStateResponseResultsItemPolicyRateLimit(reader),
    isPaused: length <= 15 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
    isPinned: length <= 16 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
  }
  if (length > 17) reader.skip(length - 17)
  return value
}

type WriteShareStateResponseResultsItemGrant = NonNullable<WriteShareStateResponseResultsItem['grant']>
function writeWriteShareStateResponseResultsItemGrant(writer: MsgpackWriter, value: WriteShareStateResponseResultsItemGrant): void {
  let length = 3
  if (value.sparesMax !== undefined) length = 4
  writer.arrayLength(length)
  writer.integer(value.count)
  writer.integer(value.reportAfterMs)
  writer.integer(value.rateWaitMs)
  if (length === 3) return
  if (value.sparesMax === undefined) writer.nil()
  else writer.integer(value.sparesMax)
}
function readWriteShareStateResponseResultsItemGrant(reader: MsgpackReader): WriteShareStateResponseResultsItemGrant {
  const length = reader.arrayLength(3, Infinity)
  const value: WriteShareStateResponseResultsItemGrant = {
    count: reader.integer(0, 9007199254740991),
    reportAfterMs: reader.integer(0, 9007199254740991),
    rateWaitMs: reader.integer(0, 9007199254740991),
    sparesMax: length <= 3 ? undefined : reader.takeNil() ? undefined : reader.integer(0, 9007199254740991),
  }
  if (length > 4) reader.skip(length - 4)
  return value
}

type WriteShareStateResponseResultsItem = NonNullable<WriteShareStateResponseResults[number]>
function writeWriteShareStateResponseResultsItem(writer: MsgpackWriter, value: WriteShareStateResponseResultsItem): void {
  let length = 2
  if (value.grant !== undefined) length = 3
  writer.arrayLength(length)
  if (value.error === null) writer.nil()
  else writeWriteShareStateResponseResultsItemError(writer, value.error)
  if (value.policy === null) writer.nil()
  else writeWriteShareStateResponseResultsItemPolicy(writer, value.policy)
  if (length === 2) return
  if (value.grant === undefined) writer.nil()
  else writeWriteShareStateResponseResultsItemGrant(writer, value.grant)
}
function readWriteShareStateResponseResultsItem(reader: MsgpackReader): WriteShareStateResponseResultsItem {
  const length = reader.arrayLength(2, Infinity)
  const value: WriteShareStateResponseResultsItem = {
    error: reader.takeNil() ? null : readWriteShareStateResponseResultsItemError(reader),
    policy: reader.takeNil() ? null : readWriteShareStateResponseResultsItemPolicy(reader),
    grant: length <= 2 ? undefined : reader.takeNil() ? undefined : readWriteShareStateResponseResultsItemGrant(reader),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type WriteShareStateResponseResults = NonNullable<WriteShareStateResponse['results']>
function writeWriteShareStateResponseResults(writer: MsgpackWriter, value: WriteShareStateResponseResults): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as WriteShareStateResponseResults[number]
    writeWriteShareStateResponseResultsItem(writer, item)
  }
}
function readWriteShareStateResponseResults(reader: MsgpackReader): WriteShareStateResponseResults {
  const length = reader.arrayLength(0, 256)
  if (length === 0) return []
  const items: WriteShareStateResponseResults[number][] = [readWriteShareStateResponseResultsItem(reader)]
  while (items.length < length) items.push(readWriteShareStateResponseResultsItem(reader))
  return items
}

type WriteShareStateResponse = Infer<typeof writeShareState.response>
function writeWriteShareStateResponse(writer: MsgpackWriter, value: WriteShareStateResponse): void {
  writer.arrayLength(1)
  writeWriteShareStateResponseResults(writer, value.results)
}
function readWriteShareStateResponse(reader: MsgpackReader): WriteShareStateResponse {
  const length = reader.arrayLength(1, Infinity)
  const value: WriteShareStateResponse = {
    results: readWriteShareStateResponseResults(reader),
  }
  if (length > 1) reader.skip(length - 1)
  return value
}
