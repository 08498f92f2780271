import type { TopicId } from '../../../model/ids.ts'
import { checkTopicName } from '../../../model/topic-name.ts'
import { topicNamed } from '../cluster-image.ts'
import type { Decision, DecisionContext, MetadataChangeResponse } from './decision.ts'

export interface TopicDeleted extends MetadataChangeResponse {
  readonly topicId: TopicId
}

/** Replicas remove a deleted topic's data when they apply the committed record, not before. */
export function decideDeleteTopic(
  context: DecisionContext,
  request: { readonly name: string },
): Decision<TopicDeleted> {
  const { topicId } = topicNamed(context.image, checkTopicName(request.name))
  return {
    records: [{ type: 'topic-deleted', topicId }],
    response: { topicId, metadataOffset: context.nextOffset },
  }
}
