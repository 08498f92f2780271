// Controllers that get their votes by themselves, on virtual time. They have no broker role.
import { describe, expect, it } from 'vitest'
import { raftMessageSchema } from '../../src/core/raft/messages.ts'
import { addVoter, removeVoter } from '../../src/formats/protocol/cluster-admin.ts'
import { raftMessage } from '../../src/formats/protocol/peer/quorum.ts'
import { removeTree } from '../../src/io/storage/files/file-system.ts'
import type { NodeId } from '../../src/model/ids.ts'
import { ControllerCluster, runId } from './controller-cluster.ts'
import { TestBroker } from './test-broker.ts'

const FAST = { electionTimeoutMs: 100, quorumHeartbeatIntervalMs: 20 }
/** Longer than a replacement takes. */
const AMPLE_MS = 1_000

async function formed(settings = {}): Promise<ControllerCluster> {
  const cluster = new ControllerCluster([1, 2, 3], { ...FAST, ...settings })
  await cluster.startAll()
  await allVote(cluster)
  return cluster
}

function allVote(cluster: ControllerCluster): Promise<void> {
  return cluster.until('all vote', () => cluster.running.every(({ node }) => node.ownVote.state === 'voter'))
}

async function replaceDisk(cluster: ControllerCluster, nodeId: NodeId): Promise<void> {
  cluster.kill(nodeId)
  cluster.wipe(nodeId)
  await cluster.start(nodeId)
}

async function inactiveControllerOf(cluster: ControllerCluster): Promise<NodeId> {
  return (await cluster.active()).nodeId === 3 ? 2 : 3
}

async function change(cluster: ControllerCluster, api: typeof addVoter, nodeId: NodeId): Promise<void> {
  const connection = await cluster.connect((await cluster.active()).nodeId, null)
  await cluster.answer(
    connection.request(api, { nodeId, directoryId: null, timeoutMs: 500 }, { timeoutMs: 900 }),
  )
}

function changesOf(cluster: ControllerCluster): readonly unknown[] {
  return cluster.log.named('vote-changed').map(({ fields }) => fields['change'])
}

describe('a controller on a new disk', () => {
  it('RAFT-23: all disks are replaced, each as soon as the previous node has its vote -> the metadata survives', async () => {
    const cluster = await formed()
    await (await new TestBroker(cluster, 20).connect()).register()
    for (const nodeId of [3, 2, 1]) {
      await replaceDisk(cluster, nodeId)
      await cluster.until('it votes', () => cluster.get(nodeId).node.ownVote.state === 'voter')
    }
    expect((await cluster.active()).node.image.brokers.has(20)).toBe(true)
  })

  it.each([
    ['the active controller', 1],
    ['the active controller', 2],
    ['the new node', 1],
    ['the new node', 2],
    ['every node', 1],
    ['every node', 2],
  ])('%s loses power as step %i is proposed -> it gets its vote all the same', async (who, step) => {
    const cluster = await formed()
    const victim = await inactiveControllerOf(cluster)
    const active = await cluster.active()
    const { driver } = active.node.voter!
    const propose = driver.propose.bind(driver)
    const losers = who === 'every node' ? [1, 2, 3] : [who === 'the new node' ? victim : active.nodeId]
    let steps = 0
    driver.propose = (data, voterChange) => {
      const result = propose(data, voterChange)
      if (voterChange !== undefined && result.kind === 'accepted' && ++steps === step)
        queueMicrotask(() => {
          for (const nodeId of losers) cluster.cutPower(nodeId)
        })
      return result
    }
    await replaceDisk(cluster, victim)
    await cluster.until('the step is proposed', () => steps >= step)
    await cluster.pass(300)
    for (const nodeId of losers) await cluster.start(nodeId)
    await allVote(cluster)
    expect(cluster.get(victim).node.image.voters).toHaveLength(3)
  })

  it('the former disk comes back instead -> it has no vote by its old log, and gets one anew', async () => {
    const cluster = await formed()
    const victim = await inactiveControllerOf(cluster)
    const former = cluster.disk(victim)
    await replaceDisk(cluster, victim)
    await allVote(cluster)
    cluster.kill(victim)
    cluster.useDisk(victim, former)
    await cluster.start(victim)
    await allVote(cluster)
    const { voters } = (await cluster.active()).node.image
    expect(voters.at(-1)?.directoryId).toBe(cluster.get(victim).directory.directoryId)
    await cluster.pass(AMPLE_MS)
    expect(changesOf(cluster)).toEqual(['replaced', 'joined', 'replaced', 'joined'])
  })

  it('a process on the former disk still campaigns -> its vote is not taken until it has stopped', async () => {
    const cluster = await formed()
    const victim = await inactiveControllerOf(cluster)
    const { nodeId: to } = await cluster.active()
    const { directoryId } = cluster.get(victim).directory
    await replaceDisk(cluster, victim)
    const former = await cluster.connect(to, { nodeId: victim, incarnationId: runId('former') })
    const preVote = {
      type: 'pre-vote',
      from: victim,
      to,
      term: 1,
      campaignTerm: 2,
      lastIndex: 1,
      lastTerm: 1,
    } as const
    for (let passedMs = 0; passedMs < AMPLE_MS; passedMs += 2 * FAST.electionTimeoutMs) {
      former.notify(raftMessage, {
        message: raftMessageSchema.encode(preVote),
        directoryId,
        url: null,
        isNewcomer: false,
      })
      await cluster.pass(2 * FAST.electionTimeoutMs)
    }
    expect(changesOf(cluster)).toEqual([])
    await allVote(cluster)
  })

  it('RAFT-23: only its metadata is lost -> it votes under a new identity, also after a restart', async () => {
    const cluster = await formed()
    const { directoryId } = cluster.get(3).directory
    await cluster.stop(3)
    const disk = cluster.disk(3).afterKill()
    await removeTree(disk, '/data/metadata')
    cluster.useDisk(3, disk)
    await cluster.start(3)
    await allVote(cluster)
    const { voterDirectoryId } = cluster.get(3).node
    expect(voterDirectoryId).not.toBe(directoryId)
    expect(cluster.get(3).directory.directoryId).toBe(directoryId)
    cluster.cutPower(3)
    await cluster.start(3)
    await allVote(cluster)
    expect(cluster.get(3).node.voterDirectoryId).toBe(voterDirectoryId)
  })

  it('RAFT-23: a part of its metadata is lost -> it takes no part, and the rest is kept', async () => {
    const cluster = await formed()
    cluster.kill(3)
    const disk = cluster.disk(3).afterKill()
    await disk.remove('/data/metadata/formation')
    cluster.useDisk(3, disk)
    const { node } = await cluster.start(3)
    await cluster.pass(AMPLE_MS)
    expect([node.voter, node.isVoter, node.ownVote.state]).toEqual([null, false, 'pending'])
    expect(cluster.log.named('not-a-voter').at(-1)?.fields['detail']).toContain('move /data/metadata away')
  })
})

describe('a quorum of one', () => {
  async function grown(settings = {}): Promise<ControllerCluster> {
    const cluster = new ControllerCluster([1, 2, 3], { ...FAST, ...settings })
    await cluster.start(1, { voters: [1] })
    await cluster.active()
    await cluster.start(2)
    await cluster.pass(AMPLE_MS)
    expect(cluster.get(1).node.image.voters).toHaveLength(1)
    await cluster.start(3)
    await allVote(cluster)
    return cluster
  }

  it('RAFT-24: a second and a third controller start -> three voters, which survive the loss of the first', async () => {
    const cluster = await grown()
    for (const nodeId of [2, 3]) await change(cluster, addVoter, nodeId)
    cluster.kill(1)
    expect((await cluster.active()).node.image.voters).toHaveLength(3)
  })

  it('a voter is removed -> it stays so through snapshots, restarts and a new disk, until it is added', async () => {
    const cluster = await grown({ bytesBetweenSnapshots: 1_024 })
    await change(cluster, removeVoter, 3)
    for (let i = 0; i < 20; i++) await (await new TestBroker(cluster, 20 + i).connect()).register()
    expect(cluster.log.named('metadata-snapshot-made')).not.toEqual([])
    for (const nodeId of [1, 2, 3]) cluster.cutPower(nodeId)
    cluster.wipe(3)
    await cluster.startAll()
    await cluster.until('it knows', () => cluster.get(3).node.ownVote.state === 'removed')
    await cluster.pass(AMPLE_MS)
    expect((await cluster.active()).node.image.voters).toHaveLength(2)
    await change(cluster, addVoter, 3)
    await allVote(cluster)
  })
})
