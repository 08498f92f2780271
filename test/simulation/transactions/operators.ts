// Operators who disturb open transactions.
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
} from '../../../src/testing/process/random-choices.ts'
import { nodesOf, sleep } from '../run/operator.ts'
import { type LoadContext, REQUEST_TIMEOUT_MS, tolerate } from './load-context.ts'
import { BALANCES, ORDERS, SCRATCH } from './transaction-plan.ts'

const LIMIT = { timeoutMs: REQUEST_TIMEOUT_MS }

/** Moves leaders twice in a row, so that a coordinator can return while its markers are in flight (TX-07), and aborts transactions. */
export async function moveLeadersAndAbort(context: LoadContext): Promise<void> {
  const { client, clock } = context.cluster.client()
  const random = context.random('operator')
  while (!context.isCalm()) {
    try {
      const topic = randomElement(random, [
        TRANSACTIONS_TOPIC,
        TRANSACTIONS_TOPIC,
        OFFSETS_TOPIC,
        ORDERS,
        BALANCES,
      ])
      for (let i = 0; i < 2; i++) {
        const replica = randomElement(random, nodesOf(context.plan))
        await client.admin.electLeaders({ topic, election: { kind: 'replica', replica }, ...LIMIT })
      }
      const listed = randomChance(random, 30)
        ? (await client.admin.transactions.list(LIMIT)).transactions
        : []
      const open = listed.find(({ state }) => state === 'ongoing')
      if (open !== undefined && (await client.admin.transactions.abort(open.transactionalId, LIMIT)))
        context.onMark('transaction aborted by an operator')
    } catch (error) {
      tolerate(context, 'operator', error)
    }
    await sleep(clock, 700 * randomExponential(random))
  }
}

/** TX-27 */
export async function recreateTopic(context: LoadContext): Promise<void> {
  const { client, clock } = context.cluster.client()
  const random = context.random('scratch')
  const onError = (error: unknown): unknown => tolerate(context, 'operator', error)
  while (!context.isCalm()) {
    await client.admin.createTopic({ name: SCRATCH, ...LIMIT }).catch(onError)
    await sleep(clock, 1_000 * randomExponential(random))
    await client.admin.deleteTopic(SCRATCH, LIMIT).catch(onError)
  }
}
