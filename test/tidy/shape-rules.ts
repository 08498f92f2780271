// Texts and kinds of files that the repository must not have.
import type { Finding, SourceTree } from './source-tree.ts'

/** The other rules check only .ts files, so any other kind of module would escape them. */
export function sourceFiles({ files }: SourceTree): readonly Finding[] {
  return files
    .filter(({ path }) => path.startsWith('src/') && !/(?<!\.d)\.ts$|\.md$/.test(path))
    .map(({ path }) => ({ path, line: 1, rule: 'source-files', message: 'is not a TypeScript module' }))
}

interface RefusedText {
  readonly what: string
  readonly pattern: RegExp
  /** The path prefix that the pattern applies to; all files if absent. */
  readonly only?: string
}

// The forbidden words are built from parts, because this file is checked too.
const word = (...parts: readonly string[]): string => parts.join('')

/** Markers of unfinished work. */
export const UNFINISHED_MARKS: readonly string[] = [
  word('TO', 'DO'),
  word('FIX', 'ME'),
  word('XX', 'X'),
  word('HA', 'CK'),
]
/** Directives that suppress a type check or a lint rule. */
export const SUPPRESSION_DIRECTIVES: readonly string[] = [
  word('@ts-', 'ignore'),
  word('@ts-', 'expect-error'),
  word('@ts-', 'nocheck'),
  word('eslint-', 'disable'),
  word('oxlint-', 'disable'),
]
export const COVERAGE_PRAGMAS: readonly string[] = [
  word('c8 ', 'ignore'),
  word('v8 ', 'ignore'),
  word('istanbul ', 'ignore'),
]
/** Root directories that indicate a machine-specific absolute path. */
export const MACHINE_DIRECTORIES: readonly string[] = ['home', 'Users', 'root', 'work', 'tmp']

const REFUSED_TEXTS: readonly RefusedText[] = [
  { what: 'unfinished work', pattern: new RegExp(`\\b(?:${UNFINISHED_MARKS.join('|')})\\b`) },
  { what: 'a check switched off', pattern: new RegExp(SUPPRESSION_DIRECTIVES.join('|')), only: 'src/' },
  { what: 'a coverage pragma', pattern: new RegExp(COVERAGE_PRAGMAS.join('|')) },
  {
    what: 'a test left out or run alone',
    pattern: /\b(?:describe|it|test)\.(?:only|skip|todo)\b/,
    only: 'test/',
  },
  {
    what: 'a path of one machine',
    pattern: new RegExp(`(?<![\\w.*)}/-])/(?:${MACHINE_DIRECTORIES.join('|')})/|[A-Z]:\\\\{1,2}Users`),
  },
]

export function refusedTexts({ files }: SourceTree): readonly Finding[] {
  const findings: Finding[] = []
  for (const { path, text } of files) {
    const patterns = REFUSED_TEXTS.filter(({ only }) => only === undefined || path.startsWith(only))
    for (const [index, line] of text.split('\n').entries()) {
      for (const { what, pattern } of patterns) {
        const found = pattern.exec(line)
        if (found === null) continue
        findings.push({ path, line: index + 1, rule: 'refused-texts', message: `${what}: ${found[0]}` })
      }
    }
  }
  return findings
}
