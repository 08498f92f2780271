// Whole histories as one string. The product reads and writes them piece by piece.

import type { HistoryEvent } from '../../../src/core/history-checker/history.ts'
import {
  HISTORY_HEADER,
  type HistoryFile,
  type HistoryFileOptions,
  HistoryParser,
  historyLine,
} from '../../../src/core/history-checker/history-file.ts'

/** @throws VltavaError INVALID_ARGUMENT naming the invalid line */
export function parseHistory(text: string, options: HistoryFileOptions = {}): HistoryFile {
  const parser = new HistoryParser(options)
  parser.push(text)
  return parser.finish()
}

export function formatHistory(events: Iterable<HistoryEvent>): string {
  return HISTORY_HEADER + [...events].map(historyLine).join('')
}
