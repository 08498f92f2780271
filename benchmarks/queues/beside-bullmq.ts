// Small jobs through Vltava's worker and through BullMQ's.
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { stopwatch } from '../cpu-time.js'
import { ClientProcess } from '../peers/client-process.js'
import { clientSource, installPackages } from '../peers/downloads.js'
import type { Processes } from '../peers/processes.js'
import { startLoneRedis } from '../peers/servers/redis.js'
import { comparedRows, type Row } from '../report/rows.js'
import { type Contender, takeTurns } from '../turns.js'
import type { JobRequest, JobResponse } from './job-client.js'
import type { JobIds } from './jobs.js'
import { backlogFor, GRACE_MS, ifInstalled, PARTITIONS, processorNote, type Stage } from './stage.js'

const MANY_PARTITIONS = 100
const ORDERED_KEYS = 1_000
/** Long enough for a worker to wait at the server again. */
const LONE_PAUSE_MS = 20

type Load = 'drain' | 'flow' | 'lone'

interface JobSystem {
  readonly title: string
  readonly client: ClientProcess<JobRequest, JobResponse>
  readonly serverPids: readonly number[]
}

export function measureBacklog(stage: Stage): Promise<readonly Row[]> {
  return withSystems(stage, async (vltava, peers) => {
    const partitions = stage.pace.small ? 2 * PARTITIONS : MANY_PARTITIONS
    const [few, ordered, many, ...others] = await takeTurns(stage, { scenario: 'backlog', unit: '/s' }, [
      contender(stage, vltava, 'drain'),
      contender(stage, { ...vltava, title: 'Vltava, ordered' }, 'drain', { keys: ORDERED_KEYS }),
      contender(stage, { ...vltava, title: `Vltava, ${partitions} partitions` }, 'drain', { partitions }),
      ...peers.map((peer) => contender(stage, peer, 'drain')),
    ])
    return [
      ...comparedRows('jobs from a backlog', few!, others).map(asHeadline),
      ...comparedRows('jobs from a backlog, ordered over 1,000 keys (BullMQ: unordered)', ordered!, others),
      ...comparedRows(`jobs from a backlog on ${partitions} partitions`, many!, []),
    ]
  })
}

export function measureFlow(stage: Stage): Promise<readonly Row[]> {
  return withSystems(stage, async (vltava, peers) => {
    const contenders = [vltava, ...peers].map((system) => contender(stage, system, 'flow'))
    const [own, ...others] = await takeTurns(stage, { scenario: 'flow', unit: '/s' }, contenders)
    return comparedRows('jobs, sent and processed at once', own!, others)
  })
}

export function measureIds(stage: Stage, ids: JobIds): Promise<readonly Row[]> {
  return withSystems(stage, async (vltava, peers) => {
    const contenders = [vltava, ...peers].map((system) => contender(stage, system, 'flow', { ids }))
    const [own, ...others] = await takeTurns(stage, { scenario: ids, unit: '/s' }, contenders)
    return comparedRows(`jobs with ${ids} ids, sent and processed at once`, own!, others)
  })
}

export function measureLoneJob(stage: Stage): Promise<readonly Row[]> {
  return withSystems(stage, async (vltava, peers) => {
    const contenders = [vltava, ...peers].map((system) => contender(stage, system, 'lone'))
    const [own, ...others] = await takeTurns(stage, { scenario: 'lone', unit: ' ms' }, contenders)
    return comparedRows('a lone job, from `send()` to its handler: p50', own!, others).map(asHeadline)
  })
}

function asHeadline(row: Row): Row {
  return { ...row, isHeadline: true }
}

function contender(
  stage: Stage,
  { title, client, serverPids }: JobSystem,
  load: Load,
  {
    partitions = PARTITIONS,
    keys = 0,
    ids,
  }: { readonly ids?: JobIds; readonly partitions?: number; readonly keys?: number } = {},
): Contender {
  const send = (request: JobRequest): Promise<JobResponse> =>
    client.send(request, stage.pace.headlineTurnMs + GRACE_MS)
  let lastRate: number | null = null
  return {
    title,
    // The first backlog is small, and only finds the rate.
    warmTurns: load === 'drain' ? 4 : 3,
    isHeadline: load === 'drain' ? partitions === PARTITIONS && keys === 0 : load === 'lone',
    async turn(turnMs, isWarmUp) {
      const durationMs = turnMs / (stage.pace.small ? 3 : 1)
      // With its pauses, `lone` would take minutes to reach the number of calls at which V8 optimizes.
      const pauseMs = isWarmUp ? 0 : LONE_PAUSE_MS
      const backlog = load === 'drain' ? backlogFor(stage, lastRate, turnMs) : 0
      await send({ verb: 'create', name: randomUUID(), partitions, keys, ids, jobs: backlog })
      const [ofServers, ofClient] = [stopwatch(serverPids), stopwatch([client.pid])]
      const { jobs, figure } = await send({ verb: load, durationMs, pauseMs })
      const note = processorNote(jobs, { servers: ofServers().all, client: ofClient().all })
      await send({ verb: 'remove' })
      lastRate = figure
      return { figure, note, seconds: load === 'drain' ? jobs / figure : durationMs / 1_000 }
    },
  }
}

async function withSystems(
  stage: Stage,
  task: (vltava: JobSystem, peers: readonly JobSystem[]) => Promise<readonly Row[]>,
): Promise<readonly Row[]> {
  const groups: Processes[] = []
  const group = (): Processes => groups[groups.push(stage.group()) - 1]!
  const startClient = (driver: string, address: string): JobSystem['client'] =>
    new ClientProcess(group(), [
      process.execPath,
      fileURLToPath(new URL('job-client.js', import.meta.url)),
      driver,
      address,
    ])
  const startBullMq = async (title: string, fsync: boolean): Promise<JobSystem> => {
    const { ports, pids, version } = await startLoneRedis({ processes: group(), fsync, mayDownload: true })
    await installPackages(true)
    const { dependencies } = JSON.parse(readFileSync(clientSource('package.json'), 'utf8'))
    stage.versions.add(`BullMQ ${dependencies.bullmq} on ${version}`)
    return { title, client: startClient('bullmq', String(ports[0])), serverPids: pids }
  }
  const peers = stage.peers.includes('bullmq')
    ? await ifInstalled(stage, 'BullMQ', async () => [
        await startBullMq('BullMQ, `appendfsync always`', true),
        await startBullMq("BullMQ, Redis's defaults", false),
      ])
    : null
  const { bootstrap, pids } = await stage.vltava()
  const vltava = { title: 'Vltava', client: startClient('vltava', bootstrap), serverPids: pids() }
  const rows = await task(vltava, peers ?? [])
  for (const processes of groups) processes.end()
  return rows
}
