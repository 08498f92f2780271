// The identity of a data directory (Kafka: meta.properties). A broker rejects the directory of another node or cluster, because
// it would mix up their logs (STO-23).
import { type Random, randomId } from '../../../base/random.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ClusterId, DirectoryId, NodeId } from '../../../model/ids.ts'
import { METADATA_VERSION } from '../../../model/metadata-format-changes.ts'
import type { NodeAddress } from '../../../model/recovery.ts'
import { RECOVERY_ID_FORMAT } from '../../../model/recovery-id-schema.ts'
import { AtomicFile, type FileDependencies, isNonNegativeInteger, isObject } from '../files/atomic-file.ts'
import { joinPath } from '../files/file-system.ts'

/** The format version of the data directory. Version 2 added `metadataVersion`, version 3 the journal, and version 4 `recovery`. */
export const DIRECTORY_FORMAT_VERSION = 4

const RECOVERY_STAGES = ['unfinished', 'unsorted', 'done'] as const

export interface DirectoryRecovery {
  readonly recoveryId: string
  /**
   * How far a forced recovery (`vltava cluster recover`) has come in this directory:
   * - `unfinished`: the command was interrupted, so the node must not start.
   * - `unsorted`: the directory may have logs from before the recovery that the metadata does not assign to it. They must not be deleted.
   *   The broker sorts the logs, which means that it sets those aside under another name.
   * - `done`: no such log is left.
   */
  readonly stage: (typeof RECOVERY_STAGES)[number]
  /** The wall time at which the first start after the command had sorted the logs. */
  readonly sortedAtMs?: number
  /** The voters that the recovered cluster named when this node rejoined by itself. Its configuration need not list them. */
  readonly voters?: readonly NodeAddress[]
}

export interface DirectoryMeta {
  /** null until the node has joined a cluster. */
  readonly clusterId: ClusterId | null
  readonly nodeId: NodeId
  /** Random, generated with the directory; detects a wiped or swapped disk. */
  readonly directoryId: DirectoryId
  /** The metadata version that a release must support to start on this directory (model/metadata-format-changes.ts). */
  readonly metadataVersion: number
  /** Whether the journal file exists, and may hold records that are in no segment. */
  readonly hasJournal: boolean
  /** The forced recovery whose history this directory belongs to; absent if the cluster never had one. */
  readonly recovery?: DirectoryRecovery
}

export function metaFileOf(dependencies: FileDependencies, dataPath: string): AtomicFile {
  const path = joinPath(dataPath, 'meta.json')
  return new AtomicFile({
    ...dependencies,
    path,
    format: 'data-directory',
    version: DIRECTORY_FORMAT_VERSION,
  })
}

/** For commands that are given only a path. Returns null without a meta.json, and throws as `readMeta`. */
export async function readNodeId(dependencies: FileDependencies, dataPath: string): Promise<NodeId | null> {
  return (await readMeta(metaFileOf(dependencies, dataPath), null))?.nodeId ?? null
}

/**
 * @returns null if the file does not exist.
 * @throws VltavaError UNSUPPORTED_VERSION if a newer release wrote it, INVALID_CONFIG if it belongs to another node,
 * STORAGE_ERROR if it is corrupt.
 */
export async function readMeta(file: AtomicFile, nodeId: NodeId | null): Promise<DirectoryMeta | null> {
  const content = await file.read()
  if (content.status === 'absent') return null
  if (content.status === 'newer') {
    throw new VltavaError(
      'UNSUPPORTED_VERSION',
      `${file.path} has format version ${content.version}; this release reads up to ${DIRECTORY_FORMAT_VERSION}. ` +
        'Start the release that wrote the directory or a later one.',
    )
  }
  const meta = content.status === 'ok' ? parseMeta(content.data) : null
  if (meta === null) {
    throw unreadableMetaError(file, content.status === 'damaged' ? `damaged: ${content.reason}` : 'damaged')
  }
  if (meta.metadataVersion > METADATA_VERSION) {
    throw new VltavaError(
      'UNSUPPORTED_VERSION',
      `The cluster of ${file.path} has written metadata of version ${meta.metadataVersion}; this release reads up to ` +
        `${METADATA_VERSION}. Start the release that the node ran last, or a later one.`,
    )
  }
  if (nodeId !== null && meta.nodeId !== nodeId) {
    throw new VltavaError(
      'INVALID_CONFIG',
      `The data directory belongs to node ${meta.nodeId} (${file.path}), but this node has the id ${nodeId}. ` +
        'Correct node.id or the data directory.',
    )
  }
  return meta
}

export function unreadableMetaError(file: AtomicFile, problem: string): VltavaError {
  return new VltavaError(
    'STORAGE_ERROR',
    `${file.path} is ${problem}, so it cannot be told whose data this is. Restore the file from a backup, or start on ` +
      'an empty directory to copy the data from other replicas.',
    { retriable: false },
  )
}

export function newMeta(nodeId: NodeId, random: Random): DirectoryMeta {
  return {
    clusterId: null,
    nodeId,
    directoryId: randomId(random),
    metadataVersion: 0,
    hasJournal: false,
  }
}

export function checkClusterId(meta: DirectoryMeta, clusterId: ClusterId): void {
  if (meta.clusterId === null || meta.clusterId === clusterId) return
  throw new VltavaError(
    'INCONSISTENT_CLUSTER_ID',
    `The data directory belongs to cluster ${meta.clusterId}, but this cluster is ${clusterId}. ` +
      'Correct the data directory or the addresses of the cluster.',
  )
}

function parseMeta(data: unknown): DirectoryMeta | null {
  if (!isObject(data)) return null
  // Release 0.1.0 stored no `metadataVersion`. Releases up to 0.6.0 left it out while it was 0, and `hasJournal` while it was false.
  const { clusterId, nodeId, directoryId, metadataVersion = 0, hasJournal = false } = data
  if (clusterId !== null && typeof clusterId !== 'string') return null
  if (
    !isNonNegativeInteger(nodeId) ||
    typeof directoryId !== 'string' ||
    typeof hasJournal !== 'boolean' ||
    !isNonNegativeInteger(metadataVersion)
  )
    return null
  const meta = { clusterId, nodeId, directoryId, metadataVersion, hasJournal }
  if (data['recovery'] === undefined) return meta
  const recovery = parseRecovery(data['recovery'])
  return recovery === null ? null : { ...meta, recovery }
}

function parseRecovery(data: unknown): DirectoryRecovery | null {
  if (!isObject(data)) return null
  const { recoveryId, sortedAtMs, voters } = data
  const stage = RECOVERY_STAGES.find((known) => known === data['stage'])
  const isValid = typeof recoveryId === 'string' && RECOVERY_ID_FORMAT.regex.test(recoveryId)
  if (!isValid || stage === undefined) return null
  return {
    recoveryId,
    stage,
    ...(typeof sortedAtMs === 'number' && { sortedAtMs }),
    ...(Array.isArray(voters) && { voters: voters.filter(isNodeAddress) }),
  }
}

export function isNodeAddress(data: unknown): data is NodeAddress {
  return isObject(data) && isNonNegativeInteger(data['nodeId']) && typeof data['url'] === 'string'
}
