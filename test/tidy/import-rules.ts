// The rules for imports that biome.json cannot express: the layers, computed module names, and what browsers load.
import {
  directoryOf,
  IMPORT_TABLE,
  RESTRICTED_IMPORTS,
  SUBDIRECTORY_ORDER,
  subdirectoryOf,
} from './layers.ts'
import { importGraph, isRelative, loadsOf, type ModuleLoad, resolveSpecifier } from './module-loads.ts'
import { type Finding, globalReferences, lineOf, type SourceTree } from './source-tree.ts'

/** Deliberately hides its imports from bundlers. Its parameter type lists the allowed packages. */
const OPTIONAL_PACKAGE_LOADER = 'src/io/platform/node/node-modules.ts'

function* relativeLoads(tree: SourceTree): Generator<{ path: string; target: string; load: ModuleLoad }> {
  for (const [path, module] of tree.modules) {
    if (!path.startsWith('src/')) continue
    for (const load of loadsOf(module)) {
      if (load.specifier !== null && isRelative(load.specifier)) {
        yield { path, target: resolveSpecifier(path, load.specifier), load }
      }
    }
  }
}

/** Every import within src must be allowed by IMPORT_TABLE. */
export function importTable(tree: SourceTree): readonly Finding[] {
  const findings: Finding[] = []
  for (const { path, target, load } of relativeLoads(tree)) {
    const message = importViolation(tree, { path, target, load })
    if (message !== null) findings.push({ path, line: load.line, rule: 'import-table', message })
  }
  return findings
}

/** Within a directory of src, a subdirectory may import only those listed before it, so they can be read in order. */
export function subdirectoryOrder(tree: SourceTree): readonly Finding[] {
  const findings: Finding[] = []
  for (const { path, target, load } of relativeLoads(tree)) {
    const directory = directoryOf(path)
    const order = SUBDIRECTORY_ORDER.get(directory)
    if (order === undefined || directoryOf(target) !== directory) continue
    const [from, to] = [subdirectoryOf(path, order), subdirectoryOf(target, order)]
    const unknown = [from, to].find((subdirectory) => !order.includes(subdirectory))
    const message =
      unknown === undefined
        ? `${from} may import ${order.slice(0, order.indexOf(from)).join(', ') || 'no other subdirectory'}; not ${to}`
        : `'${unknown}' is not a subdirectory of ${directory} (test/tidy/layers.ts)`
    if (unknown !== undefined || order.indexOf(to) > order.indexOf(from)) {
      findings.push({ path, line: load.line, rule: 'subdirectory-order', message })
    }
  }
  return findings
}

function importViolation(
  tree: SourceTree,
  { path, target, load }: { path: string; target: string; load: ModuleLoad },
): string | null {
  // package.json has the same relative path from src and from dist.
  if (target === 'package.json' && /^src\/(server|cli)\//.test(path)) return null
  if (!target.startsWith('src/')) return `'${load.specifier}' lies outside of src`
  if (!tree.modules.has(target)) return `'${load.specifier}' is no TypeScript file of src`
  const from = directoryOf(path)
  const to = directoryOf(target)
  if (from === to) return null
  const allowed = IMPORT_TABLE.get(from) ?? []
  if (!allowed.includes(to)) {
    return `${from} may import ${allowed.join(', ') || 'nothing'}; not ${to}`
  }
  const narrower = RESTRICTED_IMPORTS.find((row) => row.from === from && row.to === to)
  if (narrower === undefined) return null
  const fits = narrower.files?.test(path) ?? load.typeOnly
  return fits ? null : `${from} may not import ${to} here: ${narrower.reason}`
}

/** Every directory of src must have a row in IMPORT_TABLE; the only top-level file is the package entry. */
export function knownDirectories({ files }: SourceTree): readonly Finding[] {
  return files
    .filter(({ path }) => path.startsWith('src/') && !IMPORT_TABLE.has(directoryOf(path)))
    .map(({ path }) => ({
      path,
      line: 1,
      rule: 'known-directories',
      message: `'${directoryOf(path)}' has no row in the import table (test/tidy/layers.ts)`,
    }))
}

/** The name of a loaded module must stand in the text, where the other rules can check it (SEC-59). */
export function computedImports(tree: SourceTree): readonly Finding[] {
  const message = 'the loaded module cannot be read from the text'
  return [...tree.modules]
    .filter(([path]) => path.startsWith('src/') && path !== OPTIONAL_PACKAGE_LOADER)
    .flatMap(([path, module]) =>
      loadsOf(module).flatMap(({ line, specifier }) =>
        specifier === null ? [{ path, line, rule: 'computed-imports', message }] : [],
      ),
    )
}

/** Returns the package of a specifier without its subpath, such as 'ws' or '@node-rs/crc32'; 'node:' for built-ins. */
export function packageNameOf(specifier: string): string {
  if (specifier.startsWith('node:')) return 'node:'
  return specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/')
}

type Graph = ReadonlyMap<string, ReadonlyMap<string, number>>

/** Maps each file reachable from `start` to its shortest import chain, nearest first. */
function chainsFrom(graph: Graph, start: string): ReadonlyMap<string, readonly string[]> {
  const chains = new Map<string, readonly string[]>([[start, [start]]])
  // Map iteration visits entries added during the loop, so this is a breadth-first search.
  for (const [path, chain] of chains) {
    for (const target of graph.get(path)?.keys() ?? []) {
      if (!chains.has(target)) chains.set(target, [...chain, target])
    }
  }
  return chains
}

export const BROWSER_ENTRY = 'src/client/browser.ts'
export const READER_ENTRY = 'src/client/reader.ts'
/** It also runs in Workers, which have only what browsers have. */
const HTTP_ENTRY = 'src/http/index.ts'

/** Globals that browsers lack unless a bundler polyfills them. */
const NODE_GLOBALS: ReadonlySet<string> = new Set([
  'Buffer',
  'NodeJS',
  'process',
  'global',
  'require',
  'module',
  'exports',
  '__dirname',
  '__filename',
  'setImmediate',
  'clearImmediate',
])

/** Code reachable from the browser or reader entry must not use Node's globals, built-in modules or Node-only packages. */
export function browserReach(tree: SourceTree): readonly Finding[] {
  const rule = 'browser-reach'
  if (!tree.modules.has(BROWSER_ENTRY)) {
    return [{ path: BROWSER_ENTRY, line: 1, rule, message: 'the browser entry is missing' }]
  }
  const findings: Finding[] = []
  const graph = importGraph(tree, (load) => !load.typeOnly)
  const entries = [HTTP_ENTRY, READER_ENTRY, BROWSER_ENTRY].filter((entry) => tree.modules.has(entry))
  for (const [path, chain] of new Map(entries.flatMap((entry) => [...chainsFrom(graph, entry)]))) {
    const module = tree.modules.get(path)!
    const by = `the browser loads this by ${chain.join(' -> ')}`
    for (const { line, specifier, typeOnly } of loadsOf(module)) {
      if (typeOnly || specifier === null || isRelative(specifier)) continue
      if (packageNameOf(specifier) === 'msgpackr' || specifier === 'fflate/browser') continue
      findings.push({ path, line, rule, message: `'${specifier}' is not for browsers; ${by}` })
    }
    for (const found of globalReferences({ tree, module, names: NODE_GLOBALS, inTypes: true })) {
      findings.push({ path, line: lineOf(found), rule, message: `${found.text} is Node's; ${by}` })
    }
  }
  return findings
}
