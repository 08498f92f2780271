// A real build of 0.3.0, whose controllers got and lost their votes only through an operator.
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { until } from '../../benchmarks/until.ts'
import { createClient } from '../../src/client/node.ts'
import { removeDirectory } from './command.ts'
import { MixedCluster } from './mixed-cluster.ts'
import { STEP_WAIT } from './numbered-stream.ts'
import { buildRelease, hasCommit } from './released-build.ts'

const RELEASE = 'c7eb70bcaf52121fd8d06af780025f0372b7a24a'
const PRESENT = fileURLToPath(new URL('../..', import.meta.url))
const SETTINGS = ['log.journal.bytes=0']

it.skipIf(!hasCommit(RELEASE))(
  'KEY-16: an upgrade from 0.3.0 -> key.index waits for the last node; a replaced disk gets its vote, and a removed voter does not',
  async () => {
    const old = await buildRelease(RELEASE)
    const cluster = await MixedCluster.create('auto-join', 4)
    onTestFinished(() => cluster.destroy())
    const client = createClient({ bootstrap: cluster.bootstrap, log: null })
    onTestFinished(() => client.close())
    const { quorum } = client.admin
    const restart = async (id: number, release: string, disk: 'kept' | 'replaced'): Promise<void> => {
      await cluster.stop(id)
      if (disk === 'replaced') removeDirectory(join(cluster.directory, `node-${id}`))
      cluster.start(id, release, SETTINGS)
      await cluster.whenReady(id)
    }
    for (const id of cluster.ids) cluster.start(id, old, SETTINGS)
    for (const id of cluster.ids) await cluster.whenReady(id)
    const createIndexed = () => client.admin.createTopic({ name: 'indexed', keyIndex: true })
    const tooOld = {
      code: 'UNSUPPORTED_VERSION',
      message: expect.stringContaining('needs a newer release on every node'),
    }
    await expect(createIndexed()).rejects.toMatchObject(tooOld)
    await quorum.removeVoter({ nodeId: 4 })
    await restart(3, old, 'replaced')

    await restart(3, PRESENT, 'kept')
    await until(
      'health names the commands',
      async () => {
        const { problems } = await client.admin.cluster.health()
        return problems.find(({ advice }) => advice.includes('vltava quorum remove-voter 3')) ?? null
      },
      STEP_WAIT,
    )

    await restart(4, PRESENT, 'replaced')
    await restart(1, PRESENT, 'kept')
    await expect(createIndexed()).rejects.toMatchObject(tooOld)
    await restart(2, PRESENT, 'kept')
    const { nonVoters } = await until(
      'only node 4 has no vote',
      async () => {
        const described = await quorum.describe()
        const [only, ...more] = described.nonVoters ?? []
        const voters = described.members.filter(({ isVoter, isCaughtUp }) => isVoter && isCaughtUp)
        return only?.nodeId === 4 && more.length === 0 && voters.length === 3 ? described : null
      },
      STEP_WAIT,
    )
    expect(nonVoters).toEqual([{ nodeId: 4, state: 'removed' }])
    await createIndexed()
    expect(cluster.endings).toEqual([])
  },
  180_000,
)
