// Broker processes with a MinIO server, which they reach directly or through a proxy that adds latency.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { LocalCluster } from '../../dist/cli/local/local-cluster.js'
import { freePorts } from '../../dist/cli/local/ports.js'
import { createClient } from '../../dist/client/node.js'
import { openNodeStore } from '../../dist/io/object-storage/node/open-store.js'
import type { ObjectInfo, ObjectPage, ObjectStore } from '../../dist/io/object-storage/store/object-store.js'
import { createNodeClock } from '../../dist/io/platform/node/node-clock.js'
import { createNodeRandom } from '../../dist/io/platform/node/node-crypto.js'
import type { Benchmark, BenchmarkOptions } from '../benchmark.js'
import { READY_MS, withCluster } from '../cluster.js'
import type { WaitLimits } from '../until.js'
import { type Minio, SKIP_MINIO, startMinioOn } from './minio-server.js'

export const TOPIC = 'history'
export const MIB = 2 ** 20
const ADDED_LATENCY_MS = 50
const MEMORY_DIRECTORY = '/dev/shm'
const TIMEOUT_MS = 900_000

/** These only shorten the wait until an upload begins. */
export const QUICK_UPLOADS = {
  'remote.log.upload.interval.ms': '0',
  'remote.log.manager.task.interval.ms': '200',
}

export type Client = ReturnType<typeof createClient>

export interface Route {
  readonly latencyMs: number
  readonly endpoint: string
}

export interface Stage extends BenchmarkOptions {
  readonly cluster: LocalCluster
  readonly client: Client
  readonly minio: Minio
  /** The brokers begin with the first. */
  readonly routes: readonly Route[]
  /** Restarts the brokers, unless they use the route already. */
  useRoute(route: Route): Promise<void>
  dataObjects(): Promise<readonly ObjectInfo[]>
}

/** `inMemory` keeps MinIO's files off the brokers' disk, whose fsyncs would wait for them as for no real store. */
export function benchmarkWithMinio(
  { brokers, inMemory = false }: { readonly brokers: number; readonly inMemory?: boolean },
  measure: (stage: Stage) => ReturnType<Benchmark>,
): Benchmark {
  return async (options) => {
    if (SKIP_MINIO) return { skipped: 'minio is not installed; docs/internals/testing.md says how to get it' }
    const parent = inMemory && !options.small && existsSync(MEMORY_DIRECTORY) ? MEMORY_DIRECTORY : undefined
    const minio = await startMinioOn(await freePorts(2), parent)
    const { endpoint } = minio.access
    const proxy = fork(new URL('./latency-proxy.js', import.meta.url), [
      new URL(endpoint).port,
      String(ADDED_LATENCY_MS),
    ])
    const store = openStore(minio, endpoint)
    try {
      const [port] = await once(proxy, 'message', { signal: AbortSignal.timeout(READY_MS) })
      const slow = { latencyMs: ADDED_LATENCY_MS, endpoint: `http://127.0.0.1:${port}` }
      const routes = options.small ? [slow] : [{ latencyMs: 0, endpoint }, slow]
      return await withCluster(brokers, async (cluster) => {
        let current: Route | null = null
        const useRoute = async (route: Route): Promise<void> => {
          if (route === current) return
          current = route
          await cluster.stop(READY_MS)
          const all = {
            ...minio.settings,
            ...QUICK_UPLOADS,
            'remote.storage.s3.endpoint': route.endpoint,
          }
          for (const { id } of cluster.nodes) cluster.start(id, all)
          await cluster.whenReady(READY_MS)
        }
        await useRoute(routes[0]!)
        const client = createClient({ bootstrap: cluster.bootstrap })
        const dataObjects = (): Promise<ObjectInfo[]> => listObjects(store, '.log')
        try {
          return await measure({ ...options, cluster, client, minio, routes, useRoute, dataObjects })
        } finally {
          await client.close()
        }
      })
    } finally {
      store.close()
      proxy.kill()
      await minio.stop()
    }
  }
}

export function openStore({ url, access }: Minio, endpoint: string): ObjectStore {
  return openNodeStore(
    url,
    { ...access, endpoint },
    { clock: createNodeClock(), random: createNodeRandom(), variables: {} },
  )
}

export async function listObjects(store: ObjectStore, suffix: string): Promise<ObjectInfo[]> {
  const objects: ObjectInfo[] = []
  let token: string | null = null
  do {
    const page: ObjectPage = await store.list('', { token })
    objects.push(...page.objects.filter(({ key }) => key.endsWith(suffix)))
    token = page.nextToken
  } while (token !== null)
  return objects
}

export function sumOfSizes(objects: readonly ObjectInfo[]): number {
  return objects.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

/** A directory that a broker deletes meanwhile counts as empty. */
export function filesBelow(directory: string, suffix: string): string[] {
  try {
    return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
      const path = join(directory, entry.name)
      if (entry.isDirectory()) return filesBelow(path, suffix)
      return path.endsWith(suffix) ? [path] : []
    })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

export function directoryBytes(directory: string, suffix = ''): number {
  return filesBelow(directory, suffix).reduce(
    (sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0),
    0,
  )
}

export function localLogBytes(cluster: LocalCluster, nodeId: number): number {
  return directoryBytes(join(cluster.node(nodeId).dataDir, 'topics'), '.log')
}

export const TIERING_WAIT: WaitLimits = { timeoutMs: TIMEOUT_MS, pollMs: 100 }
