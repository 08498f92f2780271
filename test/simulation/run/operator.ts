// Operators who change replicas, roles, topic settings and controllers while the cluster is under load and faults.
import type { Random } from '../../../src/base/random.ts'
import type { QuorumAdmin, QuorumDescription, QuorumMember } from '../../../src/client/admin/quorum-admin.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
  shuffled,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { Asker, KeptCopies, WantedMove } from './kept-copies.ts'
import type { SimulationPlan } from './simulation-plan.ts'

/** The timeout of one request. */
export const TIMEOUT_MS = 5_000
/** The pause of an operator, as a multiple of the pause of a client. */
const PAUSE_THINKS = 20

export interface OperatorOptions {
  readonly plan: SimulationPlan
  readonly by: SimulatedClient
  readonly random: Random
  readonly isStopping: () => boolean
  readonly onTrace: (line: string) => void
  readonly onMark: (name: string) => void
}

/** An operator who removes copies, and so must know the damaged ones. */
export interface CopiesOperatorOptions extends OperatorOptions {
  readonly copies: Pick<KeptCopies, 'ask' | 'answered'>
}

/**
 * Turns synchronous replicas into observers and back. The cluster may refuse a request, which is a valid outcome.
 * A replica stays synchronous while its copy is needed because another is damaged.
 */
export async function changeRoles(options: CopiesOperatorOptions): Promise<void> {
  const { plan, random, onMark, onTrace, copies } = options
  const { admin } = options.by.client
  await repeat(options, 'role', async () => {
    const { name: topic, partitions } = randomElement(random, plan.topics)
    const target = { topic, partition: random.below(partitions), timeoutMs: TIMEOUT_MS }
    const broker = 1 + random.below(plan.nodes)
    if (randomChance(random, 60)) await admin.promoteReplica({ ...target, broker })
    else {
      const synchronous = { ...target, replicas: nodesOf(plan).filter((node) => node !== broker) }
      if (!copies.ask(synchronous, 'roles')) {
        onTrace(`operator role: ${topic}/${target.partition} keeps its voters while another copy is spoilt`)
        return
      }
      await untilKnown(admin.demoteReplica({ ...target, broker }), () =>
        copies.answered(synchronous, 'roles'),
      )
    }
    onMark('role changed')
  })
}

/**
 * Calls `known` when the request was carried out or certainly refused. A request with an unknown outcome may still take effect.
 */
async function untilKnown(request: Promise<void>, known: () => void): Promise<void> {
  try {
    await request
  } catch (thrown) {
    if (toVltavaError(thrown).definite) known()
    throw thrown
  }
  known()
}

/** The ids of all nodes. */
export function nodesOf({ nodes }: SimulationPlan): readonly NodeId[] {
  return Array.from({ length: nodes }, (_, i) => i + 1)
}

/** Changes flush.messages of topics. */
export async function changeFlush(options: OperatorOptions): Promise<void> {
  const { plan, random, onMark } = options
  const { admin } = options.by.client
  await repeat(options, 'flush', async () => {
    const { name: topic } = randomElement(random, plan.topics)
    const value = randomElement(random, ['1', '1', '2', '50', '1000000'])
    await admin.alterConfigs({ topic, set: { 'flush.messages': value }, timeoutMs: TIMEOUT_MS })
    onMark('flush.messages changed')
  })
}

/**
 * Moves replicas to any brokers, including dead ones, and sometimes cancels a move. It never asks to remove the last intact copy:
 * no cluster could prevent that loss.
 */
export async function moveReplicas(options: CopiesOperatorOptions): Promise<void> {
  const { plan, random, onMark } = options
  const { admin } = options.by.client
  const change = (move: WantedMove): Promise<void> => {
    const mark = move.replicas === null ? 'move cancelled' : 'replicas moved'
    return askForMove(options, move, { what: 'move', asker: 'moves', mark })
  }
  await repeat(options, 'move', async () => {
    const ongoing = await admin.listReassignments({ timeoutMs: TIMEOUT_MS })
    if (ongoing.length > 0 && randomChance(random, 30)) {
      onMark('move under way')
      const { topic, partition } = randomElement(random, ongoing)
      await change({ topic, partition, replicas: null })
      return
    }
    const { name: topic, partitions, replicationFactor, observers = 0 } = randomElement(random, plan.topics)
    const size = randomChance(random, 70)
      ? replicationFactor + observers
      : randomIntBetween(random, 1, plan.nodes)
    const replicas = shuffled(random, nodesOf(plan)).slice(0, size)
    await change({ topic, partition: random.below(partitions), replicas })
  })
}

/**
 * Asks for one move, unless it would remove the last intact copy.
 * @param what the operator in the trace; `mark` is counted when the cluster accepts the move
 */
export async function askForMove(
  { copies, onTrace, onMark, by }: CopiesOperatorOptions,
  move: WantedMove,
  { what, asker, mark }: { readonly what: string; readonly asker: Asker; readonly mark: string },
): Promise<void> {
  if (!copies.ask(move, asker)) {
    onTrace(`operator ${what}: ${move.topic}/${move.partition} keeps its copies while another is spoilt`)
    return
  }
  const [answer] = await by.client.admin.reassignPartitions([move], { timeoutMs: TIMEOUT_MS })
  copies.answered(move, asker)
  if (answer?.error != null) onTrace(`operator ${what}: ${answer.error.code}`)
  else onMark(mark)
}

/**
 * Moves the active controller, and adds and removes voters. It replaces voters that lost their disks by hand, in a race with
 * auto-join. If disks can be lost in this run, it removes no other voter, because the next one could be lost too.
 */
export async function changeVoters(options: OperatorOptions): Promise<void> {
  const { plan, random, onMark } = options
  const { quorum } = options.by.client.admin
  await repeat(options, 'quorum', async () => {
    const description = await quorum.describe({ timeoutMs: TIMEOUT_MS })
    const voters = description.members.filter(({ isVoter }) => isVoter)
    const lost = voters.find((voter) => isReplacedDisk(voter, description))
    const voteless = description.members.find(
      ({ nodeId, isVoter }) => !isVoter && !voters.some((voter) => voter.nodeId === nodeId),
    )
    if (lost !== undefined) {
      await replace(quorum, lost)
      onMark('voter replaced')
    } else if (voteless !== undefined && randomChance(random, 70)) {
      await quorum.addVoter({ nodeId: voteless.nodeId, timeoutMs: TIMEOUT_MS })
      onMark('voter added')
    } else if (voters.length === 1 || plan.faults.includes('wipe') || randomChance(random, 50)) {
      await quorum.transferController({ nodeId: randomElement(random, voters).nodeId, timeoutMs: TIMEOUT_MS })
      onMark('controller moved')
    } else {
      await quorum.removeVoter({ nodeId: randomElement(random, voters).nodeId, timeoutMs: TIMEOUT_MS })
      onMark('voter removed')
    }
  })
}

/** Whether the node answers with another disk. Without an answer it may just be down. */
function isReplacedDisk({ nodeId, silentMs }: QuorumMember, { members }: QuorumDescription): boolean {
  return silentMs === null && members.some((member) => member.nodeId === nodeId && !member.isVoter)
}

async function replace(quorum: QuorumAdmin, { nodeId, directoryId }: QuorumMember): Promise<void> {
  await quorum.removeVoter({ nodeId, directoryId, timeoutMs: TIMEOUT_MS })
  await quorum.addVoter({ nodeId, timeoutMs: TIMEOUT_MS })
}

/** Repeats an action with pauses until the operator must stop. Errors appear in the trace. */
export async function repeat(
  options: OperatorOptions,
  what: string,
  act: () => Promise<void>,
): Promise<void> {
  const { plan, by, random, isStopping, onTrace } = options
  while (!isStopping()) {
    try {
      await act()
    } catch (thrown) {
      onTrace(`operator ${what}: ${toVltavaError(thrown).code}`)
    }
    await sleep(by.clock, PAUSE_THINKS * plan.thinkMs * randomExponential(random))
  }
}

export function sleep(clock: SimulatedClient['clock'], ms: number): Promise<void> {
  return new Promise((resolve) => clock.setTimer(ms, resolve))
}
