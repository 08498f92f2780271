// Operators who disturb open transactions.
import type { Random } from '../../../src/base/random.ts'
import type { Client } from '../../../src/client/client.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
} from '../../../src/testing/process/random-choices.ts'
import { nodesOf, sleep } from '../run/operator.ts'
import type { SimulationPlan } from '../run/simulation-plan.ts'
import { type LoadContext, REQUEST_TIMEOUT_MS, tolerate } from './load-context.ts'
import { BALANCES, ORDERS, SCRATCH, TINY_SEGMENTS } from './transaction-plan.ts'

const LIMIT = { timeoutMs: REQUEST_TIMEOUT_MS }

export async function compactOften({ admin }: Client, topic: string): Promise<void> {
  await admin.alterConfigs({ topic, set: { ...TINY_SEGMENTS, 'segment.ms': '2000' }, ...LIMIT })
}

/** Twice in a row, so that a leader can return while its writes are in flight (TX-07, Q-02). */
export async function moveLeadersTwice(
  { admin }: Client,
  { topic, random, plan }: { readonly topic: string; readonly random: Random; readonly plan: SimulationPlan },
): Promise<void> {
  for (let i = 0; i < 2; i++) {
    const replica = randomElement(random, nodesOf(plan))
    await admin.electLeaders({ topic, election: { kind: 'replica', replica }, ...LIMIT })
  }
}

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
      await moveLeadersTwice(client, { topic, random, plan: context.plan })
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
  const configs = context.plan.tiering === undefined ? {} : { 'remote.storage.enable': 'true' }
  const onError = (error: unknown): unknown => tolerate(context, 'operator', error)
  while (!context.isCalm()) {
    await client.admin.createTopic({ name: SCRATCH, configs, ...LIMIT }).catch(onError)
    await sleep(clock, 1_000 * randomExponential(random))
    await client.admin.deleteTopic(SCRATCH, LIMIT).catch(onError)
  }
}
