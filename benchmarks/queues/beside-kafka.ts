// Java's share consumer against Vltava and against Apache Kafka.
import { randomUUID } from 'node:crypto'
import { stopwatch } from '../cpu-time.js'
import { type System, startApacheKafka } from '../kafka/systems.js'
import { ClientProcess } from '../peers/client-process.js'
import { clientSource } from '../peers/downloads.js'
import { versionOf } from '../peers/processes.js'
import { javaWithKafka } from '../peers/servers/kafka.js'
import { comparedRows, type Row } from '../report/rows.js'
import { type Contender, takeTurns } from '../turns.js'
import { backlogFor, GRACE_MS, ifInstalled, processorNote, type Stage } from './stage.js'

export const SHARE_GROUP_CONFIG = [
  'share.coordinator.state.topic.num.partitions=16',
  // A new member gets its partitions with its second heartbeat. That wait is not measured, but would make a run much longer.
  'group.share.min.heartbeat.interval.ms=500',
  'group.share.heartbeat.interval.ms=500',
]
const CONSUMERS = {
  '100 records at a time': { 'max.poll.records': '100', 'share.acquire.mode': 'record_limit' },
  'its defaults': {},
} as const

/** The requests of share-consumer.java. */
interface ShareRequest {
  readonly verb: 'fill' | 'flush-state' | 'drain'
  readonly bootstrap: string
  readonly topic: string
  readonly jobs: number
  readonly config: Readonly<Record<string, string>>
}

type Java = ClientProcess<ShareRequest, number>

export async function measureShareConsumer(stage: Stage): Promise<readonly Row[]> {
  if (stage.pace.small) return []
  const [clients, brokers] = [stage.group(), stage.group()]
  const java = await ifInstalled(stage, "Java's share consumer", async (): Promise<Java> => {
    await versionOf('java', '17')
    return new ClientProcess(clients, [...(await javaWithKafka(true)), clientSource('share-consumer.java')])
  })
  if (java === null) return []
  const vltava = await stage.vltava()
  const kafka = stage.peers.includes('kafka') ? await startApacheKafka(brokers, SHARE_GROUP_CONFIG) : null
  if (kafka !== null) stage.versions.add(kafka.version)
  const rows: Row[] = []
  for (const [name, config] of Object.entries(CONSUMERS)) {
    const entries: Entry[] = [{ config, system: vltava, fsync: true, title: 'Vltava' }]
    if (kafka !== null)
      entries.push(
        { config, system: kafka, fsync: true, title: 'Kafka, set to fsync' },
        { config, system: kafka, fsync: false, title: 'Kafka, default: no fsync' },
      )
    const measure = `Java's share consumer, ${name}`
    const contenders = entries.map((entry) => contender(stage, java, entry))
    const [own, ...others] = await takeTurns(stage, { scenario: measure, unit: '/s' }, contenders)
    rows.push(...comparedRows(measure, own!, others))
  }
  // Even idle JVMs would take processor time from the other scenarios.
  for (const processes of [clients, brokers]) processes.end()
  return rows
}

interface Entry extends Pick<ShareRequest, 'config'> {
  readonly title: string
  readonly system: System
  readonly fsync: boolean
}

/** Each turn is a new group on the contender's topic, because Kafka would delete a topic during the next contender's turn. */
function contender(stage: Stage, java: Java, { title, system, fsync, config }: Entry): Contender {
  const target = { bootstrap: system.brokers.join(','), topic: randomUUID() }
  let jobs = 0
  let lastRate: number | null = null
  const send = (verb: ShareRequest['verb'], settings: ShareRequest['config']): Promise<number> =>
    java.send({ verb, ...target, jobs, config: settings }, stage.pace.turnMs + GRACE_MS)
  return {
    title,
    warmTurns: 3,
    async turn(turnMs) {
      jobs = Math.max(jobs, backlogFor(stage, lastRate, turnMs))
      await send('fill', {})
      // Kafka creates the topic of its share state for the first group.
      if (system.name === 'kafka' && lastRate !== null)
        await send('flush-state', { 'flush.messages': String(fsync ? 1 : Number.MAX_SAFE_INTEGER) })
      const [ofServers, ofClient] = [stopwatch(system.pids()), stopwatch([java.pid])]
      lastRate = await send('drain', config)
      const [servers, client] = [ofServers(), ofClient()]
      const note = processorNote(jobs, { servers: servers.all, client: client.all })
      const compilingShare = (servers.compiling + client.compiling) / (servers.all + client.all)
      return { figure: lastRate, note, seconds: jobs / lastRate, compilingShare }
    },
  }
}
