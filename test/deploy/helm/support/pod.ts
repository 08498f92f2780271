// A stand-in for the kubelet: runs one pod of a rendered template as a container of Docker or Podman, and its probes.

import { until } from '../../../../benchmarks/until.ts'
import type { Engine } from '../../support/engine.ts'
import type { Container } from '../../support/engine-container.ts'
import type { Host } from '../../support/network.ts'
import { type Outcome, PROCESS_WAIT, succeed } from '../../support/processes.ts'
import type { Manifest, PodTemplate, Probe } from './manifests.ts'
import { type PodIdentity, podEnvironment } from './pod-environment.ts'
import { projectVolume } from './volumes.ts'

/** The kubelet verifies no certificate. */
const HTTP_GET = `const url = new URL(process.argv[1])
require(url.protocol.slice(0, -1)).get(url, { rejectUnauthorized: false }, ({ statusCode }) => process.exit(statusCode < 400 ? 0 : 1))`

export interface PodOptions extends PodIdentity {
  readonly engine: Engine
  readonly host: Host
  readonly template: PodTemplate
  /** The directories of the pod's volume claims, by the name of the volume. */
  readonly claims: ReadonlyMap<string, string>
  /** Holds the Secrets and ConfigMaps. */
  readonly objects: readonly Manifest[]
}

export interface Pod extends PodIdentity {
  readonly template: PodTemplate
  readonly host: Host
  readonly container: Container
  probe(name: 'startupProbe' | 'livenessProbe' | 'readinessProbe'): Promise<Outcome>
  /** Repeats the startup probe, then the readiness probe, until each has passed. */
  waitUntilReady(): Promise<void>
  updateVolumes(objects: readonly Manifest[]): void
  /** Stops the container. Its address then goes silent, as that of a deleted pod does. */
  delete(signal?: NodeJS.Signals): Promise<Outcome>
}

export function containerPort(template: PodTemplate, name: string): number {
  return template.spec.containers[0].ports.find((port) => port.name === name)!.containerPort
}

function toBytes(quantity: string): number {
  const [, count, unit] = /^(\d+)(Mi|Gi)$/.exec(quantity) ?? []
  if (count === undefined) throw new Error(`The tests do not know the unit of ${quantity}.`)
  return Number(count) * 2 ** (unit === 'Gi' ? 30 : 20)
}

export function startPod(options: PodOptions): Pod {
  const { name, labels, engine, host, template, claims } = options
  const { network } = engine
  const { volumes, securityContext } = template.spec
  const [spec] = template.spec.containers
  const directories = new Map([
    ...claims,
    ...volumes.map((volume) => [volume.name, network.makeDirectory()] as const),
  ])
  const updateVolumes: Pod['updateVolumes'] = (objects) => {
    for (const volume of volumes)
      projectVolume(directories.get(volume.name)!, volume, objects, securityContext.fsGroup)
  }
  updateVolumes(options.objects)
  const container = engine.run({
    host,
    args: spec.args,
    env: podEnvironment(spec, options, options.objects),
    user: `${securityContext.runAsUser}:${securityContext.runAsGroup}`,
    groups: [securityContext.fsGroup],
    memoryBytes: toBytes(spec.resources.limits.memory),
    mounts: spec.volumeMounts.map((mount) => ({
      source: directories.get(mount.name)!,
      target: mount.mountPath,
      readOnly: mount.readOnly === true,
    })),
  })
  let hasExited = false
  const exited = container.exited.finally(() => (hasExited = true))

  function runProbe({ exec, httpGet }: Probe): Promise<Outcome> {
    if (httpGet === undefined) return container.exec(exec!.command)
    const url = `${httpGet.scheme ?? 'HTTP'}://${host.address}:${containerPort(template, httpGet.port)}${httpGet.path}`
    return network.gateway.run([process.execPath, '-e', HTTP_GET, url])
  }

  return {
    name,
    labels,
    template,
    host,
    container,
    updateVolumes,
    probe: (probe) => runProbe(spec[probe]),
    async waitUntilReady() {
      await until(
        () => `the startup probe of ${name}:\n${container.logs()}`,
        async () => hasExited || (await runProbe(spec.startupProbe)).code === 0,
        PROCESS_WAIT,
      )
      const { exec } = spec.readinessProbe
      if (exec !== undefined) return container.waitUntilHealthy(exec.command)
      await until(
        () => `the readiness probe of ${name}:\n${container.logs()}`,
        async () => (await runProbe(spec.readinessProbe)).code === 0,
        PROCESS_WAIT,
      )
    },
    async delete(signal) {
      await container.stop(signal)
      await succeed(host.run(['ip', 'link', 'set', 'eth0', 'down']))
      return exited
    },
  }
}
