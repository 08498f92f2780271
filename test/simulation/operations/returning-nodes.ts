// The nodes that a forced recovery gave up come back with their disks, and a supervisor restarts them whenever they exit.
//
// - ONE-CLUSTER: the recovered cluster refuses them. From then on none of them leads or serves, even while that cluster is down
import type { NodeId } from '../../../src/model/ids.ts'
import { randomChance, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import { type OperationsContext, settle } from './operations-context.ts'

const RESTART_DELAY_MS = 200

export async function letOldNodesReturn(context: OperationsContext, old: readonly NodeId[]): Promise<void> {
  const { fleet, random, onMark } = context
  const recovered = fleet.members.filter((id) => !old.includes(id))
  await fleet.letOutcastsReturn(old, async () => {
    await settle(context, 'ONE-CLUSTER', () => {
      const running = old.filter((id) => fleet.node(id).currentIncarnation !== null)
      return running.length === 0 ? null : `the old nodes ${running.join(', ')} still run`
    })
    for (const id of old) if (randomChance(random, 50)) fleet.node(id).losePower()
    await supervise(context, old, random.below(1_000))
    await Promise.all(recovered.map((id) => fleet.stop(id)))
    await supervise(context, old, randomIntBetween(random, 2_000, 4_000))
    fleet.start(recovered)
  })
  onMark('old nodes returned')
}

async function supervise(
  { fleet, clock }: OperationsContext,
  old: readonly NodeId[],
  durationMs: number,
): Promise<void> {
  for (let leftMs = durationMs; leftMs > 0; leftMs -= RESTART_DELAY_MS) {
    for (const id of old) fleet.node(id).start()
    await sleep(clock, RESTART_DELAY_MS)
    for (const id of old) {
      const { isReady, server } = fleet.node(id)
      demand(
        !isReady && server?.controller?.isActive !== true,
        'ONE-CLUSTER',
        () => `node ${id} was refused, and serves its old cluster again`,
      )
    }
  }
}
