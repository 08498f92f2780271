// `admin.planRecordLoss` and `admin.acceptRecordLoss`, the last resort for corrupt records that no replica has intact. The plan lists their
// offsets. Accepting it gives those records up for good, so that readers can continue after them.
import {
  acceptRecordLoss,
  describeCorruptRanges,
  LOST_RANGES_MAX,
} from '../../formats/protocol/record-loss.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset, TopicId } from '../../model/ids.ts'
import { type Call, toLeader } from '../cluster/call.ts'
import { isNonNegativeInteger } from '../common/options.ts'
import type { TopicPartition } from '../common/records.ts'

/** The corrupt records of a partition, from `admin.planRecordLoss`. */
export interface RecordLossPlan extends TopicPartition {
  /** The id of the topic, so that the plan does not apply to another topic of that name. */
  readonly topicId: TopicId
  /** The broker whose log was examined. */
  readonly brokerId: NodeId
  /** The offsets that a read or the scrubber has found to be corrupt, at most 1,000 ranges. `endOffset` is exclusive. */
  readonly ranges: readonly { readonly startOffset: Offset; readonly endOffset: Offset }[]
  /**
   * The other replicas and the standbys, if there are any and the log is corrupt. `acceptRecordLoss` is refused unless each is in the
   * state `lacks-records`. One that did not respond is `unknown`.
   */
  readonly copies?:
    | readonly {
        readonly brokerId: NodeId
        readonly isStandby: boolean
        readonly state: 'has-records' | 'lacks-records' | 'unknown'
      }[]
    | undefined
}

export function checkPartition(given: TopicPartition, method: string): void {
  if (typeof given?.topic !== 'string' || !isNonNegativeInteger(given.partition))
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `${method}: the first argument needs a topic name and a partition number.`,
    )
}

export function checkLossPlan(plan: RecordLossPlan): void {
  checkPartition(plan, 'acceptRecordLoss')
  const { topicId, ranges } = plan
  const isValid =
    typeof topicId === 'string' &&
    Array.isArray(ranges) &&
    ranges.length <= LOST_RANGES_MAX &&
    ranges.every((range) => isNonNegativeInteger(range?.startOffset) && isNonNegativeInteger(range.endOffset))
  if (!isValid)
    throw new VltavaError('INVALID_ARGUMENT', 'acceptRecordLoss: pass the result of planRecordLoss.')
}

export function fetchLossPlan(call: Call, { topic, partition }: TopicPartition): Promise<RecordLossPlan> {
  return call.exchange(toLeader(topic, partition), async ({ target: { topicId }, send }) => {
    const { brokerId, ranges, copies } = await send(describeCorruptRanges, {
      topicId,
      partition,
      comparesCopies: true,
    })
    return { topic, topicId, partition, brokerId, ranges, ...(copies && { copies }) }
  })
}

export async function acceptLossPlan(
  call: Call,
  { topic, topicId, partition, ranges }: RecordLossPlan,
): Promise<void> {
  await call.send(acceptRecordLoss, { topicId, partition, ranges }, toLeader(topic, partition))
}
