// The file work of one key index. An index keeps its newest entries in memory (the tail), and the older ones in sorted, immutable files
// (runs). The steps here load the runs, read the log into the tail, write the tail as a run, and merge or rebuild runs. KeyIndexes
// schedules the steps. A truncation can come at any `await`, so each step checks that its result still belongs to the index.
//
// The index's `revision` rises whenever it withdraws entries. *Queued* appends are those that the log has accepted, but not written yet.
import { hasSpace, indexBatches } from '../../../core/keys/index-batches.ts'
import { HASH_SEED_WORDS, keyHasher } from '../../../core/keys/key-entry.ts'
import { KeyTail } from '../../../core/keys/key-tail.ts'
import { runIdOfFile, UNFINISHED_RUN_SUFFIX } from '../../../core/keys/run-format.ts'
import { planMerge, selectRuns } from '../../../core/keys/run-plan.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { joinPath, removeIfPresent } from '../files/file-system.ts'
import type { KeyIndex } from './key-index.ts'
import { RunFile } from './run-file.ts'
import { mergeRuns, writeSortedRun } from './run-writer.ts'

const READ_BYTES = 512 * 1024

/** Opens the index with the runs on disk that still match the log, and deletes all other run files. */
export async function loadIndex(index: KeyIndex): Promise<void> {
  const { context, log } = index
  const { fileSystem, directory, random } = context
  const found: RunFile[] = []
  try {
    for (const { name } of await fileSystem.list(directory)) {
      const runId = runIdOfFile(name)
      if (runId === null) continue
      const path = joinPath(directory, name)
      const run = name.endsWith(UNFINISHED_RUN_SUFFIX) ? null : await RunFile.open(context, path, runId)
      if (run === null) await removeIfPresent(fileSystem, path)
      else found.push(run)
    }
  } catch (error) {
    for (const run of found) await run.close()
    throw error
  }
  const runs = selectRuns(found, {
    logStartOffset: log.logStartOffset,
    logEndOffset: index.unchangedBelow,
    epochs: log.epochs,
  })
  index.open(
    runs,
    keyHasher(runs[0]?.header.seed ?? Array.from({ length: HASH_SEED_WORDS }, () => random.u32() | 0)),
  )
  for (const run of found) if (!runs.includes(run)) await run.remove()
}

/** Brings the tail one read closer to the end of the log. */
export async function readLog(index: KeyIndex): Promise<void> {
  index.followLogStart()
  const { log, tail, revision } = index
  if (tail.endOffset < log.logEndOffset) {
    const parts = await readFrom(index, tail.endOffset)
    if (revision !== index.revision) return
    for (const batches of parts) index.add(batches)
    log.files.readBuffers.recycle(parts)
  }
  if (tail.endOffset >= log.logEndOffset) index.addQueued()
}

/** Writes the tail as a run. It leaves out queued appends: if their write fails, other records get their offsets in the same epoch. */
export async function writeTail(index: KeyIndex): Promise<void> {
  const { log, tail, revision } = index
  const run = await toRun(index, tail, Math.min(tail.endOffset, log.logEndOffset), 0)
  if (revision === index.revision) index.addRun(run)
  else await run.remove()
}

export async function merge(index: KeyIndex, runs: readonly RunFile[]): Promise<void> {
  index.replaceRuns(runs, [await mergeRuns(index.context, runs, index.log.logStartOffset)])
}

/** Builds the oldest runs again from the log, without the records that compaction has removed. The old runs serve lookups meanwhile. */
export async function reindex(
  index: KeyIndex,
  old: readonly RunFile[],
  pace: { readonly entriesMax: number; pause(): Promise<void> },
): Promise<void> {
  const { log, context, hasher } = index
  const { endOffset } = old.at(-1)!.header
  const cleanedBelow = Math.min(endOffset, log.compaction.level.cleanedBelow)
  const tail = new KeyTail(log.logStartOffset)
  const target = { tail, hasher, cpu: context.cpu, entriesMax: pace.entriesMax }
  const built: RunFile[] = []
  const isObsolete = (): boolean => old.some((run) => run.isClosed)
  try {
    while (tail.startOffset < endOffset) {
      const parts = await readFrom(index, tail.endOffset)
      for (const batches of parts) indexBatches(batches, target)
      log.files.readBuffers.recycle(parts)
      await pace.pause()
      if (isObsolete()) return
      if (hasSpace(target) && tail.endOffset < endOffset) continue
      built.push(await toRun(index, tail, Math.min(tail.endOffset, endOffset), cleanedBelow))
      tail.removeBelow(built.at(-1)!.header.endOffset)
      const inputs = planMerge(built, Number.POSITIVE_INFINITY)
      if (inputs.length === 0) continue
      built.splice(built.indexOf(inputs[0]!), inputs.length, await mergeRuns(context, inputs, 0))
      await Promise.all(inputs.map((run) => run.remove()))
    }
    index.replaceRuns(old, built.splice(0))
  } finally {
    await Promise.all(built.map((run) => run.remove()))
  }
}

async function readFrom({ log }: KeyIndex, offset: Offset): Promise<Uint8Array[]> {
  const parts = await log.read({
    offset,
    endOffset: log.logEndOffset,
    maxBytes: READ_BYTES,
    atLeastOneBatch: true,
  })
  if (parts.length === 0)
    throw new VltavaError('OFFSET_NOT_AVAILABLE', `Offset ${offset} cannot be read yet.`)
  return parts
}

function toRun(
  { context, log, hasher }: KeyIndex,
  tail: KeyTail,
  endOffset: Offset,
  cleanedBelow: Offset,
): Promise<RunFile> {
  const leaderEpoch = log.epochs.epochAt(endOffset - 1)
  const description = {
    startOffset: tail.startOffset,
    endOffset,
    leaderEpoch,
    cleanedBelow,
    seed: hasher.seed,
  }
  return writeSortedRun(context, description, tail.sortedBelow(endOffset))
}
