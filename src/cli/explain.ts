// `vltava explain <topic>/<partition>` shows every change of a partition's leader and ISR, with its cause. It reads them from the
// controllers' metadata log.
import type { Command } from 'commander'
import { printableLine } from '../base/display.ts'
import type { TopicListing } from '../client/admin/describe-topic.ts'
import type { Client } from '../client/client.ts'
import type { PartitionView } from '../client/cluster/cluster-view.ts'
import type { MetadataRecord } from '../core/metadata/metadata-records.ts'
import {
  type HistoryEvent,
  type InitialPartition,
  PartitionHistory,
} from '../core/metadata/partition-history.ts'
import { VltavaError } from '../model/errors.ts'
import type { MetadataOffset, TopicId, TopicPartition } from '../model/ids.ts'
import { isAliveAmong, offlineReason } from '../model/offline-cause.ts'
import { decodeMetadataBatch } from '../server/metadata-batch.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { printJson, printToStderr, type Terminal, UsageError, wallMs } from './terminal/terminal.ts'
import { parsePartitionName, parseTime, TIME_FORMATS_HELP } from './terminal/text-options.ts'

interface ExplainOptions extends CommonOptions {
  readonly since?: string
}

export function addExplainCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .argument('<topic/partition>', 'the topic and partition, such as orders/0')
    .option(
      '--since <time>',
      'only changes since this time: a time ago (90s, 15m, 2h, 3d), or a date or time',
    )
    .option('--json', 'print the metadata records, one JSON object on each line')
    .addHelpText('after', examples('vltava explain orders/0 --since 1h'))
    .action(run(explain))
}

/** Parses --since into Unix milliseconds. */
export function parseSince(text: string, nowMs: number): number {
  const timeMs = parseTime(text, nowMs)
  if (timeMs !== null) return timeMs
  throw new UsageError(`--since: must be ${TIME_FORMATS_HELP}, got ${JSON.stringify(text)}`)
}

async function explain(name: string, options: ExplainOptions, terminal: Terminal): Promise<void> {
  const { topic, partition } = parsePartitionName(name)
  const sinceMs = options.since === undefined ? null : parseSince(options.since, wallMs())
  const { history, startOffset, remedy } = await withClient(options, terminal, async (client) => {
    const loaded = await loadHistory(client, topic, partition)
    // Only a partition that exists and has no leader gets a remedy.
    if (loaded.current?.leader !== null) return { ...loaded, remedy: null }
    const { brokers } = await client.admin.describeCluster()
    return { ...loaded, remedy: offlineReason(topic, loaded.current, isAliveAmong(brokers)) }
  })
  const events = history.events.filter(
    ({ observedAtMs }) => sinceMs === null || (observedAtMs !== null && observedAtMs >= sinceMs),
  )
  if (options.json === true) {
    for (const { metadataOffset, record } of events) printJson(terminal, { metadataOffset, ...record })
    return
  }
  if (startOffset > 1)
    printToStderr(
      terminal,
      `The story begins at metadata offset ${startOffset}: what was before is in a snapshot, and its causes are gone.`,
    )
  if (events.length === 0)
    printToStderr(
      terminal,
      sinceMs === null ? 'The metadata log has no entries for it.' : 'Nothing happened since then.',
    )
  for (const event of events) terminal.stdout.write(`${formatEvent(event)}\n`)
  if (remedy !== null) printToStderr(terminal, `${topic}/${partition} is offline. ${remedy}`)
}

export function formatEvent({ observedAtMs, metadataOffset, what, why, observerId }: HistoryEvent): string {
  const time = observedAtMs === null ? '-'.padEnd(24) : new Date(observedAtMs).toISOString()
  const seen = observerId === null ? '' : `  (node ${observerId}: ${why === '' ? 'no more is known' : why})`
  return printableLine(`${time}  #${metadataOffset}  ${what}${seen}`)
}

interface LoadedHistory {
  readonly history: PartitionHistory
  /** The start offset of the metadata log; earlier history was compacted into a snapshot. */
  readonly startOffset: MetadataOffset
  /** The partition as it is now; undefined if it was deleted. */
  readonly current: PartitionView | undefined
}

/** Throws UNKNOWN_TOPIC_OR_PARTITION if the partition is in neither the current metadata nor the metadata log. */
export async function loadHistory(client: Client, topic: string, partition: number): Promise<LoadedHistory> {
  const { startOffset, batches } = await readWholeMetadataLog(client)
  const current = await findTopic(client, topic)
  const topicId = current?.id ?? deletedTopicId(topic, batches)
  const replicas = current?.partitions[partition]?.replicas
  if (topicId === null || (current !== null && replicas === undefined))
    throw new VltavaError(
      'UNKNOWN_TOPIC_OR_PARTITION',
      current === null
        ? `There is no topic ${JSON.stringify(topic)}, and the metadata log from offset ${startOffset} on tells of none.`
        : `Topic ${JSON.stringify(topic)} has the partitions 0 to ${current.partitions.length - 1}, not ${partition}.`,
    )
  const target: TopicPartition = { topicId, partition }
  // If the log no longer starts at its beginning, it may lack the creation of the partition. The current replicas then stand in for it.
  const before: InitialPartition | null =
    startOffset > 1 && replicas !== undefined ? { topicName: topic, replicas } : null
  const history = new PartitionHistory(target, before)
  for (const { metadataOffset, records } of batches) history.addBatch(metadataOffset, records)
  return { history, startOffset, current: current?.partitions[partition] }
}

interface MetadataLogBatch {
  readonly metadataOffset: MetadataOffset
  readonly records: readonly MetadataRecord[]
}

/** Reads the metadata log up to at least its end offset at the time of the call. */
async function readWholeMetadataLog(
  client: Client,
): Promise<{ startOffset: MetadataOffset; batches: readonly MetadataLogBatch[] }> {
  const first = await client.admin.readMetadataLog()
  const batches: MetadataLogBatch[] = []
  let part = first
  for (;;) {
    part.entries.forEach((entry, i) => {
      if (entry !== null)
        batches.push({ metadataOffset: part.fromOffset + i, records: decodeMetadataBatch(entry) })
    })
    const next = part.fromOffset + part.entries.length
    if (next > first.endOffset || part.entries.length === 0)
      return { startOffset: first.startOffset, batches }
    part = await client.admin.readMetadataLog({ fromOffset: next })
  }
}

async function findTopic(client: Client, topic: string): Promise<TopicListing | null> {
  const topics = await client.admin.listTopics({ internal: true })
  return topics.find(({ name }) => name === topic) ?? null
}

/** Finds the id of a deleted topic, provided that the metadata log still contains its creation. */
function deletedTopicId(name: string, batches: readonly MetadataLogBatch[]): TopicId | null {
  let found: TopicId | null = null
  for (const { records } of batches)
    for (const record of records)
      if (record.type === 'topic-created' && record.name === name) found = record.topicId
  return found
}
