// The adapter between the measuring loops of a client process and the library of one contender.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { packagesDirectory } from '../downloads.js'
import type { ReadApi } from './protocol.js'

export const PARTITIONS: readonly number[] = [0, 1, 2, 3, 4, 5]
export const BATCH_BYTES = 256 * 1024
/** Disk space is freed in whole segments. With the default of 1 GiB, each topic could keep 18 GiB. */
export const SEGMENT_BYTES = 256 * 1024 * 1024
/** The default of Kafka's Java consumer. */
export const COMMIT_INTERVAL_MS = 5_000

export interface Writer {
  /** Resolves when the writer accepts more. */
  write(values: readonly Buffer[]): Promise<void>
  /** Resolves when all values are acknowledged. */
  end(): Promise<void>
}

export interface KeyedWriter {
  /** @returns false if the buffer is full */
  enqueue(key: string, value: Buffer, onAcknowledged: () => void): boolean
  writable(): Promise<void>
  flush(): Promise<void>
  /** Drops the records that are not acknowledged yet. */
  abort(): Promise<void>
}

export interface AwaitedProducer {
  /** Resolves when the value is acknowledged. */
  send(value: Buffer): Promise<unknown>
  close(): Promise<void>
}

/** Writes and reads JSON in lz4 batches, until the process ends. */
export interface JsonTopic {
  send(key: string, value: unknown): void
  /** Reads from the beginning, and commits its offsets in the background. */
  consume(group: string, onValue: (value: unknown) => void): Promise<void>
}

/** A driver has only the parts that its scenarios use. Any error ends the process. */
export interface Driver {
  /** Makes a topic with one byte in each partition, which proves that its replicas work. */
  create?(topic: string, fsync: boolean, partitions: number): Promise<void>
  /** Deletes all records. Without it, the topic is removed and created again. */
  trim?(topic: string): Promise<void>
  remove?(topic: string): Promise<void>
  writer(topic: string, fsync: boolean): Writer
  keyedWriter?(topic: string): KeyedWriter
  jsonTopic?(topic: string): Promise<JsonTopic>
  /** Each has its own connections. */
  producer?(topic: string): AwaitedProducer
  /** Reads from the beginning, until the function that it returns is called. */
  read?(
    topic: string,
    onValue: (value: Uint8Array) => void,
    api: Exclude<ReadApi, 'cursor'>,
  ): Promise<() => Promise<void>>
  /** Like `read`, but allocates nothing for a record. */
  walk?(topic: string, onValueLength: (bytes: number) => void): Promise<() => Promise<void>>
}

export function fail(error: unknown): never {
  console.error(error)
  process.exit(1)
}

export function addresses(ports: readonly number[]): string[] {
  return ports.map((port) => `127.0.0.1:${port}`)
}

/** Loads a downloaded package. The compiler cannot see it, so each driver declares the part that it uses. */
export function loadPackage<T>(name: string): Promise<T> {
  const file = createRequire(join(packagesDirectory(), 'package.json')).resolve(name)
  return import(pathToFileURL(file).href)
}
