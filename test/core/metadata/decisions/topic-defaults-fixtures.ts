import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import { decideAlterBrokerConfigs } from '../../../../src/core/metadata/decisions/decide-configs.ts'
import { clusterOf, contextOf, id128 } from '../cluster-fixture.ts'

export type Settings = Readonly<Record<string, string | null>>
export const OTHER = id128('other')
export const ALL = { replicas: [1, 2, 3] }
export const brokers = clusterOf([1, 2, 3])

export function altering(image: ClusterImage, settings: Settings, { name = '', validateOnly = false } = {}) {
  const changes = Object.entries(settings).map(([key, value]) => ({ name: key, value }))
  return decideAlterBrokerConfigs(contextOf(image), { name, changes, validateOnly })
}
