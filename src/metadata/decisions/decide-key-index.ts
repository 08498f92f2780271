import { VltavaError } from '../../model/errors.ts'
import { hasKeyIndex, KEY_INDEX } from '../../model/keys.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { keyIndexConfigRefusal } from '../settings/key-index-rules.ts'
import type { ConfigMap } from '../settings/topic-configs.ts'
import { featureGateRecords } from './decide-feature-gate.ts'
import type { DecisionContext } from './decision.ts'

/**
 * The records that must precede a new topic with these overrides.
 * @throws VltavaError INVALID_CONFIG, or UNSUPPORTED_VERSION while a node is too old for the index
 */
export function keyIndexRecords(
  context: DecisionContext,
  topic: string,
  overrides: ConfigMap,
): MetadataRecord[] {
  checkKeyIndexConfigs(topic, overrides)
  return hasKeyIndex(overrides) ? featureGateRecords(context, 'key-index-enabled', `${KEY_INDEX}=true`) : []
}

/** @param before the overrides of an existing topic */
export function checkKeyIndexConfigs(topic: string, overrides: ConfigMap, before?: ConfigMap): void {
  const refusal = keyIndexConfigRefusal(topic, overrides, before)
  if (refusal !== null) throw new VltavaError('INVALID_CONFIG', refusal)
}
