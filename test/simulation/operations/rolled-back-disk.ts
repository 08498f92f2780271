// The cluster stops, and one node returns on a snapshot that was taken while it ran.
//
// - KEPT: without any command, every acknowledged record that another replica had is served again
import type { NodeId } from '../../../src/model/ids.ts'
import {
  randomChance,
  randomElement,
  randomIntBetween,
  shuffled,
} from '../../../src/testing/process/random-choices.ts'
import { sleep } from '../run/operator.ts'
import type { Application } from './application.ts'
import { type OperationsContext, settle } from './operations-context.ts'
import { CACHE } from './operations-plan.ts'
import { restoreHealth } from './remedies.ts'

export async function rollBackDisk(context: OperationsContext, application: Application): Promise<void> {
  const { world, fleet, ledger, clock, random, onMark } = context
  if (fleet.controllers.length < 3) return
  fleet.endFaults()
  await restoreHealth(context)
  const victim = randomElement(random, fleet.members)
  const others = shuffled(
    random,
    fleet.members.filter((id) => id !== victim),
  )
  const rollBack = fleet.node(victim).disk.snapshot()
  await application.checkWrites('KEPT')
  await sleep(clock, randomIntBetween(random, 200, 3_000))
  const isCrash = randomChance(random, 40)
  application.stop()
  if (isCrash) for (const id of fleet.members) fleet.kill(id)
  else {
    // A replica that missed the last writes could commit a second history with the old disk, which only an operator can end.
    await sleep(clock, 500)
    for (const id of [...others, victim]) await fleet.stop(id)
  }
  world.log(`operator rolls back the disk of node ${victim}`)
  rollBack()
  ledger.excuse(({ topic }) => topic === CACHE)
  if (randomChance(random, 60)) await startAsOnlyBroker(context, victim, { isCrash })
  else fleet.start(others)
  await untilControllerIsActive(context)
  fleet.start(shuffled(random, fleet.members))
  await settle(context, 'KEPT', () => whyNotReplicated(context))
  application.restart()
  await application.checkReads('KEPT')
  await restoreHealth(context)
  await application.checkWrites('KEPT')
  onMark('disk rolled back')
}

/** Lets the old disk lead while no other log can be compared with it. */
async function startAsOnlyBroker(
  context: OperationsContext,
  victim: NodeId,
  { isCrash }: { readonly isCrash: boolean },
): Promise<void> {
  const { fleet, random, onMark } = context
  const controllers = fleet.controllers.filter((id) => id !== victim)
  const startWithRoles = (id: NodeId, roles: string): void => {
    const node = fleet.node(id)
    node.settings = { ...node.settings, 'process.roles': roles }
    fleet.start([id])
  }
  const startVictim = (): Promise<void> => {
    fleet.start([victim])
    return settle(context, 'LIVENESS', () =>
      fleet.node(victim).isReady ? null : `node ${victim} is not ready`,
    )
  }
  for (const id of controllers) startWithRoles(id, 'controller')
  await untilControllerIsActive(context)
  await startVictim()
  // After a clean stop, the followers' high watermarks must suffice. So the marker drops the suspicion.
  if (!isCrash)
    Object.defineProperty(fleet.node(victim).server!.broker!, 'hasUnconfirmedLogs', { value: false })
  if (!isCrash || randomChance(random, 50)) await fleet.stop(victim).then(startVictim)
  for (const id of controllers) {
    await fleet.stop(id)
    startWithRoles(id, 'broker,controller')
  }
  onMark('rolled-back disk started first')
}

/** The intact voters elect first. With a lagging one, the old disk could begin a second metadata history, which needs an operator. */
function untilControllerIsActive(context: OperationsContext): Promise<void> {
  const { fleet } = context
  const isActive = (id: NodeId): boolean => fleet.node(id).server?.controller?.isActive === true
  return settle(context, 'LIVENESS', () =>
    fleet.controllers.some(isActive) ? null : 'no controller is active',
  )
}

function whyNotReplicated({ fleet }: OperationsContext): string | null {
  for (const id of fleet.members) {
    const { isReady, server } = fleet.node(id)
    if (!isReady) return `node ${id} is not ready`
    for (const { name, partitions } of server!.broker!.image.topics.values())
      if (name !== CACHE && partitions.some(({ isr, replicas }) => isr.length < replicas.length))
        return `${name} is not in sync`
  }
  return null
}
