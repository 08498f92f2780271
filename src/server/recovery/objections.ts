// The texts of the objections to a forced recovery (`vltava cluster recover`). An objection is a sign that the recovery would split the
// cluster or lose more than necessary. The command refuses to run while there is one, unless the operator adds --force.
import type { LaterRecovery } from '../../core/metadata/recovery/compare-copies.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'

export interface Objection {
  readonly cause: string
  readonly remedy: string
  /** What happens if it is overridden. */
  readonly ifForced: string
}

export function laterRecoveryObjection(
  nodeId: NodeId,
  { servingNodes, refusedBy }: LaterRecovery,
): Objection {
  const refuser = refusedBy === null ? 'a node' : `node ${refusedBy}`
  const evidence =
    servingNodes.length === 0
      ? `${refuser} of the recovered cluster has refused this one`
      : `${nodesText(servingNodes).toLowerCase()} ${servingNodes.length === 1 ? 'runs' : 'run'} in the recovered cluster`
  return {
    cause: `The cluster was already recovered without node ${nodeId}: ${evidence}.`,
    remedy:
      `A second recovery would make a second cluster. To bring this node back, run \`vltava standby add ${nodeId}\` on the recovered ` +
      'cluster, and start this node. Only if every node of the recovered cluster is lost for good, add --force.',
    ifForced:
      'Everything that was written since that recovery is LOST, and each node of that cluster exits when it reaches this one.',
  }
}

/** The nodes that respond would exit as soon as they reach the recovered one. */
export function stillRunningObjection(nodeIds: readonly NodeId[]): Objection {
  const [respond, they] = nodeIds.length === 1 ? ['responds', 'it'] : ['respond', 'them']
  return {
    cause: `${nodesText(nodeIds)} still ${respond}, so the cluster may be running.`,
    remedy:
      `A recovery would stop ${they}, and give up the latest records. For a planned move, use \`vltava cluster move-to\`. If a voter has ` +
      'survived with more records, recover that voter instead. Otherwise stop the old nodes first, or add --force.',
    ifForced:
      'Those nodes exit if they reach the recovered node at the address of this standby, and what they have beyond this copy is then LOST.',
  }
}

export function unaskedObjection(nodeIds: readonly NodeId[]): Objection {
  const [run, they] = nodeIds.length === 1 ? ['runs', 'it'] : ['run', 'them']
  return {
    cause: `${nodesText(nodeIds)} ${run}, but could not be asked, so it is unknown whether the cluster was recovered already.`,
    remedy: `Give this command a client certificate with --tls-cert and --tls-key. If you know that nothing was recovered, you can stop ${they} instead, or add --force.`,
    ifForced: 'If the cluster was recovered already, there are then two clusters, which cannot be merged.',
  }
}

export function objectionError({ cause, remedy }: Objection): VltavaError {
  return new VltavaError('INVALID_REQUEST', `${cause} ${remedy}`)
}

function nodesText(nodeIds: readonly NodeId[]): string {
  return `${nodeIds.length === 1 ? 'Node' : 'Nodes'} ${nodeIds.join(', ')}`
}
