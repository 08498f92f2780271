// An operator who trusts the cluster: it follows the runbooks and the remedies, and goes on as soon as the documented check passes.
import { randomChance, randomElement } from '../../../src/testing/process/random-choices.ts'
import { sleep } from '../run/operator.ts'
import { Application } from './application.ts'
import { damageJournals, loseInSyncReplicas, loseMajority, loseObjects } from './disasters.ts'
import type { OperationsContext } from './operations-context.ts'
import { EVENTS } from './operations-plan.ts'
import { restoreHealth } from './remedies.ts'
import { rollBackDisk } from './rolled-back-disk.ts'
import { destroyOneNode, grow, replaceDisks, type Step, shrink } from './runbooks.ts'

export async function operate(context: OperationsContext): Promise<void> {
  const { world, plan, fleet, clock, random } = context
  const application = new Application(context)
  const take = async (step: Step): Promise<void> => {
    world.log(`operator step ${step.name} with the nodes ${fleet.members.join(',')}`)
    await step(context, application)
  }
  fleet.start(fleet.add(plan.firstNodes))
  await application.start()
  await restoreHealth(context)
  for (let left = plan.steps; left > 0; left--) {
    await sleep(clock, random.below(1_500))
    await take(randomElement(random, possibleSteps(context)))
    if (fleet.members.length < 3) await take(grow)
    // The check has only just passed, which is when it is most likely to be wrong.
    if (left === 1 || randomChance(random, 40)) await take(destroyOneNode)
    await application.checkReads('REMEDY')
  }
  if (randomChance(random, 40)) await take(rollBackDisk)
}

function possibleSteps({ plan, fleet }: OperationsContext): readonly Step[] {
  const size = fleet.members.length
  if (size < 3) return [grow]
  return [
    replaceDisks,
    replaceDisks,
    damageJournals,
    loseMajority,
    ...(fleet.unusedMachines >= 2 ? [shrink] : []),
    ...(size === 5 && fleet.unusedMachines >= 2 ? [shrink, shrink] : []),
    ...(size < 5 && fleet.unusedMachines > 0 ? [grow] : []),
    ...(size >= 4 ? [loseInSyncReplicas, loseInSyncReplicas, loseInSyncReplicas] : []),
    ...(plan.topics.includes(EVENTS) ? Array<Step>(5).fill(loseObjects) : []),
  ]
}
