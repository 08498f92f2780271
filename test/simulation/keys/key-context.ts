// What the clients of a run with keys share.
import type { Random } from '../../../src/base/random.ts'
import { parseToken } from '../../../src/client/common/token.ts'
import type { Producer } from '../../../src/client/producer/producer.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { Topic } from '../../../src/client/typed/topic.ts'
import type { TopicPartitionKey } from '../../../src/core/history-checker/history.ts'
import { randomChance, randomExponential } from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { SideLoadOptions } from '../run/side-load.ts'
import type { KeysPlan } from '../run/simulation-plan.ts'
import type { AppendLedger } from './append-ledger.ts'
import type { KeyLog, Version } from './key-log.ts'

/** The first few are contended. The others are written rarely, so their latest records reach the run files and the log start. */
export const KEYS: readonly string[] = Array.from({ length: 30 }, (_, i) => `k${i}`)

export interface KeyLoadOptions extends SideLoadOptions {
  readonly keys: KeysPlan
  readonly onAcknowledged: (key: TopicPartitionKey, offset: number) => void
}

export interface KeyContext extends KeyLoadOptions {
  readonly appends: AppendLedger
  /** The token of the latest receipt for each key of ACCOUNTS. Processes pass them to each other, as with cookies. */
  readonly tokens: Map<string, string>
  readonly partitionOf: (topic: string, key: string) => number
  /** Call it only once a broker has served the partition. */
  readonly logOf: (topic: string, key: string) => KeyLog
  /** Names a write. Its values are the name, a dot and a number. */
  readonly newName: (writer: SimulatedClient) => string
}

export type TextTopic = Topic<string | null>

export function openTopic({ client }: SimulatedClient, name: string, producer?: Producer): TextTopic {
  return client.topic(name, { value: text(), tombstones: true, producer })
}

export function randomKey({ keys }: KeyContext, random: Random): string {
  return KEYS[random.below(randomChance(random, 60) ? keys.hotKeys : KEYS.length)]!
}

/** Longer after the faults, so that followers can catch up even over slow links. */
export function pauseMs({ isCalm }: KeyContext, random: Random, meanMs: number): number {
  return (isCalm() ? 300 : meanMs) * randomExponential(random)
}

export function decodeVersion(token: string): Version {
  const { offset, leaderEpoch } = parseToken(token)[0]!
  return { offset: offset - 1, leaderEpoch }
}

/** A linearizable call that begins now must reflect the key's records below this offset of ACCOUNTS, whoever wrote them. */
export function acknowledgedBelow({ tokens }: KeyContext, key: string): number {
  const token = tokens.get(key)
  return token === undefined ? 0 : decodeVersion(token).offset + 1
}

export function decodeText(bytes: Uint8Array | null): string | null {
  return bytes === null ? null : Buffer.from(bytes).toString()
}
