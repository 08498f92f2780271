// vltava/server: embed a node in a process of your own.

export { type NodeConfig, readConfig } from './config.ts'
export type { ConfigSources } from './config-sources.ts'
export { createLogger } from './logger.ts'
export { createNodeEnvironment, type Environment } from './node-environment.ts'
export { NodeServer, type NodeServerOptions } from './node-server.ts'
export type {
  EmbeddedBroker,
  EmbeddedBrokerSettings,
  EmbeddedClientOptions,
  StartBrokerOptions,
} from './start-broker.ts'
export { startBroker } from './start-broker.ts'
