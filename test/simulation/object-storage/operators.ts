// Operators who create and delete backups, disturb the uploads of EVENTS, and replace replicas.
import { topicPartitionKey } from '../../../src/core/history-checker/history.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { askForMove, nodesOf, sleep } from '../run/operator.ts'
import { tolerate } from '../transactions/load-context.ts'
import { moveLeadersTwice } from '../transactions/operators.ts'
import { ORDERS } from '../transactions/transaction-plan.ts'
import { LIMIT, type TieringContext } from './tiering-context.ts'
import { EVENTS } from './tiering-plan.ts'

export const TIERING_ON = {
  'remote.storage.enable': 'true',
  'remote.log.copy.disable': 'false',
  'local.retention.bytes': '0',
}

const SWITCHES = {
  on: TIERING_ON,
  off: { 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' },
  paused: { 'remote.log.copy.disable': 'true', 'local.retention.bytes': '-2', 'local.retention.ms': '-2' },
}

export async function backUp(context: TieringContext, { client, clock }: SimulatedClient): Promise<void> {
  const random = context.random('backups')
  while (!context.isCalm()) {
    await sleep(clock, randomIntBetween(random, 100, 1_000))
    const backups = [...context.image().backups.values()]
    try {
      if (backups.length > 0 && randomChance(random, 15))
        await client.admin.backups.delete(randomElement(random, backups).backupId, LIMIT)
      else if (!backups.some(({ status }) => status === 'running'))
        await client.admin.backups.start({ full: randomChance(random, 15), ...LIMIT })
    } catch (error) {
      tolerate(context, 'backup operator', error)
    }
  }
}

/** @param onDeleting called before records below the offset are deleted */
export async function disturbUploads(
  context: TieringContext,
  { client, clock }: SimulatedClient,
  onDeleting: (offset: number) => void,
): Promise<void> {
  const { plan, tiering, transactions } = context
  const random = context.random('uploads')
  const deleteRecords = async (): Promise<void> => {
    const { logStartOffset = 0, endOffset = 0 } = context.logOf(EVENTS, 0)?.model ?? {}
    const before = randomIntBetween(random, logStartOffset, endOffset)
    onDeleting(before)
    await client.admin.deleteRecords({ topic: EVENTS, partition: 0, before, ...LIMIT })
    context.onDeleted(topicPartitionKey(EVENTS, 0), before)
    context.onMark('tiered records deleted')
  }
  const switchTiering = async (): Promise<void> => {
    const state = randomElement(random, ['on', 'on', 'off', 'paused'] as const)
    context.onTrace(`operator switches tiering: ${state}`)
    await client.admin.alterConfigs({ topic: EVENTS, set: SWITCHES[state], ...LIMIT })
    context.onMark(`tiering ${state}`)
  }
  const actions = [
    ...(transactions.hasOperator ? [() => moveLeadersTwice(client, { topic: EVENTS, random, plan })] : []),
    ...(plan.deletesRecords ? [deleteRecords] : []),
    ...(tiering.switchesTiering ? [switchTiering, switchTiering] : []),
  ]
  while (actions.length > 0 && !context.isCalm()) {
    await randomElement(random, actions)().catch((error: unknown) => tolerate(context, 'operator', error))
    await sleep(clock, Math.min(1_500, 700 * randomExponential(random)))
  }
}

/** Adds an empty replica, elects it as soon as it is in sync, and removes the oldest one (OBJ-17). */
export async function replaceReplicas(context: TieringContext, by: SimulatedClient): Promise<void> {
  const random = context.random('replacements')
  const topic = randomElement(random, [EVENTS, ORDERS])
  const moveTo = (replicas: readonly number[]): Promise<void> =>
    askForMove(
      { ...context, by, random },
      { topic, partition: 0, replicas },
      { what: 'move', asker: 'moves', mark: 'replicas moved' },
    )
  while (!context.isCalm()) {
    await sleep(by.clock, 300)
    const { topics, topicIds } = context.image()
    const { replicas, leader, reassignment, remoteLog } = topics.get(topicIds.get(topic)!)!.partitions[0]!
    if (reassignment !== null || remoteLog === undefined) continue
    const replica = replicas.at(-1)!
    const spare = nodesOf(context.plan).find((id) => !replicas.includes(id))
    try {
      if (leader !== replica)
        await by.client.admin.electLeaders({ topic, election: { kind: 'replica', replica }, ...LIMIT })
      await moveTo(spare === undefined || replicas.length > 3 ? replicas.slice(1) : [...replicas, spare])
    } catch (error) {
      tolerate(context, 'operator', error)
    }
  }
}
