import { useCallback } from 'preact/hooks'
import { Call } from '../../src/client/cluster/call.ts'
import { fetchTopic } from '../../src/client/cluster/routes.ts'
import { hasKeyIndex } from '../../src/model/keys.ts'
import { usePoll } from './poll.ts'
import { useClientParts } from './use-client-parts.ts'

/** The config is fixed, so only a new topic id can change the result. */
const POLL_MS = 3_600_000

/** False until it is known. It needs only the permission `describe`. */
export function useHasKeyIndex(topic: string, topicId: string | undefined): boolean {
  const { context } = useClientParts()
  const load = async (): Promise<boolean> =>
    topicId !== undefined && hasKeyIndex((await fetchTopic(new Call(context), topic)).topic.configs)
  return usePoll(useCallback(load, [context, topic, topicId]), POLL_MS).value === true
}
