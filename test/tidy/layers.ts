// The import table of the design: which directory of src may import which. Everything else in test/tidy reads it here.

const FOUNDATION = ['base', 'schema', 'model'] as const
const FORMATS = ['protocol', 'record'] as const
const CORES = [
  'log',
  'raft',
  'replication',
  'metadata',
  'groups',
  'transactions',
  'share',
  'timers',
  'keys',
  'tiering',
  'history',
  'access',
] as const
const ADAPTERS = ['storage', 'net', 'platform'] as const
const SHELLS = ['broker', 'controller', 'client'] as const
const BELOW_SHELLS = [...FOUNDATION, ...FORMATS, ...CORES, ...ADAPTERS, 'guard', 'remote'] as const

/** A directory may always import itself. `index` is src/index.ts. */
export const IMPORT_TABLE: ReadonlyMap<string, readonly string[]> = new Map<string, readonly string[]>([
  ['base', []],
  ['base/async', ['base']],
  ['schema', ['base']],
  ['model', ['base', 'schema']],
  ['compression', ['base']],
  ['record', ['base', 'model']],
  ['protocol', ['base', 'schema', 'model']],
  ['kafka-wire', ['base', 'model']],
  ['log', ['base', 'model', 'record']],
  ['raft', ['base', 'schema']],
  ['replication', ['base', 'model', 'log']],
  ['metadata', ['base', 'schema', 'model', 'access']],
  ['groups', ['base', 'schema', 'model', 'kafka-wire']],
  ['transactions', ['base', 'model', 'kafka-wire']],
  ['share', ['base', 'model', 'record', 'log']],
  ['timers', ['base', 'model', 'record', 'log']],
  ['keys', ['base', 'model', 'record', 'log']],
  ['tiering', ['base', 'schema', 'model', 'record', 'log']],
  ['history', ['base', 'model']],
  ['access', ['base', 'schema', 'model']],
  // The purity line: from here on, base/async may be imported as well.
  ['storage', ['base', 'base/async', 'model', 'record', 'log', 'keys']],
  ['net', ['base', 'base/async', 'schema', 'model', 'protocol', 'platform']],
  ['platform', ['base', 'base/async', 'compression']],
  ['guard', ['base/async', ...FOUNDATION, 'protocol', 'metadata', 'access', 'net']],
  ['remote', ['base/async', ...FOUNDATION, ...FORMATS, 'log', 'tiering', 'metadata', 'storage']],
  ['client', ['base', 'base/async', 'schema', 'model', 'record', 'protocol', 'access', 'net', 'platform']],
  ['broker', ['base/async', ...BELOW_SHELLS]],
  ['controller', ['base/async', ...BELOW_SHELLS]],
  ['kafka', ['base/async', ...BELOW_SHELLS, 'kafka-wire', 'broker']],
  ['server', ['base/async', ...BELOW_SHELLS, ...SHELLS, 'kafka']],
  ['testing', ['base/async', ...BELOW_SHELLS, ...SHELLS, 'server']],
  [
    'cli',
    [
      'base',
      'base/async',
      'model',
      'server',
      'client',
      'history',
      'record',
      'metadata',
      'storage',
      'testing',
      'kafka-wire',
      'access',
      'net',
      'platform',
    ],
  ],
  ['index', ['client', 'model', 'record']],
])

/**
 * The subdirectories of each directory of src, lowest first: each may import only those before it. `.` stands for the directory's
 * own files. A directory that is not listed has no subdirectories.
 */
export const SUBDIRECTORY_ORDER: ReadonlyMap<string, readonly string[]> = new Map([
  ['model', ['.', 'listeners', 'transactions', 'queues', 'timers', 'tiering']],
  ['remote', ['store', 'node', 'log', 'backups']],
  ['net', ['link', '.', 'relay', 'node', 'web']],
  ['platform', ['node', 'web']],
  ['groups', ['share', '.']],
  ['controller', ['defaults', 'tiering', '.']],
  [
    'protocol',
    ['.', 'transactions', 'groups', 'queues', 'timers', 'keys', 'security', 'tiering', 'surveys', 'wire'],
  ],
  ['metadata', ['settings', '.', 'placement', 'decisions', 'security', 'tiering', 'recovery']],
  [
    'storage',
    ['files', 'segment', 'journal', 'append', 'upkeep', 'partition-log', 'keys', 'directory', 'inspect', '.'],
  ],
  ['guard', ['common', 'acl', 'authentication', 'quotas', '.']],
  [
    'client',
    [
      'common',
      'cluster',
      'reads',
      'consumer',
      'producer',
      'transactions',
      'group',
      'queue',
      'session',
      'keys',
      'admin',
      'dead-letters',
      'group-wait',
      'table',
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
      'requests',
      'upkeep',
      'key-filter',
      'fetch',
      'feature',
      'coordinator-runtime',
      'groups',
      'transactions',
      'share',
      'timers',
      'keys',
      'object-storage/ownership',
      'object-storage/damage',
      'object-storage/tiering',
      'object-storage/backup',
      'object-storage/check',
      'object-storage/restore',
      'object-storage/takeover',
      'object-storage',
      '.',
    ],
  ],
  ['kafka-wire', ['codec', 'apis']],
  ['kafka', ['serving', 'data', 'admin', 'groups', 'share', 'transactions', 'policies', 'listener']],
  ['server', ['listeners', 'metrics', 'problems', 'security', 'yaml', '.', 'recovery']],
  ['testing', ['network', 'process', 'recording', 'time', 'cluster', 'simulation', 'scenario', '.']],
  [
    'cli',
    [
      'launch',
      'terminal',
      'local',
      'moves',
      'cluster',
      'access',
      'apply',
      'kafka-client',
      'migrate',
      'records',
      'topics',
      'queues',
      'backups',
      'log',
      'bench',
      'chaos',
      'stories',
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
    to: 'platform',
    files: /^src\/cli\/(kafka-client|migrate|launch)\//,
    reason: 'only a migration and the local cluster work without the client',
  },
  ...['kafka-wire', 'access', 'net'].map((to) => ({
    from: 'cli',
    to,
    files: /^src\/cli\/(kafka-client|migrate)\//,
    reason: "only a migration speaks Kafka's protocol; other commands go through the client",
  })),
  {
    from: 'net',
    to: 'platform',
    files: /^src\/net\/node\//,
    reason: 'only real sockets need the real timers',
  },
  {
    from: 'index',
    to: 'record',
    typesOnly: true,
    reason: 'the main entry re-exports the types of records, not their code',
  },
]

const BELOW_PURITY_LINE: ReadonlySet<string> = new Set([
  ...FOUNDATION,
  ...FORMATS,
  ...CORES,
  'compression',
  'kafka-wire',
])

/** Whether code of this file must be a function of its arguments. `base/async` is a row of its own, above the line. */
export function isBelowPurityLine(path: string): boolean {
  return path.startsWith('src/') && BELOW_PURITY_LINE.has(directoryOf(path))
}

/** Which files may load a package. Everything that is not listed is refused. `node:` stands for all built-in modules. */
export const PACKAGE_TABLE: ReadonlyMap<string, readonly string[]> = new Map([
  [
    'node:',
    [
      'src/platform/node/',
      'src/storage/files/node-busy-files.ts',
      'src/storage/files/node-file-holds.ts',
      'src/storage/files/node-flock-holds.ts',
      'src/storage/files/node-file-system.ts',
      'src/net/node/',
      'src/remote/node/',
      'src/server/',
      'src/cli/',
      'src/client/node.ts',
    ],
  ],
  ['msgpackr', ['src/protocol/wire/msgpack.ts', 'src/client/typed/msgpack-codec.ts']],
  ['ws', ['src/net/node/']],
  ['aws4fetch', ['src/remote/node/']],
  ['pino', ['src/server/']],
  ['prom-client', ['src/server/metrics/']],
  ['jose', ['src/server/security/jwt-check.ts', 'src/server/security/provider-keys.ts']],
  ['yaml', ['src/server/', 'src/cli/apply/']],
  ['re2js', ['src/kafka/serving/regex.ts']],
  ['croner', ['src/broker/timers/cron-times.ts']],
  ['commander', ['src/cli/']],
  ['fflate', ['src/platform/web/']],
  ['@aws-sdk/credential-provider-node', ['src/platform/node/aws-environment.ts']],
  ['zstd-napi', ['src/platform/node/']],
  ['@node-rs/crc32', ['src/platform/node/']],
])

/** Code that touches the machine; only what wires a process together may import it. */
export const REAL_ADAPTERS: readonly string[] = [
  'src/platform/node/',
  'src/platform/web/',
  'src/net/node/',
  'src/net/web/',
  'src/remote/node/',
  'src/storage/files/node-busy-files.ts',
  'src/storage/files/node-file-holds.ts',
  'src/storage/files/node-file-system.ts',
]

export const COMPOSITION_ROOTS: readonly string[] = [
  'src/server/',
  'src/cli/',
  'src/testing/',
  'src/client/node.ts',
  'src/client/browser.ts',
  'src/client/reader.ts',
  'src/index.ts',
]

/** Files that construct and connect the parts of a process. They read best in one piece, so their functions have no length limit. */
export const WIRING: readonly string[] = [
  'src/broker/broker-node.ts',
  'src/broker/object-storage/remote-storage.ts',
  'src/controller/controller-node.ts',
  'src/server/node-server.ts',
]

/** Files from which a package user imports; the only ones that may do nothing but re-export. */
export const PACKAGE_ENTRIES: readonly string[] = [
  'src/index.ts',
  'src/client/node.ts',
  'src/client/browser.ts',
  'src/client/reader.ts',
  'src/client/table.ts',
  'src/server/index.ts',
  'src/testing/index.ts',
]

/** The row of the import table a file of src belongs to; a directory without a row keeps its name. */
export function directoryOf(path: string): string {
  if (path === 'src/index.ts') return 'index'
  if (path.startsWith('src/base/async/')) return 'base/async'
  return path.slice('src/'.length).split('/', 1)[0]!
}

/** The subdirectory of a file within its directory of src; `.` if it is in none. A nested one counts if `order` lists it. */
export function subdirectoryOf(path: string, order: readonly string[]): string {
  const [, , subdirectory, next] = path.split('/')
  if (next === undefined) return '.'
  return order.includes(`${subdirectory}/${next}`) ? `${subdirectory}/${next}` : subdirectory!
}

/** Whether a path equals one of the patterns, or lies below one that ends in '/'. */
export function matchesAnyPath(path: string, patterns: readonly string[]): boolean {
  return patterns.some((pattern) => (pattern.endsWith('/') ? path.startsWith(pattern) : path === pattern))
}
