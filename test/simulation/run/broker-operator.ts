// An operator who drains and unregisters brokers and lets them return, while the cluster is under load and faults.
import { toVltavaError } from '../../../src/model/errors.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedCluster } from '../../../src/testing/simulation/simulated-cluster.ts'
import { askForMove, type CopiesOperatorOptions, nodesOf, repeat, sleep, TIMEOUT_MS } from './operator.ts'

/** The operator waits this long for a stop and the fencing after it, in virtual milliseconds. */
const STOP_BUDGET_MS = 8_000
const LOOK_EVERY_MS = 100
const MOVES_AT_ONCE_MAX = 4

export interface BrokerOperatorOptions extends CopiesOperatorOptions {
  readonly cluster: SimulatedCluster
}

/** Cordons, uncordons, drains, stops and unregisters brokers in random order. */
export async function removeBrokers(options: BrokerOperatorOptions): Promise<void> {
  const { plan, random, onMark } = options
  const { brokers } = options.by.client.admin
  await repeat(options, 'brokers', async () => {
    const broker = randomElement(random, nodesOf(plan))
    const request = { broker, timeoutMs: TIMEOUT_MS }
    const drawn = random.below(100)
    if (drawn < 15) {
      await brokers.cordon(request)
      onMark('broker cordoned')
    } else if (drawn < 40) {
      await brokers.uncordon(request)
      onMark('broker uncordoned')
    } else if (drawn < 60) {
      // The request may be refused, which is a valid outcome. A fenced broker is more likely to be accepted.
      const fenced = (await brokers.list({ timeoutMs: TIMEOUT_MS })).filter(({ isFenced }) => isFenced)
      await brokers.unregister({
        ...request,
        broker: fenced.length > 0 ? randomElement(random, fenced).id : broker,
      })
      onMark('broker unregistered')
    } else {
      await takeAway(options, broker)
    }
  })
}

/** Starts some moves of a drain, or finishes a drain without replicas left by a stop and an unregistration. */
async function takeAway(options: BrokerOperatorOptions, broker: NodeId): Promise<void> {
  const { random, cluster, onMark, by, plan } = options
  const { brokers } = by.client.admin
  await brokers.cordon({ broker, timeoutMs: TIMEOUT_MS })
  const drain = await brokers.drain({ broker, movesMax: 0, timeoutMs: TIMEOUT_MS })
  for (const move of drain.moves.slice(0, randomIntBetween(random, 1, MOVES_AT_ONCE_MAX)))
    await askForMove(options, move, { what: 'brokers', asker: 'drains', mark: 'replica drained' })
  if (drain.moves.length > 0 || drain.underWay > 0 || drain.stuck.length > 0) return
  onMark('broker drained')
  const node = cluster.node(broker)
  if (randomChance(random, 70)) node.stop()
  else node.kill()
  try {
    await untilUnregistered(options, broker)
  } finally {
    await sleep(by.clock, plan.faultLastsMs * randomExponential(random))
    if (node.currentIncarnation === null) node.start()
  }
}

/** Repeats the request until the controller has fenced the broker. */
async function untilUnregistered(options: BrokerOperatorOptions, broker: NodeId): Promise<void> {
  const { by, onMark } = options
  const untilMs = by.clock.monotonicMs() + STOP_BUDGET_MS
  for (;;) {
    try {
      await by.client.admin.brokers.unregister({ broker, timeoutMs: TIMEOUT_MS })
      onMark('broker unregistered')
      return
    } catch (thrown) {
      if (toVltavaError(thrown).code !== 'INVALID_REQUEST' || by.clock.monotonicMs() > untilMs) throw thrown
    }
    await sleep(by.clock, LOOK_EVERY_MS)
  }
}
