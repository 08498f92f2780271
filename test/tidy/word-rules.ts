// Plain English: comments and names of tests say which client, replica or process they mean.
import ts from 'typescript'
import { isTestCall } from './shape-rules.ts'
import type { Finding, SourceText, SourceTree } from './source-tree.ts'

/** Between two words, also where a comment goes on in the next line. */
const GAP = String.raw`(?: |\n\s*(?://|\*|#) +)`
const VAGUE_WORDS = `nobody|somebody|whoever|so${GAP}many|as${GAP}a${GAP}rule`
const VAGUE_OPENINGS = 'what|who|those'
/** Finds the few places that need a closer look. */
const SUSPECT = new RegExp(String.raw`\b(?:(${VAGUE_WORDS})|${VAGUE_OPENINGS})\b`, 'gi')

const QUOTE = /["'`]/
const QUESTION = /^[^.:;]*\?/
/** The start of a name: its quotation mark, and the numbers of its hazards. */
const NAME_START = /^.(?:[A-Z]+-\d[^:]*: )?$/

export function plainWords({ files, modules }: SourceTree): readonly Finding[] {
  return files.flatMap((file) => {
    const { path, text } = file
    if (path.startsWith('test/scenarios/') && path.endsWith('.txt')) return findingsIn(file, null)
    if (/\.[cm]?js$/.test(path))
      return findingsIn(file, ts.createSourceFile(path, text, ts.ScriptTarget.ES2023, true))
    const module = modules.get(path)
    return module === undefined ? [] : findingsIn(file, module)
  })
}

/** @param module null for a text scenario, whose comments are the lines that begin with `#`. */
function findingsIn({ path, text }: SourceText, module: ts.SourceFile | null): readonly Finding[] {
  const findings: Finding[] = []
  for (const { 0: words, 1: vague, index } of text.matchAll(SUSPECT)) {
    const token = module === null ? null : tokenAt(module, index)
    let isRefused: boolean
    if (token === null) {
      const isComment = module !== null || text[text.lastIndexOf('\n', index) + 1] === '#'
      const opensStatement = /^[A-Z][a-z]/.test(words) && !QUESTION.test(text.slice(index))
      isRefused = isComment && !QUOTE.test(text[index - 1]!) && (vague !== undefined || opensStatement)
    } else {
      const opensName = NAME_START.test(text.slice(token.getStart(), index))
      isRefused = isTestName(token) && (opensName || (vague !== undefined && !QUOTE.test(text[index - 1]!)))
    }
    if (!isRefused) continue
    const shown = words.replaceAll(new RegExp(GAP, 'g'), ' ')
    const message = vague === undefined ? `begin with the subject, not "${shown}"` : `"${shown}" is vague`
    findings.push({ path, line: text.slice(0, index).split('\n').length, rule: 'plain-words', message })
  }
  return findings
}

/** The name, literal or text that covers a position; null in a comment. */
function tokenAt(node: ts.Node, position: number): ts.Node | null {
  const child = ts.forEachChild(node, (one) => (one.end > position ? one : undefined))
  if (child === undefined || position < child.getStart()) return null
  return ts.isToken(child) ? child : tokenAt(child, position)
}

/** Names in the rows of a table cannot be told from data, and pass. */
function isTestName(token: ts.Node): boolean {
  if (!ts.isStringLiteral(token) && !ts.isTemplateLiteralToken(token)) return false
  const name = ts.findAncestor(token, ts.isExpression)!
  const call = name.parent
  return ts.isCallExpression(call) && call.arguments[0] === name && isTestCall(call)
}
