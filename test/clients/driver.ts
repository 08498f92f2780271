import type { CompressionType } from '../../src/formats/record/batch-format.ts'
import type { StoredRecord, TestRecord, Trait } from './records.ts'
import type { Testbed } from './testbed.ts'

/** Kafka's `group.protocol`; `consumer` is KIP-848. */
export type GroupProtocol = 'classic' | 'consumer'

export interface Membership {
  readonly group: string
  readonly protocol: GroupProtocol
  /** Reads with read_committed, and this limit for each partition of a fetch. Default: the client's own settings. */
  readonly readCommitted?: { readonly fetchBytes: number }
  readonly onRecord: (record: StoredRecord) => void
}

/** In the mode `explicit`, the value of a record names its acknowledgement: accept, release, reject or renew. */
export type ShareMode = 'implicit' | 'explicit' | 'record_limit'

export interface Delivery {
  readonly deliveryCount: number
  /** The records that the same poll returned. */
  readonly pollSize: number
  /** On the wall clock, before the acknowledgement. */
  readonly atMs: number
  readonly value: string
}

export interface ShareMembership {
  /** Of the share group and of its topic. */
  readonly name: string
  readonly mode: ShareMode
  readonly onDelivery: (delivery: Delivery) => void
}

export interface SaslLogin {
  readonly mechanism: 'SCRAM-SHA-256' | 'SCRAM-SHA-512' | 'PLAIN' | 'OAUTHBEARER'
  readonly user: string
  /** The password, or the token. */
  readonly secret: string
}

/** Works on the topic of its testbed. The native client stands in for an absent call. */
export interface Driver {
  /** All later calls use TLS and this login. */
  login(login: SaslLogin): Promise<unknown> | undefined
  /** Makes a user with the rules of a producer and a consumer, and a producer_byte_rate of a million. */
  grant?(user: string, password: string, group: string): Promise<unknown>
  /** Lists all that, and deletes it. */
  revoke?(user: string, group: string): Promise<unknown>
  create(): Promise<unknown>
  produce(codec: CompressionType, records: readonly TestRecord[]): Promise<unknown>
  /** Starts one member, which commits by itself. Without a position it reads from the beginning. */
  join(membership: Membership): Promise<unknown> | undefined
  /** Starts one member of a share group. */
  share?(membership: ShareMembership): Promise<unknown>
  /** Writes a record for the topic to the timer topic, with the client's own producer. */
  schedule?(topic: string, dueMs: number, value: string): Promise<unknown>
  /** Closes all members. */
  leave(): Promise<unknown>
  /**
   * Runs a transaction for each outcome, with one producer. Transaction n, counted from 1, writes the value n to each partition,
   * and commits offset n of partition 0 for the group.
   */
  transact?(group: string, outcomes: readonly ('commit' | 'abort')[]): Promise<unknown>
  reset?(group: string, offset: number): Promise<unknown>
  /** Deletes the groups and the topic. */
  delete?(groups: readonly string[]): Promise<unknown>
  /** Further checks by name. They run before the deletion. */
  readonly more?: Readonly<Record<string, () => Promise<void>>>
  /** Further checks by name, after the steps of transactions. */
  readonly withTransactions?: Readonly<Record<string, () => Promise<void>>>
  /** Checks of share groups by name, for a driver without `share`. */
  readonly withQueues?: Readonly<Record<string, () => Promise<void>>>
}

export interface Installed {
  readonly version: string
  start(testbed: Testbed): Driver
}

export interface KafkaClient {
  readonly title: string
  readonly protocols: readonly GroupProtocol[]
  /** Default: all. */
  readonly codecs?: readonly CompressionType[]
  /** Limits of the client itself, with any broker. */
  readonly cannotWrite?: readonly Trait[]
  readonly cannotRead?: readonly Trait[]
  /**
   * With this protocol the members catch up before the kill. Java's FetchCollector checks a position, decodes records and sets
   * the position without a lock. With KIP-848 another thread may see a new leader in between, and `poll` throws.
   */
  readonly catchesUpFirst?: GroupProtocol
  /** Default: all. */
  readonly mechanisms?: readonly SaslLogin['mechanism'][]
  /** The client's words for a wrong password and for a missing rule. Only for drivers that outlive an error. */
  readonly refusals?: readonly [RegExp, RegExp]
  /** It commits the offset after the last record that it delivered, instead of its position after markers. */
  readonly commitsOnlyRecords?: true
  readonly hasShareGroups?: true
  readonly note?: string
  /** The client is skipped if this fails. */
  install(): Promise<Installed>
}
