// Porcupine checks that conditional appends and gets on real brokers are linearizable.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../../benchmarks/until.ts'
import type { Client } from '../../../src/client/client.ts'
import { createClient } from '../../../src/client/node.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { packageFile } from '../../../src/server/package-files.ts'
import { mutantOf } from '../../simulation/mutants/mutants.ts'
import { removeDirectory } from '../command.ts'
import { MixedCluster } from '../mixed-cluster.ts'
import { STEP_WAIT } from '../numbered-stream.ts'
import { AppendRecorder, KEYS, PAIRED_KEY, TOPIC } from './append-recorder.ts'
import { buildMutant } from './mutant-build.ts'
import { checkHistories, type History, type RegisterOperation, type Verdict } from './porcupine.ts'

const lacksGo = process.env['REQUIRE_GO'] === undefined && spawnSync('go', ['version']).status !== 0
/** The index writes and merges run files all the time. */
const SETTINGS = ['key.index.max.bytes=16384']
/** A cut-off leader keeps its lease this long, so only the confirmation prevents stale results. */
const LONG_SESSION = 'broker.session.timeout.ms=30000'
const APPENDS_PER_STEP = 30

type Fault = 'kill' | 'pause' | 'cut'

/** The histories stay in `.vltava/linearizability/`, because a run cannot be repeated. */
function check(name: string, histories: readonly History[]): Promise<readonly Verdict[]> {
  const directory = packageFile('.vltava/linearizability')
  mkdirSync(directory, { recursive: true })
  return checkHistories(histories, join(directory, `${name}.json`))
}

/** A broker that was paused can still name itself, so the receipts tell which metadata is current. */
function leaderOfFullIsr({ admin }: Client, recorder: AppendRecorder): Promise<number> {
  return until(
    'a leader with a full ISR',
    async () => {
      const partition = (await admin.describeTopic(TOPIC).catch(() => null))?.partitions[0]
      return partition?.isr.length === 3 && partition.leaderEpoch >= recorder.leaderEpoch
        ? partition.leader
        : null
    },
    STEP_WAIT,
  )
}

/**
 * Cuts the leader off from the other nodes. A client that knows only the leader stays idle until its successor has stored appends, because
 * a call that waits would make it look for another broker.
 */
async function cutOff(cluster: MixedCluster, leader: number, recorder: AppendRecorder): Promise<void> {
  const connect = (id: number): Client => {
    const client = createClient({ bootstrap: cluster.bootstrap.split(',')[id - 1]! })
    onTestFinished(() => client.close())
    return client
  }
  const topic = connect(leader).topic(TOPIC, { value: text() })
  await topic.get(KEYS[0])
  const network = await cluster.proxyPeers()
  const links = cluster.ids
    .filter((id) => id !== leader)
    .flatMap((id) => [
      { from: id, to: leader },
      { from: leader, to: id },
    ])
  const { leaderEpoch } = recorder
  const heal = network.applyFault({ refuse: links })
  network.reset(links, null)
  const election = { kind: 'replica', replica: links[0]!.from } as const
  const { admin } = connect(election.replica)
  await until(
    'an append at a successor',
    async () => {
      await admin.electLeaders({ topic: TOPIC, election, timeoutMs: 2_000 }).catch(() => {})
      return recorder.leaderEpoch > leaderEpoch || null
    },
    STEP_WAIT,
  )
  await Promise.all(
    KEYS.flatMap((key) => [
      recorder.get(topic, key, leader),
      recorder.get(topic, key),
      recorder.append(topic, key, null),
    ]),
  )
  await recorder.progress(APPENDS_PER_STEP)
  heal()
}

/** Each fault strikes the leader, and lasts until another broker has stored appends of every key. */
async function recordHistories(release: string, faults: readonly Fault[]): Promise<readonly History[]> {
  const cluster = await MixedCluster.create('linearizability', 3)
  onTestFinished(() => cluster.destroy())
  const hasCuts = faults.includes('cut')
  const settings = hasCuts ? [...SETTINGS, LONG_SESSION] : SETTINGS
  if (hasCuts) await cluster.proxyPeers()
  for (const id of cluster.ids) cluster.start(id, release, settings)
  await Promise.all(cluster.ids.map((id) => cluster.whenReady(id)))
  const clients = [1, 2].map(() => createClient({ bootstrap: cluster.bootstrap }))
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.close()))))
  const configs = { 'key.index': 'true' }
  await clients[0]!.admin.createTopic({ name: TOPIC, partitions: 1, replicationFactor: 3, configs })
  const recorder = new AppendRecorder(clients)
  onTestFinished(() => recorder.stop())
  for (const fault of faults) {
    await recorder.progress(APPENDS_PER_STEP)
    const leader = await leaderOfFullIsr(clients[0]!, recorder)
    if (fault === 'cut') {
      await cutOff(cluster, leader, recorder)
      continue
    }
    if (fault === 'kill') expect(await cluster.stop(leader, 'SIGKILL')).toBe('SIGKILL')
    else cluster.signal(leader, 'SIGSTOP')
    await recorder.progress(APPENDS_PER_STEP)
    if (fault === 'kill') cluster.start(leader, release, settings)
    else cluster.signal(leader, 'SIGCONT')
    await cluster.whenReady(leader)
  }
  await leaderOfFullIsr(clients[0]!, recorder)
  await recorder.progress(APPENDS_PER_STEP)
  expect(cluster.endings).toEqual([])
  return await recorder.finish()
}

/** Standby 4 is promoted and takes the leadership. Then the old leader is drained and stopped. */
async function recordPlannedMove(): Promise<readonly History[]> {
  const cluster = await MixedCluster.create('linearizability', 4)
  onTestFinished(() => cluster.destroy())
  const addresses = cluster.bootstrap.split(',').map((url, i) => `${i + 1}@${new URL(url).host}`)
  const start = (id: number): Promise<void> => {
    const voters = `controller.quorum.voters=${addresses.slice(0, Math.max(3, id)).join(',')}`
    cluster.start(id, packageFile('.'), [...SETTINGS, voters])
    return cluster.whenReady(id)
  }
  await Promise.all([1, 2, 3].map(start))
  const clients = [1, 2].map(() => createClient({ bootstrap: cluster.bootstrap }))
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.close()))))
  const { admin } = clients[0]!
  await admin.createTopic({
    name: TOPIC,
    partitions: 1,
    replicationFactor: 3,
    configs: { 'key.index': 'true' },
  })
  const recorder = new AppendRecorder(clients)
  onTestFinished(() => recorder.stop())
  await admin.standbys.add({ nodeId: 4 })
  await start(4)
  await recorder.progress(APPENDS_PER_STEP)
  const oldLeader = await leaderOfFullIsr(clients[0]!, recorder)
  await admin.standbys.promote({ nodeId: 4 })
  await until(
    'node 4 is in sync',
    async () => (await admin.listReassignments()).length === 0 || null,
    STEP_WAIT,
  )
  await admin.electLeaders({ topic: TOPIC, election: { kind: 'replica', replica: 4 } })
  await recorder.progress(APPENDS_PER_STEP)
  await cluster.command(packageFile('.'), ['broker', 'drain', String(oldLeader), '--allow-fewer-replicas'])
  await cluster.stop(oldLeader)
  await recorder.progress(APPENDS_PER_STEP)
  expect(cluster.endings).toEqual([])
  return await recorder.finish()
}

describe.skipIf(lacksGo)('Porcupine (needs Go)', () => {
  it('appends and gets while leaders are killed and paused -> linearizable', async () => {
    const faults: readonly Fault[] = ['kill', 'pause', 'kill', 'pause', 'kill', 'pause']
    const histories = await recordHistories(packageFile('.'), faults)
    expect(await check('product', histories)).toEqual(KEYS.map(() => 'Ok'))
    for (const history of histories) {
      const ofKind = (kind: RegisterOperation['kind']): History => history.filter((one) => one.kind === kind)
      const leaderEpochs = new Set(ofKind('stored').map(({ version }) => version.split('@')[1]))
      expect(leaderEpochs.size).toBeGreaterThan(faults.length)
      expect(ofKind('conflict').length).toBeGreaterThan(APPENDS_PER_STEP)
    }
    expect(histories.flat().map(({ kind }) => kind)).toContain('unknown')
  })

  it('KEY-22: leaders are cut off -> linearizable, but not with the gets that name a broker', async () => {
    const histories = await recordHistories(packageFile('.'), ['cut', 'cut', 'cut'])
    const confirmed = histories.map((history) => history.filter(({ kind }) => kind !== 'replica-get'))
    expect(await check('cuts', confirmed)).toEqual(KEYS.map(() => 'Ok'))
    for (const history of confirmed)
      expect(history.filter(({ kind }) => kind === 'get').length).toBeGreaterThan(APPENDS_PER_STEP)
    expect(await check('cuts-with-replica-gets', histories)).toContain('Illegal')
  })

  it('a standby is promoted, and the old leader drained -> linearizable', async () => {
    const histories = await recordPlannedMove()
    expect(await check('planned-move', histories)).toEqual(KEYS.map(() => 'Ok'))
    for (const history of histories) {
      const stored = history.filter(({ kind }) => kind === 'stored')
      expect(new Set(stored.map(({ version }) => version.split('@')[1])).size).toBeGreaterThan(1)
    }
  })

  it('brokers that let two writers of one version win -> rejected', async () => {
    const release = mkdtempSync(packageFile('dist-mutant-'))
    onTestFinished(() => removeDirectory(release))
    await buildMutant(mutantOf('K1'), release)
    const verdicts = await check('mutant', await recordHistories(release, ['kill']))
    expect(verdicts[KEYS.indexOf(PAIRED_KEY)]).toBe('Illegal')
    expect(verdicts).not.toContain('Unknown')
  })

  it('a get waits through an append, forty later gets and thousands of failures -> decided', async () => {
    const history: History = [
      { kind: 'stored', expected: '', version: 'a', call: 1, return: 3 },
      { kind: 'get', expected: '', version: '', call: 2, return: 6 },
      ...Array(40).fill({ kind: 'get', expected: '', version: 'a', call: 4, return: 5 }),
      ...Array(5_000).fill({ kind: 'unknown', expected: 'a', version: 'lost', call: 4, return: 5 }),
      { kind: 'final-read', expected: '', version: 'a', call: 7, return: 7 },
    ]
    expect(await check('model', [history])).toEqual(['Ok'])
  })

  // An operation reads `kind expected>version call-return`.
  it.each<[string, string, string, Verdict]>([
    ['one of two writers wins', 'conflict >a 1-3, stored >a 2-4', 'a', 'Ok'],
    ['a get overlaps an append', 'stored >a 1-4, get > 2-3', 'a', 'Ok'],
    ['a get is stale', 'stored >a 1-2, get > 3-4', 'a', 'Illegal'],
    ['a get goes back', 'stored >a 1-6, get >a 2-3, get > 4-5', 'a', 'Illegal'],
    ['a conflict is stale', 'stored >a 1-2, stored a>b 3-4, conflict >a 5-6', 'b', 'Illegal'],
    ['both win', 'stored >a 1-3, stored >b 2-4', 'b', 'Illegal'],
    ['a conflict before its cause', 'conflict >a 1-2, stored >a 3-4', 'a', 'Illegal'],
    ['an acknowledged append is lost', 'stored >a 1-2, stored a>b 3-4', 'a', 'Illegal'],
    ['a refused append is stored', 'stored >a 1-2, conflict >a 3-4', 'b', 'Illegal'],
    ['an unknown outcome has no effect', 'unknown >a 1-2, stored >b 3-4', 'b', 'Ok'],
    ['an unknown outcome has an effect', 'unknown >a 1-2, conflict >a 3-4', 'a', 'Ok'],
    ['it has the effect after its return', 'unknown a>b 1-2, stored >a 3-4', 'b', 'Ok'],
    ['it has the effect before its call', 'conflict >a 1-2, unknown >a 3-4', 'a', 'Illegal'],
    ['it ignores its condition', 'stored >a 1-2, unknown >b 3-4', 'b', 'Illegal'],
    ['it causes a conflict and is lost', 'unknown >a 1-2, conflict >a 3-4', '', 'Illegal'],
  ])('the model: %s (%s, then "%s" is read) -> %s', async (_, script, final, verdict) => {
    const history = [...script.split(', '), `final-read >${final} 9-9`].map((line) => {
      const [, kind, expected, version, call, end] = /^(\S+) (\w*)>(\w*) (\d)-(\d)$/.exec(line)!
      return { kind, expected, version, call: Number(call), return: Number(end) } as RegisterOperation
    })
    expect(await check('model', [history])).toEqual([verdict])
  })
})
