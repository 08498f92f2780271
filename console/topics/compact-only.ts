import { useCallback } from 'preact/hooks'
import { Client } from '../../src/client/client.ts'
import { Call, fetchTopic } from '../../src/client/cluster/call.ts'
import { useClient } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'

/** Whether the topic is compacted without retention, so that brokers refuse to delete its records by offset. False until it is known. */
export function useIsCompactOnly(topic: string, isNeeded: boolean): boolean {
  const context = Client.contextOf(useClient())
  const load = async (): Promise<boolean> =>
    isNeeded &&
    (await fetchTopic(new Call(context), topic)).topic.allConfigs.get('cleanup.policy') === 'compact'
  return usePoll(useCallback(load, [context, topic, isNeeded])).value ?? false
}
