// The checks of the nodes at the end of a chaos run. Every replica except the observers must rejoin the ISR, the logs of a partition's
// replicas must be equal byte for byte, and no node may have logged an error. Observers are asynchronous replicas, which never join the
// ISR.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TopicDescription } from '../../client/admin/describe-topic.ts'
import type { Client } from '../../client/client.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { TopicPartition } from '../../model/ids.ts'
import type { LocalNode } from '../local/cluster-directory.ts'
import { sleep } from './chaos-cluster.ts'

const POLL_MS = 200
const REQUEST_TIMEOUT_MS = 3_000

interface ReplicaCheckOptions {
  readonly client: Client
  readonly topic: string
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

/** Waits until every partition has a leader and a full ISR. Returns the problems left at the timeout. */
export function whenIsrsComplete(options: ReplicaCheckOptions): Promise<readonly string[]> {
  return pollUntilTopicCheckPasses(options, describeIncompleteIsrs)
}

/** Waits until all replicas are committed and byte-identical, or returns their differences. Producers must have stopped. */
export function whenReplicasIdentical(
  options: ReplicaCheckOptions & { readonly nodes: readonly LocalNode[] },
): Promise<readonly string[]> {
  return pollUntilTopicCheckPasses(options, (topic) => {
    const absent = describeIncompleteIsrs(topic)
    return absent.length > 0 ? absent : replicaDifferences(topic, options.nodes)
  })
}

function describeIncompleteIsrs(topic: TopicDescription): readonly string[] {
  return topic.partitions.flatMap(({ partition, leader, isr, replicas, observers }) => {
    if (leader === null) return [`partition ${partition} has no leader, in-sync replicas ${isr.join(', ')}`]
    const absent = replicas.filter((replica) => !isr.includes(replica) && !observers.includes(replica))
    return absent.length === 0
      ? []
      : [`partition ${partition}: node ${absent.join(', ')} is not back in the in-sync set`]
  })
}

function replicaDifferences(topic: TopicDescription, nodes: readonly LocalNode[]): readonly string[] {
  return topic.partitions.flatMap(({ partition, highWatermark, logEndOffset, replicas }) => {
    if (highWatermark === null || highWatermark !== logEndOffset) {
      return [`partition ${partition}: high watermark ${highWatermark}, log end offset ${logEndOffset}`]
    }
    const replicaNodes = nodes.filter(({ id }) => replicas.includes(id))
    const [first, ...others] = replicaNodes.map((node) => ({
      id: node.id,
      bytes: readReplicaLog(node.dataDir, { topicId: topic.id, partition }),
    }))
    return others
      .filter(({ bytes }) => !bytes.equals(first!.bytes))
      .map(({ id, bytes }) => {
        const at = firstDifferingIndex(bytes, first!.bytes)
        return `partition ${partition}: the logs of nodes ${first!.id} and ${id} differ from byte ${at} on (${first!.bytes.length} and ${bytes.length} bytes)`
      })
  })
}

async function pollUntilTopicCheckPasses(
  { client, topic, timeoutMs, signal }: ReplicaCheckOptions,
  problemsOf: (topic: TopicDescription) => readonly string[],
): Promise<readonly string[]> {
  const deadlineMs = performance.now() + timeoutMs
  for (;;) {
    let problems: readonly string[]
    try {
      problems = problemsOf(await client.admin.describeTopic(topic, { timeoutMs: REQUEST_TIMEOUT_MS }))
    } catch (thrown) {
      problems = [`the cluster does not answer: ${toVltavaError(thrown).message}`]
    }
    if (problems.length === 0 || signal.aborted || performance.now() > deadlineMs) return problems
    await sleep(POLL_MS, signal)
  }
}

export function readReplicaLog(dataDir: string, { topicId, partition }: TopicPartition): Buffer {
  const directory = join(dataDir, 'topics', topicId, String(partition))
  const segments = readdirSync(directory)
    .filter((file) => file.endsWith('.log'))
    .toSorted()
  return Buffer.concat(segments.map((file) => readFileSync(join(directory, file))))
}

function firstDifferingIndex(a: Uint8Array, b: Uint8Array): number {
  const end = Math.min(a.length, b.length)
  let at = 0
  while (at < end && a[at] === b[at]) at++
  return at
}

const SHOWN_LINE_LENGTH_MAX = 240

interface UnexpectedLogError {
  readonly node: number
  readonly line: number
  readonly text: string
  /** How many more times this node logged the same event. */
  readonly repeated: number
}

/** Scans the nodes' logs for errors. A correct node logs no error when it or a peer is killed, paused or disconnected (JEP-4). */
export function scanLogs(nodes: readonly LocalNode[]): readonly UnexpectedLogError[] {
  return nodes.flatMap(({ id, logFile }) =>
    existsSync(logFile) ? scanLog(id, readFileSync(logFile, 'utf8')) : [],
  )
}

/** Finds error and fatal events, and non-JSON lines such as an uncaught exception. Ignores a line truncated by a kill. */
export function scanLog(node: number, text: string): readonly UnexpectedLogError[] {
  const problems = new Map<string, { line: number; text: string; repeated: number }>()
  text.split('\n').forEach((line, i) => {
    const event = errorKeyOfLogLine(line)
    if (event === null) return
    const known = problems.get(event)
    const shown = line.length > SHOWN_LINE_LENGTH_MAX ? `${line.slice(0, SHOWN_LINE_LENGTH_MAX)}...` : line
    if (known === undefined) problems.set(event, { line: i + 1, text: shown, repeated: 0 })
    else known.repeated++
  })
  return [...problems.values()].map((problem) => ({ node, ...problem }))
}

/** A key to deduplicate the error in this log line; null if the line is harmless. */
function errorKeyOfLogLine(line: string): string | null {
  const trimmed = line.trim()
  // Stack frames are skipped, because the error message above them is already reported.
  if (trimmed === '' || trimmed.startsWith('at ') || trimmed === '}') return null
  if (!trimmed.startsWith('{')) return trimmed
  let parsed: { readonly level?: unknown; readonly event?: unknown }
  try {
    parsed = JSON.parse(trimmed) as typeof parsed
  } catch {
    // Not JSON: either a line of an error object that Node printed, or a log event truncated by a kill.
    return null
  }
  const { level, event } = parsed
  if (level !== 'error' && level !== 'fatal') return null
  return `${String(level)} ${String(event)}`
}
