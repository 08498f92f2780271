// Decommissioning a broker: cordon it so that it gets no new replicas, then unregister it once it is empty and stopped.
import { VltavaError } from '../../../model/errors.ts'
import type { IncarnationId, NodeId } from '../../../model/ids.ts'
import { type BrokerImage, type ClusterImage, isStandbyNode } from '../cluster-image.ts'
import { partitionsOf } from '../partition-change.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from './decision.ts'

export interface CordonBroker {
  readonly brokerId: NodeId
  readonly cordoned: boolean
}

/** Whether a broker process recently sent the controller a request. `unknown`: the controller has only just become active. */
export type IncarnationLiveness = 'heard' | 'silent' | 'unknown'

export interface UnregisterBroker {
  readonly brokerId: NodeId
  readonly incarnationLiveness: (incarnationId: IncarnationId) => IncarnationLiveness
}

export function decideCordonBroker(
  context: DecisionContext,
  { brokerId, cordoned }: CordonBroker,
): Decision<MetadataChangeResponse> {
  if (registeredBroker(context.image, brokerId).cordoned === cordoned) return decisionOf(context, [])
  const detail = `an operator ${cordoned ? 'cordoned' : 'uncordoned'} broker ${brokerId}`
  const cause = causeOf(context, 'operator', detail)
  return decisionOf(context, [{ type: 'broker-cordon-changed', brokerId, cordoned, cause }])
}

/** Removes a stopped, empty broker and its dynamic configs. If it returns, it registers as a new broker. */
export function decideUnregisterBroker(
  context: DecisionContext,
  { brokerId, incarnationLiveness }: UnregisterBroker,
): Decision<MetadataChangeResponse> {
  const broker = registeredBroker(context.image, brokerId)
  const problem =
    stillHostsReplicasMessage(context.image, brokerId) ??
    stillRunningMessage(broker, incarnationLiveness(broker.incarnationId))
  if (problem !== null) throw new VltavaError('INVALID_REQUEST', `Broker ${brokerId} ${problem}`)
  const cause = causeOf(context, 'operator', `an operator unregistered broker ${brokerId}`)
  return decisionOf(context, [
    { type: 'broker-unregistered', brokerId, brokerEpoch: broker.brokerEpoch, cause },
  ])
}

function registeredBroker(image: ClusterImage, brokerId: NodeId): BrokerImage {
  const { brokers } = image
  if (isStandbyNode(image, brokerId))
    throw new VltavaError(
      'INVALID_REQUEST',
      `Node ${brokerId} is a standby, which is assigned no replicas. Use \`vltava standby remove\` or \`vltava standby promote\`.`,
    )
  const broker = brokers.get(brokerId)
  if (broker !== undefined) return broker
  const known = [...brokers.keys()].toSorted((a, b) => a - b).join(', ')
  throw new VltavaError(
    'BROKER_ID_NOT_REGISTERED',
    `Broker ${brokerId} is not registered. Registered brokers: [${known}].`,
  )
}

/** Returns why the broker may still be running, or null if it has stopped. A running broker would exit on being unregistered. */
export function stillRunningMessage(
  { fenced, url }: BrokerImage,
  liveness: IncarnationLiveness,
): string | null {
  if (!fenced) return 'is not fenced. Stop it first; the controller notices within broker.session.timeout.ms.'
  if (liveness === 'silent') return null
  return liveness === 'heard'
    ? `is fenced, but its process at ${url} runs: the controller hears it. Stop it first.`
    : `is fenced, but the controller has just become active and does not know yet whether the process at ${url} runs. ` +
        'Ask again once broker.session.timeout.ms has passed.'
}

/** Returns an error message if the broker still hosts replicas, which could never catch up once it is unregistered; else null. */
function stillHostsReplicasMessage(image: ClusterImage, brokerId: NodeId): string | null {
  let replicas = 0
  let first: string | null = null
  for (const { topic, partition } of partitionsOf(image)) {
    if (!partition.replicas.includes(brokerId)) continue
    replicas++
    first ??= `${topic.name}/${partition.partition}`
  }
  if (first === null) return null
  const shown = replicas === 1 ? `a replica of ${first}` : `${replicas} replicas, one of ${first}`
  return `hosts ${shown}. Move them to others first (vltava broker drain ${brokerId}).`
}
