// Computes the environment of a container as the kubelet does.
import { type ContainerSpec, type Manifest, type PodTemplate, type Strings, secretText } from './manifests.ts'

export interface PodIdentity {
  readonly name: string
  readonly labels: Strings
}

/** The name and the labels that a StatefulSet gives a pod. */
export function podIdentity(setName: string, template: PodTemplate, ordinal: number): PodIdentity {
  const name = `${setName}-${ordinal}`
  const own = { 'statefulset.kubernetes.io/pod-name': name, 'apps.kubernetes.io/pod-index': String(ordinal) }
  return { name, labels: { ...template.metadata.labels, ...own } }
}

/** `$(NAME)` refers to an earlier variable, and stays as it is if there is none. `$$` is one dollar sign. */
export function podEnvironment(
  container: ContainerSpec,
  pod: PodIdentity,
  objects: readonly Manifest[] = [],
): Strings {
  const env: Record<string, string> = {}
  for (const { name, value = '', valueFrom } of container.env) {
    env[name] =
      valueFrom === undefined
        ? value.replaceAll(/\$\$|\$\(([^)]*)\)/g, (text, variable?: string) =>
            variable === undefined ? '$' : (env[variable] ?? text),
          )
        : 'secretKeyRef' in valueFrom
          ? secretText(objects, valueFrom.secretKeyRef)
          : fieldValue(valueFrom.fieldRef.fieldPath, pod)
  }
  return env
}

function fieldValue(path: string, pod: PodIdentity): string {
  if (path === 'metadata.name') return pod.name
  if (path === 'spec.nodeName') return `node-of-${pod.name}`
  const [, label] = /^metadata\.labels\['(.+)'\]$/.exec(path) ?? []
  if (label === undefined) throw new Error(`The tests do not know the field ${path}.`)
  return pod.labels[label] ?? ''
}
