// The rules of purity that biome.json cannot express, which forbids whole globals: no asynchronous syntax below the purity line, and no
// use of the clock or of chance through `Date`, `Math` and `AbortSignal`, so that simulations are deterministic (SIM-1).
import ts from 'typescript'
import { directoryOf, isBelowPurityLine } from './layers.ts'
import { type Finding, globalReferences, lineOf, type SourceTree, walk } from './source-tree.ts'

/** Globals with one forbidden member. Passing the whole object around is forbidden too. */
const FORBIDDEN_MEMBERS: ReadonlyMap<string, string> = new Map([
  ['Math', 'random'],
  ['AbortSignal', 'timeout'],
])

const PLATFORM_ADAPTERS = /^src\/io\/(?:platform\/|[^/]+\/(?:node|web)\/|storage\/files\/node-)/
/** Directories that may parse a date, or build one from its fields. Both can depend on the machine's time zone. */
const MAY_USE_LOCAL_DATES = /^src\/(?:cli|server|testing)\//

export function belowPurityLine(tree: SourceTree): readonly Finding[] {
  const findings: Finding[] = []
  for (const [path, module] of tree.modules) {
    if (!isBelowPurityLine(path)) continue
    const report = (node: ts.Node, what: string | null): void => {
      const message = `${what} is not allowed below the purity line`
      if (what !== null) findings.push({ path, line: lineOf(node), rule: 'below-purity-line', message })
    }
    walk(module, (node) => report(node, asyncSyntax(node)))
    // Only base may mention the Promise type, because it declares the asynchronous platform interfaces.
    const names = new Set(directoryOf(path) === 'base' ? [] : ['Promise', 'PromiseLike'])
    for (const reference of globalReferences({ tree, module, names, inTypes: true }))
      report(reference, 'the type Promise')
  }
  return findings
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

export function clockAndChance(tree: SourceTree): readonly Finding[] {
  const names = new Set(['Date', ...FORBIDDEN_MEMBERS.keys()])
  return [...tree.modules]
    .filter(([path]) => path.startsWith('src/') && !PLATFORM_ADAPTERS.test(path))
    .flatMap(([path, module]) =>
      globalReferences({ tree, module, names, inTypes: false })
        .filter((reference) => !isAllowed(path, reference))
        .map((reference) => ({
          path,
          line: lineOf(reference),
          rule: 'clock-and-chance',
          message: `${referenceName(reference)} is not allowed here: use an injected interface`,
        })),
    )
}

function isAllowed(path: string, reference: ts.Identifier): boolean {
  if (reference.text !== 'Date') return !isForbiddenMember(reference)
  return isCalendarArithmetic(reference) || (MAY_USE_LOCAL_DATES.test(path) && hasExplicitTime(reference))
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
function isCalendarArithmetic({ parent }: ts.Identifier): boolean {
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
