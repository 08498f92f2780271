import type { Processes } from '../processes.js'

/** Kafka frees the disk space of deleted records at its next retention check. */
export const RETENTION_CHECK_MS = 1_000

export interface ServerOptions {
  readonly processes: Processes
  /** For the systems in which fsync is a config of the server and not of the topic. */
  readonly fsync: boolean
  readonly mayDownload: boolean
  /** The Node binary for Vltava's brokers. */
  readonly execPath?: string
}

/** Three servers on loopback that are ready. */
export interface Servers {
  readonly ports: readonly number[]
  /** Of the systems that speak Kafka's protocol. */
  readonly kafkaPorts?: readonly number[]
  readonly pids: readonly number[]
  /** Of a peer. */
  readonly version?: string
}
