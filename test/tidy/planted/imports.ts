import type { Planted } from './planted.ts'

const VALUE = 'export const value = 1'

/** Returns two files, one of which imports a value from the other. */
function importing(path: string, specifier: string, target: string): Record<string, string> {
  return { [path]: `import { value } from '${specifier}'\nexport const copy = value`, [target]: VALUE }
}

export const PLANTED_IMPORTS: readonly Planted[] = [
  {
    rule: 'import-table',
    name: 'a core imports a directory of its row -> allowed',
    files: importing('src/core/log/a.ts', '../../formats/record/b.ts', 'src/formats/record/b.ts'),
    findings: [],
  },
  {
    rule: 'import-table',
    name: 'a core imports a shell -> refused',
    files: importing('src/core/replication/a.ts', '../../broker/b.ts', 'src/broker/b.ts'),
    findings: [
      'src/core/replication/a.ts:1 import-table: core/replication may import base, model, core/log; not broker',
    ],
  },
  {
    rule: 'import-table',
    name: 'base imports anything -> refused',
    files: importing('src/base/a.ts', '../model/b.ts', 'src/model/b.ts'),
    findings: ['src/base/a.ts:1 import-table: base may import nothing; not model'],
  },
  {
    rule: 'import-table',
    name: 'raft imports topics -> refused',
    files: importing('src/core/raft/a.ts', '../../model/b.ts', 'src/model/b.ts'),
    findings: ['src/core/raft/a.ts:1 import-table: core/raft may import base, base/schema; not model'],
  },
  {
    rule: 'import-table',
    name: 'one shell imports its sibling -> refused',
    files: {
      ...importing('src/broker/a.ts', '../controller/b.ts', 'src/controller/b.ts'),
      'src/controller/c.ts': "import { x } from '../client/d.ts'",
      'src/client/d.ts': 'export const x = 1',
      'src/client/e.ts': "import { copy } from '../broker/a.ts'",
    },
    findings: [
      'src/broker/a.ts:1 import-table: broker may import base/async, base, base/schema, model, formats/protocol, formats/record, core/log, core/raft, core/replication, core/metadata, core/groups, core/transactions, core/queues, core/timers, core/keys, core/object-storage, core/history-checker, core/security, migrations, io/storage, io/net, io/platform, security, io/object-storage; not controller',
      'src/controller/c.ts:1 import-table: controller may import base/async, base, base/schema, model, formats/protocol, formats/record, core/log, core/raft, core/replication, core/metadata, core/groups, core/transactions, core/queues, core/timers, core/keys, core/object-storage, core/history-checker, core/security, migrations, io/storage, io/net, io/platform, security, io/object-storage; not client',
      'src/client/e.ts:1 import-table: client may import base, base/async, base/schema, model, formats/record, formats/protocol, core/metadata, core/security, io/net, io/platform; not broker',
    ],
  },
  {
    rule: 'import-table',
    name: 'a core or base itself imports base/async -> refused; an adapter does -> allowed',
    files: {
      ...importing('src/io/storage/a.ts', '../../base/async/b.ts', 'src/base/async/b.ts'),
      'src/core/history-checker/c.ts': "import { value } from '../../base/async/b.ts'",
      'src/base/d.ts': "import { value } from './async/b.ts'",
    },
    findings: [
      'src/core/history-checker/c.ts:1 import-table: core/history-checker may import base, model; not base/async',
      'src/base/d.ts:1 import-table: base may import nothing; not base/async',
    ],
  },
  {
    rule: 'import-table',
    name: 'every form of import -> seen',
    files: {
      'src/client/b.ts': 'export type T = number\nexport const value = 1',
      'src/core/log/import.ts': "\nimport { value } from '../../client/b.ts'",
      'src/core/log/side-effect.ts': "import '../../client/b.ts'",
      'src/core/log/type.ts': "import type { T } from '../../client/b.ts'",
      'src/core/log/inline-type.ts': "import { type T } from '../../client/b.ts'",
      'src/core/log/import-type.ts': "export type Copy = import('../../client/b.ts').T",
      'src/core/log/typeof.ts': "export type Copy = typeof import('../../client/b.ts')",
      'src/core/log/export.ts': "export { value } from '../../client/b.ts'",
      'src/core/log/export-all.ts': "export * from '../../client/b.ts'",
      'src/core/log/export-type.ts': "export type { T } from '../../client/b.ts'",
      'src/core/log/dynamic.ts': "export const load = () => import('../../client/b.ts')",
      'src/core/log/template.ts': 'export const load = () => import(`../../client/b.ts`)',
      'src/core/log/equals.ts': "import b = require('../../client/b.ts')",
      'src/core/log/require.ts': "const b = require('../../client/b.ts')",
      'src/core/log/resolve.ts': "const b = require.resolve('../../client/b.ts')",
      'src/core/log/create-require.ts':
        "const load = createRequire(import.meta.url)\nload('../../client/b.ts')",
      'src/core/log/at-once.ts': "createRequire(import.meta.url)('../../client/b.ts')",
      'src/core/log/reference.ts': '/// <reference path="../../client/b.ts" />',
    },
    findings: [
      ['import', 2],
      ['side-effect', 1],
      ['type', 1],
      ['inline-type', 1],
      ['import-type', 1],
      ['typeof', 1],
      ['export', 1],
      ['export-all', 1],
      ['export-type', 1],
      ['dynamic', 1],
      ['template', 1],
      ['equals', 1],
      ['require', 1],
      ['resolve', 1],
      ['create-require', 2],
      ['at-once', 1],
      ['reference', 1],
    ].map(
      ([name, line]) =>
        `src/core/log/${name}.ts:${line} import-table: core/log may import base, model, formats/record; not client`,
    ),
  },
  {
    rule: 'import-table',
    name: 'an import of what is not there, or not in src -> refused',
    files: {
      'src/core/log/a.ts': "import '../../base/gone.ts'",
      'src/core/log/b.ts': "import '../../../test/helper.ts'",
      'src/core/log/c.ts': "import '../../base/d'",
      'src/base/d.ts': VALUE,
      'test/helper.ts': VALUE,
    },
    findings: [
      "src/core/log/a.ts:1 import-table: '../../base/gone.ts' is no TypeScript file of src",
      "src/core/log/b.ts:1 import-table: '../../../test/helper.ts' lies outside of src",
      "src/core/log/c.ts:1 import-table: '../../base/d' is no TypeScript file of src",
    ],
  },
  {
    rule: 'import-table',
    name: 'package.json is read by the server and the commands only',
    files: {
      'src/cli/a.ts': "createRequire(import.meta.url)('../../package.json')",
      'src/client/b.ts': "createRequire(import.meta.url)('../../package.json')",
    },
    findings: ["src/client/b.ts:1 import-table: '../../package.json' lies outside of src"],
  },
  {
    rule: 'import-table',
    name: 'the commands import testing -> only chaos runs and stories may',
    files: {
      ...importing('src/cli/chaos/chaos.ts', '../../testing/b.ts', 'src/testing/b.ts'),
      'src/cli/topics.ts': "import { value } from '../testing/b.ts'",
      'src/server/c.ts': "import { value } from '../testing/b.ts'",
    },
    findings: [
      'src/cli/topics.ts:1 import-table: cli may not import testing here: only chaos runs and stories drive testing',
      'src/server/c.ts:1 import-table: server may import base/async, base, base/schema, model, formats/protocol, formats/record, core/log, core/raft, core/replication, core/metadata, core/groups, core/transactions, core/queues, core/timers, core/keys, core/object-storage, core/history-checker, core/security, migrations, io/storage, io/net, io/platform, security, io/object-storage, broker, controller, client, kafka, http; not testing',
    ],
  },
  {
    rule: 'import-table',
    name: 'the main entry re-exports records -> types only',
    files: {
      'src/index.ts':
        "export type { T } from './formats/record/b.ts'\nexport { value } from './formats/record/b.ts'\nexport * from './client/c.ts'",
      'src/formats/record/b.ts': 'export type T = number\nexport const value = 1',
      'src/client/c.ts': 'export const other = 1',
    },
    findings: [
      'src/index.ts:2 import-table: index may not import formats/record here: the main entry re-exports the types of records, not their code',
    ],
  },
  {
    rule: 'subdirectory-order',
    name: 'a subdirectory imports a lower one -> allowed; a higher one, the files beside the subdirectories, or a new subdirectory -> refused',
    files: {
      'src/client/client.ts': "import { value } from './producer/sender.ts'\nexport const client = 1",
      'src/client/cluster/retry.ts': "import { value } from '../producer/sender.ts'\nexport const retry = 1",
      'src/client/producer/sender.ts': "import { retry } from '../cluster/retry.ts'\nexport const value = 1",
      'src/client/producer/batch.ts':
        "import { client } from '../client.ts'\nimport { x } from '../tools/x.ts'",
      'src/client/tools/x.ts': 'export const x = 1',
    },
    findings: [
      'src/client/cluster/retry.ts:1 subdirectory-order: cluster may import common; not producer',
      'src/client/producer/batch.ts:1 subdirectory-order: producer may import common, cluster, reads, consumer; not .',
      "src/client/producer/batch.ts:2 subdirectory-order: 'tools' is not a subdirectory of client (test/tidy/layers.ts)",
    ],
  },
  {
    rule: 'known-directories',
    name: 'a new directory or a file beside the entry -> refused',
    files: {
      'src/index.ts': VALUE,
      'src/io/net/node/a.ts': VALUE,
      'src/utils/b.ts': VALUE,
      'src/helpers.ts': VALUE,
    },
    findings: [
      "src/utils/b.ts:1 known-directories: 'utils' has no row in the import table (test/tidy/layers.ts)",
      "src/helpers.ts:1 known-directories: 'helpers.ts' has no row in the import table (test/tidy/layers.ts)",
    ],
  },
  {
    rule: 'computed-imports',
    name: 'SEC-59: the name of a loaded module is computed, or require goes where it cannot be followed -> refused',
    files: {
      'src/server/a.ts': 'export const load = (name: string) => import(name)',
      'src/server/b.ts': "export const load = (name: string) => import('./' + name + '.ts')",
      'src/server/c.ts': 'const require = createRequire(import.meta.url)\nrequire(process.argv[2])',
      'src/server/d.ts': 'const load = createRequire(import.meta.url)\nexport const hidden = load',
      'src/server/e.ts': "import { createRequire as make } from 'node:module'",
      'src/server/f.ts': "import module from 'node:module'\nmodule.createRequire(import.meta.url)('ws')",
      'src/server/g.ts': 'run(createRequire(import.meta.url))',
      'src/server/h.ts': 'const make = createRequire',
      'src/server/i.ts': 'const { resolve } = createRequire(import.meta.url)',
    },
    findings: [
      ['a', 1],
      ['b', 1],
      ['c', 2],
      ['d', 2],
      ['e', 1],
      ['f', 2],
      ['g', 1],
      ['h', 1],
      ['i', 1],
    ].map(
      ([name, line]) =>
        `src/server/${name}.ts:${line} computed-imports: the loaded module cannot be read from the text`,
    ),
  },
  {
    rule: 'computed-imports',
    name: 'members that are called require -> no load',
    files: {
      'src/core/log/a.ts':
        'export interface A { require(x: number): void }\nexport const b = (a: A) => a.require(1)',
    },
    findings: [],
  },
  {
    rule: 'browser-reach',
    name: 'a file that the browser reaches needs Node -> refused with the way to it',
    files: {
      'src/client/browser.ts': "import { a } from './a.ts'\nimport type { Node } from './node.ts'",
      'src/client/a.ts': "export * from './b.ts'",
      'src/client/b.ts':
        "import { WebSocket } from 'ws'\nexport const size = (x: unknown) => (x instanceof Buffer ? 1 : process.pid)\nexport type Bytes = Buffer",
      'src/client/node.ts': "import { open } from 'node:fs'\nexport type Node = NodeJS.Platform",
    },
    findings: [
      "src/client/b.ts:1 browser-reach: 'ws' is not for browsers; the browser loads this by src/client/browser.ts -> src/client/a.ts -> src/client/b.ts",
      "src/client/b.ts:2 browser-reach: Buffer is Node's; the browser loads this by src/client/browser.ts -> src/client/a.ts -> src/client/b.ts",
      "src/client/b.ts:2 browser-reach: process is Node's; the browser loads this by src/client/browser.ts -> src/client/a.ts -> src/client/b.ts",
      "src/client/b.ts:3 browser-reach: Buffer is Node's; the browser loads this by src/client/browser.ts -> src/client/a.ts -> src/client/b.ts",
    ],
  },
  {
    rule: 'browser-reach',
    name: 'a file that only the reader reaches needs Node -> refused',
    files: {
      'src/client/browser.ts': VALUE,
      'src/client/reader.ts': "import { a } from './a.ts'",
      'src/client/a.ts': 'export const a = process.pid',
    },
    findings: [
      "src/client/a.ts:1 browser-reach: process is Node's; the browser loads this by src/client/reader.ts -> src/client/a.ts",
    ],
  },
  {
    rule: 'browser-reach',
    name: 'an import that keeps only its braces still runs the module -> followed',
    files: {
      'src/client/browser.ts': "import { type Node } from './node.ts'",
      'src/client/node.ts': "import { pino } from 'pino'\nexport type Node = number",
    },
    findings: [
      "src/client/node.ts:1 browser-reach: 'pino' is not for browsers; the browser loads this by src/client/browser.ts -> src/client/node.ts",
    ],
  },
  {
    rule: 'browser-reach',
    name: 'names of its own, members and msgpackr -> allowed',
    files: {
      'src/client/browser.ts': "import { Packr } from 'msgpackr'\nimport { a } from './a.ts'",
      'src/client/a.ts':
        'export interface Environment { readonly process: { fail(): void } }\nexport const a = ({ process }: Environment, other: Environment) => [process.fail(), other.process]',
    },
    findings: [],
  },
  {
    rule: 'browser-reach',
    name: 'the entry is gone -> refused, so that the rule cannot pass on nothing',
    files: { 'src/client/node.ts': VALUE },
    findings: ['src/client/browser.ts:1 browser-reach: the browser entry is missing'],
  },
]
