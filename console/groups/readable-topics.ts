import { useCallback } from 'preact/hooks'
import type { GroupPartition } from '../../src/client/browser.ts'
import { PERMISSION_QUERY_RESOURCES_MAX } from '../../src/model/limits.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { PERMISSIONS_POLL_MS, usePermissions } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'

/**
 * Returns the topics that the user may read. An offset reset needs `read` on each topic but its dry run does not, so without this
 * check a reset could partially fail.
 */
export function useReadableTopics(partitions: readonly Pick<GroupPartition, 'topic'>[]): readonly string[] {
  const { admin } = useClient()
  const { isEnforced } = usePermissions()
  const topics = [...new Set(partitions.map(({ topic }) => topic))]
  const load = useCallback(async () => {
    const readable: string[] = []
    for (let at = 0; isEnforced && at < topics.length; at += PERMISSION_QUERY_RESOURCES_MAX) {
      const response = await admin.permissions({
        topics: topics.slice(at, at + PERMISSION_QUERY_RESOURCES_MAX),
        ...SHORT_TIMEOUT,
      })
      for (const [topic, operations] of response.topics) if (operations.includes('read')) readable.push(topic)
    }
    return readable
  }, [admin, isEnforced, topics.join()])
  const { value } = usePoll(load, PERMISSIONS_POLL_MS)
  return isEnforced ? (value ?? []) : topics
}
