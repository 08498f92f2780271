// Structural rules: size limits, file names, exports and forbidden strings.
import { posix } from 'node:path'
import ts from 'typescript'
import { matchesAnyPath, PACKAGE_ENTRIES, WIRING } from './layers.ts'
import { type Finding, lineCountOf, lineOf, type SourceTree, walk } from './source-tree.ts'

const FUNCTION_LINES_MAX = 70

/** Limits function length, counted over the body from `{` to `}`. */
export function functionLength(tree: SourceTree): readonly Finding[] {
  const findings: Finding[] = []
  for (const [path, module] of tree.modules) {
    if (path.startsWith('test/') || matchesAnyPath(path, WIRING)) continue
    walk(module, (node) => {
      const body = ts.isFunctionLike(node) ? (node as ts.FunctionLikeDeclaration).body : undefined
      if (body === undefined) return
      const lines = lineCountOf(body)
      if (lines <= FUNCTION_LINES_MAX || isOneSwitch(body)) return
      const message = `the function has ${lines} lines; at most ${FUNCTION_LINES_MAX}`
      findings.push({ path, line: lineOf(node), rule: 'function-length', message })
    })
  }
  return findings
}

/** Such a function is a table, and reads worse when it is split. */
function isOneSwitch(body: ts.Node): boolean {
  return ts.isBlock(body) && body.statements.length === 1 && ts.isSwitchStatement(body.statements[0]!)
}

const KEBAB_CASE = /^[a-z0-9]+(?:[-.][a-z0-9]+)*$/
const INDEX_FILES: ReadonlySet<string> = new Set([
  'src/index.ts',
  'src/http/index.ts',
  'src/server/index.ts',
  'src/testing/index.ts',
])

/** File names must be kebab-case. src may contain only TypeScript modules, and no index files except package entries. */
export function fileNames({ files }: SourceTree): readonly Finding[] {
  const findings: Finding[] = []
  for (const { path } of files) {
    const report = (message: string): void => {
      findings.push({ path, line: 1, rule: 'file-names', message })
    }
    const isDocument = path.endsWith('.md')
    if (!isDocument && !path.split('/').every((name) => KEBAB_CASE.test(name))) report('is not in kebab-case')
    if (!path.startsWith('src/') || isDocument) continue
    // The other rules check only .ts files, so any other kind of module would escape them.
    if (!path.endsWith('.ts') || path.endsWith('.d.ts')) report('is not a TypeScript module')
    if (posix.basename(path) === 'index.ts' && !INDEX_FILES.has(path))
      report('is a barrel: import the files themselves')
  }
  return findings
}

/** Forbids default exports, enums, casts to `any`, and barrel files. */
export function declarations(tree: SourceTree): readonly Finding[] {
  const findings: Finding[] = []
  for (const [path, module] of tree.modules) {
    if (!path.startsWith('src/')) continue
    walk(module, (node) => {
      const message = declarationViolation(node)
      if (message !== null) findings.push({ path, line: lineOf(node), rule: 'declarations', message })
    })
    const isBarrel = module.statements.length > 0 && module.statements.every(isReExport)
    if (isBarrel && !matchesAnyPath(path, PACKAGE_ENTRIES)) {
      const message = 'the file only passes on the exports of others'
      findings.push({ path, line: 1, rule: 'declarations', message })
    }
  }
  return findings
}

function declarationViolation(node: ts.Node): string | null {
  const isDefault =
    ts.isExportAssignment(node) ||
    node.kind === ts.SyntaxKind.DefaultKeyword ||
    (ts.isExportSpecifier(node) && (node.name.text === 'default' || node.propertyName?.text === 'default'))
  if (isDefault && !ts.isCaseOrDefaultClause(node.parent)) return 'exports are named, not default'
  if (ts.isEnumDeclaration(node)) return 'an enum is not erasable: use a union of literals'
  const isCast = ts.isAsExpression(node) || ts.isTypeAssertionExpression(node)
  return isCast && node.type.kind === ts.SyntaxKind.AnyKeyword ? 'a cast to any' : null
}

function isReExport(statement: ts.Statement): boolean {
  return ts.isExportDeclaration(statement) && statement.moduleSpecifier !== undefined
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
