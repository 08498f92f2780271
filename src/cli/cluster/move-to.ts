// `vltava cluster move-to` moves a running cluster to other nodes, such as those of another region. The move has three stages: the replicas
// and leaders move, the votes of the controller quorum move, and the former nodes, which are standbys by then, get their first consistent
// points. The admin client does the work, and this file prints its progress.
//
// A standby copies the whole cluster, and never leads or votes. Its consistent point is the latest set of log end offsets, one for each
// partition, that it has on disk and that splits no transaction.
import type { Command } from 'commander'
import { formatCount, plural, printableLine } from '../../base/display.ts'
import type { Client } from '../../client/client.ts'
import type { NodeId } from '../../model/ids.ts'
import type { MoveProgress } from '../../model/standby/move-progress.ts'
import { nodesText } from '../../model/standby/standby-status.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { ProgressLine, progressBar } from '../terminal/progress.ts'
import { printJson, printToStderr, type Terminal } from '../terminal/terminal.ts'
import { parseNodeIds } from '../terminal/text-options.ts'

/** How often a long stage prints a line with its progress. Unlike the progress bar, these lines also go to a file or a pipe. */
const REPORT_INTERVAL_MS = 5_000

export function addMoveToCommand(cluster: Command, run: RunAction): void {
  withConnectionOptions(cluster.command('move-to'))
    .argument('<nodes...>', 'the ids of the nodes that take over, such as 1,2,3')
    .description(
      'move all replicas, leaders and votes to these nodes, and make the other nodes standbys; can be interrupted and repeated',
    )
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava cluster move-to 1,2,3'))
    .action(run(moveTo))
}

async function moveTo(nodes: readonly string[], options: CommonOptions, terminal: Terminal): Promise<void> {
  const nodeIds = parseNodeIds(nodes, '<nodes>')
  const { partitions, standbys } = await withClient(options, terminal, (client) =>
    followMove(client, nodeIds, terminal),
  )
  if (options.json === true) printJson(terminal, { nodeIds, standbys, partitions })
  else printToStderr(terminal, resultText(nodeIds, standbys))
}

async function followMove(
  { admin }: Client,
  nodeIds: readonly NodeId[],
  terminal: Terminal,
): Promise<MoveProgress> {
  let latest: MoveProgress | null = null
  let printedAtMs = 0
  const line = new ProgressLine(terminal, () => (latest?.stage === 'partitions' ? barText(latest) : ''))
  const onProgress = (progress: MoveProgress): void => {
    const { stage } = progress
    const nowMs = performance.now()
    const isNewStage = stage !== latest?.stage
    latest = progress
    if (stage === 'done' || (!isNewStage && nowMs - printedAtMs < REPORT_INTERVAL_MS)) return
    line.printLine(isNewStage ? stageText(stage, nodeIds) : statusText(progress))
    printedAtMs = nowMs
  }
  try {
    return await admin.cluster.moveTo({ nodeIds, onProgress, signal: terminal.interrupted })
  } catch (error) {
    if (latest !== null) line.printLine(stopText(latest, nodeIds))
    throw error
  } finally {
    line.end()
  }
}

function stageText(stage: Exclude<MoveProgress['stage'], 'done'>, nodeIds: readonly NodeId[]): string {
  switch (stage) {
    case 'partitions':
      return `Moving the replicas and leaders to ${nodesText(nodeIds)}.`
    case 'votes':
      return `Moving the votes to ${nodesText(nodeIds)}.`
    case 'points':
      return 'The former nodes are standbys. Waiting for their consistent points.'
  }
}

function barText({ partitions, partitionsMoved }: MoveProgress): string {
  const bar = progressBar(partitionsMoved / Math.max(1, partitions))
  return `${bar}  ${formatCount(partitionsMoved)} of ${plural(partitions, 'partition')}`
}

function statusText({ partitions, partitionsMoved, waitingFor }: MoveProgress): string {
  const moved = `Moved ${formatCount(partitionsMoved)} of ${plural(partitions, 'partition')}.`
  return waitingFor === null ? moved : `${moved} Waiting: ${printableLine(waitingFor)}`
}

function stopText({ stage }: MoveProgress, nodeIds: readonly NodeId[]): string {
  if (stage === 'points')
    return 'The cluster has moved. "vltava standby status" shows when the former nodes have their points.'
  const cost =
    stage === 'partitions'
      ? ' Until then, writes may wait for both the old and the new nodes, and the new nodes have no consistent point.'
      : ''
  return `The move is not finished, and the cluster keeps serving. Run "vltava cluster move-to ${nodeIds.join(',')}" again to continue.${cost}`
}

function resultText(nodeIds: readonly NodeId[], standbys: readonly NodeId[]): string {
  const copies =
    nodeIds.length < 3 ? ` A partition has at most ${plural(nodeIds.length, 'replica')} there.` : ''
  const others =
    standbys.length === 0
      ? 'It has no standby.'
      : `Its ${standbys.length === 1 ? 'standby is' : 'standbys are'} ${nodesText(standbys)}.`
  return `The cluster runs on ${nodesText(nodeIds)}.${copies} ${others}`
}
