// The operations that a topic with `key.index` rules out, because they would put a key into the wrong partition (ADR 88). topic-rules.ts
// has the rules about configs. Each function returns its refusal, or null, so that `vltava apply` can report it before it changes anything.
//
// An existing topic gets the index only after a *key check*, in which the leaders verify that every key is in the partition of its hash.

import { isKeyCheckRunning, type KeyCheck } from '../../../model/key-check.ts'
import { hasKeyIndex, KEY_INDEX } from '../../../model/keys.ts'
import type { ConfigMap } from './topic-configs.ts'

export const COMPACTION_LAG = 'min.compaction.lag.ms'

export function addedPartitionsRefusal(
  topic: string,
  configs: ConfigMap,
  keyCheck?: KeyCheck,
): string | null {
  if (isKeyCheckRunning(keyCheck))
    return `Topic ${topic} is getting a key index, so it cannot get more partitions. To cancel that, set ${KEY_INDEX}=false.`
  if (!hasKeyIndex(configs)) return null
  return (
    `Topic ${topic} has a key index and cannot get more partitions, because keys would move away from their records. ` +
    'Create a topic with more partitions, and copy the records to it.'
  )
}

/** A queue writes the dead letters of one partition to one partition, whatever their keys (KEY-12). */
export function queueDeadLettersRefusal(topic: {
  readonly name: string
  readonly configs: ConfigMap
  readonly partitions: readonly unknown[]
  readonly keyCheck?: KeyCheck | undefined
}): string | null {
  // In the phase `enforcing` of the check for a new index, leaders already refuse a key that is in the wrong partition.
  if (!(hasKeyIndex(topic.configs) || topic.keyCheck?.phase === 'enforcing') || topic.partitions.length === 1)
    return null
  return (
    `Topic ${topic.name} has a key index and several partitions, and a queue does not partition its dead letters by key. ` +
    `Choose a dead-letter topic without ${KEY_INDEX}, or with one partition.`
  )
}
