// When `key.index=true` is set on an existing topic, the index is not added at once. The brokers first check the topic's keys, and may
// refuse it. `alterConfigs` polls the topic's metadata here until that *key check* has ended.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { describeKeyCheck } from '../../model/key-check.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import { type Call, fetchTopic } from '../cluster/call.ts'
import { awaitPropagation } from './propagation.ts'

/**
 * Resolves once the topic has its key index. It resolves at once if the caller may not describe the topic.
 * @throws VltavaError INVALID_CONFIG if the index was refused or cancelled; KEY_INDEX_LOADING at the deadline
 */
export function awaitKeyCheck(call: Call, name: string): Promise<void> {
  return call.retry<void>(async () => {
    const found = await fetchTopic(call, name).catch(toVltavaError)
    if (found instanceof VltavaError) return found.code === 'TOPIC_AUTHORIZATION_FAILED' ? undefined : found
    const { configs, keyCheck, metadataOffset } = found.topic
    if (hasKeyIndex(configs)) return await awaitPropagation(call, metadataOffset)
    if (keyCheck === undefined)
      throw new VltavaError('INVALID_CONFIG', `Another request has cancelled the key index of topic ${name}.`)
    const state = describeKeyCheck(name, keyCheck)
    if (keyCheck.phase === 'refused') throw new VltavaError('INVALID_CONFIG', state)
    return new VltavaError(
      'KEY_INDEX_LOADING',
      `${state} The check continues, and "vltava topic describe" shows its outcome.`,
    )
  })
}
