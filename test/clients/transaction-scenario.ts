// A client writes transactions of its own. Then it reads logs that are hard for read_committed, which are written request by request.
import assert from 'node:assert/strict'
import { committedBatches } from '../../src/cli/kafka-client/partition-logs.ts'
import { offsetCommitApi } from '../../src/formats/kafka-wire/apis/group-offsets.ts'
import { findCoordinatorApi } from '../../src/formats/kafka-wire/apis/groups.ts'
import { describeTransactionsApi } from '../../src/formats/kafka-wire/apis/transactions.ts'
import { cpu } from '../formats/record/batches.ts'
import { fetch, offsetsIn } from '../kafka/data/calls.ts'
import { KafkaSocket } from '../kafka/kafka-socket.ts'
import { WireProducer } from '../kafka/transactions/wire-producer.ts'
import type { Run } from './scenario.ts'
import { PARTITIONS, type Testbed, TOPIC } from './testbed.ts'

/** One offset each: a producer's letter, then a value or an outcome. Aborts overlap, and end in another order than they began. */
export const INTERLEAVED =
  'a lost,b lost,c kept,b lost,a lost,b abort,b kept,c commit,c lost,a abort,a kept,b commit,c abort,a commit'.split(
    ',',
  )
const ENDS_IN_ABORT = 'a kept,a commit,a lost,b lost,b abort,a abort'.split(',')

/** The client's own transactions go to the partitions before this one. */
const COMPACTED_PARTITION = PARTITIONS
/** They have the same log, and a consumer starts each at another offset. */
const INTERLEAVED_PARTITIONS = INTERLEAVED.map((_, offset) => COMPACTED_PARTITION + 1 + offset)
/** About three batches, and the whole log. */
const FETCH_BYTES = [250, 2 ** 20]

interface TransactionRun extends Run {
  readonly socket: KafkaSocket
}

export function transactionStepsOf(run: Run): Readonly<Record<string, () => Promise<void>>> {
  const withSocket = (step: (run: TransactionRun) => Promise<void>) => async () => {
    const socket = await KafkaSocket.open(run.testbed.brokers)
    await step({ ...run, socket }).finally(() => socket.close())
  }
  return {
    read_committed: withSocket(readCommitted),
    ...(run.driver.transact && { transactions: withSocket(transact) }),
    ...run.driver.withTransactions,
  }
}

async function transact({ testbed, driver, socket }: TransactionRun): Promise<void> {
  const group = 'processors'
  const outcomes = ['commit', 'abort', 'commit', 'abort'] as const
  await driver.transact!(group, outcomes)
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const read = () => fetch(socket, TOPIC, { partition }, { isolationLevel: 1, maxWaitMs: 0 })
    await testbed.until(
      'each record has its marker',
      async () => (await read()).lastStableOffset === 2 * outcomes.length,
    )
    const records = [...committedBatches(await read(), cpu)].flatMap((batch) => batch.records)
    assert.deepEqual(
      records.map(({ value }) => Buffer.from(value!).toString()),
      ['1', '3'],
    )
  }
  assert.equal(await committedOffset(testbed, group, 0), 3)
}

/** TX-16: a fetch from any offset delivers exactly the committed records. TX-21: the position reaches the end of a compacted log. */
async function readCommitted(run: TransactionRun): Promise<void> {
  const { testbed, client, driver, socket } = run
  await writeLogs(run)
  const partitions = INTERLEAVED_PARTITIONS.map((partitionIndex, committedOffset) => ({
    partitionIndex,
    committedOffset,
  }))
  const readers = FETCH_BYTES.map((fetchBytes) => ({
    fetchBytes,
    group: `readers-${fetchBytes}`,
    seen: new Set<string>(),
  }))
  for (const { fetchBytes, group, seen } of readers) {
    await socket.call(findCoordinatorApi, 3, { key: group })
    await testbed.until('the group has its start offsets', async () => {
      const { topics } = await socket.call(offsetCommitApi, 8, {
        groupId: group,
        topics: [{ name: TOPIC, partitions }],
      })
      return topics[0]!.partitions.every(({ errorCode }) => errorCode === 0)
    })
    await driver.join({
      group,
      protocol: 'classic',
      readCommitted: { fetchBytes },
      onRecord({ partition, offset, value }) {
        if (partition < COMPACTED_PARTITION) return
        assert.equal(value, 'kept', `partition ${partition} delivered offset ${offset}`)
        seen.add(`${partition}@${offset}`)
      },
    })
  }
  const expected = new Set([`${COMPACTED_PARTITION}@0`, `${COMPACTED_PARTITION}@${ENDS_IN_ABORT.length}`])
  for (const [from, partition] of INTERLEAVED_PARTITIONS.entries()) {
    for (const [offset, step] of [...INTERLEAVED, 'a kept'].entries())
      if (offset >= from && step.endsWith('kept')) expected.add(`${partition}@${offset}`)
  }
  const end = client.commitsOnlyRecords ? 1 : ENDS_IN_ABORT.length
  for (const { group } of readers)
    await testbed.until(
      `${group} has committed offset ${end} of the compacted log`,
      async () => (await committedOffset(testbed, group, COMPACTED_PARTITION)) === end,
    )
  // A last record shows that the client has passed everything before it.
  await writeSteps(run, ['a kept', 'a commit'], [COMPACTED_PARTITION, ...INTERLEAVED_PARTITIONS])
  for (const { group, seen } of readers) {
    await testbed.until(`${group} has read every committed record`, () => seen.size >= expected.size)
    assert.deepEqual(seen, expected)
  }
}

async function writeLogs(run: TransactionRun): Promise<void> {
  const { testbed, socket } = run
  const configs = {
    'cleanup.policy': 'compact',
    'segment.ms': '1000',
    'min.cleanable.dirty.ratio': '0',
    'delete.retention.ms': '0',
  }
  await testbed.admin.createTopic({ name: TOPIC, partitions: INTERLEAVED_PARTITIONS.at(-1)! + 1, configs })
  await writeSteps(run, ENDS_IN_ABORT, [COMPACTED_PARTITION])
  // The empty batches that this leaves fill a small fetch, before the last marker of each producer.
  await testbed.until('compaction has removed the aborted records and the commit marker', async () => {
    const offsets = new Set<number>()
    for (const fetchOffset of ENDS_IN_ABORT.keys()) {
      const { records } = await fetch(socket, TOPIC, { partition: COMPACTED_PARTITION, fetchOffset })
      for (const offset of offsetsIn({ records })) offsets.add(offset)
    }
    return [...offsets].join() === '0,4,5'
  })
  await testbed.admin.alterConfigs({ topic: TOPIC, delete: Object.keys(configs) })
  await writeSteps(run, INTERLEAVED, INTERLEAVED_PARTITIONS)
}

export async function writeSteps(
  { testbed, socket }: TransactionRun,
  steps: readonly string[],
  partitions: readonly number[],
): Promise<void> {
  const producers = new Map<string, WireProducer>()
  for (const step of steps) {
    const [id, action] = step.split(' ') as [string, string]
    const producer = producers.get(id) ?? (await startProducer(testbed, socket, id))
    producers.set(id, producer)
    if (action !== 'commit' && action !== 'abort') await producer.write(action, partitions)
    else {
      assert.equal(await producer.end(action), 0)
      await testbed.until('the markers are written', async () => {
        const { transactionStates } = await socket.call(describeTransactionsApi, 0, {
          transactionalIds: [id],
        })
        return transactionStates[0]!.transactionState.startsWith('Complete')
      })
    }
  }
}

export async function startProducer(
  testbed: Testbed,
  socket: KafkaSocket,
  transactionalId: string,
): Promise<WireProducer> {
  const producer = new WireProducer({
    transactionalId,
    protocol: 1,
    topic: { name: TOPIC, topicId: (await testbed.admin.describeTopic(TOPIC)).id },
    coordinator: socket,
    leaderOf: () => socket,
    timestampMs: Date.now(),
  })
  await testbed.until('the coordinator has assigned a producer id', async () => {
    await socket.call(findCoordinatorApi, 3, { keyType: 1, key: transactionalId })
    return (await producer.init()) === 0
  })
  return producer
}

async function committedOffset(testbed: Testbed, group: string, index: number): Promise<number | null> {
  const { partitions } = await testbed.admin.groups.describe(group)
  return partitions.find(({ partition }) => partition === index)?.position ?? null
}
