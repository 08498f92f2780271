import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ClusterImage } from '../cluster-image.ts'
import { checkedDynamicName, checkedDynamicValue } from '../settings/node-settings.ts'
import { type ConfigMap, toConfigList } from '../settings/topic-configs.ts'
import { type ConfigChange, checkDistinctNames, describeChanges } from './decide-alter-configs.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from './decision.ts'

export interface AlterBrokerConfigs {
  /** A node id, or the empty string for the cluster-wide default. */
  readonly name: string
  readonly changes: readonly ConfigChange[]
  readonly validateOnly: boolean
}

export function decideAlterBrokerConfigs(
  context: DecisionContext,
  request: AlterBrokerConfigs,
): Decision<MetadataChangeResponse> {
  const { image } = context
  const brokerId = parseNodeId(image, request.name)
  const before = image.brokerConfigs.get(brokerId) ?? new Map<string, string>()
  const after = changedConfigs(before, request.changes)
  const detail = describeChanges(before, after, 'what counts without it')
  if (detail === '' || request.validateOnly) return decisionOf(context, [])
  const resource = brokerId === null ? 'all brokers' : `broker ${brokerId}`
  const cause = causeOf(context, 'configs-changed', `an operator changed for ${resource}: ${detail}`)
  const configs = toConfigList(after)
  return decisionOf(context, [{ type: 'broker-configs-changed', brokerId, configs, cause }])
}

/** Parses a config resource name as the id of a broker or controller; null means cluster-wide. */
function parseNodeId(image: ClusterImage, name: string): NodeId | null {
  if (name === '') return null
  const nodeId = /^\d{1,10}$/.test(name) ? Number(name) : Number.NaN
  if (!Number.isSafeInteger(nodeId)) {
    throw new VltavaError(
      'INVALID_REQUEST',
      `A broker is named by its id, or with an empty name for all brokers, got ${JSON.stringify(name.slice(0, 60))}.`,
    )
  }
  if (image.brokers.has(nodeId) || image.voters.some((voter) => voter.nodeId === nodeId)) return nodeId
  const known = [...new Set([...image.brokers.keys(), ...image.voters.map((voter) => voter.nodeId)])]
  const ids = known.toSorted((a, b) => a - b).join(', ')
  throw new VltavaError('INVALID_REQUEST', `Broker ${nodeId} is not known. Known brokers: [${ids}].`)
}

function changedConfigs(before: ConfigMap, changes: readonly ConfigChange[]): ConfigMap {
  const after = new Map(before)
  checkDistinctNames(changes.map(({ name }) => name))
  for (const { name, value } of changes) {
    if (value === null) after.delete(name)
    else after.set(name, checkedDynamicValue(checkedDynamicName(name), value))
  }
  return after
}
