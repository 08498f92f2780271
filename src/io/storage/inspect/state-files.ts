// Reads and validates the JSON state files of data directories and logs, for `log dump` and `log verify`.
import type { Offset } from '../../../model/ids.ts'
import { CHANGES_SUFFIX, CHECKPOINT_VERSION, parseChanges } from '../directory/directory-files.ts'
import { DIRECTORY_FORMAT_VERSION, parsePosition } from '../directory/directory-identity.ts'
import {
  AtomicFile,
  type AtomicFileContent,
  type FileDependencies,
  isNonNegativeInteger,
  isObject,
} from '../files/atomic-file.ts'
import { joinPath } from '../files/file-system.ts'
import { decodeCorruptRanges } from '../partition-log/log-corruption.ts'
import { COMPACTION_VERSION, decodeCompaction } from '../state/compaction-state.ts'
import { decodeProducers, PRODUCER_STATE_FILE, PRODUCER_STATE_VERSION } from '../state/producer-snapshot.ts'
import { decodeSegmentTimes, SEGMENT_TIMES_FILE, SEGMENT_TIMES_VERSION } from '../state/segment-times.ts'
import { ARRIVALS_FILE, ARRIVALS_VERSION, decodeArrivals, decodeEpochs } from '../state/write-ahead-state.ts'

interface StateFileKind {
  /** Default: the name of the file. */
  readonly format?: string
  readonly version: number
  readonly isValid: (data: unknown) => boolean
  readonly whenDamaged: string
  /** Whether corruption of this file prevents the node from starting. */
  readonly isVital?: boolean
}

const CHECKPOINT = { version: CHECKPOINT_VERSION, isValid: isOffsetCheckpointData } as const
const CHANGES: StateFileKind = {
  version: CHECKPOINT_VERSION,
  isValid: (data) => parseChanges(data) !== null,
  whenDamaged: 'The next checkpoint removes the file; nothing to do.',
}
const BROKER_EPOCH = {
  version: 1,
  isValid: (data: unknown) => isObject(data) && isNonNegativeInteger(data['brokerEpoch']),
} as const

/**
 * The state files by name. Among them are:
 * - `applied-metadata`: the position of the latest committed metadata that the node has applied;
 * - `superseded`: a forced recovery has replaced the cluster that this directory belongs to;
 * - `standby-point`: the end offsets to which a standby, a node that copies all partitions for disaster recovery, can be recovered;
 * - `formation`: the cluster's id and its initial voters;
 * - `hard-state`: a controller's Raft term and vote.
 */
const STATE_FILES: Readonly<Record<string, StateFileKind>> = {
  'meta.json': {
    format: 'data-directory',
    version: DIRECTORY_FORMAT_VERSION,
    isVital: true,
    whenDamaged: 'The node does not start. Restore the file, or start on an empty directory.',
    isValid: (data) =>
      isObject(data) && isNonNegativeInteger(data['nodeId']) && typeof data['directoryId'] === 'string',
  },
  'clean-shutdown': {
    ...BROKER_EPOCH,
    whenDamaged: 'The stop counts as unclean; nothing to do.',
  },
  'broker-epoch': {
    ...BROKER_EPOCH,
    whenDamaged: 'The broker leaves its in-sync sets when it registers and joins them again; nothing to do.',
  },
  'applied-metadata': {
    version: 1,
    whenDamaged: 'It is written again after the next start; nothing to do.',
    isValid: (data) => parsePosition(data) !== null,
  },
  superseded: {
    version: 1,
    isVital: true,
    whenDamaged: 'The node does not start. Delete the file while the recovered cluster runs.',
    isValid: isObject,
  },
  'standby-point': {
    version: 1,
    whenDamaged: 'The standby has no point until it has reached its cluster again.',
    isValid: isObject,
  },
  'recovery-points': {
    ...CHECKPOINT,
    whenDamaged: 'The start verifies every log from the start of its active segment; nothing to do.',
  },
  'high-watermarks': {
    ...CHECKPOINT,
    whenDamaged: 'High watermarks are learned again; nothing to do.',
  },
  [`recovery-points${CHANGES_SUFFIX}`]: CHANGES,
  [`high-watermarks${CHANGES_SUFFIX}`]: CHANGES,
  'leader-epochs': {
    version: 1,
    whenDamaged: 'The epochs are found again in the batches at the next start; nothing to do.',
    isValid: (data) => decodeEpochs(data) !== null,
  },
  [ARRIVALS_FILE]: {
    version: ARRIVALS_VERSION,
    whenDamaged: 'Retention counts the age of all records from the next start; nothing to do.',
    isValid: (data) => decodeArrivals(data) !== null,
  },
  [SEGMENT_TIMES_FILE]: {
    version: SEGMENT_TIMES_VERSION,
    whenDamaged: 'The times are found again in the time indexes; nothing to do.',
    isValid: (data) => decodeSegmentTimes(data) !== null,
  },
  'log-start-offsets': {
    ...CHECKPOINT,
    whenDamaged: 'Logs start at their first segments again, with records that were deleted; nothing to do.',
  },
  'damaged-ranges': {
    version: 1,
    whenDamaged: 'Reads and the scrub find the damage again; nothing to do.',
    isValid: (data) => decodeCorruptRanges(data) !== null,
  },
  compaction: {
    version: COMPACTION_VERSION,
    whenDamaged:
      'The log as it is at the next start counts as compacted up to its end, and it is compacted from its start; nothing to do.',
    isValid: (data) => decodeCompaction(data) !== null,
  },
  [PRODUCER_STATE_FILE]: {
    version: PRODUCER_STATE_VERSION,
    whenDamaged: 'The next start reads the whole log to find its producers again; nothing to do.',
    isValid: (data) => decodeProducers(data, 0) !== null,
  },
  formation: {
    version: 1,
    isVital: true,
    whenDamaged: 'The node does not start. Restore the file, or start on an empty directory.',
    isValid: (data) =>
      isObject(data) && Array.isArray(data['voters']) && typeof data['isVoter'] === 'boolean',
  },
  'hard-state': {
    version: 1,
    isVital: true,
    whenDamaged:
      'The node does not start, as it could vote twice. Restore the file, or start on an empty directory.',
    isValid: (data) => isObject(data) && isNonNegativeInteger(data['term']),
  },
}

export const STATE_FILE_NAMES: readonly string[] = Object.keys(STATE_FILES)

export type StateFile =
  | Exclude<AtomicFileContent, { status: 'damaged' }>
  | {
      readonly status: 'damaged'
      readonly reason: string
      readonly isVital: boolean
      readonly whenDamaged: string
    }

export function isStateFile(name: string): boolean {
  return Object.hasOwn(STATE_FILES, name)
}

/** Reads a state file, and reports it as damaged if its content has the wrong shape. `as` names its kind, if the file has another name. */
export async function readStateFile(
  { fileSystem, cpu }: FileDependencies,
  directory: string,
  name: string,
  as = name,
): Promise<StateFile> {
  const { format = as, version, isVital = false, isValid, whenDamaged } = STATE_FILES[as]!
  const path = joinPath(directory, name)
  const content = await new AtomicFile({ fileSystem, cpu }, path, format, version).read()
  if (content.status === 'damaged') return { ...content, isVital, whenDamaged }
  if (content.status === 'ok' && !isValid(content.data)) {
    return { status: 'damaged', reason: `it does not hold what a ${format} does`, isVital, whenDamaged }
  }
  return content
}

/** The offsets in a checkpoint file by partition key; empty if the file is absent or corrupt. */
export function checkpointOffsets(file: StateFile): ReadonlyMap<string, Offset> {
  return new Map(file.status === 'ok' && isOffsetCheckpointData(file.data) ? file.data : [])
}

function isOffsetCheckpointData(data: unknown): data is readonly (readonly [string, Offset])[] {
  return (
    Array.isArray(data) &&
    data.every(
      (pair) =>
        Array.isArray(pair) &&
        pair.length === 2 &&
        typeof pair[0] === 'string' &&
        isNonNegativeInteger(pair[1]),
    )
  )
}
