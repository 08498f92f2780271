// A real kube-apiserver with its etcd, in a network namespace of their own. No controller, scheduler or kubelet runs beside them.
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { until } from '../../../../benchmarks/until.ts'
import { type Outcome, PROCESS_WAIT, run, start, succeed } from '../../support/processes.ts'
import { type Requirement, tool } from '../../support/tools.ts'

export const API_SERVER_NEEDS: readonly Requirement[] = [
  'etcd',
  'helm',
  'kube-apiserver',
  'kubectl',
  'namespaces',
]

/** Makes the kind known. Only the Prometheus Operator has its schema, so the API server accepts any fields. */
const SERVICE_MONITOR_DEFINITION = {
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: 'servicemonitors.monitoring.coreos.com' },
  spec: {
    group: 'monitoring.coreos.com',
    scope: 'Namespaced',
    names: { kind: 'ServiceMonitor', plural: 'servicemonitors' },
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
      },
    ],
  },
}

export interface ApiServer {
  /** Runs a client as the cluster's administrator. It never sees the kubeconfig of this machine. */
  run(program: 'helm' | 'kubectl', args: readonly string[], input?: string): Promise<Outcome>
  close(): Promise<void>
}

export async function startApiServer(): Promise<ApiServer> {
  const directory = mkdtempSync(join(tmpdir(), 'vltava-api-server-'))
  const env = writeCredentials(directory)
  const etcd = start(
    [
      ...['unshare', '--net', 'sh', '-ec', 'ip link set lo up; echo isolated; exec "$@"', 'sh'],
      ...[tool('etcd'), '--data-dir=etcd', '--unsafe-no-fsync'],
    ],
    { cwd: directory },
  )
  const processes = [etcd]
  const enter = ['nsenter', `--target=${etcd.pid}`, '--net']
  const api: ApiServer = {
    run: (program, args, input = '') => run([...enter, tool(program), ...args], { env, input }),
    async close() {
      await Promise.all(processes.map((running) => running.kill()))
      rmSync(directory, { recursive: true, force: true })
    },
  }
  try {
    await etcd.waitForOutput('isolated')
    const server = start([...enter, tool('kube-apiserver'), ...API_SERVER_FLAGS], { cwd: directory })
    processes.push(server)
    await server.waitForOutput('Serving securely')
    await until(
      () => `kube-apiserver:\n${server.output()}`,
      async () => (await api.run('kubectl', ['get', '--raw=/readyz'])).code === 0,
      PROCESS_WAIT,
    )
    await succeed(api.run('kubectl', ['create', '-f', '-'], JSON.stringify(SERVICE_MONITOR_DEFINITION)))
    await succeed(api.run('kubectl', ['wait', '--for=condition=Established', 'crd', '--all', '--timeout=2m']))
    return api
  } catch (error) {
    await api.close()
    throw error
  }
}

const API_SERVER_FLAGS = [
  '--etcd-servers=http://127.0.0.1:2379',
  '--bind-address=127.0.0.1',
  '--advertise-address=127.0.0.1',
  // The endpoints of the Service `kubernetes` may not be a loopback address.
  '--endpoint-reconciler-type=none',
  // Otherwise a deletion with --cascade waits for the controller manager.
  '--enable-garbage-collector=false',
  '--service-cluster-ip-range=10.96.0.0/16',
  '--cert-dir=.',
  '--token-auth-file=tokens.csv',
  '--authorization-mode=RBAC',
  '--service-account-issuer=https://127.0.0.1',
  '--service-account-key-file=accounts.key',
  '--service-account-signing-key-file=accounts.key',
]

/** Returns the variables with which helm and kubectl find the server, and keep their caches in the directory. */
function writeCredentials(directory: string): Record<string, string> {
  const token = randomBytes(16).toString('hex')
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const cluster = { server: 'https://127.0.0.1:6443', 'certificate-authority': 'apiserver.crt' }
  const kubeconfig = {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'test', cluster }],
    users: [{ name: 'test', user: { token } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
    'current-context': 'test',
  }
  writeFileSync(join(directory, 'tokens.csv'), `${token},test,test,system:masters\n`)
  writeFileSync(join(directory, 'accounts.key'), privateKey.export({ type: 'sec1', format: 'pem' }))
  writeFileSync(join(directory, 'kubeconfig'), JSON.stringify(kubeconfig), { mode: 0o600 })
  return { KUBECONFIG: join(directory, 'kubeconfig'), KUBECACHEDIR: directory, HELM_CACHE_HOME: directory }
}
