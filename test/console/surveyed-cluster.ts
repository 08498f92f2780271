import { onTestFinished } from 'vitest'
import { startCluster } from '../../src/testing/cluster/test-cluster.ts'

export async function start(brokers: number, settings: Record<string, string> = {}) {
  const cluster = await startCluster({
    brokers,
    settings: { 'broker.session.timeout.ms': 60_000, ...settings },
  })
  onTestFinished(() => cluster.stop())
  const client = cluster.client()
  return { cluster, client, admin: client.admin, surveys: client.admin.surveys }
}
