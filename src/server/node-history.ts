// What a starting node does about forced recoveries.
import type { Process } from '../base/process.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeId } from '../model/ids.ts'
import { HistoryGate } from '../net/history-gate.ts'
import type { LogDirectory } from '../storage/log-directory.ts'

/** @throws VltavaError INVALID_REQUEST if a recovery of the directory was interrupted */
export function openHistoryGate(directory: LogDirectory, nodeId: NodeId, process: Process): HistoryGate {
  if (directory.recovery?.stage === 'unfinished')
    throw new VltavaError(
      'INVALID_REQUEST',
      `The recovery of ${directory.path} was interrupted. Run \`vltava cluster recover --data-dir DIR --yes\` again, with the same options.`,
    )
  const gate = new HistoryGate({
    own: () => ({
      nodeId,
      clusterId: directory.clusterId,
      recoveryId: directory.recovery?.recoveryId ?? null,
    }),
    adopt: (recoveryId) => directory.adoptRecovery(recoveryId),
    onSuperseded: (reason) => process.fail(reason, null),
  })
  directory.onClusterJoined = () => gate.closeOtherHistories()
  return gate
}
