// The controller's decision on a request to change dynamic configs, for one node or for all brokers. It validates the changes, and returns
// the metadata records that make them. Some of these configs are *topic defaults*, such as `log.retention.ms`, which apply to every topic
// that does not set its own value. A change of those may need further records for the affected topics.
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { ClusterImage } from '../cluster-image.ts'
import { checkedDynamicName, checkedDynamicValue } from '../settings/node-settings.ts'
import { type ConfigMap, toConfigList } from '../settings/topic-configs.ts'
import {
  defaultNamesOf,
  isTopicDefault,
  TOPIC_DEFAULTS,
  type TopicDefaultName,
} from '../settings/topic-default-settings.ts'
import { topicDefaultsOf } from '../settings/topic-defaults.ts'
import { type ConfigChange, changedConfigs, describeChanges } from './decide-alter-configs.ts'
import { recordsForNewDefaults } from './decide-topic-defaults.ts'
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
  const after = changedConfigs(before, request.changes, (name, value) =>
    checkedDynamicValue(checkedDynamicName(name), value),
  )
  const detail = describeChanges(before, after, 'what counts without it')
  if (detail === '') return decisionOf(context, [])
  const defaults = request.changes
    .map(({ name }) => name)
    .filter(isTopicDefault)
    .filter((name) => before.get(name) !== after.get(name))
  for (const name of defaults) if (after.has(name)) checkDefaultTakesEffect(name, { brokerId, before, after })
  const related =
    defaults.length === 0
      ? []
      : recordsForNewDefaults(context, { ...topicDefaultsOf(image), 'all-brokers': after })
  if (request.validateOnly) return decisionOf(context, [])
  const resource = brokerId === null ? 'all brokers' : `broker ${brokerId}`
  const cause = causeOf(context, 'configs-changed', `an operator changed for ${resource}: ${detail}`)
  const configs = toConfigList(after)
  return decisionOf(context, [{ type: 'broker-configs-changed', brokerId, configs, cause }, ...related])
}

/** Refuses a default for one broker, and one that a setting with precedence would leave without effect. */
function checkDefaultTakesEffect(
  name: TopicDefaultName,
  {
    brokerId,
    before,
    after,
  }: { readonly brokerId: NodeId | null; readonly before: ConfigMap; readonly after: ConfigMap },
): void {
  if (brokerId !== null)
    throw new VltavaError(
      'INVALID_CONFIG',
      `${name} cannot be set for one broker, because all replicas of a topic need the same value. Set it for all brokers: ` +
        'use --all-brokers with vltava config alter, or --entity-default with kafka-configs.',
    )
  const winner = defaultNamesOf(TOPIC_DEFAULTS[name].target).find((known) => after.has(known))!
  if (before.get(winner) === after.get(winner))
    throw new VltavaError(
      'INVALID_CONFIG',
      `${name} would have no effect, because ${winner} is set and takes precedence. Change ${winner}, or delete it.`,
    )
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
