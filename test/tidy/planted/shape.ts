import {
  COVERAGE_PRAGMAS,
  MACHINE_DIRECTORIES,
  SUPPRESSION_DIRECTIVES,
  UNFINISHED_MARKS,
} from '../shape-rules.ts'
import type { Planted } from './planted.ts'

const SOURCE_FILES: Planted = {
  rule: 'source-files',
  name: 'JavaScript and declarations in src -> refused; a glossary -> allowed',
  files: {
    'src/a.ts': '',
    'src/model/GLOSSARY.md': '',
    'src/fast.js': '',
    'src/fast.d.ts': '',
    'src/view.tsx': '',
  },
  findings: ['fast.js', 'fast.d.ts', 'view.tsx'].map(
    (name) => `src/${name}:1 source-files: is not a TypeScript module`,
  ),
}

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

export const PLANTED_SHAPES: readonly Planted[] = [SOURCE_FILES, ...TEXTS]
