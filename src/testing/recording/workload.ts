// The client loops of the simulation and `vltava chaos run`. Reordering their random calls changes what each seed does.
import type { Random } from '../../base/random.ts'
import type { HistoryKey } from '../../history/history.ts'
import { between, chance, oneOf, shuffled } from '../process/random-choices.ts'
import type { RecordedConsumer } from './recorded-consumer.ts'
import type { RecordedProducer } from './recorded-producer.ts'

const REASSIGN_PERCENT = 2

interface LoopOptions {
  readonly random: Random
  /** The partitions to use. The list may grow while the loop runs. */
  readonly keys: readonly HistoryKey[]
  readonly isRunning: () => boolean
  /** The chance that the client crashes before a send, or before it switches partitions. Default 0. */
  readonly crashPercent?: number
}

/** Calls `send` with random partitions and 1 to `valuesMax` new values at a time. */
export async function produceLoop(
  producer: RecordedProducer,
  loop: LoopOptions & { readonly valuesMax: number; readonly nextValue: () => string },
  send: (key: HistoryKey, values: readonly string[]) => Promise<void>,
): Promise<void> {
  const { random, keys, crashPercent = 0 } = loop
  while (loop.isRunning()) {
    if (chance(random, crashPercent)) await producer.crash()
    await send(
      oneOf(random, keys),
      Array.from({ length: between(random, 1, loop.valuesMax) }, loop.nextValue),
    )
  }
}

/** Polls all partitions, and now and then switches to a random subset, with a start position picked from `from`. */
export async function consumeLoop(
  consumer: RecordedConsumer,
  loop: LoopOptions & { readonly from: readonly ('beginning' | 'last')[] },
  poll: () => Promise<void>,
): Promise<void> {
  const { random, keys, crashPercent = 0 } = loop
  await consumer.assign(keys, { from: 'beginning' })
  while (loop.isRunning()) {
    if (chance(random, REASSIGN_PERCENT)) {
      if (chance(random, crashPercent)) await consumer.crash()
      const subset = shuffled(random, keys).slice(0, between(random, 1, keys.length))
      await consumer.assign(subset, { from: oneOf(random, loop.from) })
    }
    await poll()
  }
}
