// Runs helm on the chart. It never sees the kubeconfig of this machine.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { devNull } from 'node:os'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { type Outcome, run, succeed } from '../../support/processes.ts'
import { CHECKOUT, tool } from '../../support/tools.ts'
import type { Manifest } from './manifests.ts'

export const CHART: string = join(CHECKOUT, 'deploy/helm/vltava')
export const NAMESPACE = 'streams'

/** Names all three Secrets, which spares helm the generation of keys. */
export const WITH_SECRETS = {
  auth: { admin: { existingSecret: 'my-admin' } },
  tls: { existingSecret: 'my-tls' },
  clusterSecret: { existingSecret: 'my-cluster' },
} as const

const KINDS_BY_GROUP: Readonly<Record<string, readonly string[]>> = {
  v1: ['ConfigMap', 'PersistentVolumeClaim', 'Secret', 'Service'],
  'apps/v1': ['Deployment', 'StatefulSet'],
  'policy/v1': ['PodDisruptionBudget'],
  'monitoring.coreos.com/v1': ['ServiceMonitor'],
}

export interface Release {
  readonly manifests: readonly Manifest[]
  readonly notes: string
}

/** `values` is the text of a values file, or an object. */
export function helm(args: readonly string[], values: object | string): Promise<Outcome> {
  return run([tool('helm'), ...args, '--namespace', NAMESPACE, '--values', '-'], {
    input: typeof values === 'string' ? values : JSON.stringify(values),
    env: { KUBECONFIG: devNull },
  })
}

export async function template(values: object | string, release = 'vltava'): Promise<Manifest[]> {
  return parseManifests(await succeed(helm(['template', release, CHART], values)))
}

/** Renders the release `vltava` as `helm upgrade --install` would, in a namespace that holds these objects. */
export async function renderAgainst(objects: readonly Manifest[], values: object): Promise<Release> {
  const documents = apiDocuments(objects)
  const server = createServer((request, response) => {
    const found = documents.get(request.url!.split('?')[0]!)
    response.writeHead(found === undefined ? 404 : 200, { 'content-type': 'application/json' })
    response.end(JSON.stringify(found ?? { apiVersion: 'v1', kind: 'Status', reason: 'NotFound', code: 404 }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  try {
    const flags = ['--dry-run=server', '--take-ownership', '--disable-openapi-validation', '--output=json']
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const output = await succeed(
      helm(['install', 'vltava', CHART, ...flags, '--kube-apiserver', url], values),
    )
    const { manifest, info } = JSON.parse(output) as { manifest: string; info: { notes: string } }
    return { manifests: parseManifests(manifest), notes: info.notes }
  } finally {
    server.close()
  }
}

/** What an API server would serve for discovery and for the objects, by path. */
function apiDocuments(objects: readonly Manifest[]): Map<string, object> {
  const documents = new Map<string, object>()
  const groups: object[] = []
  for (const [groupVersion, kinds] of Object.entries(KINDS_BY_GROUP)) {
    const path = `/${groupVersion === 'v1' ? 'api' : 'apis'}/${groupVersion}`
    const resources = kinds.map((kind) => ({
      kind,
      name: `${kind.toLowerCase()}s`,
      namespaced: true,
      verbs: ['get'],
    }))
    documents.set(path, { groupVersion, resources })
    if (groupVersion !== 'v1')
      groups.push({ name: groupVersion.split('/')[0], versions: [{ groupVersion, version: 'v1' }] })
    for (const { kind, name } of resources)
      for (const object of objects.filter((candidate) => candidate.kind === kind))
        documents.set(`${path}/namespaces/${NAMESPACE}/${name}/${object.metadata.name}`, object)
  }
  return documents
    .set('/version', { major: '1', minor: '34', gitVersion: 'v1.34.0' })
    .set('/api', { versions: ['v1'] })
    .set('/apis', { groups })
}

/** Kubernetes reads YAML 1.1, in which an unquoted `on` is a boolean. */
function parseManifests(text: string): Manifest[] {
  return parseAllDocuments(text, { version: '1.1' }).flatMap((document) => {
    if (document.errors[0] !== undefined) throw document.errors[0]
    return (document.toJS() as Manifest | null) ?? []
  })
}
