// The health check's findings about the controller quorum: no active controller, silent voters, missing votes, and too many voters in one
// rack. No I/O.

import type { NodeId } from '../../../model/ids.ts'
import type { Finding } from '../../../model/problems.ts'
import { voteProblems } from './assess-votes.ts'
import { brokerState } from './broker-state.ts'
import { NO_CONTROLLER_ADVICE, SILENT_VOTER_ADVICE } from './conditions.ts'
import type { ObservedBroker, ObservedCluster } from './observation.ts'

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
  const reported = new Set(brokers.filter((one) => brokerState(one) !== 'up').map(({ brokerId }) => brokerId))
  // `reported` has the nodes that other findings cover, so that they are not also called silent. A node that runs on a new disk is listed
  // twice: as a silent voter with its old directory, and as a controller without a vote. Only the latter is reported.
  for (const { nodeId } of quorum.nonVoters ?? []) reported.add(nodeId)
  // A standby is a learner on purpose, so it does not count as a node that could vote.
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
