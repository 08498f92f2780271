import { freePorts } from '../../../dist/cli/local/free-ports.js'
import { chooseKafkaPorts } from '../../../dist/cli/local/kafka-ports.js'
import { LocalCluster } from '../../../dist/cli/local/local-cluster.js'
import { READY_MS } from '../processes.js'
import type { ServerOptions, Servers } from './servers.js'

export async function startVltava({ processes, execPath }: ServerOptions): Promise<Servers> {
  const ports = await freePorts(3)
  const cluster = LocalCluster.create({ dataDir: processes.directory, brokers: 3, ports })
  await chooseKafkaPorts(cluster, 0)
  for (const { id } of cluster.nodes) {
    cluster.start(id, { 'group.initial.rebalance.delay.ms': '0' }, execPath)
    processes.atEnd(() => cluster.signal(id, 'SIGKILL'))
  }
  await cluster.whenReady(READY_MS)
  return {
    ports,
    kafkaPorts: cluster.nodes.map((node) => node.kafkaPort!),
    pids: cluster.nodes.map((node) => node.process!.pid),
  }
}
