// Scans the nodes' logs for errors after a chaos run. A correct node logs no error when it or a peer is killed, paused or disconnected
// (JEP-4).
import { existsSync, readFileSync } from 'node:fs'
import type { LocalNode } from '../local/local-cluster.ts'

const SHOWN_LINE_LENGTH_MAX = 240

export interface UnexpectedLogError {
  readonly node: number
  readonly line: number
  readonly text: string
  /** How many more times this node logged the same event. */
  readonly repeated: number
}

export function scanLogs(nodes: readonly LocalNode[]): readonly UnexpectedLogError[] {
  return nodes.flatMap(({ id, logFile }) =>
    existsSync(logFile) ? scanLog(id, readFileSync(logFile, 'utf8')) : [],
  )
}

/** Finds error and fatal events, and non-JSON lines such as an uncaught exception. Ignores a line truncated by a kill. */
export function scanLog(node: number, text: string): readonly UnexpectedLogError[] {
  const problems = new Map<string, { line: number; text: string; repeated: number }>()
  text.split('\n').forEach((line, i) => {
    const event = errorKeyOfLogLine(line)
    if (event === null) return
    const known = problems.get(event)
    if (known === undefined) problems.set(event, { line: i + 1, text: truncateLine(line), repeated: 0 })
    else known.repeated++
  })
  return [...problems.values()].map((problem) => ({ node, ...problem }))
}

/** A key to deduplicate the error in this log line; null if the line is harmless. */
function errorKeyOfLogLine(line: string): string | null {
  const trimmed = line.trim()
  if (trimmed === '' || isStackFrame(trimmed)) return null
  if (!trimmed.startsWith('{')) return trimmed
  let parsed: { readonly level?: unknown; readonly event?: unknown }
  try {
    parsed = JSON.parse(trimmed) as typeof parsed
  } catch {
    // Not JSON: either a line of an error object that Node printed, or a log event truncated by a kill.
    return null
  }
  const { level, event } = parsed
  if (level !== 'error' && level !== 'fatal') return null
  return `${String(level)} ${String(event)}`
}

/** Stack frames are skipped, because the error message above them is already reported. */
function isStackFrame(trimmed: string): boolean {
  return trimmed.startsWith('at ') || trimmed === '}'
}

function truncateLine(line: string): string {
  return line.length > SHOWN_LINE_LENGTH_MAX ? `${line.slice(0, SHOWN_LINE_LENGTH_MAX)}...` : line
}
