// vltava/testing: an in-process cluster, and a deterministic simulator for testing producers and consumers.
import '../io/platform/node/missing-globals.ts'

export { PoisonError } from '../io/platform/node/nondeterministic-api-guard.ts'
export type { PowerLoss } from '../io/storage/files/memory-file-system.ts'
export { VltavaError } from '../model/errors.ts'
export type { TestClientOptions } from './cluster/test-client.ts'
export type { Party, TestCluster } from './cluster/test-cluster.ts'
export { type StartClusterOptions, startCluster } from './cluster/test-cluster.ts'
export type { TestSettingName, TestSettings } from './cluster/test-settings.ts'
export { RecordingLog } from './process/recording-log.ts'
export type {
  ProcessMain,
  ProcessOptions,
  ScenarioProcess,
  SimulationClock,
  SimulationProcess,
} from './scenario/scenario-process.ts'
export type { Scenario, SimulationReport } from './scenario/simulate.ts'
export { type SimulationSummary, simulate, simulateMany } from './scenario/simulate.ts'
export {
  DEFAULT_FAULTS,
  SIMULATION_FAULTS,
  type SimulateManyOptions,
  type SimulateOptions,
  type SimulationFault,
} from './scenario/simulate-options.ts'
export type { ScenarioCluster, Simulation, UntilOptions } from './scenario/simulation.ts'
export { SimulationError } from './scenario/simulation-error.ts'
export type { AdvanceTimeOptions, WhenIdleOptions } from './time/time-advancer.ts'
