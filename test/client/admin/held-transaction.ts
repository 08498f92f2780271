// Transactions that stay open, for tests of what operators see.
import { deferred } from '../../../src/base/async/promises.ts'
import type { BrokerNode } from '../../../src/broker/broker-node.ts'
import type { Client, ProducerRecord } from '../../../src/index.ts'
import { toVltavaError } from '../../../src/model/errors.ts'

/** Sends the records, and returns a function that tries to commit. That resolves to `committed` or the code of the error. */
export async function holdTransaction(
  client: Client,
  transactionalId: string,
  records: readonly ProducerRecord[],
): Promise<() => Promise<string>> {
  const [sent, released] = [deferred<void>(), deferred<void>()]
  const running = client.transaction(
    async (tx) => {
      await Promise.all(records.map((record) => tx.send(record)))
      sent.resolve()
      await released.promise
    },
    { transactionalId, timeoutMs: 600_000 },
  )
  await Promise.race([sent.promise, running])
  return () => {
    released.resolve()
    return running.then(
      () => 'committed',
      (error: unknown) => toVltavaError(error).code,
    )
  }
}

/** Ends a transaction while the leader drops its markers, which leaves the partition as an unclean election can. */
export async function withLostMarkers<T>({ markers }: BrokerNode, end: () => Promise<T>): Promise<T> {
  const write = markers.write.bind(markers)
  markers.write = () => Promise.resolve()
  try {
    return await end()
  } finally {
    markers.write = write
  }
}
