// Validates the acknowledgements in Kafka's ShareFetch and ShareAcknowledge, and converts them to the broker's ranges of offsets.
import type { ShareAcknowledgement } from '../../core/queues/deliveries.ts'
import { VltavaError } from '../../model/errors.ts'
import { SHARE_LOCKS_MAX } from '../../model/limits.ts'
import { ACKNOWLEDGE_TYPES, type AcknowledgeType } from '../../model/queues/share-state.ts'

/** The highest id of an acknowledge type in Kafka's protocol. */
const RENEW_ID = ACKNOWLEDGE_TYPES.indexOf('renew')

/** A range of offsets with one type for all of them, or one for each. */
export interface AcknowledgementBatch {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly acknowledgeTypes: readonly number[]
}

/**
 * Converts the batches of one partition to ranges of one type each. Adjacent offsets of the same type share a range.
 * @throws VltavaError INVALID_REQUEST
 */
export function toAcknowledgements(
  batches: readonly AcknowledgementBatch[],
  isRenewAck: boolean,
): readonly ShareAcknowledgement[] {
  const ranges: { readonly firstOffset: number; lastOffset: number; readonly type: AcknowledgeType }[] = []
  const add = (firstOffset: number, lastOffset: number, typeId: number): void => {
    const type = parseType(typeId, isRenewAck)
    const previous = ranges.at(-1)
    if (previous?.type === type && previous.lastOffset + 1 === firstOffset) previous.lastOffset = lastOffset
    else if (ranges.push({ firstOffset, lastOffset, type }) > SHARE_LOCKS_MAX)
      throw invalid(`A request may acknowledge at most ${SHARE_LOCKS_MAX} ranges of a partition.`)
  }
  for (const batch of batches) {
    checkBatch(batch, ranges.at(-1)?.lastOffset ?? -1)
    const { firstOffset, lastOffset, acknowledgeTypes } = batch
    if (acknowledgeTypes.length === 1) add(firstOffset, lastOffset, acknowledgeTypes[0]!)
    else
      for (let i = 0; i < acknowledgeTypes.length; i++)
        add(firstOffset + i, firstOffset + i, acknowledgeTypes[i]!)
  }
  return ranges
}

function checkBatch(
  { firstOffset, lastOffset, acknowledgeTypes: { length } }: AcknowledgementBatch,
  previousLastOffset: number,
): void {
  if (firstOffset < 0 || lastOffset < firstOffset || lastOffset >= Number.MAX_SAFE_INTEGER)
    throw invalid(`${firstOffset} to ${lastOffset} is not a range of offsets.`)
  if (firstOffset <= previousLastOffset)
    throw invalid(
      `Acknowledgements must ascend without overlap, but offset ${firstOffset} follows ${previousLastOffset}.`,
    )
  if (length !== 1 && length !== lastOffset - firstOffset + 1)
    throw invalid(
      `Offsets ${firstOffset} to ${lastOffset} need one acknowledge type, or one for each offset; got ${length}.`,
    )
}

function parseType(id: number, isRenewAck: boolean): AcknowledgeType {
  if (id < 0 || id > RENEW_ID) throw invalid(`An acknowledge type is 0 to ${RENEW_ID}, got ${id}.`)
  if (id === RENEW_ID && !isRenewAck)
    throw invalid('A renewal needs version 2 of the request, with isRenewAck.')
  return ACKNOWLEDGE_TYPES[id]!
}

function invalid(detail: string): VltavaError {
  return new VltavaError('INVALID_REQUEST', detail)
}
