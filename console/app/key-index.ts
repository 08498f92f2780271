import { useCallback } from 'preact/hooks'
import { Client } from '../../src/client/client.ts'
import { Call, fetchTopic } from '../../src/client/cluster/call.ts'
import type { KeyCheck } from '../../src/model/key-check.ts'
import { hasKeyIndex } from '../../src/model/keys.ts'
import { useClient } from './client.ts'
import { usePoll } from './poll.ts'

const POLL_MS = 5_000

export interface KeyIndexState {
  readonly hasKeyIndex: boolean
  readonly keyCheck?: KeyCheck | undefined
}

const NO_INDEX: KeyIndexState = { hasKeyIndex: false }

/** No index until it is known. It needs only the permission `describe`. */
export function useKeyIndex(topic: string, topicId: string | undefined): KeyIndexState {
  const context = Client.contextOf(useClient())
  const load = async (): Promise<KeyIndexState> => {
    if (topicId === undefined) return NO_INDEX
    const { configs, keyCheck } = (await fetchTopic(new Call(context), topic)).topic
    return { hasKeyIndex: hasKeyIndex(configs), keyCheck }
  }
  return usePoll(useCallback(load, [context, topic, topicId]), POLL_MS).value ?? NO_INDEX
}
