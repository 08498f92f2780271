// Files that biome.json must refuse, each by one rule, and files that it must allow.
type Row = readonly [path: string, text: string, rule: string | null]

const lines = (count: number): string => 'x()\n'.repeat(count)
const using = (name: string): string => `export const a = ${name}`
const loading = (specifier: string): string => `export const a = () => import('${specifier}')`
const each = (names: string, row: (name: string, i: number) => Row): Row[] => names.split(' ').map(row)

/** SIM-1. */
const GLOBALS: readonly Row[] = [
  ...['core/log', 'broker'].flatMap((directory) =>
    each(
      'performance setTimeout setInterval setImmediate crypto process console fetch WebSocket MessageChannel WeakRef FinalizationRegistry globalThis',
      (name, i) => [`src/${directory}/global-${i}.ts`, using(name), 'noRestrictedGlobals'],
    ),
  ),
  ...each('Promise queueMicrotask Buffer AbortController AbortSignal', (name, i) => [
    `src/base/async-${i}.ts`,
    using(name),
    'noRestrictedGlobals',
  ]),
  ['src/base/async/promise.ts', using('Promise'), null],
  ['src/io/platform/web/timer.ts', using('setTimeout'), null],
  ['src/cli/process.ts', using('[process, setInterval, performance]'), null],
  ['src/cli/console.ts', using('console'), 'noRestrictedGlobals'],
  ['src/server/process.ts', using('process'), 'noRestrictedGlobals'],
]

/** SEC-59. */
const CODE_FROM_TEXT: readonly Row[] = [
  ['src/cli/eval.ts', using("eval('1')"), 'noGlobalEval'],
  ['src/io/platform/node/function.ts', using("new Function('return 1')"), 'noRestrictedGlobals'],
  ['src/formats/protocol/function.ts', using("Function('return 1')"), 'noRestrictedGlobals'],
]

const IMPORTS: readonly Row[] = [
  ...each('core/log broker io/storage/segment testing client/common', (directory) => [
    `src/${directory}/files.ts`,
    loading('node:fs'),
    'noNodejsModules',
  ]),
  ['src/io/storage/files/node-file-system.ts', loading('node:fs/promises'), null],
  ['src/io/net/node/socket.ts', loading('ws'), null],
  ['src/io/net/socket.ts', loading('ws'), 'noRestrictedImports'],
  ['src/server/logger.ts', loading('pino'), null],
  ['src/cli/watch.ts', loading('node:timers/promises'), null],
  ...each(
    'lodash vltava/client #internal @node-rs/other node:vm node:timers/promises node:perf_hooks node:crypto node:process',
    (name, i) => [`src/server/package-${i}.ts`, loading(name), 'noRestrictedImports'],
  ),
  ['src/broker/adapter.ts', loading('../io/platform/node/clock.ts'), 'noRestrictedImports'],
  ['src/client/producer/adapter.ts', loading('../../io/net/web/socket.ts'), 'noRestrictedImports'],
  ['src/io/storage/segment/adapter.ts', loading('../files/node-file-system.ts'), 'noRestrictedImports'],
  ['src/client/browser.ts', loading('../io/net/web/socket.ts'), null],
  ['src/server/adapter.ts', loading('../io/platform/node/clock.ts'), null],
  ['src/core/raft/d.ts', "import type { E } from './e.ts'\nexport type D = E[]", 'noImportCycles'],
  ['src/core/raft/e.ts', "import type { D } from './d.ts'\nexport type E = D[]", 'noImportCycles'],
  ['test/one.ts', "import { b } from './two.ts'\nexport const a = b", 'noImportCycles'],
  ['test/two.ts', "import { a } from './one.ts'\nexport const b = a", 'noImportCycles'],
]

const SHAPES: readonly Row[] = [
  ['src/base/full.ts', lines(800), null],
  ['test/long.ts', lines(801), 'noExcessiveLinesPerFile'],
  ['src/base/function.ts', `export function f() {\n${lines(71)}}`, 'noExcessiveLinesPerFunction'],
  ['test/function.ts', `export function f() {\n${lines(71)}}`, null],
  ['src/base/EpochHistory.ts', using('1'), 'useFilenamingConvention'],
  ['test/epoch_history.test.ts', using('1'), 'useFilenamingConvention'],
  ['src/base/default.ts', 'export default 1', 'noDefaultExport'],
  ['src/base/enum.ts', 'export enum Role { leader = 1 }', 'noEnum'],
  ['src/base/any.ts', using('1 as any'), 'noExplicitAny'],
  ['src/client/all.ts', "export { a } from './browser.ts'", 'noBarrelFile'],
  ['src/client/table.ts', "export { a } from './browser.ts'", null],
]

export const PLANTED_FOR_BIOME: readonly Row[] = [...GLOBALS, ...CODE_FROM_TEXT, ...IMPORTS, ...SHAPES]
