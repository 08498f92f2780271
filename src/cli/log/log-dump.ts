// `vltava log dump` prints the contents of a node's files, as text or JSON. The storage layer decodes them; this file only formats the
// items.
import { resolve } from 'node:path'
import { silentLog } from '../../base/log.ts'
import { printable } from '../../base/printable.ts'
import type { RecordView } from '../../formats/record/batch-reader.ts'
import { type DumpItem, dump } from '../../io/storage/inspect/file-dump.ts'
import { containsCredentials } from '../../server/metadata-batch.ts'
import { createNodeEnvironment } from '../../server/node-environment.ts'
import { encodeBytes } from '../records/record-json.ts'
import { plural } from '../terminal/output.ts'
import { EXIT, jsonForOutput, printToStderr, type Terminal, write } from '../terminal/terminal.ts'
import { parseInteger, parseOptionalInteger } from '../terminal/text-options.ts'
import { withFileErrors } from './log-access.ts'
import { journalAsText, overviewAsText, smallFileAsText } from './log-overview.ts'

type BatchItem = Extract<DumpItem, { type: 'batch' }>
type JournalEntryItem = Extract<DumpItem, { type: 'journal-entry' }>

export interface LogDumpOptions {
  readonly records?: boolean
  readonly from: string
  readonly limit?: string
  readonly json?: boolean
}

/** Output is buffered up to this size, because one write per record would dominate the run time. */
const CHUNK_CHARACTERS = 64 * 1024

export async function dumpLog(path: string, options: LogDumpOptions, terminal: Terminal): Promise<number> {
  const range = { min: 0, max: Number.MAX_SAFE_INTEGER }
  const fromOffset = parseInteger(options.from, { option: '--from', ...range })
  const limit = parseOptionalInteger(options.limit, { option: '--limit', ...range, min: 1 }) ?? Infinity
  const { fileSystem, cpu } = createNodeEnvironment(silentLog)
  const items = dump({ fileSystem, cpu, path: resolve(path), records: options.records === true, fromOffset })
  const render = (item: DumpItem): string =>
    options.json === true ? jsonForOutput(terminal, asJson(item)) : printable(asText(item))
  let foundCorruption = false
  let printed = 0
  let text = ''
  await withFileErrors(path, async () => {
    for await (const item of items) {
      terminal.interrupted.throwIfAborted()
      foundCorruption ||= isCorrupt(item)
      text += `${render(withoutCredentials(item))}\n`
      if (++printed >= limit) break
      if (text.length < CHUNK_CHARACTERS) continue
      await write(terminal.stdout, text)
      text = ''
    }
  })
  await write(terminal.stdout, text)
  if (!foundCorruption) return EXIT.done
  printToStderr(
    terminal,
    'Something here is damaged. vltava log verify tells a torn tail from damage, and what to do.',
  )
  return EXIT.failed
}

/** Redacts credentials, as dumps end up in bug reports (SEC-36). It checks content, since a log can be copied to any path. */
function withoutCredentials(item: DumpItem): DumpItem {
  if (item.type !== 'record' || !containsCredentials(item.record.value)) return item
  return { type: 'unshown', count: 1, reason: 'it holds the credentials of a user' }
}

function isCorrupt(item: DumpItem): boolean {
  if (item.type === 'garbage') return true
  if (item.type === 'batch') return !item.isCrcRight
  if (item.type === 'journal') {
    const { validHeaderCopies, corruptPositions, corruptTailPosition } = item.overview
    return validHeaderCopies < 2 || corruptPositions.length > 0 || corruptTailPosition !== null
  }
  return item.type === 'small-file' && item.content.status === 'damaged'
}

function asJson(item: DumpItem): string {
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

function asText(item: DumpItem): string {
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
