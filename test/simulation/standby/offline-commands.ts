// `vltava cluster recover` on the disk of a stopped node, which may lose power meanwhile.
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { joinRecoveredCluster } from '../../../src/server/recovery/join-recovered-cluster.ts'
import { type RecoveryReport, recoverDirectory } from '../../../src/server/recovery/recover-directory.ts'
import type { OfflineEnvironment } from '../../../src/server/recovery/stopped-directory.ts'
import { MemoryProcess } from '../../../src/testing/process/memory-process.ts'
import { randomChance } from '../../../src/testing/process/random-choices.ts'
import { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import { DATA_DIR } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { TraceLog } from '../../../src/testing/simulation/trace.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import type { StandbyContext } from './standby-context.ts'

const INTERRUPTIONS_MAX = 3
/** About as many as a recovery makes one after the other. */
const RECOVERY_SYNCS = 40
const RECOVERY_OTHER_OPERATIONS = 400

/** Resolves to null if the standby has no point. It removes its point before it says so, which a crash can prevent. */
export async function recoverStandby(
  context: StandbyContext,
  node: SimulatedNode,
): Promise<RecoveryReport | null> {
  const { world, plan, clock, random, onMark } = context
  const hasPoint = node.disk.fileSystem.peekNames(DATA_DIR).includes('standby-point')
  const durationMs = RECOVERY_SYNCS * plan.disk.syncMs + RECOVERY_OTHER_OPERATIONS * plan.disk.otherMs
  for (let attempt = 0; ; attempt++) {
    const environment = offlineEnvironment(context, node)
    const isInterrupted = attempt < INTERRUPTIONS_MAX && randomChance(random, 35)
    world.log(`operator recovers ${node.name}`)
    try {
      const report = await Promise.race([
        recoverDirectory(environment, { path: DATA_DIR, apply: true }),
        ...(isInterrupted ? [sleep(clock, (durationMs * random.below(1_000)) / 1_000)] : []),
      ])
      if (report !== undefined) return report
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      if (!hasPoint && /has no (consistent point|metadata)|not the data directory/.test(error.message))
        return null
      throw new InvariantViolation('POINT', `the recovery fails: ${error.message}`)
    }
    environment.clock.halt()
    node.losePower()
    onMark('recovery interrupted')
  }
}

export async function joinRecovery(
  context: StandbyContext,
  node: SimulatedNode,
  recoveryId: string,
): Promise<void> {
  context.world.log(`operator joins ${node.name}`)
  await joinRecoveredCluster(offlineEnvironment(context, node), {
    path: DATA_DIR,
    recoveryId,
    apply: true,
  }).catch((error: unknown) => {
    // A standby may have been lost before it reached the cluster.
    if (!/belongs to no cluster yet|not the data directory/.test(String(error))) throw error
  })
}

function offlineEnvironment(
  { world, random, onFailure }: StandbyContext,
  { disk, name, machine, clockSettings }: SimulatedNode,
): OfflineEnvironment & { readonly clock: SimulatedClock } {
  const clock = new SimulatedClock({ kernel: world.kernel, ...clockSettings })
  disk.attach(clock)
  return {
    ...{ clock, random, fileSystem: disk.fileSystem, cpu: createNodeCpu() },
    process: new MemoryProcess({ machine, onFail: onFailure }),
    log: new TraceLog({ name, onLine: (line) => world.log(line), onEvent: () => {}, onError: () => {} }),
  }
}
