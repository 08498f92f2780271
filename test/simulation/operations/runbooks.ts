// The ordinary operations of the manual. None of them may lose a record. Each begins and ends with strict health.
import type { NodeId } from '../../../src/model/ids.ts'
import {
  randomChance,
  randomElement,
  randomIntBetween,
  shuffled,
} from '../../../src/testing/process/random-choices.ts'
import type { Application } from './application.ts'
import { AvailableCopies } from './available-copies.ts'
import { LIMIT, type OperationsContext, repeatCommand, runCommand, settle } from './operations-context.ts'
import { CACHE } from './operations-plan.ts'
import { restoreHealth } from './remedies.ts'

export type Step = (context: OperationsContext, application: Application) => Promise<void>

export async function grow(context: OperationsContext, application: Application): Promise<void> {
  const { fleet, random, onMark } = context
  const before = fleet.members
  const countMax = Math.min(5 - before.length, fleet.unusedMachines)
  const added = fleet.add(before.length < 3 ? 3 - before.length : randomIntBetween(random, 1, countMax))
  if (before.length < 3) {
    // The manual restarts these with the longer list of controllers.
    for (const id of before) {
      await fleet.stop(id)
      fleet.start([id])
    }
  }
  fleet.start(added)
  fleet.beginFaults()
  await restoreHealth(context)
  // Clients get the new addresses too, because the first node may be lost.
  application.restart()
  onMark(before.length === 1 ? 'grown from one node' : 'grown')
  if (fleet.members.length > 3) onMark('grown beyond three nodes')
}

export async function shrink(context: OperationsContext, application: Application): Promise<void> {
  const { fleet, random, onMark } = context
  const size = fleet.members.length
  for (let left = size === 3 ? randomIntBetween(random, 1, 2) : 1; left > 0; left--) {
    // With three controllers or fewer, one of them may go only if the cluster gets too small for the promise anyway.
    const needsVoters = fleet.members.length > 3 && fleet.controllers.length <= 3
    const candidates = fleet.members.filter((id) => !needsVoters || !fleet.controllers.includes(id))
    fleet.beginFaults()
    await decommission(context, randomElement(random, candidates))
    application.restart()
  }
  await restoreHealth(context)
  await application.checkReads('REMEDY')
  onMark(size === 3 ? 'shrunk below three nodes' : 'shrunk')
}

/** Replaces the disks of several nodes, one at a time. */
export async function replaceDisks(context: OperationsContext): Promise<void> {
  const { fleet, random, onMark } = context
  const usesProbe = randomChance(random, 60)
  for (const id of shuffled(random, fleet.members).slice(0, randomIntBetween(random, 2, 3))) {
    fleet.endFaults()
    // The controller notices a stop at once, so the new disk has its records soon, and perhaps before its vote.
    if (randomChance(random, 70)) await fleet.stop(id)
    excuseSingleCopies(context, id)
    fleet.destroy(id)
    fleet.start([id])
    fleet.beginFaults()
    // The probe waits for a topic that has lost its only copy, so that needs the remedy.
    if (usesProbe && !context.plan.topics.includes(CACHE))
      await settle(context, 'ONE-NODE', async () =>
        (await fleet.isInSync(id)) ? null : `node ${id} is not in sync`,
      )
    else await restoreHealth(context, 'ONE-NODE')
  }
  await restoreHealth(context, 'ONE-NODE')
  onMark(`disks replaced after ${usesProbe ? 'the probe' : 'cluster health'}`)
}

/** The test of the promise: the cluster must do without the node, and without any help. Then the node is replaced. */
export async function destroyOneNode(context: OperationsContext, application: Application): Promise<void> {
  const { fleet, random, onMark, world } = context
  const id = randomElement(random, fleet.members)
  fleet.endFaults()
  world.log(`operator destroys node ${id}`)
  excuseSingleCopies(context, id)
  fleet.destroy(id)
  await application.checkReads('ONE-NODE', [CACHE])
  await application.checkWrites('ONE-NODE', [CACHE])
  onMark('node destroyed')
  if (fleet.unusedMachines > 0 && !context.plan.topics.includes(CACHE) && randomChance(random, 30)) {
    fleet.remove(id)
    fleet.start(fleet.add(1))
    await decommission(context, id)
    application.restart()
    onMark('destroyed node decommissioned')
  } else fleet.start([id])
  fleet.beginFaults()
  await restoreHealth(context)
}

async function decommission(context: OperationsContext, broker: NodeId): Promise<void> {
  const { fleet } = context
  const allowFewerReplicas = fleet.members.filter((id) => id !== broker).length < 3
  await settle(context, 'LIVENESS', async () => {
    const { moves, underWay, stuck } = await runCommand(context, (admin) =>
      admin.brokers.drain({ broker, allowFewerReplicas, ...LIMIT }),
    )
    const left = moves.length + underWay + stuck.length
    return left === 0 ? null : `broker ${broker} still has ${left} replicas; stuck: ${JSON.stringify(stuck)}`
  })
  await settle(context, 'LIVENESS', () =>
    runCommand(context, async ({ quorum }) => {
      const { members } = await quorum.describe(LIMIT)
      if (members.some(({ nodeId, isVoter }) => nodeId === broker && isVoter))
        await quorum.removeVoter({ nodeId: broker, ...LIMIT })
      return null
    }),
  )
  fleet.endFaults()
  await fleet.stop(broker)
  fleet.remove(broker)
  await repeatCommand(context, 'LIVENESS', async ({ brokers }) => {
    if ((await brokers.list(LIMIT)).some(({ id }) => id === broker))
      await brokers.unregister({ broker, ...LIMIT })
  })
}

/** A topic whose owner asked for one replica loses what the other nodes do not have. */
function excuseSingleCopies({ world, ledger }: OperationsContext, lost: NodeId): void {
  const copies = new AvailableCopies().addLogs(world.cluster.runningNodes().filter(({ id }) => id !== lost))
  ledger.excuse((record) => record.topic === CACHE && !copies.has(record))
}
