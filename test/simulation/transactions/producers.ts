// Producers whose transactions commit, abort and outlast their timeout, with records outside of transactions in between.
import type { Random } from '../../../src/base/random.ts'
import type { Receipt } from '../../../src/client/common/records.ts'
import type { Transaction } from '../../../src/client/transactions/transaction.ts'
import { type SendOrPollMicroOp, topicPartitionKey } from '../../../src/core/history-checker/history.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import {
  type LoadContext,
  type PlannedRecord,
  PRODUCER_LIMITS,
  randomRecord,
  tolerate,
} from './load-context.ts'
import { readOwnWrite, readTail } from './readers.ts'
import { BALANCES, ORDERS, SCRATCH } from './transaction-plan.ts'
import type { SentTransaction } from './transaction-promises.ts'

const THINK_MS = 250
const HISTORY_TYPES = { committed: 'ok', aborted: 'fail', unknown: 'info' } as const

class Declined extends Error {}

export interface ProducerProcessOptions {
  readonly process: SimulatedClient
  readonly random: Random
  readonly transactionalId: string | null
  /** The transactions of all producers. */
  readonly sent: SentTransaction[]
}

export class ProducerProcess {
  readonly #context: LoadContext
  readonly #options: ProducerProcessOptions
  readonly #batching: { readonly batchBytes: number; readonly compression: 'none' | 'lz4' }
  #canContinue = true

  constructor(context: LoadContext, options: ProducerProcessOptions) {
    this.#context = context
    this.#options = options
    this.#batching = {
      batchBytes: randomElement(options.random, [512, 16_384]),
      compression: randomChance(options.random, 10) ? 'lz4' : 'none',
    }
  }

  /** Ends when the faults are over, the producer is fenced or its client is closed. */
  async run(): Promise<void> {
    const { process, random } = this.#options
    const plain = process.client.producer(PRODUCER_LIMITS)
    while (this.#canContinue && !this.#context.isCalm()) {
      await this.transact()
      if (randomChance(random, 15))
        await plain
          .send(randomRecord(this.#context, random, { topic: BALANCES, id: 'plain' }))
          .catch((error: unknown) => tolerate(this.#context, process.name, error))
      // Without a pause the next transaction meets the markers of this one (TX-11).
      if (randomChance(random, 70)) await sleep(process.clock, THINK_MS * randomExponential(random))
    }
  }

  /** Runs one transaction. @returns whether it committed */
  async transact(): Promise<boolean> {
    const { recorder, nowMs, transactions, onMark, onTrace } = this.#context
    const { process, random, transactionalId, sent } = this.#options
    const ids = Array.from({ length: randomIntBetween(random, 1, 6) }, (_, i) => `t${sent.length}.${i}`)
    const records = ids.map((id) =>
      randomRecord(this.#context, random, { id, topic: randomElement(random, [ORDERS, BALANCES, BALANCES]) }),
    )
    const transaction: SentTransaction = { ids, state: 'running' }
    sent.push(transaction)
    const receipts: Receipt[] = []
    let poll: SendOrPollMicroOp = ['poll']
    // The history covers the topic that keeps every record.
    const operation = () => {
      const sends = records.flatMap(({ topic, partition }, i): SendOrPollMicroOp[] =>
        topic === ORDERS
          ? [['send', topicPartitionKey(topic, partition), ids[i]!, receipts[i]?.offset ?? null]]
          : [],
      )
      return { f: 'txn', steps: [...sends, poll] } as const
    }
    const invocation = recorder.invoke({
      process: recorder.newProcess(),
      timeMs: nowMs(),
      operation: operation(),
    })
    onTrace(`${process.name} begins ${ids[0]}`)
    const state = await this.#outcomeOf(
      process.client.transaction(
        async (tx) => {
          const sends = await this.#send(tx, records, receipts)
          if (randomChance(random, 10)) poll = await readTail(this.#context, process, random)
          await this.#misbehave(tx, sends)
          transaction.state = 'committing'
        },
        {
          transactionalId,
          timeoutMs: transactions.timeoutMs,
          producer: { ...PRODUCER_LIMITS, ...this.#batching },
        },
      ),
    )
    transaction.state = state
    recorder.complete(invocation, { type: HISTORY_TYPES[state], timeMs: nowMs(), operation: operation() })
    onTrace(`${process.name} ${state} ${ids[0]}`)
    onMark(`transaction ${state}`)
    if (state === 'committed' && randomChance(random, 20))
      await readOwnWrite(this.#context, process, receipts[0]!)
    return state === 'committed'
  }

  async #send(
    tx: Transaction,
    records: readonly PlannedRecord[],
    receipts: Receipt[],
  ): Promise<readonly Promise<void>[]> {
    const { process, random } = this.#options
    const sends: Promise<void>[] = []
    for (const [i, record] of records.entries()) {
      // A failed send is swallowed on purpose: the client must still refuse to commit.
      const sending = tx.send(record).then(
        (receipt) => {
          receipts[i] = receipt
          this.#context.onAcknowledged(topicPartitionKey(receipt.topic, receipt.partition), receipt.offset)
        },
        () => {},
      )
      sends.push(sending)
      if (randomChance(random, 25)) await sending
      if (randomChance(random, 25)) await sleep(process.clock, 50 * randomExponential(random))
    }
    return sends
  }

  async #misbehave(tx: Transaction, sends: readonly Promise<void>[]): Promise<void> {
    const { transactions, isCalm } = this.#context
    const { process, random } = this.#options
    if (isCalm()) return
    if (transactions.recreatesTopic && randomChance(random, 30))
      await tx.send(randomRecord(this.#context, random, { topic: SCRATCH, id: 'scratch' }))
    if (randomChance(random, 4))
      await sleep(process.clock, transactions.timeoutMs * randomExponential(random))
    if (randomChance(random, 25)) throw new Declined()
    if (!randomChance(random, 15)) return
    await Promise.all(sends)
    this.#disturbCommit()
  }

  /** Loses the commit or its response, and sometimes cuts off and closes the client before it can find out which (TX-13). */
  #disturbCommit(): void {
    const { plan, cluster, network, onFailure } = this.#context
    const { process, random } = this.#options
    process.clock.setTimer(plan.latency.meanMs * randomExponential(random), () => {
      for (const { name } of cluster.nodes) network.breakChannels(process.name, name)
      if (!randomChance(random, 25)) return
      for (const { name } of cluster.nodes) network.blockOneWay(process.name, name)
      process.client.close({ timeoutMs: 0 }).then(() => network.heal(), onFailure)
    })
  }

  async #outcomeOf(transaction: Promise<void>): Promise<keyof typeof HISTORY_TYPES> {
    const { name } = this.#options.process
    try {
      await transaction
      return 'committed'
    } catch (thrown) {
      if (thrown instanceof Declined) return 'aborted'
      const { code, definite } = tolerate(this.#context, name, thrown)
      this.#context.onMark(`transaction ${code}`)
      demand(
        code !== 'PRODUCER_FENCED' || this.#options.transactionalId !== null,
        'TX-11',
        () => `${name} was fenced, although nobody shares its id`,
      )
      if (code === 'PRODUCER_FENCED' || code === 'CLOSED') this.#canContinue = false
      if (code !== 'TRANSACTION_OUTCOME_UNKNOWN') return 'aborted'
      demand(!definite, 'TX-13', () => `${name} got a definite error for an unknown outcome`)
      return 'unknown'
    }
  }
}
