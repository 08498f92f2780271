// Allocates a block of producer ids. The block number is the record's metadata offset, so the image needs no counter.
import type { MetadataOffset, NodeId } from '../../../model/ids.ts'
import type { Decision, DecisionContext } from './decision.ts'

export function decideProducerIds(
  context: DecisionContext,
  brokerId: NodeId,
): Decision<{ readonly block: MetadataOffset }> {
  return { records: [{ type: 'producer-ids-allocated', brokerId }], response: { block: context.nextOffset } }
}
