// The text that `vltava log dump` prints for a directory: its logs, their segments, the journal, and the "small files", which are the
// checksummed state files such as meta.json.
import type { DirectoryOverview, LogOverview } from '../../io/storage/inspect/directory-layout.ts'
import type { JournalOverview } from '../../io/storage/inspect/journal-inspection.ts'
import type { StateFile } from '../../io/storage/inspect/state-files.ts'
import { formatByteSize, formatColumns, plural } from '../terminal/output.ts'

export function overviewAsText(overview: DirectoryOverview): string {
  const { path, isDataDirectory, smallFiles, journal, logs, foreign } = overview
  const parts = [isDataDirectory ? `data directory ${path}` : `log ${path}`]
  // Skip the recovery point and high watermark checkpoints, whose offsets are printed with each log.
  // A standby's point has an entry for every partition, and the preview of a recovery explains it.
  const hidden = ['recovery-points', 'high-watermarks', 'standby-point']
  const shown = smallFiles.filter(({ name }) => !hidden.includes(name))
  if (shown.length > 0)
    parts.push(shown.map(({ name, content }) => smallFileAsText(name, content)).join('\n'))
  if (isDataDirectory && journal !== null) parts.push(journalAsText(journal))
  if (isDataDirectory) parts.push(logsAsText(logs))
  else parts.push(...logs.map(logAsText))
  if (foreign.length > 0) parts.push(`left alone, as they are nothing of Vltava's:\n${foreign.join('\n')}`)
  return parts.join('\n\n')
}

export function journalAsText(journal: JournalOverview): string {
  const { validHeaderCopies, usedBytes, sizeBytes, corruptPositions, corruptTailPosition } = journal
  if (validHeaderCopies === 0) return 'journal: DAMAGED: it has no valid header'
  return [
    `journal: ${formatByteSize(usedBytes)} of ${formatByteSize(sizeBytes)} in use`,
    ...(validHeaderCopies === 1 ? ['DAMAGED: one copy of its header'] : []),
    ...corruptPositions.map((position) => `DAMAGED at position ${position}`),
    ...(corruptTailPosition === null ? [] : [`DAMAGED: its last round, at position ${corruptTailPosition}`]),
  ].join('; ')
}

function logsAsText(logs: readonly LogOverview[]): string {
  if (logs.length === 0) return 'no logs'
  const header = ['LOG', 'SEGMENTS', 'START', 'FLUSHED BELOW', 'HIGH WATERMARK', 'SIZE']
  const rows = logs.map(({ key, directory, segments, recoveryPoint, highWatermark }) => [
    key ?? directory,
    String(segments.length),
    String(segments[0]?.baseOffset ?? '-'),
    String(recoveryPoint ?? '-'),
    String(highWatermark ?? '-'),
    formatByteSize(totalBytes(segments)),
  ])
  return formatColumns([header, ...rows])
}

function logAsText({
  segments,
  recoveryPoint,
  highWatermark,
  journalEndOffset,
  smallFiles,
}: LogOverview): string {
  const header = ['BASE OFFSET', 'SIZE', 'OFFSET ENTRIES', 'TIME ENTRIES']
  const rows = segments.map(({ baseOffset, sizeBytes, offsetEntries, timeEntries }) => [
    String(baseOffset),
    formatByteSize(sizeBytes),
    offsetEntries === null ? '-' : String(offsetEntries),
    timeEntries === null ? '-' : String(timeEntries),
  ])
  const offsets = `flushed below ${recoveryPoint ?? 'unknown'}, high watermark ${highWatermark ?? 'unknown'}`
  const files = smallFiles.map(({ name, content }) => smallFileAsText(name, content))
  return [
    `${plural(segments.length, 'segment')}, ${formatByteSize(totalBytes(segments))}; ${offsets}`,
    ...(journalEndOffset === null ? [] : [`the journal has records below offset ${journalEndOffset}`]),
    ...files,
    formatColumns([header, ...rows]),
  ].join('\n')
}

function totalBytes(segments: LogOverview['segments']): number {
  return segments.reduce((bytes, segment) => bytes + segment.sizeBytes, 0)
}

export function smallFileAsText(name: string, content: StateFile): string {
  switch (content.status) {
    case 'absent':
      return `${name}: there is no such file`
    case 'ok':
      return `${name}: checksum ok  ${JSON.stringify(content.data)}`
    case 'newer':
      return `${name}: format version ${content.version}, which a later release wrote`
    case 'damaged':
      return `${name}: DAMAGED: ${content.reason}. ${content.whenDamaged}`
  }
}
