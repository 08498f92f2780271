// Reads what the planner needs: the replicas of all partitions, their sizes, and how much each broker can take.

import { VltavaError } from '../../../model/errors.ts'
import { REPLICAS_PER_BROKER_MAX } from '../../../model/limits.ts'
import { type Call, fetchMetadata } from '../../cluster/call.ts'
import type { BrokerView } from '../../cluster/cluster-view.ts'
import type { BrokerStats } from '../cluster-summary-admin.ts'
import { readCapacity } from '../read-capacity.ts'
import { listMoves } from '../reassign-calls.ts'
import type { BalanceBroker, BalanceInput } from './layout.ts'

/** A plan leaves this fraction of a disk free, but at most DISK_RESERVE_MAX_BYTES. That is where a broker starts to warn by default. */
const DISK_RESERVE_FRACTION = 0.15
const DISK_RESERVE_MAX_BYTES = 30 * 1024 ** 3
/** A frozen broker must not use up the whole timeout of the call. */
const SURVEY_TIMEOUT_MS = 10_000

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
  const { stats, failures, bytesOf, room } = await readCapacity(
    call.within(SURVEY_TIMEOUT_MS),
    brokers,
    ongoingReassignments,
  )
  for (const [id, cause] of failures) {
    const detail = `Broker ${id} did not report its load, so no balance can be planned: ${cause.message}`
    throw new VltavaError(cause.code, detail, { cause })
  }
  return {
    brokers: brokers.map((view) => {
      const broker = toBalanceBroker(view, stats.get(view.brokerId) ?? null)
      const spareBytes = Math.min(broker.spareBytes, room.leftBytes(broker.id))
      return { ...broker, spareBytes, isShortOfSpace: room.shortage(broker.id) > 0 }
    }),
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((one) => ({ ...one, bytes: bytesOf(name, one.partition) })),
    })),
    ongoingReassignments,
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
    'diskBytes' | 'diskFreeBytes' | 'diskFault' | 'isDiskFull' | 'isRoomScarce' | 'replicasMax'
  > | null,
): BalanceBroker {
  const { diskBytes = null, diskFreeBytes = null, replicasMax = null } = stats ?? {}
  let restriction: BalanceBroker['restriction'] = null
  if (fenced) restriction = 'fenced'
  else if (cordoned) restriction = 'cordoned'
  else if (stats?.diskFault) restriction = 'sidelined'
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
