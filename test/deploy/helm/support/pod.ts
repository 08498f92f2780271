// A stand-in for the kubelet: runs one pod of a rendered template as a real process, and its probes.
import { type Container, startContainer } from '../../support/container.ts'
import type { Image } from '../../support/image.ts'
import type { Host, Network } from '../../support/network.ts'
import { type Outcome, succeed, until } from '../../support/processes.ts'
import type { Manifest, PodTemplate, Probe } from './manifests.ts'
import { type PodIdentity, podEnvironment } from './pod-environment.ts'
import { projectVolume } from './volumes.ts'

/** The kubelet verifies no certificate. */
const HTTP_GET = `const url = new URL(process.argv[1])
require(url.protocol.slice(0, -1)).get(url, { rejectUnauthorized: false }, ({ statusCode }) => process.exit(statusCode < 400 ? 0 : 1))`

export interface PodOptions extends PodIdentity {
  readonly image: Image
  readonly network: Network
  readonly host: Host
  readonly template: PodTemplate
  /** The directories of the pod's volume claims, by the name of the volume. */
  readonly claims: ReadonlyMap<string, string>
  /** Holds the Secrets and ConfigMaps. */
  readonly objects: readonly Manifest[]
}

export interface Pod extends PodIdentity {
  readonly template: PodTemplate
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

export function startPod(options: PodOptions): Pod {
  const { name, labels, image, network, host, template, claims } = options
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
  const container = startContainer({
    image,
    network,
    host,
    args: spec.args,
    env: podEnvironment(spec, options, options.objects),
    user: `${securityContext.runAsUser}:${securityContext.runAsGroup}`,
    groups: [securityContext.fsGroup],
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
    container,
    updateVolumes,
    probe: (probe) => runProbe(spec[probe]),
    async waitUntilReady() {
      await until(
        async () => hasExited || (await runProbe(spec.startupProbe)).code === 0,
        () => `the startup probe of ${name}:\n${container.logs()}`,
      )
      const { exec } = spec.readinessProbe
      if (exec !== undefined) return container.waitUntilHealthy(exec.command)
      await until(
        async () => (await runProbe(spec.readinessProbe)).code === 0,
        () => `the readiness probe of ${name}:\n${container.logs()}`,
      )
    },
    async delete(signal) {
      await container.stop(signal)
      await succeed(host.run(['ip', 'link', 'set', 'eth0', 'down']))
      return exited
    },
  }
}
