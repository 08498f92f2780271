// `vltava migrate switch` finishes a migration from Kafka (the source) to Vltava (the target), once the copy is verified and MirrorMaker
// has stopped. It prepares the "way back", which is a MirrorMaker that copies later records from Vltava to Kafka. It then commits the
// groups' exact offsets on the target, and gives the topics their final configs. With --back, it prepares no way back and changes no
// configs. Every step can be repeated, so a run that fails halfway is simply run again.
//
// A group's *exact offset* is the offset on the target at which it neither skips nor repeats a record.

import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { groupBy } from '../../base/collections.ts'
import { plural, shellQuote } from '../../base/display.ts'
import { BatchBuilder } from '../../formats/record/batch-builder.ts'
import { createNodeClientCpu } from '../../io/platform/node/node-cpu.ts'
import { partitionName } from '../../model/ids.ts'
import { commitOffsets, createTopics, setTopicConfigs } from '../kafka-client/admin-calls.ts'
import { chunksOf } from '../kafka-client/kafka-cluster.ts'
import { appendBatch } from '../kafka-client/partition-logs.ts'
import { type Paint, painter } from '../terminal/output.ts'
import { EXIT, printJson, type Terminal, UsageError, wallMs } from '../terminal/terminal.ts'
import type { Finding } from './findings.ts'
import { internalReplicationFactor, mirrorOffsetsTopicOf } from './migration-files.ts'
import { partitionsOf } from './snapshot.ts'
import { planConfigs } from './topic-configs.ts'
import { isSolvedBySwitch, type Verdict } from './verdict.ts'
import {
  reportVerdict,
  type Verification,
  type VerifyOptions,
  verdictJson,
  verdictText,
  withVerification,
} from './verify.ts'

export interface SwitchOptions extends VerifyOptions {
  /** False with --no-way-back. */
  readonly wayBack: boolean
}

const GROUPS_AT_ONCE = 8
/** With the longest topic names, such a batch stays far below Kafka's default limit of 1 MiB. */
const START_OFFSETS_PER_BATCH = 1_000

/** A running MirrorMaker would overwrite the committed offsets, and together with the way back it would copy records in a circle. */
const MIRROR_RUNNING: Finding = {
  code: 'mirror-running',
  message: 'The copy is complete, but MirrorMaker is still running. Stop it now.',
  subjects: [],
}

/**
 * `withVerification` compares the two clusters, and with --wait repeats that while `problemsOf` has problems that waiting can fix. It then
 * calls `finish`. A group's offset that is missing on the target, or would skip records, is no problem, because the switch replaces it.
 */
export function runSwitch(options: SwitchOptions, terminal: Terminal): Promise<number> {
  return withVerification(options, terminal, {
    problemsOf(verdict, { isMirrorRunning }) {
      const problems = verdict.problems.filter((problem) => !isSolvedBySwitch(problem))
      return problems.length === 0 && isMirrorRunning ? [MIRROR_RUNNING] : problems
    },
    async finish(verification) {
      if (verification.verdict.problems.length > 0)
        return reportVerdict(verification.verdict, options, terminal)
      const isBack = options.back === true
      // Rename the properties file of the stopped MirrorMaker, so that it cannot be started again with it.
      verification.files.retireMirror(verification.sides)
      const wayBackFile = !isBack && options.wayBack ? await prepareWayBack(verification) : null
      const verdict = await commitExactOffsets(verification)
      if (!isBack) await restoreConfigs(verification)
      if (options.json === true) printJson(terminal, { ...verdictJson(verdict), wayBackFile })
      else
        terminal.stdout.write(
          switchText(verdict, verification.sides.target.cluster.name, wayBackFile, painter(terminal)),
        )
      return EXIT.done
    },
  })
}

async function commitExactOffsets({ sides, verdict }: Verification): Promise<Verdict> {
  const groups = [...groupBy(verdict.offsets, ({ group }) => group)]
  await forEachConcurrently(groups, GROUPS_AT_ONCE, ([group, offsets]) =>
    commitOffsets(
      sides.target.cluster,
      group,
      offsets.map((one) => ({ ...one, offset: one.exactOffset! })),
    ),
  )
  return {
    ...verdict,
    offsets: verdict.offsets.map((one) => ({ ...one, targetOffset: one.exactOffset, status: 'exact' })),
  }
}

function restoreConfigs({ sides, snapshot }: Verification): Promise<void> {
  const topics = [...snapshot.source.topics.values()].filter(({ name }) => snapshot.target.topics.has(name))
  const changes = topics.map(({ name, configs }) => ({ name, configs: planConfigs(configs).afterSwitch }))
  return setTopicConfigs(sides.target.cluster, changes)
}

/**
 * Stores the target's end offsets as the progress of the opposite MirrorMaker, so that it copies only what is written after the
 * switch, however late it starts. With auto.offset.reset=latest instead, it would miss what is written while it is down.
 */
async function prepareWayBack({ sides, snapshot, selection, files }: Verification): Promise<string> {
  const kafka = sides.source.cluster
  const topic = mirrorOffsetsTopicOf(sides.target.alias)
  const replicationFactor = internalReplicationFactor(sides.source.brokerCount)
  const refusals = await createTopics(kafka, [
    { name: topic, partitions: 1, replicationFactor, configs: { 'cleanup.policy': 'compact' } },
  ])
  await kafka.refresh()
  const problem =
    refusals.get(topic)?.message ??
    ((kafka.metadata.topics.get(topic)?.leaders.length ?? 1) > 1
      ? `${topic} exists with several partitions; delete it.`
      : null)
  if (problem !== null)
    throw new UsageError(
      `the way back cannot be prepared: ${problem} To switch without it, add --no-way-back.`,
    )

  const ends = partitionsOf(snapshot.target.topics.values()).map((one) => ({
    ...one,
    endOffset: snapshot.target.logs.get(partitionName(one))!.endOffset,
  }))
  const cpu = createNodeClientCpu()
  for (const chunk of chunksOf(ends, START_OFFSETS_PER_BATCH)) {
    const builder = new BatchBuilder({ cpu, maxBytes: Number.MAX_SAFE_INTEGER })
    for (const end of chunk) {
      // Connect looks the key up by its bytes, so the fields must be in this order. The value is the last copied offset.
      const key = [
        'MirrorSourceConnector',
        { cluster: sides.target.alias, partition: end.partition, topic: end.topic },
      ]
      const value = { offset: end.endOffset - 1 }
      builder.tryAppend({
        key: Buffer.from(JSON.stringify(key)),
        value: Buffer.from(JSON.stringify(value)),
        timestampMs: wallMs(),
      })
    }
    await appendBatch(kafka, { topic, partition: 0 }, builder.build())
  }
  files.writeSwitchPoint({
    clusterId: sides.target.cluster.metadata.clusterId,
    endOffsets: Object.fromEntries(ends.map((end) => [partitionName(end), end.endOffset])),
  })
  return files.writeMirror(
    { source: sides.target, target: sides.source },
    [...snapshot.target.topics.keys()],
    selection,
  )
}

function switchText(verdict: Verdict, targetName: string, wayBackFile: string | null, paint: Paint): string {
  const wayBack =
    wayBackFile === null
      ? ''
      : `To keep Kafka up to date for a way back:\n  connect-mirror-maker.sh ${shellQuote(wayBackFile)}\n`
  const done = `Committed ${plural(verdict.offsets.length, 'offset')}. Start your clients on ${targetName}.`
  return `${verdictText(verdict, paint)}\n${done}\n${wayBack}`
}
