import type { QueueAdmin } from '../../src/client/admin/queues/queue-admin.ts'
import { useClient } from '../app/client.ts'

/** Longer than elsewhere, because describing a queue also counts its timers and dead letters. */
export const QUEUE_POLL_MS = 5_000

export function useQueueAdmin(): QueueAdmin {
  return useClient().admin.queues
}
