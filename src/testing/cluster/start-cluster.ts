import { toLog } from '../../base/logger-adapter.ts'
import { LOG_OPTION } from '../../client/common/client-options.ts'
import {
  choiceOption,
  customOption,
  type Given,
  integerOption,
  resolveOptions,
} from '../../client/common/options.ts'
import { checkRealTimers } from './real-timers-check.ts'
import { TestCluster } from './test-cluster.ts'
import { checkTestSettings, settingsOption, type TestSettings } from './test-settings.ts'

/**
 * With these settings a cluster on one event loop forms, notices a death and elects within a few hundred milliseconds. The
 * session stays long, because it matters only when no closed link shows the death. A broker that is cut off from its controller
 * needs 3 s to find the next one (2 s for the unanswered heartbeat, 1 s to ask the others), and must not be fenced meanwhile.
 */
const FAST_SETTINGS: TestSettings = {
  'broker.heartbeat.interval.ms': 100,
  'broker.session.timeout.ms': 4_000,
  'broker.disconnect.grace.ms': 50,
  'controller.quorum.election.timeout.ms': 150,
  'controller.quorum.heartbeat.interval.ms': 30,
  'controlled.shutdown.timeout.ms': 1_000,
}

const START_CLUSTER_OPTIONS = {
  /** The number of nodes. Each is broker and controller. 1 to 9, default 3. */
  brokers: integerOption({ min: 1, max: 9, fallback: 3 }),
  /**
   * Whether each node listens on a free port of the loopback address, so that clients outside the test can connect,
   * and on another one for Kafka's clients (`kafka`). Default false: a network in memory.
   */
  sockets: customOption<boolean>({
    fallback: false,
    allowed: 'true or false',
    check: (value) => typeof value === 'boolean',
  }),
  /**
   * The storage of the nodes: `'memory'`, or `'directory'` for a temporary directory that is deleted at the end. Only memory can
   * simulate a power loss, and it is faster. Default `'memory'`.
   */
  storage: choiceOption(['memory', 'directory'], 'memory'),
  /** The seed for the random numbers of nodes and clients, 0 to 2^32-1. Default null: different numbers each time. */
  seed: customOption<number | null>({
    fallback: null,
    allowed: 'an integer from 0 to 4294967295, or null',
    check: (value) =>
      value === null || (Number.isInteger(value) && (value as number) >= 0 && (value as number) < 2 ** 32),
  }),
  /** Receives the log events of the nodes: any logger that `createClient` takes. Default: no log. */
  log: LOG_OPTION,
  /** Settings of every node. They override the settings for quick failover of a test cluster. Default: none. */
  settings: settingsOption,
} as const

/** All options are optional. */
export type StartClusterOptions = Given<typeof START_CLUSTER_OPTIONS>

/**
 * Starts a cluster of real nodes in this process. Resolves when all of them serve, usually within half a second. Stop it with
 * `stop()`, or declare it with `await using`.
 * @throws VltavaError INVALID_ARGUMENT that names the option or setting, the value and what is allowed; INVALID_CONFIG for
 *   the value of a setting; REQUEST_TIMED_OUT when the nodes do not serve within 30 s.
 */
export async function startCluster(options: StartClusterOptions = {}): Promise<TestCluster> {
  const parts = resolveOptions(START_CLUSTER_OPTIONS, options, 'startCluster')
  const settings = checkTestSettings('startCluster', { given: parts.settings, defaults: FAST_SETTINGS })
  checkRealTimers('startCluster')
  return await TestCluster.start({ ...parts, settings, log: toLog(parts.log ?? null) })
}
