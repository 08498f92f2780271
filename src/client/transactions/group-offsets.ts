// Offsets that a transaction commits for a consumer group.

import type { RequestOf } from '../../formats/protocol/api.ts'
import { fromWireError } from '../../formats/protocol/error-schema.ts'
import { commitPositions } from '../../formats/protocol/groups/positions.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import type { TopicId } from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { TransactionalProducerIdentity } from '../../model/transactions/transaction.ts'
import { type Attempt, Call, fetchTopic } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { isNonNegativeInteger, showValue } from '../common/options.ts'
import type { OffsetToCommit } from './transaction.ts'

export type GroupOffsets = Pick<RequestOf<typeof commitPositions>, 'groupId' | 'member' | 'positions'>

/** Checks the arguments of `tx.commitOffsets`, and looks up the topic ids. */
export async function resolveGroupOffsets(
  context: ClientContext,
  group: string,
  given: readonly OffsetToCommit[],
): Promise<GroupOffsets> {
  if (typeof group !== 'string') {
    const detail = `commitOffsets: the first argument must be the name of a group, got ${showValue(group)}. For a group consumer, call consumer.commit({ tx }).`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  checkGroupId(group)
  if (!Array.isArray(given) || given.length > PARTITIONS_PER_REQUEST_MAX || !given.every(isOffsetToCommit)) {
    const detail = `commitOffsets: needs a list of up to ${PARTITIONS_PER_REQUEST_MAX} { topic, partition, offset }, got ${showValue(given)}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const offsets = given.map(({ topic, partition, offset, leaderEpoch = -1 }: OffsetToCommit) => ({
    topic,
    partition,
    offset,
    leaderEpoch,
  }))
  const topicIds = new Map<string, TopicId>()
  for (const name of new Set(offsets.map(({ topic }) => topic)))
    topicIds.set(
      name,
      (context.metadata.view.topic(name) ?? (await fetchTopic(new Call(context), name)).topic).topicId,
    )
  const positions = offsets.map(({ topic, ...position }) => ({
    topicId: topicIds.get(topic)!,
    ...position,
    // The caller has chosen these offsets, so they may be lower than the committed ones. The coordinator would otherwise ignore those.
    rewind: true,
  }))
  return { groupId: group, member: null, positions }
}

function isOffsetToCommit(given: Partial<OffsetToCommit> | null | undefined): boolean {
  const { topic, partition, offset, leaderEpoch = -1 } = given ?? {}
  return (
    typeof topic === 'string' &&
    isNonNegativeInteger(partition) &&
    isNonNegativeInteger(offset) &&
    (leaderEpoch === -1 || isNonNegativeInteger(leaderEpoch))
  )
}

/** Makes one attempt. Throws unless every offset is now pending in the transaction. */
export async function sendGroupOffsets(
  { send }: Attempt,
  offsets: GroupOffsets & { readonly transaction: TransactionalProducerIdentity },
): Promise<void> {
  const body = await send(commitPositions, { ...offsets, initial: false })
  if (body.positions.length !== offsets.positions.length) {
    const detail = `The response has ${body.positions.length} offsets, not ${offsets.positions.length}.`
    throw new VltavaError('PROTOCOL_VIOLATION', detail)
  }
  for (const { error } of body.positions) {
    if (error === null) continue
    const cause = fromWireError(error)
    // A deleted topic does not come back, and retries would keep the transaction open until its timeout.
    throw cause.code === 'UNKNOWN_TOPIC_ID'
      ? new VltavaError(cause.code, cause.message, { retriable: false })
      : cause
  }
}
