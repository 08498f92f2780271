import { VltavaError } from '../../../model/errors.ts'
import type { Offset, TopicPartition } from '../../../model/ids.ts'

/** @param recoveryPoint above 0, it shows that the log existed in this data directory */
export function missingLogError({ topicId, partition }: TopicPartition, recoveryPoint: Offset): VltavaError {
  const lost =
    recoveryPoint === 0 ? '' : `, although it had ${recoveryPoint} offsets flushed here: it is lost`
  return new VltavaError(
    'UNKNOWN_TOPIC_OR_PARTITION',
    `The data directory has no log of partition ${partition} of topic ${topicId}${lost}.`,
  )
}
