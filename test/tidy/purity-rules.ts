// Restricts the use of platform APIs. Below the purity line: no asynchrony, clocks or randomness. Above it: only through injected
// interfaces, so that simulations are deterministic (SIM-1).
import ts from 'typescript'
import { directoryOf, isBelowPurityLine, matchesAnyPath } from './layers.ts'
import { loadsOf } from './module-loads.ts'
import { type Finding, globalReferences, lineOf, type SourceTree, walk } from './source-tree.ts'

/** Sources of nondeterminism: clocks, timers, randomness, the process, the network and garbage collection. */
const NONDETERMINISTIC_GLOBALS = [
  'Date',
  'performance',
  'setTimeout',
  'setInterval',
  'setImmediate',
  'crypto',
  'process',
  'console',
  'fetch',
  'WebSocket',
  'EventSource',
  'XMLHttpRequest',
  'navigator',
  'MessageChannel',
  'BroadcastChannel',
  'Worker',
  'WeakRef',
  'FinalizationRegistry',
  // The global object gives access to all of the above.
  'globalThis',
  'global',
  'window',
  'self',
] as const

/** Globals for asynchronous I/O code, allowed only above the purity line. */
const ASYNC_GLOBALS = [
  'Promise',
  'queueMicrotask',
  'clearTimeout',
  'clearInterval',
  'clearImmediate',
  'AbortController',
  'AbortSignal',
  'EventTarget',
  'Atomics',
  'Buffer',
] as const

/** Globals with one forbidden member. Passing the whole object around is forbidden too. */
const FORBIDDEN_MEMBERS: ReadonlyMap<string, string> = new Map([
  ['Math', 'random'],
  ['AbortSignal', 'timeout'],
])

const FORBIDDEN_BELOW: ReadonlySet<string> = new Set([...NONDETERMINISTIC_GLOBALS, ...ASYNC_GLOBALS, 'Math'])
const FORBIDDEN_ABOVE: ReadonlySet<string> = new Set([
  ...NONDETERMINISTIC_GLOBALS,
  ...FORBIDDEN_MEMBERS.keys(),
])

/** The platform implementations of the interfaces that other code has injected. */
const PLATFORM_ADAPTERS: readonly string[] = [
  'src/io/platform/',
  'src/io/net/node/',
  'src/io/net/web/',
  'src/io/object-storage/node/',
  'src/io/storage/files/node-busy-files.ts',
  'src/io/storage/files/node-file-holds.ts',
  'src/io/storage/files/node-file-system.ts',
]

/** Built-in modules that are equivalent to a forbidden global. */
const MODULES_LIKE_GLOBALS: ReadonlyMap<string, string> = new Map([
  ['node:timers', 'setTimeout'],
  ['node:timers/promises', 'setTimeout'],
  ['node:perf_hooks', 'performance'],
  ['node:crypto', 'crypto'],
  ['node:process', 'process'],
  ['node:console', 'console'],
  ['node:worker_threads', 'Worker'],
])

interface Exemption {
  readonly paths: readonly string[]
  readonly names: readonly string[]
  readonly reason: string
}

/** Files that may use a forbidden global because no lower layer can do the work for them. */
const EXEMPTIONS: readonly Exemption[] = [
  {
    paths: ['src/cli/'],
    names: ['process', 'performance', 'setTimeout', 'setInterval'],
    reason: 'a command owns its process, its terminal and its time; none of it ever runs in a simulation',
  },
  {
    paths: ['src/cli/local/local-cluster.ts', 'src/cli/terminal/secret-file.ts'],
    names: ['crypto'],
    reason: 'they draw the secret of a local cluster, and passwords',
  },
  {
    paths: ['src/cli/local/local-tls.ts', 'src/cli/local/local-tls.ts'],
    names: ['crypto'],
    reason: 'they make the certificates of a local cluster',
  },
  {
    paths: [
      'src/cli/kafka-client/endpoint.ts',
      'src/cli/kafka-client/sasl-login.ts',
      'src/cli/migrate/record-digests.ts',
    ],
    names: ['crypto'],
    reason: 'a migration converts a private key for Java, makes SCRAM nonces and hashes records',
  },
  {
    paths: ['src/cli/records/unknown-records.ts'],
    names: ['crypto'],
    reason: 'a continued load hashes records, to find those that the earlier run has stored',
  },
  {
    paths: ['src/client/browser.ts', 'src/client/reader.ts'],
    names: ['WebSocket'],
    reason: 'the entries for browsers bind what the page offers, as the entry for Node binds the adapters',
  },
]

/** Directories that may parse a date, or build one from its fields. Both can depend on the machine's time zone. */
const MAY_USE_LOCAL_DATES: readonly string[] = ['src/cli/', 'src/server/', 'src/testing/']

/** Code below the purity line must be synchronous and deterministic. */
export function belowPurityLine(tree: SourceTree): readonly Finding[] {
  const findings: Finding[] = []
  for (const [path, module] of tree.modules) {
    if (isBelowPurityLine(path)) findings.push(...findImpurities(tree, path, module))
  }
  return findings
}

function findImpurities(tree: SourceTree, path: string, module: ts.SourceFile): readonly Finding[] {
  const findings: Finding[] = []
  const report = (node: ts.Node, what: string): void => {
    const message = `${what} is not allowed below the purity line`
    findings.push({ path, line: lineOf(node), rule: 'below-purity-line', message })
  }
  for (const reference of globalReferences({ tree, module, names: FORBIDDEN_BELOW, inTypes: false })) {
    if (isCalendarArithmetic(reference)) continue
    if (reference.text !== 'Math' || isForbiddenMember(reference)) report(reference, referenceName(reference))
  }
  walk(module, (node) => {
    const syntax = asyncSyntax(node)
    if (syntax !== null) report(node, syntax)
  })
  // Only base may mention the Promise type, because it declares the asynchronous platform interfaces.
  if (directoryOf(path) !== 'base') {
    for (const reference of promiseTypes(tree, module)) report(reference, 'the type Promise')
  }
  return findings.sort((a, b) => a.line - b.line)
}

function asyncSyntax(node: ts.Node): string | null {
  if (ts.isAwaitExpression(node)) return 'await'
  if (ts.isForOfStatement(node) && node.awaitModifier !== undefined) return 'for await'
  if (node.kind === ts.SyntaxKind.AsyncKeyword) return 'async'
  if (!ts.isCallExpression(node)) return null
  if (node.expression.kind === ts.SyntaxKind.ImportKeyword) return 'import()'
  // `.then()` is equivalent to `await`.
  return ts.isPropertyAccessExpression(node.expression) && node.expression.name.text === 'then'
    ? '.then()'
    : null
}

function promiseTypes(tree: SourceTree, module: ts.SourceFile): readonly ts.Identifier[] {
  const names = new Set(['Promise', 'PromiseLike'])
  const values = new Set(globalReferences({ tree, module, names, inTypes: false }))
  return globalReferences({ tree, module, names, inTypes: true }).filter((found) => !values.has(found))
}

/** Code above the purity line must access the platform only through injected interfaces. */
export function abovePurityLine(tree: SourceTree): readonly Finding[] {
  const rule = 'above-purity-line'
  const findings: Finding[] = []
  for (const [path, module] of tree.modules) {
    if (!path.startsWith('src/') || isBelowPurityLine(path) || matchesAnyPath(path, PLATFORM_ADAPTERS))
      continue
    for (const reference of globalReferences({ tree, module, names: FORBIDDEN_ABOVE, inTypes: false })) {
      if (isAllowedAbove(path, reference)) continue
      const message = `${referenceName(reference)} is not allowed here: use an injected interface`
      findings.push({ path, line: lineOf(reference), rule, message })
    }
    for (const { line, specifier, typeOnly } of loadsOf(module)) {
      const name = MODULES_LIKE_GLOBALS.get(specifier ?? '')
      if (name === undefined || typeOnly || isExempt(path, name)) continue
      findings.push({
        path,
        line,
        rule,
        message: `'${specifier}' is not allowed here: use an injected interface`,
      })
    }
  }
  return findings
}

function isAllowedAbove(path: string, reference: ts.Identifier): boolean {
  if (FORBIDDEN_MEMBERS.has(reference.text)) return !isForbiddenMember(reference)
  if (isCalendarArithmetic(reference)) return true
  if (reference.text === 'Date')
    return matchesAnyPath(path, MAY_USE_LOCAL_DATES) && hasExplicitTime(reference)
  return isExempt(path, reference.text)
}

function isExempt(path: string, name: string): boolean {
  return EXEMPTIONS.some(({ names, paths }) => names.includes(name) && matchesAnyPath(path, paths))
}

/** Whether the forbidden member is or might be used: `Math.random`, `Math[name]`, `const { random } = Math`. */
function isForbiddenMember(reference: ts.Identifier): boolean {
  const parent = reference.parent
  if (ts.isPropertyAccessExpression(parent)) return parent.name.text === FORBIDDEN_MEMBERS.get(reference.text)
  const isTested =
    ts.isBinaryExpression(parent) && parent.operatorToken.kind === ts.SyntaxKind.InstanceOfKeyword
  return !isTested
}

/** `new Date(ms)` and `Date.UTC(...)` read neither the clock nor the time zone. */
function isCalendarArithmetic({ text, parent }: ts.Identifier): boolean {
  if (text !== 'Date') return false
  if (ts.isNewExpression(parent)) return parent.arguments?.length === 1
  return ts.isPropertyAccessExpression(parent) && parent.name.text === 'UTC'
}

function hasExplicitTime({ parent }: ts.Identifier): boolean {
  if (ts.isNewExpression(parent)) return (parent.arguments?.length ?? 0) > 0
  return ts.isPropertyAccessExpression(parent) && parent.name.text === 'parse'
}

function referenceName(reference: ts.Identifier): string {
  const parent = reference.parent
  return ts.isPropertyAccessExpression(parent) && parent.expression === reference
    ? `${reference.text}.${parent.name.text}`
    : reference.text
}

const EVAL_GLOBALS: ReadonlySet<string> = new Set(['eval', 'Function'])

/** Forbids `eval` and `Function` throughout src (SEC-59). */
export function codeFromText(tree: SourceTree): readonly Finding[] {
  const findings: Finding[] = []
  for (const [path, module] of tree.modules) {
    if (!path.startsWith('src/')) continue
    for (const reference of globalReferences({ tree, module, names: EVAL_GLOBALS, inTypes: false })) {
      const message = `${reference.text} makes code from text`
      findings.push({ path, line: lineOf(reference), rule: 'code-from-text', message })
    }
  }
  return findings
}
