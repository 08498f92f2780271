// Reads and validates the JSON state files of data directories and logs, for `log dump` and `log verify`.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Offset } from '../../../model/ids.ts'
import { DIRECTORY_FORMAT_VERSION } from '../directory/meta-file.ts'
import { parsePosition } from '../directory/metadata-checkpoint.ts'
import { CHANGES_SUFFIX, CHECKPOINT_VERSION, parseChanges } from '../directory/offset-checkpoint.ts'
import { AtomicFile, type AtomicFileContent, isNonNegativeInteger, isObject } from '../files/atomic-file.ts'
import { type FileSystem, joinPath } from '../files/file-system.ts'
import { decodeCorruptRanges } from '../partition-log/log-corruption.ts'
import { COMPACTION_VERSION, decodeCompaction } from '../state/compaction-state.ts'
import { decodeProducers, PRODUCER_STATE_FILE, PRODUCER_STATE_VERSION } from '../state/producer-snapshot.ts'
import { decodeSegmentTimes, SEGMENT_TIMES_FILE, SEGMENT_TIMES_VERSION } from '../state/segment-times.ts'
import { ARRIVALS_FILE, ARRIVALS_VERSION, decodeArrivals, decodeEpochs } from '../state/write-ahead-state.ts'

interface StateFileKind {
  readonly format: string
  readonly version: number
  readonly adviceIfCorrupt: string
  /** Whether corruption of this file prevents the node from starting. */
  readonly isVital: boolean
  readonly isValid: (data: unknown) => boolean
}

const OFFSET_CHECKPOINT_FILE_TRAITS = {
  version: CHECKPOINT_VERSION,
  isVital: false,
  isValid: isOffsetCheckpointData,
} as const
const BROKER_EPOCH_FILE_TRAITS = {
  version: 1,
  isVital: false,
  isValid: (data: unknown) => isObject(data) && isNonNegativeInteger(data['brokerEpoch']),
} as const

/**
 * The state files by name. Among them are:
 * - `applied-metadata`: the position of the latest committed metadata that the node has applied;
 * - `superseded`: a forced recovery has replaced the cluster that this directory belongs to;
 * - `formation`: the cluster's id and its initial voters;
 * - `hard-state`: a controller's Raft term and vote.
 */
const STATE_FILES: ReadonlyMap<string, StateFileKind> = new Map<string, StateFileKind>([
  [
    'meta.json',
    {
      format: 'data-directory',
      version: DIRECTORY_FORMAT_VERSION,
      isVital: true,
      adviceIfCorrupt: 'The node does not start. Restore the file, or start on an empty directory.',
      isValid: (data) =>
        isObject(data) && isNonNegativeInteger(data['nodeId']) && typeof data['directoryId'] === 'string',
    },
  ],
  [
    'clean-shutdown',
    {
      format: 'clean-shutdown',
      ...BROKER_EPOCH_FILE_TRAITS,
      adviceIfCorrupt: 'The stop counts as unclean; nothing to do.',
    },
  ],
  [
    'broker-epoch',
    {
      format: 'broker-epoch',
      ...BROKER_EPOCH_FILE_TRAITS,
      adviceIfCorrupt:
        'The broker leaves its in-sync sets when it registers and joins them again; nothing to do.',
    },
  ],
  [
    'applied-metadata',
    {
      format: 'applied-metadata',
      version: 1,
      isVital: false,
      adviceIfCorrupt: 'It is written again after the next start; nothing to do.',
      isValid: (data) => parsePosition(data) !== null,
    },
  ],
  [
    'superseded',
    {
      format: 'superseded',
      version: 1,
      isVital: true,
      adviceIfCorrupt: 'The node does not start. Delete the file while the recovered cluster runs.',
      isValid: isObject,
    },
  ],
  [
    'standby-point',
    {
      format: 'standby-point',
      version: 1,
      isVital: false,
      adviceIfCorrupt: 'The standby has no point until it has reached its cluster again.',
      isValid: isObject,
    },
  ],
  [
    'recovery-points',
    {
      format: 'recovery-points',
      ...OFFSET_CHECKPOINT_FILE_TRAITS,
      adviceIfCorrupt: 'The start verifies every log from the start of its active segment; nothing to do.',
    },
  ],
  [
    'high-watermarks',
    {
      format: 'high-watermarks',
      ...OFFSET_CHECKPOINT_FILE_TRAITS,
      adviceIfCorrupt: 'High watermarks are learned again; nothing to do.',
    },
  ],
  ...['recovery-points', 'high-watermarks'].map((name): [string, StateFileKind] => [
    `${name}${CHANGES_SUFFIX}`,
    {
      format: `${name}${CHANGES_SUFFIX}`,
      version: CHECKPOINT_VERSION,
      isVital: false,
      adviceIfCorrupt: 'The next checkpoint removes the file; nothing to do.',
      isValid: (data) => parseChanges(data) !== null,
    },
  ]),
  [
    'leader-epochs',
    {
      format: 'leader-epochs',
      version: 1,
      isVital: false,
      adviceIfCorrupt: 'The epochs are found again in the batches at the next start; nothing to do.',
      isValid: (data) => decodeEpochs(data) !== null,
    },
  ],
  [
    ARRIVALS_FILE,
    {
      format: ARRIVALS_FILE,
      version: ARRIVALS_VERSION,
      isVital: false,
      adviceIfCorrupt: 'Retention counts the age of all records from the next start; nothing to do.',
      isValid: (data) => decodeArrivals(data) !== null,
    },
  ],
  [
    SEGMENT_TIMES_FILE,
    {
      format: SEGMENT_TIMES_FILE,
      version: SEGMENT_TIMES_VERSION,
      isVital: false,
      adviceIfCorrupt: 'The times are found again in the time indexes; nothing to do.',
      isValid: (data) => decodeSegmentTimes(data) !== null,
    },
  ],
  [
    'log-start-offsets',
    {
      format: 'log-start-offsets',
      ...OFFSET_CHECKPOINT_FILE_TRAITS,
      adviceIfCorrupt:
        'Logs start at their first segments again, with records that were deleted; nothing to do.',
    },
  ],
  [
    'damaged-ranges',
    {
      format: 'damaged-ranges',
      version: 1,
      isVital: false,
      adviceIfCorrupt: 'Reads and the scrub find the damage again; nothing to do.',
      isValid: (data) => decodeCorruptRanges(data) !== null,
    },
  ],
  [
    'compaction',
    {
      format: 'compaction',
      version: COMPACTION_VERSION,
      isVital: false,
      adviceIfCorrupt:
        'The log as it is at the next start counts as compacted up to its end, and it is compacted from its start; nothing to do.',
      isValid: (data) => decodeCompaction(data) !== null,
    },
  ],
  [
    PRODUCER_STATE_FILE,
    {
      format: PRODUCER_STATE_FILE,
      version: PRODUCER_STATE_VERSION,
      isVital: false,
      adviceIfCorrupt: 'The next start reads the whole log to find its producers again; nothing to do.',
      isValid: (data) => decodeProducers(data, 0) !== null,
    },
  ],
  [
    'formation',
    {
      format: 'formation',
      version: 1,
      isVital: true,
      adviceIfCorrupt: 'The node does not start. Restore the file, or start on an empty directory.',
      isValid: (data) =>
        isObject(data) && Array.isArray(data['voters']) && typeof data['isVoter'] === 'boolean',
    },
  ],
  [
    'hard-state',
    {
      format: 'hard-state',
      version: 1,
      isVital: true,
      adviceIfCorrupt:
        'The node does not start, as it could vote twice. Restore the file, or start on an empty directory.',
      isValid: (data) => isObject(data) && isNonNegativeInteger(data['term']),
    },
  ],
])

export type StateFile =
  | Exclude<AtomicFileContent, { status: 'damaged' }>
  | {
      readonly status: 'damaged'
      readonly reason: string
      readonly isVital: boolean
      readonly whenDamaged: string
    }

export function isStateFile(name: string): boolean {
  return STATE_FILES.has(name)
}

/** Reads a state file, and reports it as damaged if its content has the wrong shape. `as` names its kind, if the file has another name. */
export async function readStateFile(
  { fileSystem, cpu }: { readonly fileSystem: FileSystem; readonly cpu: ChecksumsAndCodecs },
  location: { readonly directory: string; readonly name: string; readonly as?: string },
): Promise<StateFile> {
  const { directory, name, as = name } = location
  const { format, version, isVital, isValid, adviceIfCorrupt: whenDamaged } = STATE_FILES.get(as)!
  const path = joinPath(directory, name)
  const content = await new AtomicFile({ fileSystem, cpu, path, format, version }).read()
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
