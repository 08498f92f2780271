// Calls that must see every acknowledged write without a token.
import type { Random } from '../../../src/base/random.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import { REQUEST_TIMEOUT_MS, tolerate } from '../transactions/load-context.ts'
import {
  acknowledgedBelow,
  decodeVersion,
  type KeyContext,
  openTopic,
  pauseMs,
  randomKey,
  type TextTopic,
} from './key-context.ts'
import type { Lookup } from './key-log.ts'
import { ACCOUNTS } from './key-plan.ts'
import { KeyWriter } from './key-writer.ts'

const READ_EVERY_MS = 400
const CUT_MS = 1_500
const LIMIT = { timeout: REQUEST_TIMEOUT_MS } as const

/** Until the cluster has recovered. */
export async function readLinearizably(context: KeyContext): Promise<void> {
  const reader = context.cluster.client()
  const topic = openTopic(reader, ACCOUNTS)
  const random = context.random('linearizable-reader')
  let isCutDue = context.plan.faults.includes('partition')
  while (!context.isStopping()) {
    if (isCutDue && !context.isCalm() && random.below(3) === 0) {
      isCutDue = false
      await callReplacedLeader(context, reader, random).catch((error) =>
        tolerate(context, reader.name, error),
      )
    }
    await checkLinearizableCalls(context, topic, randomKey(context, random))
    await sleep(reader.clock, pauseMs(context, random, READ_EVERY_MS))
  }
}

/** The random faults rarely leave a client with a leader whose successor has already acknowledged a write (KEY-22). */
async function callReplacedLeader(
  context: KeyContext,
  { client, clock }: SimulatedClient,
  random: Random,
): Promise<void> {
  const { cluster, network } = context
  const key = randomKey(context, random)
  const limit = { timeoutMs: REQUEST_TIMEOUT_MS }
  const { partitions } = await client.admin.describeTopic(ACCOUNTS, limit)
  const { leader, isr } = partitions[context.partitionOf(ACCOUNTS, key)]!
  const replica = isr.find((id) => id !== leader)
  if (leader === null || replica === undefined) return
  const stale = openTopic(cluster.client({ bootstrapNodes: [leader] }), ACCOUNTS)
  await stale.get(key, LIMIT)
  if (context.isCalm()) return
  const { name } = cluster.node(leader)
  const others = cluster.nodes.map((node) => node.name).filter((other) => other !== name)
  context.onTrace(`${name} is cut off from the other nodes, and node ${replica} is elected`)
  network.partition([[name], others])
  for (const other of others) network.breakChannels(name, other)
  clock.setTimer(CUT_MS, () => network.heal())
  const operator = cluster.client({ bootstrapNodes: [replica] })
  await operator.client.admin.electLeaders({
    topic: ACCOUNTS,
    election: { kind: 'replica', replica },
    ...limit,
  })
  await new KeyWriter(context, operator, random).update(key)
  await checkLinearizableCalls(context, stale, key)
}

/** Makes the calls at once, because the first to fail sends the client to another broker. */
async function checkLinearizableCalls(context: KeyContext, topic: TextTopic, key: string): Promise<void> {
  const seenBelow = acknowledgedBelow(context, key)
  const check = (call: string, found: Lookup['found']): void => {
    context.logOf(ACCOUNTS, key).checkLookup(call, { key, found, seenBelow })
    context.onMark(call)
  }
  const get = async (): Promise<void> => {
    const record = await topic.get(key, LIMIT)
    check('linearizable get', record && { ...decodeVersion(record.version), value: record.value })
  }
  const decline = (value: string | null): never => {
    throw new RangeError('declined', { cause: value === null ? null : { value } })
  }
  const update = topic.update(key, decline, LIMIT).catch((error: unknown) => {
    if (!(error instanceof RangeError)) throw error
    check('declined update', error.cause as Lookup['found'])
  })
  const conflict = topic
    .append(key, [''], { ifEndOffset: Number.MAX_SAFE_INTEGER, ...LIMIT })
    .catch((error: unknown) => {
      if (!(error instanceof VltavaError && error.code === 'CONDITION_FAILED')) throw error
      demand(
        error.endOffset! >= seenBelow,
        'SAME-AS-SCAN',
        () => `a conflict of ${key} reports the end ${error.endOffset}, but ${seenBelow} was acknowledged`,
      )
    })
  await Promise.all(
    [get(), update, conflict].map((call) =>
      call.catch((error) => tolerate(context, 'linearizable reader', error)),
    ),
  )
}
