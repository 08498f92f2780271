// `npm test` runs the projects without a prefix, and `npm run test:rest` those named `slow*`. Each test file is in exactly one.
import { availableParallelism } from 'node:os'
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config'

interface Group {
  readonly name: string
  /** Globs below test/, without the `.test.ts`. A file belongs to the first group that matches it. */
  readonly files: readonly string[]
  /** The files that `npm test` leaves out. They take several seconds each, need more than Node, or test the simulation. */
  readonly slow: readonly string[]
  /** For slow files that are a step of their own in `npm run test:rest`. Default: `slow:<name>`. */
  readonly slowName?: string
  /** Whether each file gets a new process. Otherwise a worker loads and compiles the source only once. */
  readonly isolate?: true
  /** Whether the files call `vi.mock`, which needs Vite's module runner on Node 20. */
  readonly mocksModules?: true
  /** Replaces the environment variables that tune a shared worker. */
  readonly env?: Record<string, string>
}

const BROWSER_FILES = [
  'browser/*',
  'console/{access-views,backup-views,broker-views,cluster-views,layout-and-json,queue-views,records-and-groups,transaction-views}',
]

const GROUPS: readonly Group[] = [
  { name: 'browser', files: BROWSER_FILES, slow: BROWSER_FILES },
  {
    name: 'end-to-end',
    files: ['end-to-end/**/*', 'remote/node/real-broker'],
    slow: ['end-to-end/!(one-failover)', 'end-to-end/{backups,linearizability}/*', 'remote/node/real-broker'],
    slowName: 'slow-end-to-end',
    // Brokers inherit it. Node 20 parses all CA certificates at each start if it is set, and these processes stay on loopback.
    env: { NODE_EXTRA_CA_CERTS: '' },
  },
  {
    name: 'mocked',
    files: ['simulation/worker-pool'],
    slow: ['simulation/worker-pool'],
    mocksModules: true,
  },
  {
    // These replace globals, measure the heap or count the handles of their process.
    name: 'isolated',
    files: [
      'client/{entries,typed/tracing}',
      'platform/{node-fence,node-heap,node-poison}',
      'scenarios/work-counts',
      'server/{memory-limit,setting-paths}',
      'simulation/{main,report,run-seed}',
      'storage/segment/tail-cache',
      'testing/{handles,sandboxes}',
    ],
    slow: ['server/memory-limit', 'simulation/{main,report,run-seed}', 'testing/{handles,sandboxes}'],
    isolate: true,
  },
  {
    name: 'docs-and-structure',
    files: ['docs/**/*', 'public-exports', 'simulation/mutants/*', 'testing/guide*', 'tidy'],
    slow: [
      'docs/{acceptance,client-api,samples,security}',
      'docs/programs/*',
      'public-exports',
      'simulation/mutants/*',
      'testing/guide*',
      'tidy',
    ],
  },
  {
    // `client` and `server` are apart from `cluster` to get new workers: a worker keeps the top-level variables of all its files.
    name: 'client',
    files: ['{cli,client}/**/*'],
    slow: [
      'cli/{access/access,apply/apply,bench/bench,local/local-lock,stale-metadata,stories/stories,wrong-files}',
      'cli/{kafka-client/reading,migrate/commands,queue}',
      'client/keys/{linearizable,under-faults}',
      'client/group/{fetching,fetching-isolation,model,patterns,retries,topics}',
      'client/{dead-letters,transactions}/exactly-once',
      'client/producer/producer-idempotence',
      'client/typed/write-line',
      'client/table/{table-faults,table-keys}',
      'client/queue/{processes,results,worker}',
      'client/{bundled,rare-options,typed/under-faults}',
    ],
  },
  {
    name: 'server',
    files: ['{guard,kafka,server}/**/*'],
    slow: [
      'guard/{acl/clients,authentication/locked-cluster,quotas/clients}',
      'kafka/{data/fetch-session-model,listener/bad-input,share/share-fetch}',
      'server/secured-network',
    ],
  },
  {
    // Nodes, clients and whole clusters inside the test's process, mostly on virtual time.
    name: 'cluster',
    files: ['{broker,controller,scenarios,simulation,testing}/**/*', 'raft/simulation'],
    slow: [
      'broker/{groups/group-coordinator,groups/offset-transactions,groups/share-groups,fetch/unread-responses,transactions/transaction-coordinator}',
      'broker/object-storage/{backup/*,damage/{last-copies,loading-leader},ownership/copies,restore/{restore,downloads,key-index}}',
      'broker/keys/key-check',
      'broker/fetch/recycled-buffers',
      'broker/groups/offset-epochs',
      'broker/keys/record-loss',
      '{broker/object-storage/restore,scenarios/faults}/erasure',
      'broker/share/retention/full-disk',
      'broker/share/share-manager',
      'broker/timers/faults',
      'broker/timers/schedules',
      'controller/{crash-sweep,formation,raft-log-store,voter-changes}',
      'raft/simulation',
      'scenarios/faults/{cluster-recovery,controller-link,damaged-logs,dropped-tails,flips-above-high-watermark,gray-failures}',
      'scenarios/faults/{last-node-stops,leader-lease,restart-order,rolled-back-disk,starting-cluster,storage-faults,unclean-elections}',
      'scenarios/{history/many-readers,random-faults}',
      'scenarios/links/*',
      'scenarios/reads/key-filter-faults',
      'scenarios/recovery/!(survivor)',
      'scenarios/operations/!(reassignment|topic-settings)',
      'scenarios/{compacted-transactions,reads/causal,reads/point-reads,retention,virtual-time}',
      'simulation/**/*',
      'testing/{cluster/start-cluster,scenario/simulate,simulation/nemesis,time/advance-time-cases}',
    ],
  },
  {
    name: 'unit',
    files: ['**/*'],
    slow: [
      'history/large-history',
      'remote/node/minio',
      'share/share-partition',
      'storage/directory-sweep',
      'metadata/image-properties',
      'storage/segment/recovery',
      'remote/log/manifest-writer',
      'storage/partition-log/tiered-log',
      'storage/journal/journal-sweep',
      'storage/transactions/transaction-properties',
      'storage/upkeep/{compaction-replicas,corrupt-timestamps,damage,damage-before-tail}',
    ],
  },
]

const toPaths = (globs: readonly string[]): string[] => globs.map((glob) => `test/${glob}.test.ts`)

const DEPLOY_FILES = 'deploy/**/*'

/** Runs the files of deploy/ in namespaces. Its prefix differs because it is a step of its own in `npm run test:rest`. */
const DEPLOY_PROJECT: TestProjectInlineConfiguration = {
  extends: true,
  test: {
    name: 'slow-deploy',
    include: toPaths([DEPLOY_FILES]),
    globalSetup: 'test/deploy/support/global-setup.ts',
    // A hook may have to wait for the build of the image, and a test restarts several brokers in turn.
    hookTimeout: 720_000,
    testTimeout: 360_000,
  },
}

const ENGINE_FILES = 'engines/*'

/** Runs Kafka Streams, MirrorMaker and other engines against real brokers: `npm run test:engines`. */
const ENGINE_PROJECT: TestProjectInlineConfiguration = {
  extends: true,
  test: {
    name: 'slow-engines',
    include: toPaths([ENGINE_FILES]),
    hookTimeout: 900_000,
    testTimeout: 900_000,
  },
}

const SHARED_WORKER_FLAGS = [
  // By default V8 lets the heap grow to four times its live size.
  '--heap-growing-percent=100',
  // The default of Node 20. That of Node 24 costs each worker over 100 MB more.
  '--max-semi-space-size=16',
  // Node 20 spends much of a worker's CPU time optimizing code for clusters that are about to stop. Later versions lack this flag.
  ...(process.versions.node.startsWith('20.') ? ['--interrupt-budget=1000000'] : []),
]

/**
 * Node loads the modules itself. Vite's module runner takes several times as long to transform them, and turns each use of an import
 * into a call of a getter.
 */
function workerOptions({ isolate, mocksModules, env }: Group): TestProjectInlineConfiguration['test'] {
  if (mocksModules) return { isolate: true }
  const loader = new URL('scripts/register-typescript.mjs', import.meta.url).href
  return {
    isolate: isolate === true,
    experimental: { viteModuleRunner: false, nodeLoader: false },
    // With a fixed threshold, glibc returns the memory of large buffers to the system.
    env: env ?? (isolate ? {} : { MALLOC_MMAP_THRESHOLD_: String(256 * 1024) }),
    execArgv: ['--import', loader, ...(isolate ? [] : SHARED_WORKER_FLAGS)],
  }
}

/** Many slow tests wait for real timers and processes, and one more worker uses that time. Vitest wants an order for each count. */
const SLOW_WORKERS = { maxWorkers: availableParallelism() + 1, sequence: { groupOrder: 1 } }

function projectsOf(group: Group, index: number): TestProjectInlineConfiguration[] {
  const { name, files, slow, slowName = `slow:${name}` } = group
  const earlier = [DEPLOY_FILES, ENGINE_FILES, ...GROUPS.slice(0, index).flatMap((other) => other.files)]
  return [
    { name, include: toPaths(files), exclude: toPaths([...earlier, ...slow]) },
    { name: slowName, include: toPaths(slow), exclude: toPaths(earlier), ...SLOW_WORKERS },
  ].map((project) => ({ extends: true, test: { ...project, ...workerOptions(group) } }))
}

export default defineConfig({
  test: {
    projects: [...GROUPS.flatMap(projectsOf), DEPLOY_PROJECT, ENGINE_PROJECT],
    pool: 'forks',
    setupFiles: ['test/support/setup.ts'],
    reporters: ['./scripts/progress-reporter.mjs', 'minimal'],
    // Vitest's default leaves one core to its main process, which is idle most of the time.
    maxWorkers: availableParallelism(),
    // Without it, every project on Vite's module runner would transform the source again.
    experimental: { fsModuleCache: true },
    // A deadline against hangs, not a measure of speed: the end-to-end tests start real processes on two shared cores.
    testTimeout: 180_000,
    hookTimeout: 180_000,
    retry: 0,
  },
})
