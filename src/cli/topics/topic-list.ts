import type { TopicListing } from '../../client/admin/admin.ts'
import { replicationFactorOf } from '../../client/cluster/cluster-view.ts'
import { type CommonOptions, withClient } from '../terminal/client-options.ts'
import { confirmNothingHidden, gapsNote, type Survey, surveyWithGaps } from '../terminal/incomplete-lists.ts'
import { formatByteSize, table } from '../terminal/output.ts'
import { EXIT, isOutputTty, printJson, printToStderr, type Terminal } from '../terminal/terminal.ts'

export interface ListOptions extends CommonOptions {
  readonly internal?: boolean
}

interface Size {
  /** The number of partitions that were measured. */
  readonly partitions: number
  readonly bytes: number
  readonly remoteBytes?: number | undefined
}

type SizeSurvey = Survey<{ readonly logs: readonly (Size & { readonly topic: string })[] }>

export async function listTopics(options: ListOptions, terminal: Terminal): Promise<number> {
  const showsSizes = options.json !== true && isOutputTty(terminal)
  const { topics, sizes, isComplete } = await withClient(options, terminal, async ({ admin }) => ({
    topics: await admin.listTopics({ internal: options.internal }),
    isComplete: await confirmNothingHidden(admin, 'topics', terminal),
    sizes: showsSizes ? await surveyWithGaps(admin.surveys.logs(null), terminal) : null,
  }))
  if (options.json === true) {
    printJson(
      terminal,
      topics.map(({ isStale, name, id, partitions }) => ({
        isStale,
        name,
        id,
        partitions: partitions.length,
      })),
    )
  } else if (sizes === null) {
    for (const { name } of topics) terminal.stdout.write(`${name}\n`)
  } else if (topics.length > 0 || isComplete) {
    const { text, note } = topicTable(topics, sizes)
    terminal.stdout.write(text)
    if (note !== null) printToStderr(terminal, note)
  }
  return EXIT.done
}

export function topicTable(
  topics: readonly TopicListing[],
  { responses, gaps }: SizeSurvey,
): { readonly text: string; readonly note: string | null } {
  if (topics.length === 0)
    return { text: '', note: 'There is no topic. "vltava topic create <name>" makes one.' }
  const sizes = new Map<string, Size>()
  for (const { topic, partitions, bytes, remoteBytes = 0 } of responses.flatMap(({ logs }) => logs)) {
    const sum = sizes.get(topic) ?? { partitions: 0, bytes: 0 }
    sizes.set(topic, {
      partitions: sum.partitions + partitions,
      bytes: sum.bytes + bytes,
      remoteBytes: (sum.remoteBytes ?? 0) + remoteBytes,
    })
  }
  const isMeasured = ({ name, partitions }: TopicListing): boolean =>
    (sizes.get(name)?.partitions ?? 0) >= partitions.length
  const hasRemote = topics.some(({ name }) => sizes.get(name)?.remoteBytes)
  const rows = topics.map((topic) => {
    const size = sizes.get(topic.name)
    const sizeText = (bytes = 0): string | null =>
      size === undefined ? null : `${isMeasured(topic) ? '' : 'at least '}${formatByteSize(bytes)}`
    const row = [topic.name, topic.partitions.length, replicasText(topic), sizeText(size?.bytes)]
    return hasRemote ? [...row, sizeText(size?.remoteBytes)] : row
  })
  return {
    text: table(`NAME PARTITIONS REPLICAS SIZE${hasRemote ? ' REMOTE-SIZE' : ''}`, rows),
    note: topics.every(isMeasured) ? null : gapsNote('The sizes', gaps),
  }
}

/** The replication factor, without observers. It is a range such as "3-4" if the partitions differ. */
function replicasText({ partitions }: TopicListing): string {
  const counts = new Set(partitions.map(replicationFactorOf))
  return [...new Set([Math.min(...counts), Math.max(...counts)])].join('-')
}
