// The loads of the transactions benchmark, with Vltava's own client.
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises'
import type { Client, Producer, ProducerOptions } from '../../dist/client/node.js'
import { VltavaError } from '../../dist/model/errors.js'

export const TRANSACTIONAL_ID = 'bench'
const VALUE = new Uint8Array(100)
export const COMMIT_INTERVAL_MS = 100
/** About two batches. A load that never yields would send nothing until its transaction ends. */
const RECORDS_PER_LOOP_TURN = 5_000
const STEADY_MS = 500
const PAUSE_MAX_MS = 60_000

export function commitSmallTransaction(client: Client, topic: string): Promise<void> {
  return client.transaction(
    (tx) => {
      // The commit fails if a record does.
      for (let i = 0; i < 10; i++) tx.send({ topic, partition: i % 3, value: VALUE }).catch(() => {})
    },
    { transactionalId: TRANSACTIONAL_ID },
  )
}

export async function transactionsPerSecond(client: Client, topic: string, turnMs: number): Promise<number> {
  const startMs = performance.now()
  let count = 0
  for (; performance.now() - startMs < turnMs; count++) await commitSmallTransaction(client, topic)
  return perSecond(count, startMs)
}

export async function plainRecordsPerSecond(
  producer: Producer,
  topic: string,
  turnMs: number,
  flushIntervalMs = turnMs,
): Promise<number> {
  const startMs = performance.now()
  let count = 0
  while (performance.now() - startMs < turnMs) {
    await enqueueFor(producer, topic, flushIntervalMs, () => count++)
    await producer.flush()
  }
  return perSecond(count, startMs)
}

export async function transactionalRecordsPerSecond(
  client: Client,
  topic: string,
  turnMs: number,
  producer: ProducerOptions,
): Promise<number> {
  const startMs = performance.now()
  let count = 0
  while (performance.now() - startMs < turnMs)
    await client.transaction((tx) => enqueueFor(tx, topic, COMMIT_INTERVAL_MS, () => count++), { producer })
  return perSecond(count, startMs)
}

/** The longest time between two commits, when `kill` is called at an arbitrary moment of a transaction. */
export async function longestPauseMs(client: Client, topic: string, kill: () => void): Promise<number> {
  const killed = delay(STEADY_MS).then(kill)
  let committedAtMs = performance.now()
  const endMs = committedAtMs + 2 * STEADY_MS
  let longestMs = 0
  // The last transaction begins after the recovery, so it also waits for the markers of the interrupted one.
  for (let lateCommits = 0; lateCommits < 2; ) {
    try {
      await commitSmallTransaction(client, topic)
      longestMs = Math.max(longestMs, performance.now() - committedAtMs)
      committedAtMs = performance.now()
      if (committedAtMs > endMs) lateCommits++
    } catch (error) {
      const isAborted = error instanceof VltavaError && error.code === 'TRANSACTION_ABORTED'
      if (!isAborted || performance.now() - committedAtMs > PAUSE_MAX_MS) throw error
    }
  }
  await killed
  return longestMs
}

async function enqueueFor(
  sender: Pick<Producer, 'enqueue' | 'writable'>,
  topic: string,
  durationMs: number,
  onStored: () => void,
): Promise<void> {
  const record = { topic, value: VALUE }
  const onSettled = (error: Error | null): void => {
    if (error === null) onStored()
  }
  for (const endMs = performance.now() + durationMs; performance.now() < endMs; ) {
    for (let i = 0; i < RECORDS_PER_LOOP_TURN; i++)
      while (!sender.enqueue(record, onSettled)) await sender.writable()
    await nextTurn()
  }
}

function perSecond(count: number, startMs: number): number {
  return (1_000 * count) / (performance.now() - startMs)
}
