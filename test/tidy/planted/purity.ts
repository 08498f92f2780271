import type { Planted } from './planted.ts'

const BELOW = 'src/core/replication/core.ts'
const ABOVE = 'src/broker/shell.ts'

/** A line of code that a rule rejects, and the name used for it in the finding. */
type Refused = readonly [code: string, what: string]

const REFUSED_EVERYWHERE: readonly Refused[] = [
  ['export const now = () => Date.now()', 'Date.now'],
  ['export const now = () => new Date()', 'Date'],
  ['export const now = () => Date()', 'Date'],
  ['const { now } = Date', 'Date'],
  ['class Moment extends Date {}', 'Date'],
  ['export interface Date {}; export const now = () => Date.now()', 'Date.now'],
  ['export const draw = () => Math.random()', 'Math.random'],
  ['const { random } = Math', 'Math'],
  ["export const draw = () => Math['random']()", 'Math'],
]

const REFUSED_BELOW: readonly Refused[] = [
  ['export async function load() {}', 'async'],
  ['export const load = async () => {}', 'async'],
  ['export class A { async load() {} }', 'async'],
  ['export class A { async *load() {} }', 'async'],
  ['await load', 'await'],
  ['for await (const x of y) {}', 'for await'],
  ['export type Load = () => Promise<void>', 'the type Promise'],
  ['export const load = (x: A) => x.then(() => {})', '.then()'],
  ["export const load = () => import('./other.ts')", 'import()'],
]

function refusedBelow([code, what]: Refused): Planted {
  return {
    rule: 'below-purity-line',
    name: `SIM-1: below the line: ${code} -> refused`,
    files: { [BELOW]: code },
    findings: [`${BELOW}:1 below-purity-line: ${what} is not allowed below the purity line`],
  }
}

function refusedIn(path: string, [code, what]: Refused): Planted {
  return {
    rule: 'clock-and-chance',
    name: `SIM-1: in ${path}: ${code} -> refused`,
    files: { [path]: code },
    findings: [`${path}:1 clock-and-chance: ${what} is not allowed here: use an injected interface`],
  }
}

const DATES = [
  'export const shown = (ms: number) => new Date(ms).toISOString()',
  'export const parsed = (text: string) => Date.parse(text)',
  'export const now = () => new Date().toISOString()',
].join('\n')

/** Local names that shadow globals or only look like them. */
const OWN_NAMES = [
  "import { fetch } from '../protocol/fetch.ts'",
  'export interface Environment { readonly process: { fail(): void }; readonly crypto: number }',
  'export function run(environment: Environment, performance: number) {',
  '  const { process, crypto: console } = environment',
  '  process.fail()',
  '  return [environment.process, { process }, performance, console, fetch, { setTimeout: 1 }]',
  '}',
  'export class Timers { setTimeout(): void {} }',
  'export type Started = Date | WeakRef<object> | typeof setTimeout',
  'export const top = Math.max(1, new Date(Date.UTC(2000, 0)).getUTCDay())',
  'export { top as self }',
  "export { fetch as navigator } from '../protocol/fetch.ts'",
].join('\n')

export const PLANTED_IMPURITIES: readonly Planted[] = [
  ...REFUSED_BELOW.map(refusedBelow),
  ...REFUSED_EVERYWHERE.map((refused) => refusedIn(BELOW, refused)),
  ...[...REFUSED_EVERYWHERE, ['AbortSignal.timeout(1)', 'AbortSignal.timeout'] as const].map((refused) =>
    refusedIn(ABOVE, refused),
  ),
  {
    rule: 'below-purity-line',
    name: 'own names, members and types that are called like globals -> allowed',
    files: { [BELOW]: OWN_NAMES },
    findings: [],
  },
  {
    rule: 'below-purity-line',
    name: 'every directory below the line -> checked; base/async and what lies above -> not',
    files: Object.fromEntries(
      'base base/async model formats/record formats/protocol core/log core/raft core/replication core/metadata core/groups core/history-checker io/storage broker'
        .split(' ')
        .map((directory) => [`src/${directory}/a.ts`, 'await x']),
    ),
    findings:
      'base model formats/record formats/protocol core/log core/raft core/replication core/metadata core/groups core/history-checker'
        .split(' ')
        .map(
          (directory) =>
            `src/${directory}/a.ts:1 below-purity-line: await is not allowed below the purity line`,
        ),
  },
  {
    rule: 'clock-and-chance',
    name: 'own names, members and types that are called like globals -> allowed',
    files: { [ABOVE]: OWN_NAMES },
    findings: [],
  },
  {
    rule: 'clock-and-chance',
    name: 'waiting and being cancelled -> allowed',
    files: {
      [ABOVE]:
        'export async function run(signal: AbortSignal) { await Promise.all([]); queueMicrotask(() => {}); return [new AbortController(), signal instanceof AbortSignal, AbortSignal.any([signal])] }',
    },
    findings: [],
  },
  {
    rule: 'clock-and-chance',
    name: 'every directory above the line -> checked; the real adapters -> not',
    files: Object.fromEntries(
      [
        'base/async/a',
        'io/storage/a',
        'io/net/a',
        'client/a',
        'broker/a',
        'controller/a',
        'server/a',
        'testing/a',
        'cli/a',
        'io/platform/node/a',
        'io/platform/web/a',
        'io/net/node/a',
        'io/net/web/a',
        'io/storage/files/node-file-system',
      ].map((name) => [`src/${name}.ts`, 'Math.random()']),
    ),
    findings: 'base/async io/storage io/net client broker controller server testing cli'
      .split(' ')
      .map(
        (directory) =>
          `src/${directory}/a.ts:1 clock-and-chance: Math.random is not allowed here: use an injected interface`,
      ),
  },
  {
    rule: 'clock-and-chance',
    name: 'a Date of a given time -> allowed; a parsed one -> only in the commands; one of now -> refused',
    files: { 'src/cli/terminal/output.ts': DATES, 'src/client/text.ts': DATES },
    findings: [
      'src/cli/terminal/output.ts:3 clock-and-chance: Date is not allowed here: use an injected interface',
      'src/client/text.ts:2 clock-and-chance: Date.parse is not allowed here: use an injected interface',
      'src/client/text.ts:3 clock-and-chance: Date is not allowed here: use an injected interface',
    ],
  },
]
