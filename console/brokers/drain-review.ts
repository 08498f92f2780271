// Judges a drain plan before it runs. The plan says where replicas would go, but not whether they can get there. No I/O.
import type { BrokerView, DrainPlan, NodeId } from '../../src/client/browser.ts'
import { plural } from '../ui/format.ts'
import type { ReplicaRow } from './replica-rows.ts'

export interface DrainState {
  readonly broker: NodeId
  readonly plan: DrainPlan
  /** The replicas that the broker hosts. */
  readonly replicas: readonly ReplicaRow[]
  readonly brokers: readonly Pick<BrokerView, 'brokerId' | 'fenced' | 'cordoned' | 'rack'>[]
}

export interface PlannedMove {
  /** `orders/0` */
  readonly name: string
  readonly target: NodeId
  readonly bytes: number | null
  /** Whether the partition spans fewer racks afterwards. */
  readonly losesRack: boolean
}

export function replicasLeft({ moves, underWay, stuck }: DrainPlan): number {
  return moves.length + underWay + stuck.length
}

export function plannedMoves({ plan, replicas, brokers }: DrainState): readonly PlannedMove[] {
  const hosted = new Map(replicas.map((replica) => [replica.name, replica]))
  const racks = new Map(brokers.map(({ brokerId, rack }) => [brokerId, rack]))
  const rackCount = (ids: readonly NodeId[]): number => new Set(ids.flatMap((id) => racks.get(id) ?? [])).size
  return plan.moves.flatMap(({ topic, partition, replicas: wanted }) => {
    // The plan and the replicas come from two requests, between which a partition may have moved.
    const before = hosted.get(`${topic}/${partition}`)
    const target = wanted?.find((id) => !before?.replicas.includes(id))
    if (before === undefined || target === undefined) return []
    const losesRack = rackCount(wanted!) < rackCount(before.replicas)
    return [{ name: before.name, target, bytes: before.bytes, losesRack }]
  })
}

/** Why a drain cannot empty the broker now, with the remedy; null if it can. */
export function drainBlocker(state: DrainState): string | null {
  const { broker, replicas, brokers } = state
  const offline = replicas.find(({ leader }) => leader === null)
  if (offline !== undefined)
    return `${offline.name} is offline, so there is no leader to copy it from. The page of its topic shows how to bring it back.`
  const stuck = stuckReason(state)
  if (stuck !== null) return stuck
  // A reassignment completes only when all remaining replicas, except observers, are in sync.
  for (const { brokerId } of brokers.filter(({ brokerId, fenced }) => fenced && brokerId !== broker)) {
    const shared = replicas.find(
      (one) => one.replicas.includes(brokerId) && !one.observers.includes(brokerId),
    )
    if (shared !== undefined)
      return `Broker ${brokerId} is down and also hosts ${shared.name}, whose move would wait for it. Start broker ${brokerId}, or move the partition off both brokers on its topic’s page.`
  }
  return null
}

function stuckReason({ broker, plan, replicas, brokers }: DrainState): string | null {
  const [first] = plan.stuck
  if (first === undefined) return null
  const name = `${first.topic}/${first.partition}`
  const hosts = replicas.find((replica) => replica.name === name)?.replicas ?? [broker]
  const others = brokers.filter(({ brokerId }) => !hosts.includes(brokerId))
  const summary = `${plural(plan.stuck.length, 'replica')} cannot move.`
  if (others.length === 0)
    return `${summary} Every broker already hosts ${name}. Add a broker first, or shrink the cluster with "vltava broker drain ${broker} --allow-fewer-replicas".`
  if (others.some(({ fenced, cordoned }) => !fenced && !cordoned))
    return `${summary} ${name}: ${first.reason}.`
  const unavailable = others.map(
    ({ brokerId, fenced }) => `broker ${brokerId} is ${fenced ? 'down' : 'cordoned'}`,
  )
  return `${summary} No broker can take ${name}: ${unavailable.join(', ')}. Start, uncordon or add a broker first.`
}
