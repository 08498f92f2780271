// What `consume --exit-at-end` does about transactions that hold back the end of a topic.
import type { Client } from '../../client/client.ts'
import { incompleteReadError } from '../../client/reads/transaction-wait.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { IsolationLevel } from '../../model/transactions/transaction.ts'

export interface TransactionWaitOptions {
  readonly partition: number | null
  readonly isolation?: IsolationLevel
  readonly transactionWaitMs: number | undefined
}

/** Waits for the open transactions. Returns an error for each topic that still cannot be read to its end. */
export async function findIncompleteTopics(
  client: Client,
  topics: readonly string[],
  { partition, isolation, transactionWaitMs: timeoutMs }: TransactionWaitOptions,
): Promise<readonly VltavaError[]> {
  const waits = [...new Set(topics)].map((topic) => {
    const consumer = client.consumer({
      topic,
      isolation,
      partitions: partition === null ? null : [partition],
    })
    return consumer.waitForTransactions({ timeoutMs }).finally(() => consumer.close())
  })
  return (await Promise.all(waits)).filter((blocked) => blocked.length > 0).map(incompleteReadError)
}
