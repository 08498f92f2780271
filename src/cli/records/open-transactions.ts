// A read_committed consumer cannot read beyond an open transaction. So `vltava consume --exit-at-end` waits a while for open transactions
// to end, and then reports the topics that it could not read to their end.
import type { Client } from '../../client/client.ts'
import { incompleteReadError } from '../../client/reads/transaction-wait.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { IsolationLevel } from '../../model/transactions/transaction.ts'

export interface TransactionWaitOptions {
  readonly partition: number | null
  readonly isolation?: IsolationLevel
  readonly transactionWaitMs: number | undefined
}

/** Waits once for each topic. */
export class TransactionWaits {
  /** One error for each topic that cannot be read to its end. */
  readonly incomplete: VltavaError[] = []
  readonly #client: Client
  readonly #options: TransactionWaitOptions
  readonly #waits = new Map<string, Promise<void>>()

  constructor(client: Client, options: TransactionWaitOptions) {
    this.#client = client
    this.#options = options
  }

  waitFor(topic: string): Promise<void> {
    const wait = this.#waits.get(topic) ?? this.#wait(topic)
    this.#waits.set(topic, wait)
    return wait
  }

  async #wait(topic: string): Promise<void> {
    const { partition, isolation, transactionWaitMs: timeoutMs } = this.#options
    const consumer = this.#client.consumer({
      topic,
      isolation,
      partitions: partition === null ? null : [partition],
    })
    const blocked = await consumer.waitForTransactions({ timeoutMs }).finally(() => void consumer.close())
    if (blocked.length > 0) this.incomplete.push(incompleteReadError(blocked))
  }
}
