// Reads the sizes of the partitions and how much each broker can take, for the plans of drains and balances.

import type { ResponseOf } from '../../formats/protocol/api.ts'
import { surveyBroker, surveyLogs } from '../../formats/protocol/surveys.ts'
import { type DiskReport, DiskRoom } from '../../model/disk-space.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { partitionName } from '../../model/ids.ts'
import type { Call } from '../cluster/call.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import { queryBroker } from './admin-call.ts'
import type { BrokerStats } from './cluster-summary-admin.ts'
import type { OngoingReassignment } from './reassign-calls.ts'

/**
 * The `bytes` on one broker's disk of one replica. If `partition` is null, the row instead sums the partitions of `topic` that the broker
 * leads. `partitions` is the number of logs in the row.
 */
type LogRow = ResponseOf<typeof surveyLogs>['logs'][number]

interface Capacity {
  readonly stats: ReadonlyMap<NodeId, BrokerStats>
  /** The brokers that are not fenced, and did not respond. */
  readonly failures: ReadonlyMap<NodeId, VltavaError>
  readonly bytesOf: (topic: string, partition: number) => number
  /** The free disk space that new replicas may take, less what the reassignments in progress have yet to copy. */
  readonly room: DiskRoom
}

export async function readCapacity(
  call: Call,
  brokers: readonly BrokerView[],
  ongoing: readonly OngoingReassignment[],
): Promise<Capacity> {
  const stats = new Map<NodeId, BrokerStats>()
  const logs = new Map<NodeId, readonly LogRow[]>()
  const failures = new Map<NodeId, VltavaError>()
  const running = brokers.filter(({ fenced, isStandby }) => !fenced && !isStandby)
  await Promise.all(
    running.map(async (broker) => {
      // `everyReplica` asks for one row for each replica on the broker, followers included, instead of one sum for each topic.
      const [brokerStats, sizes] = await Promise.all([
        queryBroker(call, broker, surveyBroker, {}),
        queryBroker(call, broker, surveyLogs, { topic: null, everyReplica: true }),
      ])
      if (brokerStats instanceof VltavaError) failures.set(broker.brokerId, brokerStats)
      else stats.set(broker.brokerId, brokerStats)
      if (sizes instanceof VltavaError) failures.set(broker.brokerId, sizes)
      else logs.set(broker.brokerId, sizes.logs)
    }),
  )
  const reports = new Map<NodeId, DiskReport>()
  for (const [id, { roomBytes, isRoomScarce: isLow, isDiskFull: isFull, diskFault }] of stats)
    if (roomBytes !== undefined)
      reports.set(id, { roomBytes, isLow, isFull, isSidelined: diskFault !== undefined })
  const room = new DiskRoom(reports)
  const bytesOf = sizeLookup([...logs.values()].flat())
  for (const [id, rows] of logs) {
    const adding = ongoing.filter(
      ({ original, target, isr }) => target.includes(id) && !original.includes(id) && !isr.includes(id),
    )
    if (adding.length === 0) continue
    const copied = new Map(rows.map((row) => [`${row.topic}/${row.partition}`, row.bytes]))
    for (const move of adding)
      room.take(id, bytesOf(move.topic, move.partition) - (copied.get(partitionName(move)) ?? 0))
  }
  return { stats, failures, bytesOf, room }
}

/** A partition has the size of its largest replica. Without a row of its own, as when its brokers are fenced, it gets its topic's mean. */
export function sizeLookup(rows: readonly LogRow[]): (topic: string, partition: number) => number {
  const exact = new Map<string, number>()
  const sums = new Map<string, { bytes: number; partitions: number }>()
  for (const { topic, partition, partitions, bytes } of rows) {
    const name = partition === null ? null : partitionName({ topic, partition })
    if (name !== null) exact.set(name, Math.max(bytes, exact.get(name) ?? 0))
    const sum = sums.get(topic) ?? { bytes: 0, partitions: 0 }
    sums.set(topic, { bytes: sum.bytes + bytes, partitions: sum.partitions + partitions })
  }
  return (topic, partition) => {
    const { bytes = 0, partitions = 0 } = sums.get(topic) ?? {}
    return exact.get(partitionName({ topic, partition })) ?? Math.round(bytes / Math.max(1, partitions))
  }
}
