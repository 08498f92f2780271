// An operator who changes settings of brokers and the throttles of moves while the cluster is under load and faults.
import { toVltavaError } from '../../../src/model/errors.ts'
import { randomChance, randomElement } from '../../../src/testing/process/random-choices.ts'
import { nodesOf, type OperatorOptions, repeat, sleep, TIMEOUT_MS } from './operator.ts'

/** Values that have an effect within a run. */
const VALUES: Readonly<Record<string, readonly string[]>> = {
  'leader.replication.throttled.rate': ['1024', '20000', '500000'],
  'follower.replication.throttled.rate': ['1024', '20000', '500000'],
  'replica.lag.time.max.ms': ['500', '2000', '10000'],
  'replica.fetch.wait.max.ms': ['20', '100', '500'],
  'replica.fetch.max.bytes': ['1024', '16384', '1000000'],
  'replica.fetch.response.max.bytes': ['1024', '16384', '1000000'],
  'controlled.shutdown.timeout.ms': ['0', '100', '2000'],
  'leader.imbalance.check.interval.seconds': ['0', '1', '5'],
}
const THROTTLES = ['leader.replication.throttled.rate', 'follower.replication.throttled.rate'] as const
const LOOK_EVERY_MS = 500

/**
 * Sets and deletes settings of one broker or of all. At the end it removes all throttles, because a throttle below the produced
 * rate would let no move end.
 */
export async function changeSettings(options: OperatorOptions): Promise<void> {
  const { plan, random, by, onMark } = options
  const { brokers } = by.client.admin
  await repeat(options, 'settings', async () => {
    const broker = randomChance(random, 50) ? null : randomElement(random, nodesOf(plan))
    const name = randomElement(random, Object.keys(VALUES))
    const change = randomChance(random, 30)
      ? { delete: [name] }
      : { set: { [name]: randomElement(random, VALUES[name]!) } }
    await brokers.alterConfigs({ broker, ...change, timeoutMs: TIMEOUT_MS })
    onMark('broker setting changed')
  })
  for (const broker of [null, ...nodesOf(plan)]) await untilUnthrottled(options, broker)
}

async function untilUnthrottled(options: OperatorOptions, broker: number | null): Promise<void> {
  const { by, onTrace } = options
  for (;;) {
    try {
      await by.client.admin.brokers.alterConfigs({ broker, delete: THROTTLES, timeoutMs: TIMEOUT_MS })
      return
    } catch (thrown) {
      const { code } = toVltavaError(thrown)
      // An unregistered broker has no settings, and starts without any.
      if (code === 'INVALID_REQUEST' || code === 'CLOSED') return
      onTrace(`operator settings: ${code}`)
    }
    await sleep(by.clock, LOOK_EVERY_MS)
  }
}
