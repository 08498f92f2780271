// The client loops of the simulation and `vltava chaos run`. Reordering their random calls changes what each seed does.
import type { Random } from '../../base/random.ts'
import type { TopicPartitionKey } from '../../core/history-checker/history.ts'
import { randomChance, randomElement, randomIntBetween, shuffled } from '../process/random-choices.ts'
import type { RecordedConsumer } from './recorded-consumer.ts'
import type { RecordedProducer } from './recorded-producer.ts'

const SWITCH_PARTITIONS_PERCENT = 2

interface ClientLoopOptions {
  readonly random: Random
  /** The partitions to use. The list may grow while the loop runs. */
  readonly keys: readonly TopicPartitionKey[]
  readonly isRunning: () => boolean
  /** The chance that the client crashes before a send, or before it switches partitions. Default 0. */
  readonly crashPercent?: number
}

/** Calls `send` with random partitions and 1 to `valuesMax` new values at a time. */
export async function produceLoop(
  producer: RecordedProducer,
  loop: ClientLoopOptions & { readonly valuesMax: number; readonly nextValue: () => string },
  send: (key: TopicPartitionKey, values: readonly string[]) => Promise<void>,
): Promise<void> {
  const { random, keys, crashPercent = 0 } = loop
  while (loop.isRunning()) {
    if (randomChance(random, crashPercent)) await producer.crash()
    await send(
      randomElement(random, keys),
      Array.from({ length: randomIntBetween(random, 1, loop.valuesMax) }, loop.nextValue),
    )
  }
}

/** Polls all partitions, and now and then switches to a random subset, with a start position picked from `from`. */
export async function consumeLoop(
  consumer: RecordedConsumer,
  loop: ClientLoopOptions & { readonly from: readonly ('beginning' | 'last')[] },
  poll: () => Promise<void>,
): Promise<void> {
  const { random, keys, crashPercent = 0 } = loop
  await consumer.assign(keys, { from: 'beginning' })
  while (loop.isRunning()) {
    if (randomChance(random, SWITCH_PARTITIONS_PERCENT)) {
      if (randomChance(random, crashPercent)) await consumer.crash()
      const subset = shuffled(random, keys).slice(0, randomIntBetween(random, 1, keys.length))
      await consumer.assign(subset, { from: randomElement(random, loop.from) })
    }
    await poll()
  }
}
