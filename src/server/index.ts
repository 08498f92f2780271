// vltava/server: embed a node in a process of your own.

export { type NodeConfig, readConfig } from './config.ts'
export type { ConfigSources } from './config-sources.ts'
export type { EmbeddedBroker, EmbeddedClientOptions } from './embedded-broker.ts'
export type { EmbeddedBrokerSettings, StartBrokerOptions } from './embedded-options.ts'
export { createLogger } from './logger.ts'
export { createNodeEnvironment, type Environment } from './node-environment.ts'
export { NodeServer, type NodeServerOptions } from './node-server.ts'
export { startBroker } from './start-broker.ts'
