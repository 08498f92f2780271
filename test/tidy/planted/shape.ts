import {
  COVERAGE_PRAGMAS,
  MACHINE_DIRECTORIES,
  SUPPRESSION_DIRECTIVES,
  UNFINISHED_MARKS,
} from '../shape-rules.ts'
import type { Planted } from './planted.ts'

const lines = (count: number): string => 'x()\n'.repeat(count)

/** A function whose body has this many lines, braces included. */
const bodyOf = (count: number): string => `{\n${lines(count - 2)}}`

const LENGTHS: readonly Planted[] = [
  {
    rule: 'function-length',
    name: 'a body of 70 lines -> allowed',
    files: { 'src/core/log/a.ts': `export function f() ${bodyOf(70)}` },
    findings: [],
  },
  {
    rule: 'function-length',
    name: 'every kind of function with 71 lines -> refused',
    files: {
      'src/core/log/function.ts': `\nexport function f() ${bodyOf(71)}`,
      'src/core/log/arrow.ts': `const f = () => ${bodyOf(71)}`,
      'src/core/log/expression.ts': `const f = () => [\n${'1,\n'.repeat(69)}]`,
      'src/core/log/anonymous.ts': `const f = function () ${bodyOf(71)}`,
      'src/core/log/method.ts': `class A { m() ${bodyOf(71)} }`,
      'src/core/log/constructor.ts': `class A { constructor() ${bodyOf(71)} }`,
      'src/core/log/getter.ts': `class A { get g() ${bodyOf(71)} }`,
      'src/core/log/literal.ts': `const a = { m() ${bodyOf(71)} }`,
      'src/core/log/generator.ts': `function* f() ${bodyOf(71)}`,
    },
    findings: [
      ['function', 2],
      ['arrow', 1],
      ['expression', 1],
      ['anonymous', 1],
      ['method', 1],
      ['constructor', 1],
      ['getter', 1],
      ['literal', 1],
      ['generator', 1],
    ].map(
      ([name, line]) =>
        `src/core/log/${name}.ts:${line} function-length: the function has 71 lines; at most 70`,
    ),
  },
  {
    rule: 'function-length',
    name: 'a function in a test, or one switch -> allowed; a switch and another statement -> refused',
    files: {
      'test/core/log/a.test.ts': `const helper = () => ${bodyOf(71)}`,
      'src/core/log/a.ts': `function f() { switch (a) { default: ${bodyOf(71)} } }`,
      'src/core/log/b.ts': `function f() { switch (a) { default: ${bodyOf(71)} } x() }`,
    },
    findings: ['src/core/log/b.ts:1 function-length: the function has 71 lines; at most 70'],
  },
]

const NAMES: readonly Planted[] = [
  {
    rule: 'file-names',
    name: 'kebab-case, a glossary, scenario texts, entries -> allowed',
    files: {
      'src/core/log/epoch-history.ts': '',
      'src/model/GLOSSARY.md': '',
      'src/server/index.ts': '',
      'src/testing/index.ts': '',
      'src/index.ts': '',
      'test/core/log/epoch-history.test.ts': '',
      'test/scenarios/raft/vote-2.txt': '',
    },
    findings: [],
  },
  {
    rule: 'file-names',
    name: 'other cases, barrels, JavaScript and declarations in src -> refused',
    files: {
      'src/core/log/EpochHistory.ts': '',
      'src/core/log/epoch_history.ts': '',
      'src/leaderElection/a.ts': '',
      'test/core/log/epochHistory.test.ts': '',
      'src/io/net/index.ts': '',
      'src/core/log/fast.js': '',
      'src/core/log/fast.d.ts': '',
      'src/core/log/view.tsx': '',
    },
    findings: [
      'src/core/log/EpochHistory.ts:1 file-names: is not in kebab-case',
      'src/core/log/epoch_history.ts:1 file-names: is not in kebab-case',
      'src/leaderElection/a.ts:1 file-names: is not in kebab-case',
      'test/core/log/epochHistory.test.ts:1 file-names: is not in kebab-case',
      'src/io/net/index.ts:1 file-names: is a barrel: import the files themselves',
      'src/core/log/fast.js:1 file-names: is not a TypeScript module',
      'src/core/log/fast.d.ts:1 file-names: is not a TypeScript module',
      'src/core/log/view.tsx:1 file-names: is not a TypeScript module',
    ],
  },
]

const DECLARATIONS: readonly Planted[] = [
  {
    rule: 'declarations',
    name: 'default exports, enums and casts to any -> refused',
    files: {
      'src/core/log/a.ts': 'export default function f() {}',
      'src/core/log/b.ts': 'const x = 1\nexport default x',
      'src/core/log/c.ts': 'const x = 1\nexport { x as default }',
      'src/core/log/d.ts': "const x = 1\nexport { default } from './a.ts'",
      'src/core/log/e.ts': 'export enum Role { leader, follower }',
      'src/core/log/f.ts': 'export const enum Role { leader, follower }',
      'src/core/log/g.ts': 'export const x = JSON.parse(text) as any',
      'src/core/log/h.ts': 'export const x = <any>JSON.parse(text)',
    },
    findings: [
      'src/core/log/a.ts:1 declarations: exports are named, not default',
      'src/core/log/b.ts:2 declarations: exports are named, not default',
      'src/core/log/c.ts:2 declarations: exports are named, not default',
      'src/core/log/d.ts:2 declarations: exports are named, not default',
      'src/core/log/e.ts:1 declarations: an enum is not erasable: use a union of literals',
      'src/core/log/f.ts:1 declarations: an enum is not erasable: use a union of literals',
      'src/core/log/g.ts:1 declarations: a cast to any',
      'src/core/log/h.ts:1 declarations: a cast to any',
    ],
  },
  {
    rule: 'declarations',
    name: 'a file that only re-exports -> refused, unless it is an entry of the package',
    files: {
      'src/client/all.ts': "export * from './a.ts'\nexport { b } from './b.ts'",
      'src/client/node.ts': "export * from './a.ts'",
      'src/client/some.ts': "export * from './a.ts'\nexport const x = 1",
    },
    findings: ['src/client/all.ts:1 declarations: the file only passes on the exports of others'],
  },
  {
    rule: 'declarations',
    name: 'named exports, other casts and the default of a switch -> allowed',
    files: {
      'src/core/log/a.ts':
        "export function f(x: 'a' | 'b') {\n  switch (x) {\n    case 'a':\n      return x as string\n    default:\n      return 1 as unknown\n  }\n}",
      'test/core/log/a.test.ts': 'const x = y as any',
    },
    findings: [],
  },
]

const TEXTS: readonly Planted[] = [
  {
    rule: 'refused-texts',
    name: 'unfinished work in src, test, bin and benchmarks -> refused',
    files: Object.fromEntries(
      UNFINISHED_MARKS.map((mark, i) => [
        `${['src', 'test', 'bin', 'benchmarks'][i]}/a.ts`,
        `\n// ${mark}: later`,
      ]),
    ),
    findings: UNFINISHED_MARKS.map(
      (mark, i) =>
        `${['src', 'test', 'bin', 'benchmarks'][i]}/a.ts:2 refused-texts: unfinished work: ${mark}`,
    ),
  },
  {
    rule: 'refused-texts',
    name: 'a check switched off -> refused in src',
    files: {
      'src/core/log/a.ts': SUPPRESSION_DIRECTIVES.map((text) => `// ${text}`).join('\n'),
      'test/core/log/a.test.ts': `// ${SUPPRESSION_DIRECTIVES[1]}`,
    },
    findings: SUPPRESSION_DIRECTIVES.map(
      (text, i) => `src/core/log/a.ts:${i + 1} refused-texts: a check switched off: ${text}`,
    ),
  },
  {
    rule: 'refused-texts',
    name: 'a coverage pragma -> refused',
    files: { 'src/core/log/a.ts': COVERAGE_PRAGMAS.map((text) => `/* ${text} next */`).join('\n') },
    findings: COVERAGE_PRAGMAS.map(
      (text, i) => `src/core/log/a.ts:${i + 1} refused-texts: a coverage pragma: ${text}`,
    ),
  },
  {
    rule: 'refused-texts',
    name: 'a test left out or run alone -> refused',
    files: {
      'test/core/log/a.test.ts': ['only', 'skip', 'todo', 'skipIf', 'each']
        .map((how) => `it.${how}(x)`)
        .join('\n'),
    },
    findings: ['only', 'skip', 'todo'].map(
      (how, i) => `test/core/log/a.test.ts:${i + 1} refused-texts: a test left out or run alone: it.${how}`,
    ),
  },
  {
    rule: 'refused-texts',
    name: 'a path of one machine -> refused; words and addresses that look alike -> allowed',
    files: {
      'src/core/log/a.ts': MACHINE_DIRECTORIES.map(
        (directory) => `const path = '/${directory}/someone/vltava'`,
      ).join('\n'),
      'test/core/log/b.ts': ['C:', 'Users', 'someone'].join('\\\\'),
      'test/core/log/c.ts': "'/data/topics' + 'http://example.org/home/page' + '../work/x' + 1 / root / 2",
    },
    findings: [
      ...MACHINE_DIRECTORIES.map(
        (directory, i) => `src/core/log/a.ts:${i + 1} refused-texts: a path of one machine: /${directory}/`,
      ),
      `test/core/log/b.ts:1 refused-texts: a path of one machine: ${['C:', 'Users'].join('\\\\')}`,
    ],
  },
  {
    rule: 'refused-texts',
    name: 'words that contain a mark -> allowed',
    files: { 'src/core/log/a.ts': '// hackathon, fixed, todos, mkdtempXXXXXX' },
    findings: [],
  },
]

export const PLANTED_SHAPES: readonly Planted[] = [...LENGTHS, ...NAMES, ...DECLARATIONS, ...TEXTS]
