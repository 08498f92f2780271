// Formats the items that `vltava log dump` finds in a node's files, as text or JSON. The journal is the write-ahead file that the small
// appends of all logs in a data directory share, and a round is one write to it.

import { formatByteSize, plural } from '../base/display.ts'
import type { RecordView } from '../formats/record/batch-reader.ts'
import type { DirectoryOverview, LogOverview } from '../io/storage/inspect/directory-layout.ts'
import type { DumpItem } from '../io/storage/inspect/file-dump.ts'
import type { JournalOverview } from '../io/storage/inspect/journal-inspection.ts'
import type { StateFile } from '../io/storage/inspect/state-files.ts'
import { encodeBytes } from './records/record-json.ts'
import { formatColumns } from './terminal/output.ts'

type BatchItem = Extract<DumpItem, { type: 'batch' }>
type JournalEntryItem = Extract<DumpItem, { type: 'journal-entry' }>

export function dumpItemAsJson(item: DumpItem): string {
  switch (item.type) {
    case 'batch':
      return JSON.stringify({ type: 'batch', position: item.position, ...batchFields(item) })
    case 'record':
      return JSON.stringify({ type: 'record', ...recordFields(item.record) })
    case 'offset-entry':
    case 'time-entry':
    case 'aborted-transaction':
      return JSON.stringify({ type: item.type, ...item.entry })
    case 'small-file':
      return JSON.stringify({ type: item.type, name: item.name, ...item.content })
    case 'journal-entry':
      return JSON.stringify({ type: item.type, ...journalEntryFields(item) })
    default:
      return JSON.stringify(item)
  }
}

function batchFields({ header, marker, isCrcRight, isFromJournal }: BatchItem) {
  const { crc, lastOffsetDelta, baseOffset, ...rest } = header
  return {
    baseOffset,
    lastOffset: baseOffset + lastOffsetDelta,
    ...rest,
    ...(marker !== null && {
      marker: marker.commit ? 'commit' : 'abort',
      coordinatorEpoch: marker.coordinatorEpoch,
    }),
    crc: crc.toString(16).padStart(8, '0'),
    isCrcRight,
    isFromJournal,
  }
}

function journalEntryFields({ sequence, entry, isVoid }: JournalEntryItem) {
  const segmentBaseOffset = entry.kind === 'batches' ? entry.segmentBaseOffset : null
  return { sequence, kind: entry.kind, log: entry.key, segmentBaseOffset, isVoid }
}

function recordFields({ offset, timestampMs, key, value, headers }: RecordView) {
  const [keyText, valueText] = [encodeBytes(key), encodeBytes(value)]
  return {
    offset,
    timestamp: timestampMs,
    key: keyText.text,
    value: valueText.text,
    headers: headers.map((header) => {
      const { text, encoding } = encodeBytes(header.value)
      return { key: header.key, value: text, valueEncoding: encoding }
    }),
    keyEncoding: keyText.encoding,
    valueEncoding: valueText.encoding,
  }
}

export function dumpItemAsText(item: DumpItem): string {
  switch (item.type) {
    case 'batch':
      return batchAsText(item)
    case 'record':
      return recordAsText(item.record)
    case 'unshown':
      return `    ${plural(item.count, 'record')} cannot be shown: ${item.reason}`
    case 'garbage':
      return `@${item.position}  NO BATCH  ${item.bytes} bytes: ${item.reason}`
    case 'offset-entry':
      return `offset ${item.entry.offset}  position ${item.entry.position}`
    case 'time-entry':
      return `before offset ${item.entry.offset}  no later than ${formatTime(item.entry.timestampMs)}`
    case 'aborted-transaction':
      return `producer ${item.entry.producerId}  aborted offsets ${item.entry.firstOffset}..${item.entry.lastOffset}`
    case 'small-file':
      return smallFileAsText(item.name, item.content)
    case 'lock':
      return item.text
    case 'directory':
      return overviewAsText(item.overview)
    case 'journal':
      return journalAsText(item.overview)
    case 'journal-entry':
      return journalEntryAsText(item)
  }
}

/** A *fence* is a journal entry that voids the earlier entries of one log. */
function journalEntryAsText({ sequence, entry, isVoid }: JournalEntryItem): string {
  const start = `sector ${sequence}  ${entry.key}`
  if (entry.kind === 'fence') return `${start}  fence: its earlier entries are void`
  return `${start}  segment ${entry.segmentBaseOffset}${isVoid ? '  void' : ''}`
}

function batchAsText({ position, header, marker, isCrcRight, isFromJournal }: BatchItem): string {
  const { baseOffset, lastOffsetDelta, leaderEpoch, sizeBytes, compression, recordsCount } = header
  const { baseTimestampMs, maxTimestampMs, producerId, producerEpoch, baseSequence } = header
  const times =
    header.isLogAppendTime || baseTimestampMs === maxTimestampMs
      ? formatTime(maxTimestampMs)
      : `${formatTime(baseTimestampMs)} to ${formatTime(maxTimestampMs)}`
  return [
    `@${position}`,
    `offsets ${baseOffset}..${baseOffset + lastOffsetDelta}`,
    `epoch ${leaderEpoch}`,
    `${sizeBytes} bytes`,
    isCrcRight ? 'crc ok' : 'CRC WRONG',
    compression === 'none' ? 'not compressed' : compression,
    plural(recordsCount, 'record'),
    times,
    ...(producerId < 0 ? [] : [`producer ${producerId}/${producerEpoch} sequence ${baseSequence}`]),
    ...(header.isTransactional ? ['transactional'] : []),
    ...(header.isControl ? ['control'] : []),
    ...(marker === null
      ? []
      : [marker.commit ? 'COMMIT' : 'ABORT', `coordinator epoch ${marker.coordinatorEpoch}`]),
    ...(header.isLogAppendTime ? ['append time'] : []),
    ...(isFromJournal ? ['from the journal'] : []),
  ].join('  ')
}

function recordAsText({ offset, timestampMs, key, value, headers }: RecordView): string {
  const parts = [
    `    ${offset}`,
    formatTime(timestampMs),
    `key ${bytesAsText(key)}`,
    `value ${bytesAsText(value)}`,
  ]
  if (headers.length > 0) {
    const pairs = headers.map((header) => `${JSON.stringify(header.key)}=${bytesAsText(header.value)}`)
    parts.push(`headers ${pairs.join(' ')}`)
  }
  return parts.join('  ')
}

/** Quotes printable UTF-8 and Base64-encodes anything else, so that records cannot inject terminal escape sequences. */
function bytesAsText(bytes: Uint8Array | null): string {
  if (bytes === null) return 'null'
  const { text, encoding } = encodeBytes(bytes)
  const isShown = encoding === 'utf8' && !/\p{Cc}/u.test(text!.replaceAll(/[\t\n\r]/g, ''))
  if (isShown) return JSON.stringify(text)
  return `base64:${Buffer.from(bytes).toString('base64')}`
}

/** Formats a timestamp as ISO 8601, or as a number if it is negative or out of Date's range. */
function formatTime(ms: number): string {
  return ms >= 0 && ms <= 8.64e15 ? new Date(ms).toISOString() : String(ms)
}

/** A directory: its logs, their segments, the journal, and the "small files", which are the checksummed state files such as meta.json. */
function overviewAsText(overview: DirectoryOverview): string {
  const { path, isDataDirectory, smallFiles, journal, logs, foreign } = overview
  const parts = [isDataDirectory ? `data directory ${path}` : `log ${path}`]
  // Skip the recovery point and high watermark checkpoints, whose offsets are printed with each log.
  // Also skip the offsets to which a standby node would recover: there is one for every partition, and `cluster recover` explains them.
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

function journalAsText(journal: JournalOverview): string {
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

function smallFileAsText(name: string, content: StateFile): string {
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
