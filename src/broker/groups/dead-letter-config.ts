// The brokers write dead letters with their own permissions. So whoever sets a group's dead-letter topic must be allowed to copy
// the records there: read every topic of the group, and write to that topic. Only the group's coordinator knows its
// topics, so the broker that forwards the change checks this. The coordinator checks the topics that are added later.

import { deadLetterCycleError } from '../../core/groups/share-topics.ts'
import { newDeadLetterTopic } from '../../core/metadata/settings/group-configs.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { alterConfigs } from '../../formats/protocol/configs.ts'
import { listShareTopics } from '../../formats/protocol/peer/queues.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicName } from '../../model/ids.ts'
import { throwIfDenied } from '../../security/acl/native-policy.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { Peers } from '../cluster/peers.ts'
import type { GroupCoordinator } from './group-coordinator.ts'

const LIST_TOPICS_TIMEOUT_MS = 5_000

export async function checkDeadLetterConfig(
  { groups, peers }: { readonly groups: GroupCoordinator; readonly peers: Peers },
  request: Pick<RequestOf<typeof alterConfigs>, 'resource' | 'name' | 'changes'>,
  permissions: Permissions,
): Promise<void> {
  const deadLetterTopic = newDeadLetterTopic(request)
  if (deadLetterTopic === null) return
  throwIfDenied(permissions.check('write', 'topic', deadLetterTopic))
  const groupId = request.name
  const topics = await topicsOfGroup(groups, peers, groupId)
  // The message does not name the topic, which the caller may not be allowed to describe.
  if (topics.some((topic) => permissions.check('read', 'topic', topic)))
    throw new VltavaError(
      'TOPIC_AUTHORIZATION_FAILED',
      `Dead letters are copies of records, so setting the dead-letter topic of group ${groupId} needs the right "read" on all of its topics. Ask an administrator for a rule (vltava acl add).`,
    )
  if (topics.includes(deadLetterTopic)) throw deadLetterCycleError(groupId, deadLetterTopic)
}

async function topicsOfGroup(
  groups: GroupCoordinator,
  peers: Peers,
  groupId: string,
): Promise<readonly TopicName[]> {
  try {
    const { brokerId } = await groups.find(groupId, { create: false })
    const timeout = { timeoutMs: LIST_TOPICS_TIMEOUT_MS }
    return (await peers.toBroker(brokerId, listShareTopics, { groupId }, timeout)).body.topics
  } catch (error) {
    if (!(error instanceof VltavaError) || error.code === 'INVALID_GROUP_ID') throw error
    // There is no offsets topic yet.
    if (error.code === 'GROUP_ID_NOT_FOUND') return []
    throw new VltavaError(
      'COORDINATOR_NOT_AVAILABLE',
      `The dead-letter topic of group ${groupId} can be set only while its coordinator responds: ${error.message}`,
    )
  }
}
