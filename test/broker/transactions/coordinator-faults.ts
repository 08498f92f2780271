// Faults between the decision about a transaction and its markers.
import { vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { electLeaders } from '../../../src/formats/protocol/elections.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import type { WiredTransaction } from './wired-transaction.ts'

/** Delays the markers that reach the leader, until the returned function is called. */
export function holdMarkers({ leader: { markers } }: WiredTransaction): () => void {
  const released = deferred<void>()
  const handle = markers.handle.bind(markers)
  vi.spyOn(markers, 'handle').mockImplementation((...args) => released.promise.then(() => handle(...args)))
  return () => released.resolve()
}

/** Moves the coordinator, while all brokers stay up. */
export async function moveCoordinator(tx: WiredTransaction, leader: number): Promise<void> {
  const request = {
    topic: TRANSACTIONS_TOPIC,
    partitions: null,
    election: 'replica',
    replica: leader,
    timeoutMs: 5_000,
  } as const
  await tx.stage.done(tx.leader.forward(electLeaders, request))
  // The previous leader may learn of the move after its successor.
  await tx.stage.until(() => tx.store.leaders.length === 1 && tx.store.leaders[0]!.id === leader)
}
