// Enforces the topic rules of settings/topic-rules.ts in the commands that give a topic new configs. A rule can refuse the configs. It can
// also require a gate: a record that raises the metadata version, and so locks out the nodes that would ignore a config.
import { VltavaError } from '../../../model/errors.ts'
import { LAST_AUTOMATIC_METADATA_VERSION } from '../../../model/metadata-format-changes.ts'
import type { ClusterImage } from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { withExplicitRetention } from '../settings/indexed-defaults.ts'
import type { ConfigMap } from '../settings/topic-configs.ts'
import { clusterDefaultConfigs, topicDefaultsOf } from '../settings/topic-defaults.ts'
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
  // Check the gates before the refusals. A cluster with older nodes cannot record its object store, so a refusal for lack of a store would
  // mislead where the real remedy is an upgrade.
  const records = gates
    .filter(({ gate }, i) => gates.findIndex((other) => other.gate === gate) === i)
    .flatMap(({ gate, feature }) => featureGateRecords(context, gate, feature))
  if (refusals[0] !== undefined) throw new VltavaError('INVALID_CONFIG', refusals[0])
  return records
}

/**
 * The overrides to store for a new topic. In this release, some topics with a key index do not inherit the cluster's retention defaults.
 * Until the upgrade from 0.4.0 is finalized, a broker of that release may host the topic, and would delete records by those defaults. So
 * until then, the retention configs that differ are stored as explicit overrides.
 */
export function overridesOfNewTopic(image: ClusterImage, overrides: ConfigMap): ConfigMap {
  return image.metadataVersion > LAST_AUTOMATIC_METADATA_VERSION
    ? overrides
    : withExplicitRetention(clusterDefaultConfigs(topicDefaultsOf(image)), overrides)
}
