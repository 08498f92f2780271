// Three broker processes in rack `near`, and a standby in rack `far`.
import { join } from 'node:path'
import { LocalCluster } from '../../../src/cli/local/local-cluster.ts'
import { freePorts } from '../../../src/cli/local/ports.ts'
import { createClient } from '../../../src/client/node.ts'
import { packageFile } from '../../../src/server/package-files.ts'
import type { Testbed } from './testbed.ts'

const READY_MS = 180_000
const ORDINARY = [1, 2, 3]
export const STANDBY = 4

export async function startRegions(bed: Testbed) {
  const allPorts = await freePorts(2 * STANDBY)
  const [ports, kafkaPorts] = [allPorts.slice(0, STANDBY), allPorts.slice(STANDBY)]
  const cluster = LocalCluster.create({ dataDir: join(bed.directory, 'vltava'), brokers: STANDBY, ports })
  bed.atEnd(() => cluster.stop(0))
  const start = async (...ids: number[]): Promise<void> => {
    for (const id of ids) {
      const peers = id === STANDBY ? [...ORDINARY, STANDBY] : ORDINARY
      cluster.start(id, {
        'controller.quorum.voters': peers.map((peer) => `${peer}@127.0.0.1:${ports[peer - 1]}`).join(','),
        'broker.rack': id === STANDBY ? 'far' : 'near',
        'kafka.listener.port': String(kafkaPorts[id - 1]),
        'offsets.topic.num.partitions': '3',
        'transaction.state.log.num.partitions': '3',
        'standby.point.interval.ms': '200',
        // Starting JVMs can keep a broker off the CPU for seconds.
        'broker.session.timeout.ms': '9000',
      })
    }
    const isReady = async (id: number) => (await fetch(`http://127.0.0.1:${ports[id - 1]}/readyz`)).ok
    for (const id of ids) await bed.until(`node ${id} is ready`, () => isReady(id))
  }
  const kill = async (...ids: number[]): Promise<void> => {
    for (const id of ids) cluster.signal(id, 'SIGKILL')
    for (const id of ids) await cluster.whenStopped(id, READY_MS)
  }

  await start(...ORDINARY)
  const client = createClient({ bootstrap: cluster.bootstrap })
  bed.atEnd(() => client.close({ timeoutMs: 0 }))
  const { admin } = client
  await admin.standbys.add({ nodeId: STANDBY })
  await start(STANDBY)

  /** Waits for a point that has everything acknowledged so far. */
  const untilPoint = (): Promise<void> => {
    const sinceMs = performance.now()
    return bed.until('the standby has a new point', async () => {
      const passedMs = performance.now() - sinceMs
      return ((await admin.standbys.list())[0]!.pointAgeMs ?? Number.POSITIVE_INFINITY) < passedMs
    })
  }

  return {
    client,
    kafkaBootstrap: kafkaPorts.map((port) => `127.0.0.1:${port}`).join(','),
    standbyMetrics: async () => (await fetch(`http://127.0.0.1:${ports[STANDBY - 1]}/metrics`)).text(),
    start,
    kill,
    untilPoint,
    /** Stops node 3, with the only replica of a partition. So the standby goes on copying, but gets no new point. */
    freezePoint: async (): Promise<void> => {
      await admin.createTopic({ name: 'only-on-3', partitions: 1, replicationFactor: 1 })
      await admin.reassignPartitions([{ topic: 'only-on-3', partition: 0, replicas: [3] }])
      await bed.until('the partition has moved', async () => (await admin.listReassignments()).length === 0)
      await untilPoint()
      await cluster.stop(READY_MS, [cluster.node(3)])
    },
    /** Kills every node, recovers the standby and starts it. */
    failOver: async (): Promise<void> => {
      await kill(...ORDINARY, STANDBY)
      const recover = ['cluster', 'recover', '--data-dir', cluster.node(STANDBY).dataDir, '--yes']
      await bed.run('recover', [process.execPath, packageFile('bin/vltava.cjs'), ...recover])
      await start(STANDBY)
    },
  }
}
