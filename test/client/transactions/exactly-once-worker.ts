// A worker that writes a refund for each order, exactly once.

import type {
  Client,
  ExactlyOnceHandler,
  ExactlyOnceOptions,
  Worker,
  WorkerOptions,
} from '../../../src/index.ts'
import { refund, textTopic } from '../shop.ts'

export const copyOffset: ExactlyOnceHandler<string> = ({ offset, partition, tx }) =>
  tx.send(refund(String(offset), partition))
export const offsetsBelow = (length: number): string[] => Array.from({ length }, (_, i) => String(i))
export const committedBy = (worker: Worker): number =>
  worker.health().partitions.reduce((sum, { committed }) => sum + (committed ?? 0), 0)

export function start(
  client: Client,
  handler = copyOffset,
  options: WorkerOptions & { exactlyOnce?: ExactlyOnceOptions } = {},
): Worker {
  return textTopic(client, 'orders').consume('billing', handler, {
    from: 'beginning',
    exactlyOnce: true,
    ...options,
  })
}
