// Generated from the schemas by `npm run codecs`. Do not edit.
import type { Infer } from '../../../../base/schema.ts'
import { brokerHeartbeat } from '../../peer/broker-lifecycle.ts'
import type { BodyCodec, MsgpackReader, MsgpackWriter } from '../body-codec.ts'
import { PATTERN_0 } from './patterns.ts'

const NAMES_1 = ["recovering","slow","stalled"] as const
export const CLUSTER_CODECS: readonly BodyCodec[] = [
  { schema: brokerHeartbeat.request, write: writeBrokerHeartbeatRequest, read: readBrokerHeartbeatRequest },
  { schema: brokerHeartbeat.response, write: writeBrokerHeartbeatResponse, read: readBrokerHeartbeatResponse },
]

type BrokerHeartbeatRequestOfflineLogsItem = NonNullable<BrokerHeartbeatRequestOfflineLogs[number]>
function writeBrokerHeartbeatRequestOfflineLogsItem(writer: MsgpackWriter, value: BrokerHeartbeatRequestOfflineLogsItem): void {
  writer.arrayLength(2)
  writer.text(value.topicId)
  writer.integer(value.partition)
}
function readBrokerHeartbeatRequestOfflineLogsItem(reader: MsgpackReader): BrokerHeartbeatRequestOfflineLogsItem {
  const length = reader.arrayLength(2, Infinity)
  const value: BrokerHeartbeatRequestOfflineLogsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type BrokerHeartbeatRequestOfflineLogs = NonNullable<BrokerHeartbeatRequest['offlineLogs']>
function writeBrokerHeartbeatRequestOfflineLogs(writer: MsgpackWriter, value: BrokerHeartbeatRequestOfflineLogs): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as BrokerHeartbeatRequestOfflineLogs[number]
    writeBrokerHeartbeatRequestOfflineLogsItem(writer, item)
  }
}
function readBrokerHeartbeatRequestOfflineLogs(reader: MsgpackReader): BrokerHeartbeatRequestOfflineLogs {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: BrokerHeartbeatRequestOfflineLogs[number][] = [readBrokerHeartbeatRequestOfflineLogsItem(reader)]
  while (items.length < length) items.push(readBrokerHeartbeatRequestOfflineLogsItem(reader))
  return items
}

type BrokerHeartbeatRequestDamagedLogsItem = NonNullable<BrokerHeartbeatRequestDamagedLogs[number]>
function writeBrokerHeartbeatRequestDamagedLogsItem(writer: MsgpackWriter, value: BrokerHeartbeatRequestDamagedLogsItem): void {
  writer.arrayLength(2)
  writer.text(value.topicId)
  writer.integer(value.partition)
}
function readBrokerHeartbeatRequestDamagedLogsItem(reader: MsgpackReader): BrokerHeartbeatRequestDamagedLogsItem {
  const length = reader.arrayLength(2, Infinity)
  const value: BrokerHeartbeatRequestDamagedLogsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type BrokerHeartbeatRequestDamagedLogs = NonNullable<BrokerHeartbeatRequest['damagedLogs']>
function writeBrokerHeartbeatRequestDamagedLogs(writer: MsgpackWriter, value: BrokerHeartbeatRequestDamagedLogs): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as BrokerHeartbeatRequestDamagedLogs[number]
    writeBrokerHeartbeatRequestDamagedLogsItem(writer, item)
  }
}
function readBrokerHeartbeatRequestDamagedLogs(reader: MsgpackReader): BrokerHeartbeatRequestDamagedLogs {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: BrokerHeartbeatRequestDamagedLogs[number][] = [readBrokerHeartbeatRequestDamagedLogsItem(reader)]
  while (items.length < length) items.push(readBrokerHeartbeatRequestDamagedLogsItem(reader))
  return items
}

type BrokerHeartbeatRequestDroppedTailsItem = NonNullable<BrokerHeartbeatRequestDroppedTails[number]>
function writeBrokerHeartbeatRequestDroppedTailsItem(writer: MsgpackWriter, value: BrokerHeartbeatRequestDroppedTailsItem): void {
  writer.arrayLength(4)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.leaderEpoch)
  writer.integer(value.endOffset)
}
function readBrokerHeartbeatRequestDroppedTailsItem(reader: MsgpackReader): BrokerHeartbeatRequestDroppedTailsItem {
  const length = reader.arrayLength(4, Infinity)
  const value: BrokerHeartbeatRequestDroppedTailsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    leaderEpoch: reader.integer(-1, 2147483647),
    endOffset: reader.integer(0, 9007199254740991),
  }
  if (length > 4) reader.skip(length - 4)
  return value
}

type BrokerHeartbeatRequestDroppedTails = NonNullable<BrokerHeartbeatRequest['droppedTails']>
function writeBrokerHeartbeatRequestDroppedTails(writer: MsgpackWriter, value: BrokerHeartbeatRequestDroppedTails): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as BrokerHeartbeatRequestDroppedTails[number]
    writeBrokerHeartbeatRequestDroppedTailsItem(writer, item)
  }
}
function readBrokerHeartbeatRequestDroppedTails(reader: MsgpackReader): BrokerHeartbeatRequestDroppedTails {
  const length = reader.arrayLength(0, 80000)
  if (length === 0) return []
  const items: BrokerHeartbeatRequestDroppedTails[number][] = [readBrokerHeartbeatRequestDroppedTailsItem(reader)]
  while (items.length < length) items.push(readBrokerHeartbeatRequestDroppedTailsItem(reader))
  return items
}

type BrokerHeartbeatRequestUnreachable = NonNullable<BrokerHeartbeatRequest['unreachable']>
function writeBrokerHeartbeatRequestUnreachable(writer: MsgpackWriter, value: BrokerHeartbeatRequestUnreachable): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as BrokerHeartbeatRequestUnreachable[number]
    writer.integer(item)
  }
}
function readBrokerHeartbeatRequestUnreachable(reader: MsgpackReader): BrokerHeartbeatRequestUnreachable {
  const length = reader.arrayLength(0, 1000)
  if (length === 0) return []
  const items: BrokerHeartbeatRequestUnreachable[number][] = [reader.integer(0, 2147483647)]
  while (items.length < length) items.push(reader.integer(0, 2147483647))
  return items
}

type BrokerHeartbeatRequestListenersNativeItem = NonNullable<BrokerHeartbeatRequestListenersNative[number]>
function writeBrokerHeartbeatRequestListenersNativeItem(writer: MsgpackWriter, value: BrokerHeartbeatRequestListenersNativeItem): void {
  writer.arrayLength(2)
  writer.text(value.name)
  writer.text(value.address)
}
function readBrokerHeartbeatRequestListenersNativeItem(reader: MsgpackReader): BrokerHeartbeatRequestListenersNativeItem {
  const length = reader.arrayLength(2, Infinity)
  const value: BrokerHeartbeatRequestListenersNativeItem = {
    name: reader.text(50),
    address: reader.text(500),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type BrokerHeartbeatRequestListenersNative = NonNullable<BrokerHeartbeatRequestListeners['native']>
function writeBrokerHeartbeatRequestListenersNative(writer: MsgpackWriter, value: BrokerHeartbeatRequestListenersNative): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as BrokerHeartbeatRequestListenersNative[number]
    writeBrokerHeartbeatRequestListenersNativeItem(writer, item)
  }
}
function readBrokerHeartbeatRequestListenersNative(reader: MsgpackReader): BrokerHeartbeatRequestListenersNative {
  const length = reader.arrayLength(0, 8)
  if (length === 0) return []
  const items: BrokerHeartbeatRequestListenersNative[number][] = [readBrokerHeartbeatRequestListenersNativeItem(reader)]
  while (items.length < length) items.push(readBrokerHeartbeatRequestListenersNativeItem(reader))
  return items
}

type BrokerHeartbeatRequestListeners = NonNullable<BrokerHeartbeatRequest['listeners']>
function writeBrokerHeartbeatRequestListeners(writer: MsgpackWriter, value: BrokerHeartbeatRequestListeners): void {
  writer.arrayLength(2)
  writeBrokerHeartbeatRequestListenersNative(writer, value.native)
  writeBrokerHeartbeatRequestListenersNative(writer, value.kafka)
}
function readBrokerHeartbeatRequestListeners(reader: MsgpackReader): BrokerHeartbeatRequestListeners {
  const length = reader.arrayLength(2, Infinity)
  const value: BrokerHeartbeatRequestListeners = {
    native: readBrokerHeartbeatRequestListenersNative(reader),
    kafka: readBrokerHeartbeatRequestListenersNative(reader),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type BrokerHeartbeatRequestTopicDefaultsItem = NonNullable<BrokerHeartbeatRequestTopicDefaults[number]>
function writeBrokerHeartbeatRequestTopicDefaultsItem(writer: MsgpackWriter, value: BrokerHeartbeatRequestTopicDefaultsItem): void {
  writer.arrayLength(2)
  writer.text(value.name)
  writer.text(value.value)
}
function readBrokerHeartbeatRequestTopicDefaultsItem(reader: MsgpackReader): BrokerHeartbeatRequestTopicDefaultsItem {
  const length = reader.arrayLength(2, Infinity)
  const value: BrokerHeartbeatRequestTopicDefaultsItem = {
    name: reader.text(200),
    value: reader.text(1000),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type BrokerHeartbeatRequestTopicDefaults = NonNullable<BrokerHeartbeatRequest['topicDefaults']>
function writeBrokerHeartbeatRequestTopicDefaults(writer: MsgpackWriter, value: BrokerHeartbeatRequestTopicDefaults): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as BrokerHeartbeatRequestTopicDefaults[number]
    writeBrokerHeartbeatRequestTopicDefaultsItem(writer, item)
  }
}
function readBrokerHeartbeatRequestTopicDefaults(reader: MsgpackReader): BrokerHeartbeatRequestTopicDefaults {
  const length = reader.arrayLength(0, 100)
  if (length === 0) return []
  const items: BrokerHeartbeatRequestTopicDefaults[number][] = [readBrokerHeartbeatRequestTopicDefaultsItem(reader)]
  while (items.length < length) items.push(readBrokerHeartbeatRequestTopicDefaultsItem(reader))
  return items
}

type BrokerHeartbeatRequestInternalTopicFactors = NonNullable<BrokerHeartbeatRequest['internalTopicFactors']>
function writeBrokerHeartbeatRequestInternalTopicFactors(writer: MsgpackWriter, value: BrokerHeartbeatRequestInternalTopicFactors): void {
  writer.arrayLength(3)
  writer.integer(value.offsets)
  writer.integer(value.transactions)
  writer.integer(value.timers)
}
function readBrokerHeartbeatRequestInternalTopicFactors(reader: MsgpackReader): BrokerHeartbeatRequestInternalTopicFactors {
  const length = reader.arrayLength(3, Infinity)
  const value: BrokerHeartbeatRequestInternalTopicFactors = {
    offsets: reader.integer(0, 64),
    transactions: reader.integer(0, 64),
    timers: reader.integer(0, 64),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type BrokerHeartbeatRequestLogConflictsItem = NonNullable<BrokerHeartbeatRequestLogConflicts[number]>
function writeBrokerHeartbeatRequestLogConflictsItem(writer: MsgpackWriter, value: BrokerHeartbeatRequestLogConflictsItem): void {
  writer.arrayLength(4)
  writer.text(value.topicId)
  writer.integer(value.partition)
  writer.integer(value.leaderEpoch)
  writer.integer(value.replicaId)
}
function readBrokerHeartbeatRequestLogConflictsItem(reader: MsgpackReader): BrokerHeartbeatRequestLogConflictsItem {
  const length = reader.arrayLength(4, Infinity)
  const value: BrokerHeartbeatRequestLogConflictsItem = {
    topicId: reader.text(22, PATTERN_0),
    partition: reader.integer(0, 2147483647),
    leaderEpoch: reader.integer(0, 2147483647),
    replicaId: reader.integer(0, 2147483647),
  }
  if (length > 4) reader.skip(length - 4)
  return value
}

type BrokerHeartbeatRequestLogConflicts = NonNullable<BrokerHeartbeatRequest['logConflicts']>
function writeBrokerHeartbeatRequestLogConflicts(writer: MsgpackWriter, value: BrokerHeartbeatRequestLogConflicts): void {
  writer.arrayLength(value.length)
  for (let i = 0; i < value.length; i++) {
    const item = value[i] as BrokerHeartbeatRequestLogConflicts[number]
    writeBrokerHeartbeatRequestLogConflictsItem(writer, item)
  }
}
function readBrokerHeartbeatRequestLogConflicts(reader: MsgpackReader): BrokerHeartbeatRequestLogConflicts {
  const length = reader.arrayLength(0, 10000)
  if (length === 0) return []
  const items: BrokerHeartbeatRequestLogConflicts[number][] = [readBrokerHeartbeatRequestLogConflictsItem(reader)]
  while (items.length < length) items.push(readBrokerHeartbeatRequestLogConflictsItem(reader))
  return items
}

type BrokerHeartbeatRequestStandby = NonNullable<BrokerHeartbeatRequest['standby']>
function writeBrokerHeartbeatRequestStandby(writer: MsgpackWriter, value: BrokerHeartbeatRequestStandby): void {
  writer.arrayLength(2)
  if (value.pointAgeMs === null) writer.nil()
  else writer.integer(value.pointAgeMs)
  if (value.obstacle === null) writer.nil()
  else writer.text(value.obstacle)
}
function readBrokerHeartbeatRequestStandby(reader: MsgpackReader): BrokerHeartbeatRequestStandby {
  const length = reader.arrayLength(2, Infinity)
  const value: BrokerHeartbeatRequestStandby = {
    pointAgeMs: reader.takeNil() ? null : reader.integer(0, 9007199254740991),
    obstacle: reader.takeNil() ? null : reader.text(500),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type BrokerHeartbeatRequestSentAfter = NonNullable<BrokerHeartbeatRequest['sentAfter']>
function writeBrokerHeartbeatRequestSentAfter(writer: MsgpackWriter, value: BrokerHeartbeatRequestSentAfter): void {
  writer.arrayLength(2)
  writer.integer(value.term)
  writer.integer(value.elapsedMs)
}
function readBrokerHeartbeatRequestSentAfter(reader: MsgpackReader): BrokerHeartbeatRequestSentAfter {
  const length = reader.arrayLength(2, Infinity)
  const value: BrokerHeartbeatRequestSentAfter = {
    term: reader.integer(0, 9007199254740991),
    elapsedMs: reader.integer(0, 9007199254740991),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type BrokerHeartbeatRequestApplied = NonNullable<BrokerHeartbeatRequest['applied']>
function writeBrokerHeartbeatRequestApplied(writer: MsgpackWriter, value: BrokerHeartbeatRequestApplied): void {
  writer.arrayLength(3)
  writer.integer(value.index)
  writer.integer(value.term)
  writer.integer(value.checksum)
}
function readBrokerHeartbeatRequestApplied(reader: MsgpackReader): BrokerHeartbeatRequestApplied {
  const length = reader.arrayLength(3, Infinity)
  const value: BrokerHeartbeatRequestApplied = {
    index: reader.integer(0, 9007199254740991),
    term: reader.integer(0, 9007199254740991),
    checksum: reader.integer(0, 4294967295),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type BrokerHeartbeatRequestDisk = NonNullable<BrokerHeartbeatRequest['disk']>
function writeBrokerHeartbeatRequestDisk(writer: MsgpackWriter, value: BrokerHeartbeatRequestDisk): void {
  writer.arrayLength(3)
  writer.integer(value.roomBytes)
  writer.boolean(value.isLow)
  writer.boolean(value.isFull)
}
function readBrokerHeartbeatRequestDisk(reader: MsgpackReader): BrokerHeartbeatRequestDisk {
  const length = reader.arrayLength(3, Infinity)
  const value: BrokerHeartbeatRequestDisk = {
    roomBytes: reader.integer(0, 9007199254740991),
    isLow: reader.boolean(),
    isFull: reader.boolean(),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type BrokerHeartbeatRequestVitalsSidelined = NonNullable<BrokerHeartbeatRequestVitals['sidelined']>
function writeBrokerHeartbeatRequestVitalsSidelined(writer: MsgpackWriter, value: BrokerHeartbeatRequestVitalsSidelined): void {
  writer.arrayLength(2)
  writer.integer(NAMES_1.indexOf(value.fault))
  writer.text(value.evidence)
}
function readBrokerHeartbeatRequestVitalsSidelined(reader: MsgpackReader): BrokerHeartbeatRequestVitalsSidelined {
  const length = reader.arrayLength(2, Infinity)
  const value: BrokerHeartbeatRequestVitalsSidelined = {
    fault: NAMES_1[reader.integer<number>(0, 2)]!,
    evidence: reader.text(200),
  }
  if (length > 2) reader.skip(length - 2)
  return value
}

type BrokerHeartbeatRequestVitals = NonNullable<BrokerHeartbeatRequest['vitals']>
function writeBrokerHeartbeatRequestVitals(writer: MsgpackWriter, value: BrokerHeartbeatRequestVitals): void {
  writer.arrayLength(3)
  if (value.sidelined === null) writer.nil()
  else writeBrokerHeartbeatRequestVitalsSidelined(writer, value.sidelined)
  writer.boolean(value.wasPaused)
  writer.boolean(value.isStarved)
}
function readBrokerHeartbeatRequestVitals(reader: MsgpackReader): BrokerHeartbeatRequestVitals {
  const length = reader.arrayLength(3, Infinity)
  const value: BrokerHeartbeatRequestVitals = {
    sidelined: reader.takeNil() ? null : readBrokerHeartbeatRequestVitalsSidelined(reader),
    wasPaused: reader.boolean(),
    isStarved: reader.boolean(),
  }
  if (length > 3) reader.skip(length - 3)
  return value
}

type BrokerHeartbeatRequest = Infer<typeof brokerHeartbeat.request>
function writeBrokerHeartbeatRequest(writer: MsgpackWriter, value: BrokerHeartbeatRequest): void {
  let length = 10
  if (value.kafkaAddress !== null) length = 11
  if (value.replicasMax !== 10000) length = 12
  if (value.wantsJournal !== false) length = 13
  if (value.listeners !== null) length = 14
  if (value.topicDefaults !== null) length = 15
  if (value.internalTopicFactors !== undefined) length = 16
  if (value.uncleanStart !== undefined) length = 17
  if (value.logConflicts !== undefined) length = 18
  if (value.standby !== undefined) length = 19
  if (value.sentAfter !== undefined) length = 20
  if (value.host !== undefined) length = 21
  if (value.applied !== undefined) length = 22
  if (value.disk !== undefined) length = 23
  if (value.vitals !== undefined) length = 24
  writer.arrayLength(length)
  writer.integer(value.brokerEpoch)
  writer.integer(value.metadataOffset)
  writer.boolean(value.wantUnfenced)
  writer.boolean(value.wantShutdown)
  writeBrokerHeartbeatRequestOfflineLogs(writer, value.offlineLogs)
  writeBrokerHeartbeatRequestDamagedLogs(writer, value.damagedLogs)
  writeBrokerHeartbeatRequestDroppedTails(writer, value.droppedTails)
  writer.integer(value.metadataVersion)
  writeBrokerHeartbeatRequestUnreachable(writer, value.unreachable)
  writer.boolean(value.diskFull)
  if (length === 10) return
  if (value.kafkaAddress === null) writer.nil()
  else writer.text(value.kafkaAddress)
  if (length === 11) return
  writer.integer(value.replicasMax)
  if (length === 12) return
  writer.boolean(value.wantsJournal)
  if (length === 13) return
  if (value.listeners === null) writer.nil()
  else writeBrokerHeartbeatRequestListeners(writer, value.listeners)
  if (length === 14) return
  if (value.topicDefaults === null) writer.nil()
  else writeBrokerHeartbeatRequestTopicDefaults(writer, value.topicDefaults)
  if (length === 15) return
  if (value.internalTopicFactors === undefined) writer.nil()
  else writeBrokerHeartbeatRequestInternalTopicFactors(writer, value.internalTopicFactors)
  if (length === 16) return
  if (value.uncleanStart === undefined) writer.nil()
  else writer.boolean(value.uncleanStart)
  if (length === 17) return
  if (value.logConflicts === undefined) writer.nil()
  else writeBrokerHeartbeatRequestLogConflicts(writer, value.logConflicts)
  if (length === 18) return
  if (value.standby === undefined) writer.nil()
  else writeBrokerHeartbeatRequestStandby(writer, value.standby)
  if (length === 19) return
  if (value.sentAfter === undefined) writer.nil()
  else writeBrokerHeartbeatRequestSentAfter(writer, value.sentAfter)
  if (length === 20) return
  if (value.host === undefined) writer.nil()
  else writer.text(value.host)
  if (length === 21) return
  if (value.applied === undefined) writer.nil()
  else writeBrokerHeartbeatRequestApplied(writer, value.applied)
  if (length === 22) return
  if (value.disk === undefined) writer.nil()
  else writeBrokerHeartbeatRequestDisk(writer, value.disk)
  if (length === 23) return
  if (value.vitals === undefined) writer.nil()
  else writeBrokerHeartbeatRequestVitals(writer, value.vitals)
}
function readBrokerHeartbeatRequest(reader: MsgpackReader): BrokerHeartbeatRequest {
  const length = reader.arrayLength(7, Infinity)
  const value: BrokerHeartbeatRequest = {
    brokerEpoch: reader.integer(0, 9007199254740991),
    metadataOffset: reader.integer(0, 9007199254740991),
    wantUnfenced: reader.boolean(),
    wantShutdown: reader.boolean(),
    offlineLogs: readBrokerHeartbeatRequestOfflineLogs(reader),
    damagedLogs: readBrokerHeartbeatRequestDamagedLogs(reader),
    droppedTails: readBrokerHeartbeatRequestDroppedTails(reader),
    metadataVersion: length <= 7 ? 0 : reader.integer(0, 1000),
    unreachable: length <= 8 ? [] : readBrokerHeartbeatRequestUnreachable(reader),
    diskFull: length <= 9 ? false : reader.boolean(),
    kafkaAddress: length <= 10 ? null : reader.takeNil() ? null : reader.text(500),
    replicasMax: length <= 11 ? 10000 : reader.integer(0, 9007199254740991),
    wantsJournal: length <= 12 ? false : reader.boolean(),
    listeners: length <= 13 ? null : reader.takeNil() ? null : readBrokerHeartbeatRequestListeners(reader),
    topicDefaults: length <= 14 ? null : reader.takeNil() ? null : readBrokerHeartbeatRequestTopicDefaults(reader),
    internalTopicFactors: length <= 15 ? undefined : reader.takeNil() ? undefined : readBrokerHeartbeatRequestInternalTopicFactors(reader),
    uncleanStart: length <= 16 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
    logConflicts: length <= 17 ? undefined : reader.takeNil() ? undefined : readBrokerHeartbeatRequestLogConflicts(reader),
    standby: length <= 18 ? undefined : reader.takeNil() ? undefined : readBrokerHeartbeatRequestStandby(reader),
    sentAfter: length <= 19 ? undefined : reader.takeNil() ? undefined : readBrokerHeartbeatRequestSentAfter(reader),
    host: length <= 20 ? undefined : reader.takeNil() ? undefined : reader.text(253),
    applied: length <= 21 ? undefined : reader.takeNil() ? undefined : readBrokerHeartbeatRequestApplied(reader),
    disk: length <= 22 ? undefined : reader.takeNil() ? undefined : readBrokerHeartbeatRequestDisk(reader),
    vitals: length <= 23 ? undefined : reader.takeNil() ? undefined : readBrokerHeartbeatRequestVitals(reader),
  }
  if (length > 24) reader.skip(length - 24)
  return value
}

type BrokerHeartbeatResponse = Infer<typeof brokerHeartbeat.response>
function writeBrokerHeartbeatResponse(writer: MsgpackWriter, value: BrokerHeartbeatResponse): void {
  let length = 2
  if (value.comparesLogs !== undefined) length = 3
  if (value.controllerTime !== undefined) length = 4
  if (value.probesPeers !== undefined) length = 5
  writer.arrayLength(length)
  writer.boolean(value.fenced)
  writer.boolean(value.mayShutDown)
  if (length === 2) return
  if (value.comparesLogs === undefined) writer.nil()
  else writer.boolean(value.comparesLogs)
  if (length === 3) return
  if (value.controllerTime === undefined) writer.nil()
  else writeBrokerHeartbeatRequestSentAfter(writer, value.controllerTime)
  if (length === 4) return
  if (value.probesPeers === undefined) writer.nil()
  else writer.boolean(value.probesPeers)
}
function readBrokerHeartbeatResponse(reader: MsgpackReader): BrokerHeartbeatResponse {
  const length = reader.arrayLength(2, Infinity)
  const value: BrokerHeartbeatResponse = {
    fenced: reader.boolean(),
    mayShutDown: reader.boolean(),
    comparesLogs: length <= 2 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
    controllerTime: length <= 3 ? undefined : reader.takeNil() ? undefined : readBrokerHeartbeatRequestSentAfter(reader),
    probesPeers: length <= 4 ? undefined : reader.takeNil() ? undefined : reader.boolean(),
  }
  if (length > 5) reader.skip(length - 5)
  return value
}
