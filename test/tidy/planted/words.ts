import type { Planted } from './planted.ts'

const vague = (place: string, words: string): string => `${place} plain-words: "${words}" is vague`
const opening = (place: string, word: string): string =>
  `${place} plain-words: begin with the subject, not "${word}"`

export const PLANTED_WORDS: readonly Planted[] = [
  {
    rule: 'plain-words',
    name: 'vague words in every kind of comment, also split over two lines -> refused',
    files: {
      'src/log/a.ts':
        '// Nobody leads.\nf(/* whoever asks */)\n/** Tells somebody. */\nconst x = 1 // as a rule',
      'src/log/b.ts': 'function f() {\n  // At most so\n  // many.\n}\n/**\n * Small, as a\n * rule.\n */',
      'console/a.tsx': 'const a = <p>{/* for nobody */}</p>',
      'scripts/a.mjs': '// for nobody',
      'test/scenarios/raft/a.txt': 'cluster 1\n# It hears nobody.',
    },
    findings: [
      vague('src/log/a.ts:1', 'Nobody'),
      vague('src/log/a.ts:2', 'whoever'),
      vague('src/log/a.ts:3', 'somebody'),
      vague('src/log/a.ts:4', 'as a rule'),
      vague('src/log/b.ts:2', 'so many'),
      vague('src/log/b.ts:6', 'as a rule'),
      vague('console/a.tsx:1', 'nobody'),
      vague('scripts/a.mjs:1', 'nobody'),
      vague('test/scenarios/raft/a.txt:2', 'nobody'),
    ],
  },
  {
    rule: 'plain-words',
    name: 'a sentence that begins with a pronoun -> refused; a question, a quotation, the word further on -> allowed',
    files: {
      'src/log/a.ts':
        '// What is lost is sent again.\n/** It ends. Who waits is told. */\n// Those stay. Why?',
      'src/log/b.ts':
        '// Who leads now?\n// The column "What", the user `nobody`.\n// Says what failed, and\n// who asked.',
    },
    findings: [
      opening('src/log/a.ts:1', 'What'),
      opening('src/log/a.ts:2', 'Who'),
      opening('src/log/a.ts:3', 'Those'),
    ],
  },
  {
    rule: 'plain-words',
    name: 'names of tests with such a word or beginning -> refused',
    files: {
      'test/log/a.test.ts': [
        "describe('what a leader knows', () => {})",
        "it('REP-0, REP-00: who waits -> told', () => {})",
        "it.each([1])('%i -> nobody leads', () => {})",
        ['it(`$', '{name} -> somebody leads`, () => {})'].join(''),
        'it(\'the user "nobody" -> told what failed\', () => {})',
      ].join('\n'),
    },
    findings: [
      opening('test/log/a.test.ts:1', 'what'),
      opening('test/log/a.test.ts:2', 'who'),
      vague('test/log/a.test.ts:3', 'nobody'),
      vague('test/log/a.test.ts:4', 'somebody'),
    ],
  },
  {
    rule: 'plain-words',
    name: 'data, names in code and the text of a page -> allowed, also where they look like a comment',
    files: {
      'test/log/a.test.ts': [
        "it('a', () => login('nobody', 'ws://nobody:1', '// What is it.'))",
        "it.each(['nobody'])('%s', (who) => /nobody/.test(who))",
        'const nobody = { what: `\n// Those of nobody.` }',
      ].join('\n'),
      'console/a.tsx': 'const a = <p title="Who"> What is left. </p>',
      'test/scenarios/raft/a.txt': 'propose 1 nobody',
      'test/simulation/a.json': '{ "what": "What nobody read." }',
    },
    findings: [],
  },
]
