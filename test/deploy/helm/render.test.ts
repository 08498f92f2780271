// helm lint and helm template, over good and bad values.

import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { parse } from 'yaml'
import { NODE_SETTINGS } from '../../../src/core/metadata/settings/node-settings.ts'
import { readConfig } from '../../../src/server/config.ts'
import { readDocument } from '../../docs/documents.ts'
import { samplesOfDocument } from '../../docs/samples/sample.ts'
import { succeed } from '../support/processes.ts'
import { describeWith } from '../support/tools.ts'
import { CHART, helm, template, WITH_SECRETS } from './support/helm.ts'
import { all, type Manifest, one, secretText, selects } from './support/manifests.ts'
import { podEnvironment, podIdentity } from './support/pod-environment.ts'

const OPEN = { auth: { enabled: false }, tls: { enabled: false } }
const LOAD_BALANCER = { enabled: true, domain: 'kafka.example.com' }
const NODE_PORT = { enabled: true, type: 'NodePort', host: '192.0.2.7' }
const MONITOR = { enabled: true, credentialsSecret: 'metrics' }
const STORE = { url: 's3://bucket/prod', credentialsSecret: 'my-keys' }
const GATEWAY = {
  enabled: true,
  streams: ['chats'],
  credentialsSecret: 'my-gateway',
  tls: { existingSecret: 'my-https' },
}

const podTemplate = (manifests: readonly Manifest[]) => one(manifests, 'StatefulSet').spec.template

/** Reads the settings of a pod with the broker's own reader, which throws on a conflict. */
function brokerConfig(manifests: readonly Manifest[], ordinal: number) {
  const pod = podIdentity(one(manifests, 'StatefulSet').metadata.name, podTemplate(manifests), ordinal)
  const values = JSON.parse(one(manifests, 'ConfigMap').data['vltava.json']!) as Record<string, string>
  const environment = podEnvironment(podTemplate(manifests).spec.containers[0], pod)
  // This process has another host name than the pod.
  const flags = { 'node.id.from.hostname': 'false', 'node.id': ordinal }
  return readConfig({ flags, environment, file: { path: 'vltava.json', values } })
}

describeWith(['helm'], 'the Helm chart: valid values', () => {
  it.each([
    [{}, 'new-cluster'],
    [{ finalizedVersion: '0.7.0' }, '0.7.0'],
  ])('%j -> auto.finalize is %s', async (values, expected) => {
    expect(brokerConfig(await template(values), 0).texts['auto.finalize']).toBe(expected)
  })

  it.each([
    ['the defaults', {}],
    [
      'every option',
      {
        ...WITH_SECRETS,
        external: LOAD_BALANCER,
        serviceMonitor: MONITOR,
        objectStore: STORE,
        gateway: GATEWAY,
      },
    ],
  ])('%s -> helm lint --strict passes', async (_, values) => {
    expect(await succeed(helm(['lint', '--strict', CHART], values))).toContain('0 chart(s) failed')
  })

  it('an object store and a schedule -> the broker gets the settings, and the Secrets at their paths', async () => {
    const objectStore = { ...STORE, endpoint: 'https://minio.example.com', region: 'eu-1', caSecret: 'my-ca' }
    const { max } = NODE_SETTINGS['backup.retention.count']
    const manifests = await template({
      ...WITH_SECRETS,
      objectStore,
      backup: { interval: '1h30m', retentionCount: max },
    })
    const { texts, integers } = brokerConfig(manifests, 0)
    expect({ ...texts, ...integers }).toMatchObject({
      'remote.storage.url': STORE.url,
      'remote.storage.s3.endpoint': objectStore.endpoint,
      'remote.storage.s3.region': 'eu-1',
      'backup.interval.ms': 5_400_000,
      'backup.retention.count': max,
    })
    const { volumes, containers } = podTemplate(manifests).spec
    const mountedFile = (secretName: string): string => {
      const { name, secret } = volumes.find((volume) => volume.secret?.secretName === secretName)!
      return `${containers[0].volumeMounts.find((mount) => mount.name === name)!.mountPath}/${secret!.items[0]!.path}`
    }
    expect(texts['remote.storage.s3.credentials.file']).toBe(mountedFile('my-keys'))
    expect(texts['remote.storage.s3.ca.location']).toBe(mountedFile('my-ca'))
  })

  it('an IAM role -> the pods use the service account and the credential chain', async () => {
    const objectStore = { url: STORE.url, awsCredentialChain: true }
    const manifests = await template({ ...WITH_SECRETS, objectStore, serviceAccountName: 'brokers' })
    expect(podTemplate(manifests).spec).toMatchObject({ serviceAccountName: 'brokers' })
    expect(brokerConfig(manifests, 0).texts['remote.storage.s3.credentials.provider']).toBe('aws-chain')
  })

  it('reused values of a chart without an object store or a gateway -> the same pods as with the defaults', async () => {
    const reused = await template({
      ...WITH_SECRETS,
      objectStore: null,
      backup: null,
      gateway: null,
      serviceAccountName: null,
    })
    expect(podTemplate(reused)).toEqual(podTemplate(await template(WITH_SECRETS)))
  })

  it('the defaults -> a secured cluster of restricted pods and no gateway, with the resources of the sizing page', async () => {
    const manifests = await template({})
    expect(brokerConfig(manifests, 0).texts).toMatchObject({ login: 'required', authorizer: 'on' })
    expect(manifests.filter(({ metadata }) => metadata.name.includes('gateway'))).toEqual([])
    const sizing = readDocument('docs/operations/sizing.md')
    const cpu = Number(/\[CPU\].*\| (\d+) cores \|/.exec(sizing)![1])
    const memory = `${/\[Memory limit\].*\| (\d+) GiB \|/.exec(sizing)![1]}Gi`
    expect(podTemplate(manifests).spec).toMatchObject({
      automountServiceAccountToken: false,
      enableServiceLinks: false,
      securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
      affinity: {
        podAntiAffinity: {
          requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'kubernetes.io/hostname' }],
        },
      },
      containers: [
        {
          resources: { requests: { cpu, memory }, limits: { memory } },
          securityContext: {
            readOnlyRootFilesystem: true,
            allowPrivilegeEscalation: false,
            capabilities: { drop: ['ALL'] },
          },
        },
      ],
    })
    expect(manifests.find(({ kind }) => kind === 'PodDisruptionBudget')!['spec']).toEqual({
      maxUnavailable: 1,
      selector: { matchLabels: podTemplate(manifests).metadata.labels },
    })
    expect(
      all(manifests, 'Secret').map(({ metadata }) => metadata.annotations?.['helm.sh/resource-policy']),
    ).toEqual(Array(4).fill('keep'))
    const certificate = new X509Certificate(secretText(manifests, { name: 'vltava-tls', key: 'tls.crt' }))
    for (const host of [
      'vltava',
      'vltava.streams.svc',
      'vltava-17.vltava-headless.streams.svc.cluster.local',
    ])
      expect(certificate.checkHost(host), host).toBeDefined()
  })

  it('existing Secrets -> none is generated', async () => {
    expect(all(await template(WITH_SECRETS), 'Secret')).toEqual([])
  })

  it.each([
    [
      'one broker',
      { replicas: 1, controllers: 1 },
      0,
      { roles: { controller: true }, peers: [{ nodeId: 0 }] },
    ],
    ['more brokers than controllers', { replicas: 5 }, 3, { roles: { broker: true, controller: false } }],
    ['five controllers', { replicas: 5, controllers: 5 }, 4, { roles: { broker: true, controller: true } }],
    [
      'no security',
      { ...OPEN, serviceMonitor: { enabled: true } },
      0,
      { texts: { login: 'off', authorizer: 'off', 'ssl.certificate.location': null } },
    ],
    [
      'authentication without TLS',
      { tls: { enabled: false } },
      0,
      { texts: { login: 'required', 'allow.plaintext.listeners': 'true' } },
    ],
    [
      'super users that look like references',
      { auth: { admin: { user: 'on' }, superUsers: ['User:$(POD_NAME)', 'User:CN=a $$ "b",O=c'] } },
      0,
      { texts: { 'super.users': 'User:on;User:$(POD_NAME);User:CN=a $$ "b",O=c' } },
    ],
    [
      'settings: dotted, nested, with units and large',
      {
        config: {
          log: { level: 'debug', 'tail.cache.bytes': 33_554_432 },
          'replica.lag.time.max.ms': '1m30s',
          'console.enable': false,
          'broker.rack': null,
        },
      },
      0,
      {
        integers: { 'log.tail.cache.bytes': 33_554_432, 'replica.lag.time.max.ms': 90_000 },
        texts: {
          'log.level': 'debug',
          'console.enable': 'false',
          'broker.rack': null,
          'broker.host': expect.stringMatching(/^node-of-/),
        },
      },
    ],
    [
      'load balancers and another cluster domain',
      { external: LOAD_BALANCER, clusterDomain: 'k8s.test', fullnameOverride: 'log-7' },
      2,
      {
        texts: {
          'kafka.advertised.listeners':
            'INTERNAL://log-7-2.log-7-headless.streams.svc.k8s.test:9092,EXTERNAL://log-7-2.kafka.example.com:9092',
        },
      },
    ],
    [
      'node ports',
      { external: NODE_PORT, replicas: 10 },
      9,
      { texts: { 'kafka.advertised.listeners': expect.stringContaining('EXTERNAL://192.0.2.7:31909') } },
    ],
  ])('%s -> the broker accepts its settings', async (_, values, ordinal, expected) => {
    const config = brokerConfig(await template({ ...WITH_SECRETS, ...values }), ordinal)
    expect(config).toMatchObject(expected)
    expect(config.unknownNames).toBeUndefined()
  })

  it('the values in the manual -> render', async () => {
    const samples = ['operations/deployment', 'operations/kubernetes', 'reference/helm-chart']
      .map((name) => `docs/${name}.md`)
      .flatMap((path) => samplesOfDocument(path, readDocument(path)))
      .filter(({ text }) => text.startsWith('# values.yaml'))
    expect(samples.length).toBeGreaterThan(3)
    for (const { text } of samples) expect(brokerConfig(await template(text), 0).roles.broker).toBe(true)
  })

  it('scaling -> the same pod template; a setting -> another one', async () => {
    const values = { ...WITH_SECRETS, external: NODE_PORT }
    const before = podTemplate(await template(values))
    expect(podTemplate(await template({ ...values, replicas: 7 }))).toEqual(before)
    expect(podTemplate(await template({ ...values, drainedBrokers: [3] }))).toEqual(before)
    expect(podTemplate(await template({ ...values, config: { 'log.level': 'debug' } }))).not.toEqual(before)
  })

  it('values for the scheduler and the pod -> in the pod template, beside the labels of the chart', async () => {
    const passed = {
      imagePullSecrets: [{ name: 'registry' }],
      nodeSelector: { disk: 'ssd' },
      priorityClassName: 'high',
      tolerations: [{ key: 'dedicated', operator: 'Exists' }],
    }
    const manifests = await template({
      ...WITH_SECRETS,
      ...passed,
      image: { repository: 'registry.example.com:5000/team/vltava', tag: '1.10' },
      podAntiAffinity: 'preferred',
      podLabels: { team: 'no', 'app.kubernetes.io/name': 'other' },
      topologySpreadConstraints: [{ topologyKey: 'rack', maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule' }],
    })
    expect(podTemplate(manifests)).toMatchObject({
      metadata: { labels: { team: 'no', 'app.kubernetes.io/name': 'vltava' } },
      spec: {
        ...passed,
        containers: [{ image: 'registry.example.com:5000/team/vltava:1.10' }],
        affinity: { podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100 }] } },
        topologySpreadConstraints: [
          { topologyKey: 'rack', labelSelector: { matchLabels: { 'app.kubernetes.io/instance': 'vltava' } } },
        ],
      },
    })
  })

  it('a ServiceMonitor -> selects one Service, under a job name that the shipped alerts select', async () => {
    const values = { ...WITH_SECRETS, external: LOAD_BALANCER, serviceMonitor: MONITOR }
    const manifests = await template(values, 'orders')
    const { selector, endpoints } = one(manifests, 'ServiceMonitor').spec
    const services = all(manifests, 'Service').filter(({ metadata }) =>
      selects(selector.matchLabels, metadata.labels),
    )
    expect(services.map(({ metadata }) => metadata.name)).toEqual(['orders-vltava-headless'])
    const jobs = /job=~"(.+?)"/.exec(readDocument('docs/monitoring/alerts.yml'))![1]
    const job = endpoints[0].relabelings.find(({ targetLabel }) => targetLabel === 'job')
    expect(job?.replacement).toMatch(new RegExp(`^${jobs}$`))
  })

  it('a gateway -> the same brokers; restricted pods without their secrets, outside their selectors, in their Prometheus job', async () => {
    const values = { ...WITH_SECRETS, serviceMonitor: MONITOR }
    const manifests = await template({ ...values, gateway: GATEWAY })
    const brokers = podTemplate(manifests)
    expect(brokers).toEqual(podTemplate(await template(values)))
    const { metadata, spec } = one(manifests, 'Deployment').spec.template
    expect(spec).toMatchObject({
      automountServiceAccountToken: false,
      securityContext: brokers.spec.securityContext,
      containers: [{ securityContext: { readOnlyRootFilesystem: true } }],
    })
    expect(
      spec.volumes.flatMap(({ secret }) => secret!.items.map(({ key }) => `${secret!.secretName}/${key}`)),
    ).toEqual(['my-https/tls.crt', 'my-https/tls.key', 'my-tls/ca.crt', 'my-gateway/password'])
    expect(selects(brokers.metadata.labels, metadata.labels)).toBe(false)
    const { selector, endpoints } = one(manifests, 'ServiceMonitor', 'vltava-gateway').spec
    const scraped = all(manifests, 'Service').filter((service) =>
      selects(selector.matchLabels, service.metadata.labels),
    )
    expect(scraped.map((service) => service.spec.selector)).toEqual([metadata.labels])
    expect(endpoints[0].relabelings).toEqual(
      one(manifests, 'ServiceMonitor', 'vltava').spec.endpoints[0].relabelings,
    )
  })

  it('a gateway without TLS, on IPv6 -> each value is an option of its command', async () => {
    const gateway = {
      enabled: true,
      tls: { enabled: false },
      topics: ['orders'],
      streams: ['chats'],
      allowedOrigins: ['https://shop.example.com'],
      extraArgs: ['--long-poll=30s'],
    }
    const manifests = await template({ ...OPEN, listenerHost: '::', gateway })
    expect(one(manifests, 'Deployment').spec.template.spec.containers[0]).toMatchObject({
      args: [
        'gateway',
        '--listen=[::]:7180',
        '--allow-plaintext',
        '--allow-origin=https://shop.example.com',
        '--streams=chats',
        '--topic=orders',
        '--long-poll=30s',
      ],
      readinessProbe: { httpGet: { path: '/readyz', scheme: 'HTTP' } },
    })
  })

  it('values.yaml -> the manual describes every key', () => {
    const page = readDocument('docs/reference/helm-chart.md')
    const keys = Object.keys(parse(readFileSync(`${CHART}/values.yaml`, 'utf8')) as object)
    expect(keys.filter((key) => !page.includes(`\`${key}`))).toEqual([])
  })
})

describeWith(['helm'], 'the Helm chart: invalid values', () => {
  it.each<[object | string, RegExp]>([
    ['replicas: 3\nauth:\n\tenabled: true\n', /line 3/],
    [{ replica: 5 }, /'replica' not allowed/],
    [{ auth: { admin: { password: 'x' } } }, /\/auth\/admin.*'password' not allowed/],
    [{ replicas: 'three' }, /\/replicas.*want integer/],
    [{ auth: { enabled: 'false' } }, /\/auth\/enabled.*want boolean/],
    [{ auth: { enabled: null } }, /\/auth.*enabled/],
    [{ controllers: 2 }, /\/controllers.*one of 1, 3, 5, 7, 9/],
    ['image: { tag: 1.10 }', /\/image\/tag.*want string/],
    [{ image: { repository: 'vltava:1' } }, /\/image\/repository/],
    [{ persistence: { size: '20GB' } }, /\/persistence\/size/],
    [{ external: { firstNodePorts: { kafka: 31092 } } }, /\/external\/firstNodePorts\/kafka.*multipleOf/],
    [{ replicas: 2 }, /replicas: 2 is fewer than the 3 controllers.*Set replicas to 3/],
    [{ replicas: 4, drainedBrokers: [3] }, /drainedBrokers: broker 3 .*Remove it/],
    [{ fullnameOverride: '1.vltava' }, /fullnameOverride: "1.vltava" cannot name a Service/],
    [{ resources: { limits: { memory: '128Mi' } } }, /resources.limits.memory: must be at least/],
    [
      { resources: { limits: { memory: '0.5Gi' } } },
      /resources.requests.memory: 1Gi is above the limit of 0.5Gi/,
    ],
    [{ resources: { limits: null } }, /resources.limits.memory: must be at least/],
    [{ tls: { enabled: false, clientAuth: 'required' } }, /tls.enabled: is false/],
    [{ external: { enabled: true } }, /external.domain: is needed/],
    [{ external: { ...NODE_PORT, host: '' } }, /external.host: is needed/],
    [{ external: NODE_PORT, replicas: 11 }, /external.type: NodePort supports at most 10/],
    [{ external: { ...NODE_PORT, firstNodePorts: { kafka: 31710 } } }, /firstNodePorts: .*the same port/],
    [
      { external: { ...NODE_PORT, loadBalancerSourceRanges: ['10.0.0.0/8'] } },
      /SourceRanges: cannot restrict/,
    ],
    [{ serviceMonitor: { enabled: true } }, /serviceMonitor.credentialsSecret: is needed/],
    [{ serviceMonitor: MONITOR, tls: { enabled: false } }, /cannot authenticate without TLS/],
    [{ serviceMonitor: MONITOR, tls: { clientAuth: 'required' } }, /clientCertificateSecret: is needed/],
    [{ serviceMonitor: { enabled: true, clientCertificateSecret: 'a' } }, /Set tls.clientAuth to requested/],
    [
      { config: { 'replica.lag.ms': 1 } },
      /config.replica.lag.ms: is not a .*Similar names: replica.lag.time.max.ms\./,
    ],
    [{ config: { 'log.level': 'loud' } }, /config.log.level: must be debug, info, .*got "loud"/],
    [{ config: { 'log.level': ['debug'] } }, /config.log.level: must be debug/],
    [{ config: { 'num.partitions': 0 } }, /config.num.partitions: must be an integer, 1 to 10000, got 0/],
    [{ config: { 'log.tail.cache.bytes': '64Mi' } }, /config.log.tail.cache.bytes: must be .*64MiB/],
    [{ config: { 'log.level': 'warn', log: { level: 'info' } } }, /config.log.level: is set twice/],
    [{ objectStore: { ...STORE, url: 'file:///backups' } }, /objectStore.url: .*share no directory/],
    [{ objectStore: { ...STORE, endpoint: 'minio:9000' } }, /objectStore.endpoint: must be an http/],
    [{ objectStore: { url: STORE.url } }, /objectStore.credentialsSecret: is needed/],
    [{ objectStore: { ...STORE, awsCredentialChain: true } }, /Remove one of the two/],
    [{ backup: { interval: '1h' } }, /backup.interval: .*Set objectStore.url/],
    [{ objectStore: STORE, backup: { interval: 'daily' } }, /\/backup\/interval/],
    [{ config: { 'remote.storage.url': STORE.url } }, /the chart decides .*use the value objectStore/],
    [{ gateway: { ...GATEWAY, credentialsSecret: '' } }, /gateway.credentialsSecret: is needed/],
    [
      { gateway: GATEWAY, tls: { clientAuth: 'required' } },
      /gateway.enabled: .*Set tls.clientAuth to requested/,
    ],
    [{ gateway: { enabled: true }, ...WITH_SECRETS }, /gateway.tls.existingSecret: is needed/],
    [{ gateway: { ...GATEWAY, tls: { ...GATEWAY.tls, enabled: false } } }, /gateway.tls.enabled: is false/],
    [{ gateway: { ...GATEWAY, topics: ['chats'] } }, /gateway.streams: chats is in gateway.topics too/],
    [{ gateway: { allowedOrigins: ['*'] } }, /\/gateway\/allowedOrigins/],
    [{ config: { login: 'off' } }, /config.login: the chart decides .*use the value auth/],
    [{ extraEnv: [{ name: 'VLTAVA_NODE_ID', value: '1' }] }, /extraEnv: the chart decides VLTAVA_NODE_ID/],
  ])('%j -> refused with %s', async (values, message) => {
    const { code, stdout, stderr } = await helm(['template', 'vltava', CHART], values)
    expect(stderr).toMatch(message)
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' })
  })
})
