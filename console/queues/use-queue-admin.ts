import { useMemo } from 'preact/hooks'
import { QueueAdmin } from '../../src/client/admin/queues/queue-admin.ts'
import { countPendingLetters } from '../../src/client/dead-letters/dead-letters.ts'
import { useClientParts } from '../app/use-client-parts.ts'

/** Longer than elsewhere, because describing a queue also counts its timers and dead letters. */
export const QUEUE_POLL_MS = 5_000

/** Stands in for `admin.queues`, which the page's client is built without. */
export function useQueueAdmin(): QueueAdmin {
  const parts = useClientParts()
  return useMemo(() => new QueueAdmin(parts.context, (query) => countPendingLetters(parts, query)), [parts])
}
