// A client reads transactions that are only in the object store, and goes on into the local log.
import assert from 'node:assert/strict'
import { listOffsetsApi } from '../../src/formats/kafka-wire/apis/fetch.ts'
import { KafkaSocket } from '../kafka/kafka-socket.ts'
import type { Run } from './scenario.ts'
import { TOPIC } from './testbed.ts'
import { INTERLEAVED, writeSteps } from './transaction-scenario.ts'

const PARTITIONS = [0, 1, 2]
const EARLIEST_LOCAL_TIMESTAMP = -4
const LOCAL_STEPS = ['a lost', 'a abort', 'a kept', 'a commit']

export function tieredStepsOf(run: Run): Readonly<Record<string, () => Promise<void>>> {
  return {
    async 'tiered topics'() {
      const socket = await KafkaSocket.open(run.testbed.brokers)
      await readBothTiers({ ...run, socket }).finally(() => socket.close())
    },
  }
}

async function readBothTiers(run: Run & { readonly socket: KafkaSocket }): Promise<void> {
  const { testbed, driver, socket } = run
  const configs = { 'remote.storage.enable': 'true', 'local.retention.ms': '0' }
  await testbed.admin.createTopic({ name: TOPIC, partitions: PARTITIONS.length, configs })
  await writeSteps(run, INTERLEAVED, PARTITIONS)
  const partitions = PARTITIONS.map((partitionIndex) => ({
    partitionIndex,
    timestamp: EARLIEST_LOCAL_TIMESTAMP,
  }))
  await testbed.until('the records have left the disk', async () => {
    const { topics } = await socket.call(listOffsetsApi, 8, {
      replicaId: -1,
      topics: [{ name: TOPIC, partitions }],
    })
    return topics[0]!.partitions.every(({ offset }) => offset === INTERLEAVED.length)
  })
  await testbed.admin.alterConfigs({ topic: TOPIC, delete: ['local.retention.ms'] })
  await writeSteps(run, LOCAL_STEPS, PARTITIONS)

  const expected = [...INTERLEAVED, ...LOCAL_STEPS].flatMap((step, offset) =>
    step.endsWith('kept') ? `kept@${offset}` : [],
  )
  const seen = PARTITIONS.map((): string[] => [])
  await driver.join({
    group: 'historians',
    protocol: 'classic',
    readCommitted: { fetchBytes: 250 },
    onRecord: ({ partition, offset, value }) => seen[partition]!.push(`${value as string}@${offset}`),
  })
  await testbed.until('the client has read the last records', () =>
    seen.every((records) => records.includes(expected.at(-1)!)),
  )
  for (const records of seen) assert.deepEqual(records, expected)
}
