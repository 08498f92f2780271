// Topic operations with Kafka's semantics: validateOnly, deletion by topic id, and an error if the partition count does not grow.
import { VltavaError } from '../../../model/errors.ts'
import type { MetadataOffset, TopicId } from '../../../model/ids.ts'
import { type CreatePartitions, decideCreatePartitions } from './decide-create-partitions.ts'
import {
  type CreateTopic,
  decideCreateTopic,
  type PlacementContext,
  type TopicCreated,
} from './decide-create-topic.ts'
import { decideDeleteTopic } from './decide-delete-topic.ts'
import type { Decision } from './decision.ts'

export type TopicChange =
  | ({ readonly type: 'create' } & CreateTopic)
  | ({ readonly type: 'grow' } & CreatePartitions)
  | { readonly type: 'delete'; readonly topicId: TopicId }

export function decideChangeTopic(
  context: PlacementContext,
  { change, validateOnly }: { readonly change: TopicChange; readonly validateOnly: boolean },
): Decision<{ readonly metadataOffset: MetadataOffset; readonly created: TopicCreated | null }> {
  const { records, response: created } = decide(context, change)
  return validateOnly
    ? { records: [], response: { metadataOffset: context.image.metadataOffset, created } }
    : { records, response: { metadataOffset: context.nextOffset, created } }
}

function decide(context: PlacementContext, change: TopicChange): Decision<TopicCreated | null> {
  if (change.type === 'create') return decideCreateTopic(context, change)
  if (change.type === 'grow') {
    const { records } = decideCreatePartitions(context, change)
    if (records.length > 0) return { records, response: null }
    throw new VltavaError(
      'INVALID_PARTITIONS',
      `Topic ${change.topic} has ${change.partitions} partitions already.`,
    )
  }
  const topic = context.image.topics.get(change.topicId)
  if (topic === undefined) throw new VltavaError('UNKNOWN_TOPIC_ID', `No topic has the id ${change.topicId}.`)
  return { records: decideDeleteTopic(context, topic).records, response: null }
}
