// `npm test` runs the projects without a prefix, and `npm run test:rest` those named `slow*`. Each test file is in exactly one.
import { availableParallelism } from 'node:os'
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config'

interface Group {
  readonly name: string
  /** Globs below test/, without the `.test.ts`. A file belongs to the first group that matches it. */
  readonly files: readonly string[]
  /** The files that `npm test` leaves out. They take several seconds each, need more than Node, or test the simulation. */
  readonly slow: readonly string[]
  /** Whether each file gets a new process. Otherwise a worker loads and compiles the source only once. */
  readonly isolate?: true
  /** Whether the files call `vi.mock`, which needs Vite's module runner on Node 20. */
  readonly mocksModules?: true
}

const GROUPS: readonly Group[] = [
  {
    name: 'end-to-end',
    files: [
      'browser/*',
      'end-to-end/**/*',
      'remote/node/real-broker',
      'console/{access-views,backup-views,broker-views,cluster-views,layout-and-json,queue-views,records-and-groups,transaction-views}',
    ],
    slow: [
      'browser/*',
      'end-to-end/!(one-failover)',
      'end-to-end/backups/*',
      'remote/node/real-broker',
      'console/{access-views,backup-views,broker-views,cluster-views,layout-and-json,queue-views,records-and-groups,transaction-views}',
    ],
    isolate: true,
  },
  {
    name: 'mocked',
    files: ['simulation/worker-pool'],
    slow: ['simulation/worker-pool'],
    isolate: true,
    mocksModules: true,
  },
  {
    // These replace globals, measure the heap or count the handles of their process.
    name: 'isolated',
    files: [
      'client/{entries,typed/tracing}',
      'platform/{node-fence,node-heap,node-poison}',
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
    files: ['docs/**/*', 'public-exports', 'simulation/mutants/*', 'testing/guide', 'tidy'],
    slow: [
      'docs/{acceptance,client-api,samples,security}',
      'docs/programs/*',
      'public-exports',
      'simulation/mutants/*',
      'testing/guide',
      'tidy',
    ],
  },
  {
    // Nodes, clients and whole clusters inside the test's process, mostly on virtual time.
    name: 'cluster',
    files: [
      '{broker,cli,client,controller,guard,kafka,scenarios,server,simulation,testing}/**/*',
      'raft/simulation',
    ],
    slow: [
      'broker/{coordinator/group-coordinator,coordinator/offset-transactions,coordinator/share-groups,fetch/unread-responses,transactions/transaction-coordinator}',
      'broker/{backup/*,restore/restore,tiering/uploads}',
      'broker/share/share-manager',
      'broker/timers/faults',
      'cli/{access/access,apply/apply,bench/bench,local/local-lock,stale-metadata,stories/stories,wrong-files}',
      'cli/{kafka-client/reading,migrate/commands,queue}',
      'client/group/{fetching,fetching-isolation,model,patterns,retries,topics}',
      'client/{dead-letters,transactions}/exactly-once',
      'client/producer/producer-idempotence',
      'client/queue/{processes,worker}',
      'controller/{crash-sweep,formation,raft-log-store,voter-changes}',
      'guard/{acl/clients,authentication/locked-cluster,quotas/clients}',
      'kafka/{listener/bad-input,share/share-fetch}',
      'raft/simulation',
      'scenarios/faults/{controller-link,damaged-logs,dropped-tails,flips-above-high-watermark,gray-failures}',
      'scenarios/faults/{last-node-stops,restart-order,starting-cluster,storage-faults}',
      'scenarios/links/*',
      'scenarios/operations/!(reassignment|topic-settings)',
      'scenarios/{compacted-transactions,reads/causal,reads/point-reads,retention,virtual-time}',
      'server/secured-network',
      'simulation/**/*',
      'testing/{cluster/start-cluster,scenario/simulate,simulation/nemesis}',
    ],
  },
  {
    name: 'unit',
    files: ['**/*'],
    slow: [
      'remote/node/minio',
      'share/share-partition',
      'storage/partition-log/tiered-log',
      'storage/journal/journal-sweep',
      'storage/transactions/transaction-properties',
      'storage/upkeep/compaction-replicas',
    ],
  },
]

const toPaths = (globs: readonly string[]): string[] => globs.map((glob) => `test/${glob}.test.ts`)

/**
 * Lets Node load the modules. Vite's module runner takes several times as long to transform them, keeps them all in the main process,
 * and turns each use of an import into a call of a getter.
 */
const NATIVE_MODULES = {
  experimental: { viteModuleRunner: false, nodeLoader: false },
  execArgv: ['--import', new URL('scripts/register-typescript.mjs', import.meta.url).href],
}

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

function projectsOf(
  { name, files, slow, isolate, mocksModules }: Group,
  index: number,
): TestProjectInlineConfiguration[] {
  const earlier = [DEPLOY_FILES, ENGINE_FILES, ...GROUPS.slice(0, index).flatMap((group) => group.files)]
  const project = (title: string, include: readonly string[], exclude: readonly string[]) => ({
    extends: true as const,
    test: {
      name: title,
      include: toPaths(include),
      exclude: toPaths(exclude),
      isolate: isolate === true,
      ...(mocksModules ? {} : NATIVE_MODULES),
    },
  })
  const quick = project(name, files, [...earlier, ...slow])
  return slow.length === 0 ? [quick] : [quick, project(`slow:${name}`, slow, earlier)]
}

export default defineConfig({
  test: {
    projects: [...GROUPS.flatMap(projectsOf), DEPLOY_PROJECT, ENGINE_PROJECT],
    pool: 'forks',
    setupFiles: ['test/support/setup.ts'],
    reporters: ['./scripts/progress-reporter.mjs', 'minimal'],
    // Vitest's default leaves one core to its main process, which is idle most of the time.
    maxWorkers: availableParallelism(),
    // Without it, every project would transform the source again.
    experimental: { fsModuleCache: true },
    // A deadline against hangs, not a measure of speed: the end-to-end tests start real processes on two shared cores.
    testTimeout: 180_000,
    hookTimeout: 180_000,
    retry: 0,
  },
})
