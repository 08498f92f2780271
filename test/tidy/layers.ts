// The import table of the design: which directory of src may import which. Biome sees only the text of an import, so it cannot check this.

const FOUNDATION = ['base', 'base/schema', 'model'] as const
const FORMATS = ['formats/protocol', 'formats/record'] as const
const CORES = [
  'core/log',
  'core/raft',
  'core/replication',
  'core/metadata',
  'core/groups',
  'core/transactions',
  'core/queues',
  'core/timers',
  'core/keys',
  'core/object-storage',
  'core/history-checker',
  'core/security',
] as const
const ADAPTERS = ['io/storage', 'io/net', 'io/platform'] as const
const SHELLS = ['broker', 'controller', 'client'] as const
const BELOW_SHELLS = [
  ...FOUNDATION,
  ...FORMATS,
  ...CORES,
  'migrations',
  ...ADAPTERS,
  'security',
  'io/object-storage',
] as const

/** A directory may always import itself. `index` is src/index.ts, and `base/schema` is src/base/schema.ts. */
export const IMPORT_TABLE: ReadonlyMap<string, readonly string[]> = new Map<string, readonly string[]>([
  ['base', []],
  ['base/async', ['base']],
  ['base/schema', ['base']],
  ['model', ['base', 'base/schema']],
  ['formats/compression', ['base']],
  ['formats/record', ['base', 'model']],
  ['formats/protocol', ['base', 'base/schema', 'model']],
  ['formats/kafka-wire', ['base', 'model']],
  ['core/log', ['base', 'model', 'formats/record']],
  ['core/raft', ['base', 'base/schema']],
  ['core/replication', ['base', 'model', 'core/log']],
  ['core/metadata', ['base', 'base/schema', 'model', 'core/security']],
  ['core/groups', ['base', 'base/schema', 'model', 'formats/kafka-wire']],
  ['core/transactions', ['base', 'model', 'formats/kafka-wire']],
  ['core/queues', ['base', 'model', 'formats/record', 'core/log']],
  ['core/timers', ['base', 'model', 'formats/record', 'core/log']],
  ['core/keys', ['base', 'model', 'formats/record', 'core/log']],
  ['core/object-storage', ['base', 'base/schema', 'model', 'formats/record', 'core/log']],
  ['core/history-checker', ['base', 'model']],
  ['core/security', ['base', 'base/schema', 'model']],
  ['migrations', ['model', 'core/metadata']],
  // The purity line: from here on, base/async may be imported as well.
  ['io/storage', ['base', 'base/async', 'model', 'formats/record', 'core/log', 'core/keys']],
  ['io/net', ['base', 'base/async', 'base/schema', 'model', 'formats/protocol', 'io/platform']],
  ['io/platform', ['base', 'base/async', 'formats/compression']],
  ['security', ['base/async', ...FOUNDATION, 'formats/protocol', 'core/metadata', 'core/security', 'io/net']],
  [
    'io/object-storage',
    [
      'base/async',
      ...FOUNDATION,
      ...FORMATS,
      'core/log',
      'core/object-storage',
      'core/metadata',
      'io/storage',
    ],
  ],
  [
    'client',
    [
      'base',
      'base/async',
      'base/schema',
      'model',
      'formats/record',
      'formats/protocol',
      'core/metadata',
      'core/security',
      'io/net',
      'io/platform',
    ],
  ],
  ['http', ['base', 'base/async', 'model', 'formats/record', 'client']],
  ['broker', ['base/async', ...BELOW_SHELLS]],
  ['controller', ['base/async', ...BELOW_SHELLS]],
  ['kafka', ['base/async', ...BELOW_SHELLS, 'formats/kafka-wire', 'broker']],
  ['server', ['base/async', ...BELOW_SHELLS, ...SHELLS, 'kafka', 'http']],
  ['testing', ['base/async', ...BELOW_SHELLS, ...SHELLS, 'server']],
  [
    'cli',
    [
      'base',
      'base/async',
      'model',
      'server',
      'client',
      'http',
      'core/history-checker',
      'formats/record',
      'core/metadata',
      'io/storage',
      'testing',
      'formats/kafka-wire',
      'core/security',
      'io/net',
      'io/platform',
    ],
  ],
  ['index', ['client', 'model', 'formats/record']],
])

/**
 * The subdirectories of each directory of src, lowest first: each may import only those before it. `.` stands for the directory's
 * own files. A directory that is not listed has no subdirectories.
 */
export const SUBDIRECTORY_ORDER: ReadonlyMap<string, readonly string[]> = new Map([
  ['model', ['.', 'queues', 'object-storage', 'standby']],
  ['io/object-storage', ['store', 'node', 'log', 'backups']],
  ['io/net', ['.', 'node', 'web']],
  ['io/platform', ['node', 'web']],
  ['formats/protocol', ['.', 'peer', 'wire']],
  ['core/metadata', ['settings', '.', 'placement', 'decisions', 'object-storage', 'recovery']],
  [
    'io/storage',
    ['files', 'segment', 'journal', 'state', 'partition-log', 'keys', 'directory', 'inspect', '.'],
  ],
  ['security', ['common', 'acl', 'authentication', 'quotas', '.']],
  [
    'client',
    [
      'common',
      'cluster',
      'reads',
      'consumer',
      'producer',
      'transactions',
      'groups',
      'queues',
      'session',
      'keys',
      'admin',
      'dead-letters',
      'group-wait',
      'table',
      'typed/codecs',
      'typed/common',
      'typed/keys',
      'typed/jobs',
      'typed/workers',
      'typed',
      'reader',
      '.',
    ],
  ],
  [
    'broker',
    [
      'common',
      'cluster',
      'object-storage/reads',
      'partition',
      'following',
      'key-filter',
      'requests',
      'fetch',
      'upkeep',
      'feature',
      'coordinator-runtime',
      'groups',
      'transactions',
      'queues',
      'timers',
      'keys',
      'jobs',
      'erasure',
      'cut',
      'standby',
      'object-storage/common',
      'object-storage/tiering',
      'object-storage/backup',
      'object-storage/restore',
      'object-storage',
      '.',
    ],
  ],
  ['http', ['common', 'reads', 'streams', '.']],
  ['formats/kafka-wire', ['codec', 'apis']],
  ['kafka', ['serving', 'data', 'admin', 'groups', 'share', 'transactions', 'listener']],
  ['server', ['listeners', 'metrics', 'problems', 'security', '.', 'recovery', 'gateway']],
  ['testing', ['network', 'process', 'recording', 'time', 'cluster', 'simulation', 'scenario', '.']],
  [
    'cli',
    [
      'launch',
      'terminal',
      'local',
      'cluster',
      'security',
      'apply',
      'kafka-client',
      'migrate',
      'records',
      'topics',
      'object-storage',
      'bench',
      'chaos',
      'stories',
      'completion',
      '.',
    ],
  ],
])

/** Cells of the table that hold for some files or for types only. */
export const RESTRICTED_IMPORTS: readonly {
  readonly from: string
  readonly to: string
  /** Which files of `from` may; all of them when absent. */
  readonly files?: RegExp
  readonly typesOnly?: true
  readonly reason: string
}[] = [
  {
    from: 'cli',
    to: 'testing',
    files: /^src\/cli\/(chaos|stories)\//,
    reason: 'only chaos runs and stories drive testing',
  },
  {
    from: 'cli',
    to: 'io/platform',
    files:
      /^src\/cli\/((kafka-client|migrate|launch)\/|(gateway|local\/broker-processes|records\/produce-input)\.ts$)/,
    reason:
      'only a migration, the local cluster and the gateway work without the client, and only a load tunes its heap',
  },
  ...['formats/kafka-wire', 'core/security'].map((to) => ({
    from: 'cli',
    to,
    files: /^src\/cli\/(kafka-client|migrate)\//,
    reason: "only a migration speaks Kafka's protocol; other commands go through the client",
  })),
  {
    from: 'cli',
    to: 'io/net',
    files: /^src\/cli\/((kafka-client|migrate)\/|gateway\.ts$)/,
    reason: 'only a migration dials, and only the gateway listens; other commands go through the client',
  },
  {
    from: 'client',
    to: 'core/metadata',
    files: /^src\/client\/admin\/retention\//,
    reason:
      'only the preview of a deletion, for the console and the CLI, resolves topic configs as brokers do',
  },
  {
    from: 'io/net',
    to: 'io/platform',
    files: /^src\/io\/net\/node\//,
    reason: 'only real sockets need the real timers',
  },
  {
    from: 'index',
    to: 'formats/record',
    typesOnly: true,
    reason: 'the main entry re-exports the types of records, not their code',
  },
]

const BELOW_PURITY_LINE: ReadonlySet<string> = new Set([
  ...FOUNDATION,
  ...FORMATS,
  ...CORES,
  'migrations',
  'formats/compression',
  'formats/kafka-wire',
])

/** Whether code of this file must be a function of its arguments. `base/async` is a row of its own, above the line. */
export function isBelowPurityLine(path: string): boolean {
  return path.startsWith('src/') && BELOW_PURITY_LINE.has(directoryOf(path))
}

/** Each directory in these has a row of its own. */
const GROUPING_DIRECTORIES: readonly string[] = ['formats', 'core', 'io']

/** The row of the import table a file of src belongs to; a directory without a row keeps its name. */
export function directoryOf(path: string): string {
  if (path === 'src/index.ts') return 'index'
  if (path.startsWith('src/base/async/')) return 'base/async'
  if (path === 'src/base/schema.ts') return 'base/schema'
  const [, top, below] = path.split('/')
  return GROUPING_DIRECTORIES.includes(top!) ? `${top}/${below}` : top!
}

/** The subdirectory of a file within its directory of src; `.` if it is in none. A nested one counts if `order` lists it. */
export function subdirectoryOf(path: string, order: readonly string[]): string {
  const [subdirectory, next] = path.slice(`src/${directoryOf(path)}/`.length).split('/')
  if (next === undefined) return '.'
  return order.includes(`${subdirectory}/${next}`) ? `${subdirectory}/${next}` : subdirectory!
}
