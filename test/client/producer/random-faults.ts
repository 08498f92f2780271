// A producer against fake brokers that lose, delay and refuse its requests at random.
import { expect } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import type { Receipt } from '../../../src/client/common/records.ts'
import type { ProducerOptions } from '../../../src/client/producer/producer-options.ts'
import type { produce } from '../../../src/formats/protocol/produce.ts'
import { sequenceOf } from '../../../src/formats/record/batch-format.ts'
import type { Call, HandlerResult } from '../../../src/io/net/router.ts'
import type { ErrorName } from '../../../src/model/errors.ts'
import { never, producedError } from '../fake-cluster.ts'
import { makeHarness, type Watched, watch } from '../harness.ts'

type Produced = HandlerResult<typeof produce>
const refusal = (code: ErrorName): Produced => ({ body: { partitions: [producedError(code)] } })

/** One partition on broker 1. By default each record fills a batch. */
export async function setUp(options: ProducerOptions = {}, seed = 1) {
  const harness = await makeHarness({ brokers: 2, seed })
  const topic = harness.cluster.addTopic('orders', [1])
  const partition = topic.partitions[0]!
  const producer = harness.client.producer({ batchBytes: 512, ...options })
  const broker = harness.cluster.broker(1)
  return {
    ...{ ...harness, topic, partition, producer, broker },
    send: (value: string, bytes = 300): Watched<Receipt> =>
      watch(producer.send({ topic: 'orders', value: value.padEnd(bytes) })),
    stored: (): readonly string[] => partition.values().map((value) => value.trim()),
    /** As "id/epoch/sequence". */
    stamps: (): readonly string[] =>
      partition.batches.map((batch) => {
        const sequence = sequenceOf(batch, 0)
        return sequence === null
          ? 'none'
          : `${sequence.producerId}/${sequence.producerEpoch}/${sequence.baseSequence}`
      }),
    warnings: (): string => JSON.stringify(harness.log.events.filter(({ level }) => level === 'warn')),
    appendSilently: (call: Call<typeof produce>): Promise<Produced> => {
      broker.append(call)
      return never()
    },
    refuseOnce: (code: ErrorName): void => {
      const left = [refusal(code)]
      broker.onProduce = () => left.pop()
    },
  }
}

/** With an even seed every fault passes, so every record must be stored. With an odd one batches expire and are refused. */
export async function runFaults(seed: number): Promise<void> {
  const random = seededRandom(seed)
  const isHarsh = seed % 2 === 1
  const options = { requestTimeoutMs: 100, retryBackoffMaxMs: 50, deliveryTimeoutMs: isHarsh ? 250 : 60_000 }
  const { cluster, topic, clock, producer, send, stored } = await setUp(
    { ...options, compression: seed % 3 === 0 ? 'lz4' : 'none' },
    seed,
  )
  const later = (answer: () => Produced): Promise<Produced> =>
    new Promise((resolve) => clock.setTimer(random.below(300), () => resolve(answer())))
  for (const broker of cluster.brokers.values()) {
    broker.onProduce = (call) => {
      const fault = random.below(14)
      if (fault === 0) return never()
      if (fault === 1) return later(() => cluster.produce(broker.id, call))
      if (fault === 2) return refusal('DISK_FULL')
      if (fault === 3 && isHarsh) return refusal('MESSAGE_TOO_LARGE')
      const answer = cluster.produce(broker.id, call)
      if (fault === 4 || fault === 5) return later(() => answer)
      if (fault !== 6) return answer
      cluster.moveLeader(topic, 0, 3 - broker.id)
      broker.breakConnections()
      return never()
    }
  }
  const sent: Watched<Receipt>[] = []
  while (sent.length < 24) {
    for (let left = 1 + random.below(12); left > 0; left--) sent.push(send(String(sent.length), 200))
    await clock.run(random.below(100))
  }
  while (producer.bufferedRecords > 0) await clock.run(300)
  await clock.run(300)
  const log = stored().map(Number)
  expect(log, `seed ${seed}`).toEqual([...new Set(log)].sort((a, b) => a - b))
  const wronglyTold = sent.filter(({ state, value, error }, i) =>
    state === 'done' ? log[value.offset] !== i : !isHarsh || (error.definite && log.includes(i)),
  )
  expect(wronglyTold, `seed ${seed}`).toEqual([])
}
