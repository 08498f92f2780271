import type { Link } from '../../link.js'
import type { Processes } from '../processes.js'
import type { Credentials } from './credentials.js'

/** Kafka frees the disk space of deleted records at its next retention check. */
export const RETENTION_CHECK_MS = 1_000

/** What lies between the servers, and between them and their clients. */
export interface Links {
  readonly brokers: Link
  readonly clients?: Link
}

export interface ServerOptions {
  readonly processes: Processes
  /** For the systems in which fsync is a config of the server and not of the topic. */
  readonly fsync: boolean
  readonly mayDownload: boolean
  /** The Node binary for Vltava's brokers. */
  readonly execPath?: string
  /** For Vltava, Kafka and NATS. */
  readonly links?: Links
  /** For Vltava and Kafka, with `links`: TLS, also between brokers, and SCRAM-SHA-256 for clients. */
  readonly credentials?: Credentials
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
