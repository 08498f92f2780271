import { toLog } from '../../base/logger-adapter.ts'
import { LOG_OPTION } from '../../client/common/client-options.ts'
import {
  choiceOption,
  customOption,
  integerOption,
  type OptionsInput,
  resolveOptions,
} from '../../client/common/options.ts'
import { checkRealTimers } from './real-timers-check.ts'
import { TestCluster } from './test-cluster.ts'
import { checkTestSettings, isSeed, settingsOption, type TestSettings } from './test-settings.ts'

/**
 * Short intervals, so that the cluster forms, detects a crash and elects new leaders within a few hundred milliseconds. The
 * session timeout stays long, because it matters only when a node fails without closing its connections. A broker that loses its
 * controller needs 3 s to find the next (2 s heartbeat timeout, 1 s to query the others), and must not be fenced meanwhile.
 */
const SHORT_TIMEOUT_SETTINGS: TestSettings = {
  'broker.heartbeat.interval.ms': 100,
  'broker.session.timeout.ms': 4_000,
  'broker.disconnect.grace.ms': 50,
  'controller.quorum.election.timeout.ms': 150,
  'controller.quorum.heartbeat.interval.ms': 30,
  'controlled.shutdown.timeout.ms': 1_000,
}

const START_CLUSTER_OPTIONS = {
  /** The number of nodes, 1 to 9. Each is both broker and controller. Default 3. */
  brokers: integerOption({ min: 1, max: 9, fallback: 3 }),
  /**
   * Set to true to listen on free loopback ports, so that other processes can connect: Vltava clients through
   * `cluster.bootstrap`, Kafka clients through `cluster.kafka`. Default false: an in-memory network.
   */
  sockets: customOption<boolean>({
    fallback: false,
    allowed: 'true or false',
    check: (value) => typeof value === 'boolean',
  }),
  /** `'memory'` (the default) is faster and supports `losePower`. `'directory'` uses a temporary directory, deleted on `stop`. */
  storage: choiceOption(['memory', 'directory'], 'memory'),
  /** Seeds the random numbers of nodes and clients, 0 to 2^32-1. Timing still varies between runs. Default null: unseeded. */
  seed: customOption<number | null>({
    fallback: null,
    allowed: 'an integer from 0 to 4294967295, or null',
    check: (value) => value === null || isSeed(value),
  }),
  /** A logger for the nodes, such as `console`; any logger that `createClient` accepts. Default: no logging. */
  log: LOG_OPTION,
  /** Settings for every node. They override the test cluster's fast-failover defaults. */
  settings: settingsOption,
} as const

/** The options of `startCluster()`. All are optional. */
export type StartClusterOptions = OptionsInput<typeof START_CLUSTER_OPTIONS>

/**
 * Starts a cluster of real brokers in this process. Resolves when all are ready, usually within half a second. Call `stop()` when
 * done, or declare it with `await using`.
 * @throws VltavaError INVALID_ARGUMENT for an invalid option or unknown setting; INVALID_CONFIG for an invalid setting value;
 * REQUEST_TIMED_OUT if the nodes are not ready within 30 s
 * @example
 * ```ts
 * import { text } from 'vltava/client'
 * import { startCluster } from 'vltava/testing'
 *
 * await using cluster = await startCluster({ brokers: 1 })
 * const greetings = cluster.client().topic('greetings', { value: text() })
 * await greetings.create()
 * await greetings.send('hello')
 * ```
 */
export async function startCluster(options: StartClusterOptions = {}): Promise<TestCluster> {
  const resolved = resolveOptions(START_CLUSTER_OPTIONS, options, 'startCluster')
  const settings = checkTestSettings('startCluster', {
    given: resolved.settings,
    defaults: SHORT_TIMEOUT_SETTINGS,
  })
  checkRealTimers('startCluster')
  return await TestCluster.start({
    ...resolved,
    settings,
    canSkipTime: true,
    log: toLog(resolved.log ?? null),
  })
}
