// What a starting node does about forced recoveries.

import { settledWithin } from '../base/async/settled-within.ts'
import { HistoryGate } from '../io/net/history-gate.ts'
import { SupersededMarker } from '../io/storage/directory/superseded-marker.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeId } from '../model/ids.ts'
import type { Environment } from './node-environment.ts'

/** A stuck disk must not keep a superseded node running. */
const MARKER_WRITE_TIMEOUT_MS = 5_000

/** @throws VltavaError INVALID_REQUEST if a recovery of the directory was interrupted, INCONSISTENT_CLUSTER_ID if it was superseded */
export async function openHistoryGate(
  directory: LogDirectory,
  nodeId: NodeId,
  environment: Environment,
): Promise<HistoryGate> {
  if (directory.recovery?.stage === 'unfinished')
    throw new VltavaError(
      'INVALID_REQUEST',
      `The recovery of ${directory.path} was interrupted. Run \`vltava cluster recover --data-dir DIR --yes\` again, with the same options.`,
    )
  const recoveryId = (): string | null => directory.recovery?.recoveryId ?? null
  const marker = new SupersededMarker({ ...environment, fileSystem: directory.fileSystem }, directory.path)
  await marker.check(recoveryId())
  let ending: Promise<void> | undefined
  const end = async (reason: string): Promise<void> => {
    const stored = marker
      .write({ recoveryId: recoveryId(), reason })
      .catch((error: unknown) =>
        environment.log.error('refusal-not-stored', { error, advice: 'keep this node stopped' }),
      )
    await settledWithin(environment.clock, [stored], MARKER_WRITE_TIMEOUT_MS)
    environment.process.fail(reason, null)
  }
  const gate = new HistoryGate({
    own: () => ({
      nodeId,
      clusterId: directory.clusterId,
      recoveryId: recoveryId(),
    }),
    adopt: (recoveryId) => directory.adoptRecovery(recoveryId),
    onSuperseded: (reason) => (ending ??= end(reason)),
  })
  directory.onClusterJoined = () => gate.closeOtherHistories()
  return gate
}
