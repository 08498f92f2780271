// What the steps of the simulated operator work with.
import type { Random } from '../../../src/base/random.ts'
import type { Admin } from '../../../src/client/admin/admin.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import type { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import type { Fleet } from './fleet.ts'
import type { Ledger } from './ledger.ts'
import type { OperationsPlan } from './operations-plan.ts'

export const LIMIT = { timeoutMs: 3_000 } as const
/** For anything that the cluster must achieve by itself. */
const SETTLE_MAX_MS = 60_000
const POLL_MS = 200

export interface OperationsContext {
  readonly world: SimulationEnvironment
  readonly plan: OperationsPlan
  readonly fleet: Fleet
  readonly ledger: Ledger
  readonly clock: SimulatedClock
  readonly random: Random
  readonly onMark: (name: string) => void
  readonly onFailure: (thrown: unknown) => void
}

/** Runs one command. Like the CLI, it has a client of its own. */
export async function runCommand<T>(
  { world, clock, fleet }: OperationsContext,
  command: (admin: Admin) => Promise<T>,
): Promise<T> {
  const { client } = world.cluster.client({ name: 'operator', clock, bootstrapNodes: fleet.members })
  try {
    return await command(client.admin)
  } finally {
    await client.close()
  }
}

/**
 * Waits until `whyNot` returns null. An error of the cluster counts as a reason.
 * @throws InvariantViolation with the last reason if that takes too long
 */
export async function settle(
  { world, clock }: Pick<OperationsContext, 'world' | 'clock'>,
  invariant: string,
  whyNot: () => string | null | Promise<string | null>,
): Promise<void> {
  const deadlineMs = clock.monotonicMs() + SETTLE_MAX_MS
  let lastReason = ''
  for (;;) {
    const reason = await (async () => whyNot())().catch(describeRefusal)
    if (reason === null) return
    if (reason !== lastReason) world.log(`operator waits: ${reason}`)
    lastReason = reason
    demand(clock.monotonicMs() < deadlineMs, invariant, () => reason)
    await sleep(clock, POLL_MS)
  }
}

/** Repeats a command until it succeeds. */
export async function repeatCommand(
  context: OperationsContext,
  invariant: string,
  command: (admin: Admin) => Promise<unknown>,
): Promise<void> {
  await settle(context, invariant, () => runCommand(context, command).then(() => null))
}

/** @throws an error that no state of the cluster explains */
export function describeRefusal(error: unknown): string {
  if (!(error instanceof VltavaError) || ['UNKNOWN_SERVER_ERROR', 'INVALID_ARGUMENT'].includes(error.code))
    throw error
  return `${error.code} ${error.message}`
}
