// The files that say whose data a directory holds, so that no node mixes up two clusters, or two histories of one:
//
// - meta.json names the node and the cluster (Kafka: meta.properties). A broker rejects the directory of another one (STO-23).
// - `superseded` says that a recovered cluster has refused this directory's history.
// - `applied-metadata` says how far the node has followed the metadata log.

import { WakeTimer } from '../../../base/async/deadlines.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import type { Process } from '../../../base/process.ts'
import { VltavaError } from '../../../model/errors.ts'
import { RECOVERY_ID_FORMAT } from '../../../model/id-schemas.ts'
import type { ClusterId, DirectoryId, NodeId } from '../../../model/ids.ts'
import { METADATA_VERSION } from '../../../model/metadata-format-changes.ts'
import type { MetadataPosition } from '../../../model/metadata-lineage.ts'
import type { NodeAddress, Refusal } from '../../../model/recovery.ts'
import { AtomicFile, type FileDependencies, isNonNegativeInteger, isObject } from '../files/atomic-file.ts'
import { fileErrorCodeOf, joinPath } from '../files/file-system.ts'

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
  return new AtomicFile(dependencies, path, 'data-directory', DIRECTORY_FORMAT_VERSION)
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

function isNodeAddress(data: unknown): data is NodeAddress {
  return isObject(data) && isNonNegativeInteger(data['nodeId']) && typeof data['url'] === 'string'
}

/** Releases up to 0.5.0 stored only the reason. */
export type StoredRefusal = Pick<Refusal, 'reason'> & Partial<Refusal>

/**
 * The file `superseded`. A forced recovery (`vltava cluster recover`) starts a new history of the cluster, and the recovered cluster
 * refuses the nodes of the old history. A refused node stores that refusal here, so that it still applies after a restart. Otherwise a
 * supervisor would restart the old nodes until, at some moment when the recovered nodes are down, they form their old majority again.
 */
export class SupersededMarker {
  readonly #file: AtomicFile

  constructor(dependencies: FileDependencies, dataPath: string) {
    const format = 'superseded'
    this.#file = new AtomicFile(dependencies, joinPath(dataPath, format), format, 1)
  }

  /**
   * `ownRecoveryId` is the id of this directory's last recovery, and so names the history that was refused. Running `cluster recover` on
   * the directory, with any release, changes that id and thereby ends the refusal.
   */
  write(ownRecoveryId: string | null, { reason, recoveryId, by }: Refusal): Promise<void> {
    return this.#file.write({ recoveryId: ownRecoveryId, reason, laterRecoveryId: recoveryId, by })
  }

  /**
   * Resolves to null unless the directory is still of the history that was refused. A marker of an earlier history is removed.
   * @throws VltavaError INCONSISTENT_CLUSTER_ID if the file is unreadable
   */
  async read(ownRecoveryId: string | null): Promise<StoredRefusal | null> {
    const content = await this.#file.read()
    if (content.status === 'absent') return null
    if (content.status !== 'ok' || !isObject(content.data))
      throw new VltavaError(
        'INCONSISTENT_CLUSTER_ID',
        `A recovered cluster has refused this node, and ${this.#file.path} is unreadable. Delete that file while the recovered ` +
          'cluster runs, and start this node to see how it can join.',
      )
    const { recoveryId, reason, laterRecoveryId, by } = content.data
    if (recoveryId !== ownRecoveryId) {
      await this.#file.remove()
      return null
    }
    const isComplete = typeof laterRecoveryId === 'string' && isNodeAddress(by)
    return { reason: String(reason), ...(isComplete && { recoveryId: laterRecoveryId, by }) }
  }
}

/** A metadata change may start a failover. The delay keeps this file's fsyncs out of that, and lets a burst of changes share them. */
const WRITE_DELAY_MS = 200
const WRITE_RETRY_MS = 5_000

interface CheckpointDependencies extends FileDependencies {
  readonly clock: Clock
  readonly log: Log
  readonly process: Process
}

/**
 * The file `applied-metadata`: the last committed entry of the metadata log that this node's broker or controller has applied. With it, a
 * restarted node can notice that the controllers have lost metadata that it has already acted on, for example because their disks were
 * rolled back (ADR 93).
 * The stored position is only a lower bound, and is written in the background. So no commit waits for it.
 */
export class MetadataCheckpoint {
  readonly #dependencies: CheckpointDependencies
  readonly #file: AtomicFile
  readonly #timer: WakeTimer
  #position: MetadataPosition | null = null
  #storedPosition: MetadataPosition | null = null
  #pendingWrite: Promise<void> | null = null
  #isClosed = false

  constructor(dependencies: CheckpointDependencies, directoryPath: string) {
    const format = 'applied-metadata'
    this.#dependencies = dependencies
    this.#file = new AtomicFile(dependencies, joinPath(directoryPath, format), format, 1)
    this.#timer = new WakeTimer(dependencies.clock, () => {
      this.#pendingWrite ??= this.#write().then((isWritten) => {
        this.#pendingWrite = null
        this.#scheduleWrite(isWritten ? WRITE_DELAY_MS : WRITE_RETRY_MS)
      })
    })
  }

  get position(): MetadataPosition | null {
    return this.#position
  }

  /** An unreadable file counts as absent: it matters only if another node's disk was rolled back at the same time. */
  async load(): Promise<void> {
    const content = await this.#file.read()
    if (content.status === 'absent') return
    if (content.status === 'newer') throw this.#file.unsupportedVersionError(content.version)
    this.#position = content.status === 'ok' ? parsePosition(content.data) : null
    this.#storedPosition = this.#position
    if (this.#position === null) this.#dependencies.log.warn('checkpoint-damaged', { path: this.#file.path })
  }

  update(position: MetadataPosition | null): void {
    if (
      position === null ||
      (position.index === this.#position?.index && position.term === this.#position.term)
    )
      return
    this.#position = position
    this.#scheduleWrite(WRITE_DELAY_MS)
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#timer.cancel()
    await this.#pendingWrite
    await this.#write()
  }

  #scheduleWrite(delayMs: number): void {
    if (!this.#isClosed && this.#position !== this.#storedPosition)
      this.#timer.arm(this.#dependencies.clock.monotonicMs() + delayMs)
  }

  /** Resolves to whether the write succeeded or was not needed. */
  async #write(): Promise<boolean> {
    const position = this.#position
    try {
      if (position !== this.#storedPosition) await this.#file.write(position)
      this.#storedPosition = position
      return true
    } catch (error) {
      const { process, log } = this.#dependencies
      // EIO is fatal. The kernel reports a failed writeback only once, and a failed fsync of the directory may concern a log's files.
      if (fileErrorCodeOf(error) === 'EIO') process.fail(`${this.#file.path} could not be written`, error)
      else log.warn('checkpoint-failed', { path: this.#file.path, error })
      return false
    }
  }
}

export function parsePosition(data: unknown): MetadataPosition | null {
  if (!isObject(data)) return null
  const { index, term, checksum } = data
  const isValid = isNonNegativeInteger(index) && isNonNegativeInteger(term) && isNonNegativeInteger(checksum)
  return isValid ? { index, term, checksum } : null
}
