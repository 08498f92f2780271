import { VltavaError } from '../../../model/errors.ts'
import { checkGroupId } from '../../../model/group-names.ts'
import type { TopicName } from '../../../model/ids.ts'
import { GROUPS_WITH_CONFIGS_MAX } from '../../../model/limits.ts'
import { QUEUE_PINNED_CONFIG } from '../../../model/queues/queue-config.ts'
import type { ClusterImage } from '../cluster-image.ts'
import { checkGroupConfigValue, type GroupConfigBounds } from '../settings/group-configs.ts'
import { queueDeadLettersRefusal } from '../settings/key-index-rules.ts'
import { newDeadLetterTopic, PINNED_OPTIONS } from '../settings/share-group-configs.ts'
import { toConfigList } from '../settings/topic-configs.ts'
import { type ConfigChange, changedConfigs, describeChanges } from './decide-alter-configs.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from './decision.ts'

export interface AlterGroupConfigs {
  readonly groupId: string
  readonly changes: readonly ConfigChange[]
  readonly validateOnly: boolean
}

/**
 * The controller's decision on a change of the configs of a group or queue. It validates the values, and returns the metadata records that
 * store them.
 *
 * As in Kafka, the group need not exist, and its configs outlive it: only its coordinator knows whether it exists.
 */
export function decideAlterGroupConfigs(
  context: DecisionContext,
  { groupId, changes, validateOnly }: AlterGroupConfigs,
  bounds: GroupConfigBounds,
): Decision<MetadataChangeResponse> {
  const { groupConfigs } = context.image
  const before = groupConfigs.get(checkGroupId(groupId)) ?? new Map<string, string>()
  const pinChange = changes.find(({ name }) => name === QUEUE_PINNED_CONFIG)
  const pin = pinChange === undefined ? before.get(QUEUE_PINNED_CONFIG) : pinChange.value
  const isPinned = pin?.trim().toLowerCase() === 'true'
  const after = changedConfigs(before, changes, (name, value) => {
    // While a queue is pinned, some of its configs override the options that its workers bring. Kafka's bounds do not limit those options,
    // so they do not limit these configs either.
    const replacesOption = isPinned && PINNED_OPTIONS.some(([config]) => config === name)
    return checkGroupConfigValue(name, value, replacesOption ? null : bounds)
  })
  const deadLetterTopic = newDeadLetterTopic({ resource: 'group', changes })
  if (deadLetterTopic !== null) checkDeadLetterTopic(context.image, deadLetterTopic)
  const detail = describeChanges(before, after, 'the default')
  if (detail === '') return decisionOf(context, [])
  if (before.size === 0 && groupConfigs.size >= GROUPS_WITH_CONFIGS_MAX)
    throw new VltavaError(
      'POLICY_VIOLATION',
      `At most ${GROUPS_WITH_CONFIGS_MAX} groups may have configs. Delete the configs of groups that are no longer used.`,
    )
  if (validateOnly) return decisionOf(context, [])
  const cause = causeOf(context, 'configs-changed', `an operator changed for group ${groupId}: ${detail}`)
  return decisionOf(context, [
    { type: 'group-configs-changed', groupId, configs: toConfigList(after), cause },
  ])
}

/**
 * Throws unless the topic exists and accepts dead letters. Kafka checks this only when it writes a dead letter, and then drops the letter.
 */
function checkDeadLetterTopic({ topics, topicIds }: ClusterImage, name: TopicName): void {
  const topic = topics.get(topicIds.get(name) ?? '')
  const consent = 'errors.deadletterqueue.group.enable'
  if (topic === undefined)
    throw new VltavaError(
      'INVALID_CONFIG',
      `The dead-letter topic ${name} does not exist. Create it with the config ${consent}=true.`,
    )
  const refusal = queueDeadLettersRefusal(topic)
  if (refusal !== null) throw new VltavaError('INVALID_CONFIG', refusal)
  if (topic.configs.get(consent) !== 'true')
    throw new VltavaError(
      'INVALID_CONFIG',
      `Topic ${name} does not accept dead letters. Allow them: vltava config alter --topic ${name} --set ${consent}=true`,
    )
}
