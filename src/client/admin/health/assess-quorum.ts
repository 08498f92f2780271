// The health check's findings about the controller quorum: no active controller, silent voters, missing votes, and too many voters in one
// rack. No I/O. If the quorum could not be described, `quorum` is a string that says why.
//
// `learners` are the controllers that follow the quorum without a vote. `nonVoters` has those, and also the expected controllers that are
// absent, each with the reason as its `state`. A finding without a `severity` gets the one of its code in `PROBLEMS`.

import { plural } from '../../../base/display.ts'
import type { NodeId } from '../../../model/ids.ts'
import { FAULT_TOLERANT_COUNT } from '../../../model/limits.ts'
import type { Finding } from '../../../model/problems.ts'
import { NON_VOTER_REASONS } from '../../../model/quorum-texts.ts'
import type { NonVoter } from '../quorum-admin.ts'
import { NO_CONTROLLER_ADVICE, SILENT_VOTER_ADVICE } from './conditions.ts'
import { brokerState, type ObservedBroker, type ObservedCluster, type ObservedQuorum } from './observation.ts'

export function* quorumProblems({ quorum, brokers, standbys = [] }: ObservedCluster): Iterable<Finding> {
  if (
    quorum === 'denied' ||
    brokers.some(({ contact }) => 'stats' in contact && contact.stats === 'denied')
  ) {
    yield {
      code: 'not-authorized',
      message: 'ACLs hide the quorum, the disks and the versions',
      advice: 'Allow this user to describe the cluster, all topics and all groups.',
    }
  }
  if (quorum === 'no leader') {
    yield {
      code: 'no-controller',
      message: 'No controller is active, so the state of the partitions is unknown',
      advice: NO_CONTROLLER_ADVICE,
    }
  }
  if (typeof quorum === 'string') return
  // `reported` has the nodes that other findings cover, so that they are not also called silent. A node that runs on a new disk is listed
  // twice: as a silent voter with its old directory, and as a controller without a vote. Only the latter is reported.
  const reported = new Set(brokers.filter((one) => brokerState(one) !== 'up').map(({ brokerId }) => brokerId))
  for (const { nodeId } of quorum.nonVoters ?? []) reported.add(nodeId)
  // A standby (a node that only copies the cluster) follows the quorum without a vote on purpose, so it is no node that could vote.
  const learners = quorum.learners?.filter((id) => !standbys.some(({ status }) => status.nodeId === id)) ?? []
  yield* voteProblems(
    { ...quorum, learners },
    brokers.map(({ brokerId }) => brokerId),
  )
  yield* rackProblems(quorum.voters, brokers)
  for (const nodeId of quorum.silentVoters.filter((id) => !reported.has(id))) {
    yield {
      code: 'voter-silent',
      message: `Controller ${nodeId} does not respond to the active controller, or lags behind it`,
      advice: SILENT_VOTER_ADVICE,
      command: 'quorum describe',
    }
  }
}

function* rackProblems(voters: readonly NodeId[], brokers: readonly ObservedBroker[]): Iterable<Finding> {
  const racks = new Set(brokers.flatMap(({ rack }) => rack ?? []))
  // Fewer than three voters do not even survive the loss of a node, which is `quorum-fragile`.
  if (racks.size < 2 || voters.length < 3) return
  // With only two racks, one of them always has at least half of the voters.
  const isAvoidable = racks.size > 2
  for (const rack of racks) {
    const inRack = voters.filter((id) => brokers.some((one) => one.brokerId === id && one.rack === rack))
    if (2 * inRack.length < voters.length) continue
    yield {
      code: 'quorum-in-one-rack',
      severity: isAvoidable ? 'warning' : 'notice',
      message: `Rack ${rack} has ${inRack.length} of the ${voters.length} voters (${inRack.join(', ')}), so its loss would stop the quorum`,
      advice: `Add a controller in ${isAvoidable ? 'another' : 'a third'} rack, and then remove one of these voters.`,
      command: 'quorum describe',
    }
  }
}

/** The controllers that lack their vote, or else a quorum that is too small for its cluster. */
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
