// Reads what the planner needs: the replicas of all partitions, their sizes, and how much each broker can take.

import type { Api, ResponseOf } from '../../../formats/protocol/api.ts'
import { surveyBroker, surveyLogs } from '../../../formats/protocol/surveys/surveys.ts'
import { VltavaError } from '../../../model/errors.ts'
import { REPLICAS_PER_BROKER_MAX } from '../../../model/limits.ts'
import type { Call } from '../../cluster/call.ts'
import type { BrokerView } from '../../cluster/cluster-view.ts'
import { fetchMetadata } from '../../cluster/routes.ts'
import { queryBroker } from '../admin-call.ts'
import type { BrokerStats } from '../cluster-summary-admin.ts'
import { listMoves, partitionName } from '../reassign-calls.ts'
import type { BalanceBroker, BalanceInput } from './layout.ts'

/** A plan leaves this fraction of a disk free, but at most DISK_RESERVE_MAX_BYTES. That is where a broker starts to warn by default. */
const DISK_RESERVE_FRACTION = 0.15
const DISK_RESERVE_MAX_BYTES = 30 * 1024 ** 3
/** A frozen broker must not use up the whole timeout of the call. */
const SURVEY_TIMEOUT_MS = 10_000

type LogRow = ResponseOf<typeof surveyLogs>['logs'][number]

/** @throws VltavaError TOPIC_AUTHORIZATION_FAILED if ACLs hide a topic; the error of an unfenced broker that does not respond */
export async function readBalanceInput(call: Call): Promise<BalanceInput> {
  // List the reassignments first. They come from the controller, so the metadata that follows is at least as new as they are.
  const ongoingReassignments = await listMoves(call)
  const { brokers: registered, topics, hidesTopics } = await fetchMetadata(call, null)
  const brokers = registered.filter(({ isStandby }) => !isStandby)
  if (hidesTopics) {
    throw new VltavaError(
      'TOPIC_AUTHORIZATION_FAILED',
      `A balance needs the permission "describe" on all topics, and ACLs hide some (vltava acl add --topic '*').`,
    )
  }
  const surveys = call.within(SURVEY_TIMEOUT_MS)
  const survey = async <Request, Response>(
    broker: BrokerView,
    api: Api<Request, Response>,
    request: Request,
  ): Promise<Response | null> => {
    if (broker.fenced) return null
    const result = await queryBroker(surveys, broker, api, request)
    if (!(result instanceof VltavaError)) return result
    const detail = `Broker ${broker.brokerId} did not report its load, so no balance can be planned: ${result.message}`
    throw new VltavaError(result.code, detail, { cause: result })
  }
  const [stats, logs] = await Promise.all([
    Promise.all(brokers.map((broker) => survey(broker, surveyBroker, {}))),
    Promise.all(brokers.map((broker) => survey(broker, surveyLogs, { topic: null, everyReplica: true }))),
  ])
  const bytesOf = sizeLookup(logs.flatMap((one) => one?.logs ?? []))
  return {
    brokers: brokers.map((broker, i) => toBalanceBroker(broker, stats[i] ?? null)),
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((one) => ({ ...one, bytes: bytesOf(name, one.partition) })),
    })),
    ongoingReassignments,
  }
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

/** @param stats null if the broker is fenced */
export function toBalanceBroker(
  {
    brokerId: id,
    rack,
    host,
    fenced,
    cordoned,
  }: Pick<BrokerView, 'brokerId' | 'rack' | 'host' | 'fenced' | 'cordoned'>,
  stats: Pick<
    BrokerStats,
    'diskBytes' | 'diskFreeBytes' | 'isDiskFull' | 'isRoomScarce' | 'replicasMax'
  > | null,
): BalanceBroker {
  const { diskBytes = null, diskFreeBytes = null, replicasMax = null } = stats ?? {}
  let restriction: BalanceBroker['restriction'] = null
  if (fenced) restriction = 'fenced'
  else if (cordoned) restriction = 'cordoned'
  else if (stats?.isDiskFull || stats?.isRoomScarce) restriction = 'full'
  return {
    id,
    rack,
    host,
    cordoned,
    restriction,
    replicasMax: Math.min(REPLICAS_PER_BROKER_MAX, replicasMax ?? REPLICAS_PER_BROKER_MAX),
    spareBytes:
      diskBytes === null || diskFreeBytes === null
        ? Number.POSITIVE_INFINITY
        : diskFreeBytes - Math.min(DISK_RESERVE_FRACTION * diskBytes, DISK_RESERVE_MAX_BYTES),
  }
}
