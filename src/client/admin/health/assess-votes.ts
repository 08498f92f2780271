// The health check's findings about controllers that lack their vote in the Raft quorum, and about a quorum that is too small for its
// cluster. No I/O.
import { plural } from '../../../base/number-text.ts'
import type { NodeId } from '../../../model/ids.ts'
import { FAULT_TOLERANT_COUNT } from '../../../model/limits.ts'
import { NON_VOTER_REASONS } from '../../../model/non-voter-states.ts'
import type { Finding } from '../../../model/problems.ts'
import type { NonVoter } from '../quorum-admin.ts'
import type { ObservedQuorum } from './observation.ts'

export function voteProblems(quorum: ObservedQuorum, brokerIds: readonly NodeId[]): readonly Finding[] {
  const { voters, nonVoters = [] } = quorum
  const leftBehind = nonVoters.filter((one) => one.isFromBeforeRecovery).map(({ nodeId }) => nodeId)
  const missing = nonVoters.flatMap((nonVoter) =>
    nonVoter.isFromBeforeRecovery
      ? leftBehindVoter(nonVoter.nodeId, leftBehind)
      : (missingVoter(nonVoter) ?? []),
  )
  // A missing voter is the cause of a small quorum, and has the better remedy.
  if (missing.length > 0 || voters.length >= FAULT_TOLERANT_COUNT) return missing
  const { size } = new Set([...brokerIds, ...voters, ...(quorum.learners ?? [])])
  return size < FAULT_TOLERANT_COUNT ? [] : [fragileQuorum(quorum, size)]
}

/** For a former voter that a forced recovery has left out. If it starts with its old data, the cluster refuses it, and the node exits. */
function leftBehindVoter(nodeId: NodeId, all: readonly NodeId[]): Finding {
  return {
    code: 'voter-missing',
    severity: 'warning',
    message: `Controller ${nodeId} has no vote: the cluster was recovered without it`,
    advice:
      `Do not start it yet. To go back to the old nodes, run "vltava standby add ${all.join(' ')}", and then start them on their data, with the release of this cluster. ` +
      'When "vltava standby status" shows their points, run "vltava cluster move-to" with the nodes that are to run the cluster. ' +
      `To replace it, start a node with its id on an empty disk. If it is gone for good, run "vltava quorum remove-voter ${nodeId}".`,
  }
}

function missingVoter({ nodeId, state }: NonVoter): Finding | null {
  const finding = {
    code: 'voter-missing',
    message: `Controller ${nodeId} has no vote: ${NON_VOTER_REASONS[state]}`,
  } as const
  const replace = `run "vltava quorum remove-voter ${nodeId}" and then "vltava quorum add-voter ${nodeId}"`
  const remove = `If it is gone for good, run "vltava quorum remove-voter ${nodeId}".`
  switch (state) {
    case 'joining':
      return {
        ...finding,
        advice:
          'Wait. It gets its vote once it has caught up and the other voters respond. Only one process may have its node id.',
        command: 'quorum describe',
      }
    case 'missing':
      return {
        ...finding,
        advice: `Start it, unless the cluster was recovered since it last ran. In that case, first run "vltava standby add ${nodeId}", or empty its disk. ${remove}`,
      }
    // Only a warning: the quorum has lost no vote, and the node may be waiting for a rolling restart, which a failing health check
    // could stop.
    case 'not-started':
      return { ...finding, severity: 'warning', advice: `Start it. ${remove}` }
    // The node has a new directory and the id of a voter, but is not at that voter's address.
    case 'other-address':
      return {
        ...finding,
        advice: `If it got that id by mistake, stop it and give it another one. If it replaces the voter, ${replace}.`,
      }
    // `standby` and `removed` are intended. Here `standby` means only that one more voter would not make the quorum safer.
    default:
      return null
  }
}

function fragileQuorum(
  { voters, nonVoters = [], learners = [] }: ObservedQuorum,
  nodesCount: number,
): Finding {
  const finding = {
    code: 'quorum-fragile',
    message: `The cluster has ${nodesCount} nodes but only ${plural(voters.length, 'voter')}, so the loss of one node can stop it`,
  } as const
  const removed = nonVoters.find(({ nodeId, state }) => state === 'removed' && learners.includes(nodeId))
  return removed === undefined
    ? {
        ...finding,
        advice:
          'Run three controllers: list them in controller.quorum.voters, and give them the role controller. They join the ' +
          'voters by themselves, unless they were removed. The Helm chart cannot add controllers; there, restore a backup into a new ' +
          'installation that has three.',
        command: 'quorum describe',
      }
    : {
        ...finding,
        advice: `Controller ${removed.nodeId} runs, but was removed from the voters. If "vltava cluster move-to" was interrupted, repeat it. Otherwise add the controller again.`,
        command: `quorum add-voter ${removed.nodeId}`,
      }
}
