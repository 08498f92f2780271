// `vltava cluster recover --join`. A forced recovery restarts a cluster from one node, and the recovered cluster refuses the other old
// nodes (ADR 68). This command lets such a node, which must be stopped, join it without losing its partition logs. It names the recovery by
// an id, whose format is here too.

import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { Random } from '../../base/random.ts'
import { EMPTY_IMAGE } from '../../core/metadata/cluster-image.ts'
import type { LocalLog } from '../../core/metadata/recovery/assess-survivor.ts'
import { VltavaError } from '../../model/errors.ts'
import { RECOVERY_ID_FORMAT } from '../../model/id-schemas.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import { generationOf } from '../../model/recovery.ts'
import { enterRecovery, oldMetadataPathOf } from '../later-recovery.ts'
import {
  describeLogs,
  type OfflineEnvironment,
  type StoppedDirectory,
  withStoppedDirectory,
} from './stopped-directory.ts'

export interface JoinOptions {
  /** The absolute path of the data directory. */
  readonly path: string
  readonly recoveryId: string
  /** False for a dry run, which changes nothing on the disk. */
  readonly apply: boolean
}

export interface JoinReport {
  readonly path: string
  readonly nodeId: NodeId
  readonly clusterId: ClusterId
  readonly recoveryId: string
  /** If true, there was nothing to do. */
  readonly wasMember: boolean
  /** The new path of its old metadata; null if it has none. */
  readonly oldMetadataPath: string | null
  readonly logs: readonly LocalLog[]
}

/** @throws VltavaError INVALID_ARGUMENT (no data directory, a wrong id), INVALID_REQUEST (in use, of a rival recovery) */
export async function joinRecoveredCluster(
  given: OfflineEnvironment,
  options: JoinOptions,
): Promise<JoinReport> {
  const { path, recoveryId, apply } = options
  // Inspect the logs in a dry run, even with `apply`. Opened without their metadata, tiered logs would lose the leader epochs of their
  // objects.
  const report = await withStoppedDirectory(given, { path, apply: false }, (stopped) =>
    planJoin(stopped, recoveryId),
  )
  if (!apply || report.wasMember) return report
  // This renames the node's old metadata, removes a standby's consistent point, and records the recovery's id in the directory.
  await withStoppedDirectory(given, options, ({ environment, directory }) =>
    enterRecovery(environment, directory, { recoveryId }),
  )
  return report
}

async function planJoin(
  { environment, directory, nodeId }: StoppedDirectory,
  recoveryId: string,
): Promise<JoinReport> {
  const { cpu } = environment
  const { path, clusterId, recovery } = directory
  if (clusterId === null)
    throw new VltavaError('INVALID_REQUEST', `${path} belongs to no cluster yet. Just start node ${nodeId}.`)
  if (!isRecoveryIdOf(cpu, clusterId, recoveryId))
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `${JSON.stringify(recoveryId)} is not the id of a recovery of cluster ${clusterId}. Copy it from the output of the ` +
        'recovery, or from the message with which this node was refused.',
    )
  const wasMember = recovery?.recoveryId === recoveryId && recovery.stage !== 'unfinished'
  // A generation counts the recoveries of a cluster. Refuse a node that has already run in another recovery of this generation or a later
  // one: the leader epochs that it has written there may be above those of the cluster that it would join.
  // The stage becomes `done` only once the node has started in its recovery. Until then, the generation before that one counts.
  const writtenGeneration = generationOf(recovery?.recoveryId ?? null) - (recovery?.stage === 'done' ? 0 : 1)
  if (!wasMember && writtenGeneration >= generationOf(recoveryId))
    throw new VltavaError(
      'INVALID_REQUEST',
      `Node ${nodeId} has run in recovery ${recovery?.recoveryId}, which is not older than ${recoveryId}, and the two cannot ` +
        'be merged. To add it to that cluster, keep this directory and start the node on an empty one.',
    )
  return {
    path,
    nodeId,
    clusterId,
    recoveryId,
    wasMember,
    oldMetadataPath: wasMember ? null : await oldMetadataPathOf(directory, recoveryId),
    logs: await describeLogs(directory, EMPTY_IMAGE),
  }
}

const HEX_DIGITS = 8

/**
 * The id of a forced recovery has three parts: its generation (1 for a cluster's first recovery), a random number, and a checksum. An
 * operator copies the id into `vltava cluster recover --join`. The checksum also covers the cluster id. So the joining node, which is
 * stopped and can ask nobody, still notices a typing error or the id of another cluster.
 */
export function newRecoveryId(
  { cpu, random }: { readonly cpu: ChecksumsAndCodecs; readonly random: Random },
  clusterId: ClusterId,
  generation: number,
): string {
  return withChecksum(cpu, clusterId, `${generation}-${toHex(random.u32())}`)
}

export function isRecoveryIdOf(cpu: ChecksumsAndCodecs, clusterId: ClusterId, recoveryId: string): boolean {
  return (
    RECOVERY_ID_FORMAT.regex.test(recoveryId) &&
    recoveryId === withChecksum(cpu, clusterId, recoveryId.slice(0, -HEX_DIGITS))
  )
}

function withChecksum(cpu: ChecksumsAndCodecs, clusterId: ClusterId, start: string): string {
  return start + toHex(cpu.crc32c(cpu.encodeUtf8(`${clusterId} ${start}`)))
}

function toHex(word: number): string {
  return word.toString(16).padStart(HEX_DIGITS, '0')
}
