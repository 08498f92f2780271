import { VltavaError } from '../../model/errors.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { checkTopicChange, type ProposedTopic } from '../settings/topic-rules.ts'
import { featureGateRecords } from './decide-feature-gate.ts'
import type { DecisionContext } from './decision.ts'

/**
 * Enforces the topic rules, and returns the records that must precede the new configs.
 * @throws VltavaError UNSUPPORTED_VERSION, INVALID_CONFIG
 */
export function topicRuleRecords(context: DecisionContext, topic: ProposedTopic): MetadataRecord[] {
  const { refusals, gates } = checkTopicChange({
    ...topic,
    hasObjectStore: context.image.objectStoreId !== null,
  })
  // Gates come first: a cluster with older nodes cannot record its object store, whatever its settings are.
  const records = gates
    .filter(({ gate }, i) => gates.findIndex((other) => other.gate === gate) === i)
    .flatMap(({ gate, feature }) => featureGateRecords(context, gate, feature))
  if (refusals[0] !== undefined) throw new VltavaError('INVALID_CONFIG', refusals[0])
  return records
}
