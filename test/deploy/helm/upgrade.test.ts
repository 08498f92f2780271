// What the chart does with the objects that it finds in Kubernetes, against a stand-in for the API server.
import { X509Certificate } from 'node:crypto'
import { beforeAll, expect, it } from 'vitest'
import { describeWith } from '../support/tools.ts'
import { renderAgainst } from './support/helm.ts'
import { all, type Manifest, one, secret, secretText } from './support/manifests.ts'

describeWith(['helm'], 'the Helm chart: upgrades', () => {
  let installed: readonly Manifest[]
  let running: readonly Manifest[]

  const without = (name: string) => running.filter(({ metadata }) => metadata.name !== name)
  const copyOf = (name: string, copy: string) => ({
    ...one(installed, 'Secret', name),
    metadata: { name: copy },
  })

  beforeAll(async () => {
    installed = (await renderAgainst([], { replicas: 5 })).manifests
    running = [
      ...installed.map((object) =>
        object.kind === 'StatefulSet' ? { ...object, status: { readyReplicas: 5 } } : object,
      ),
      copyOf('vltava-cluster-secret', 'same-secret'),
      copyOf('vltava-tls', 'same-ca'),
      secret('other', { secret: 'another secret', 'tls.crt': 'a', 'tls.key': 'b', 'ca.crt': 'c' }),
    ]
  })

  it('the same values, also after an uninstall -> the same Secrets', async () => {
    expect((await renderAgainst(running, { replicas: 5 })).manifests).toEqual(installed)
    expect((await renderAgainst(all(installed, 'Secret'), { replicas: 5 })).manifests).toEqual(installed)
  })

  it('a new external name -> a new certificate from the same CA', async () => {
    const external = { enabled: true, type: 'NodePort', host: '192.0.2.7' }
    const { manifests } = await renderAgainst(running, { replicas: 5, external })
    const ca = new X509Certificate(secretText(installed, { name: 'vltava-tls', key: 'ca.crt' }))
    const certificate = new X509Certificate(secretText(manifests, { name: 'vltava-tls', key: 'tls.crt' }))
    expect(certificate.checkIP('192.0.2.7')).toBeDefined()
    expect(certificate.verify(ca.publicKey)).toBe(true)
  })

  it.each<[object, RegExp]>([
    [{ controllers: 5 }, /controllers: .*Set controllers to 3/],
    [{ replicas: 3 }, /replicas: going from 5 to 3 .*vltava broker drain 3.*drainedBrokers to \[3,4\]/],
    [{ replicas: 3, drainedBrokers: [3] }, /vltava broker drain 4/],
    [{ persistence: { size: '50Gi' } }, /persistence: .*--cascade=orphan/],
    [{ clusterDomain: 'k8s.test' }, /clusterDomain: .*--cascade=foreground/],
    [{ tls: { enabled: false } }, /tls.enabled: .*--cascade=foreground/],
    [{ tls: { existingSecret: 'other' } }, /tls.existingSecret: .*the same ca.crt/],
    [
      { tls: { existingSecret: 'same-secret' } },
      /tls: the Secret same-secret has no value for the key tls.crt/,
    ],
    [{ clusterSecret: { existingSecret: 'other' } }, /clusterSecret: the Secret other does not hold/],
    [{ clusterSecret: { existingSecret: 'absent' } }, /clusterSecret: the Secret absent does not hold/],
    [{ auth: { admin: { existingSecret: 'other' } } }, /auth.admin: .*no value for the key password/],
  ])('%j in a running cluster -> refused with %s', async (values, message) => {
    await expect(renderAgainst(running, { replicas: 5, ...values })).rejects.toThrow(message)
  })

  it.each([
    ['vltava-cluster-secret', /clusterSecret: .*does not hold the secret of the running brokers/],
    ['vltava-ca', /does not hold the CA of the running brokers/],
  ])('the Secret %s was deleted -> not silently replaced', async (name, message) => {
    await expect(renderAgainst(without(name), { replicas: 5 })).rejects.toThrow(message)
  })

  it('other controllers for the volume claims of an earlier release -> refused', async () => {
    const [claim] = one(installed, 'StatefulSet').spec.volumeClaimTemplates
    const kept = { ...claim, metadata: { ...claim.metadata, name: 'data-vltava-0' } }
    await expect(renderAgainst([kept], { controllers: 1 })).rejects.toThrow('Set controllers to 3')
  })

  it('drained brokers, and copies of the generated Secrets -> accepted', async () => {
    const { manifests } = await renderAgainst(running, {
      replicas: 3,
      drainedBrokers: [4, 3],
      clusterSecret: { existingSecret: 'same-secret' },
      tls: { existingSecret: 'same-ca' },
    })
    expect(one(manifests, 'StatefulSet').spec.replicas).toBe(3)
  })

  it('no pod is ready -> a wrong installation can be corrected', async () => {
    const values = { clusterDomain: 'k8s.test', clusterSecret: { existingSecret: 'other' } }
    expect((await renderAgainst(installed, values)).notes).toContain('vltava.streams.svc.k8s.test:9092')
  })
})
