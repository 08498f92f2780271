// Faults of a controller when it chooses brokers for replicas, or lets one go. None of them is in the catalogue.
import type { Mutant } from './mutant.ts'

export const PLACEMENT_MUTANTS: readonly Mutant[] = [
  {
    id: 'P1',
    name: 'new replicas are placed on cordoned brokers',
    item: 'REMOVAL',
    edit: {
      file: 'src/core/metadata/cluster-image.ts',
      text: 'return !broker.cordoned',
      replacement: 'return !broker.cordoned || isBrokerActive(broker)',
    },
    killer: { kind: 'simulation', expected: /REMOVAL\b/ },
  },
  {
    id: 'P2',
    name: 'a move adds a cordoned broker',
    item: 'REMOVAL',
    edit: {
      file: 'src/core/metadata/decisions/decide-reassign.ts',
      text: 'if (broker.cordoned)',
      replacement: 'if (broker.cordoned && broker.fenced)',
    },
    killer: { kind: 'simulation', expected: /REMOVAL\b/ },
  },
  {
    id: 'P3',
    name: 'a cordoned broker that registers again gets new replicas',
    item: 'REMOVAL',
    edit: {
      file: 'src/core/metadata/image-apply.ts',
      text: 'previous?.cordoned === true && !isCordonedByRecovery(draft, previous)',
      replacement: 'previous?.cordoned === true && isCordonedByRecovery(draft, previous)',
    },
    killer: { kind: 'simulation', expected: /REMOVAL\b/ },
  },
  {
    id: 'P4',
    name: 'a broker is unregistered while it hosts replicas',
    item: 'REMOVAL',
    edit: {
      file: 'src/core/metadata/decisions/decide-brokers.ts',
      text: 'if (first === null) return null',
      replacement: 'if (first === null || replicas > 0) return null',
    },
    killer: { kind: 'simulation', expected: /is taken away and hosts/ },
  },
  {
    id: 'P5',
    name: 'replicas are placed as if no broker had a rack',
    item: 'RACKS',
    edit: {
      file: 'src/model/replica-spread.ts',
      text: "const rackName = usesRacks ? rackOf(broker) : ''",
      replacement: "const rackName = usesRacks && brokerId < 0 ? rackOf(broker) : ''",
    },
    killer: { kind: 'simulation', expected: /RACKS\b/ },
  },
  {
    id: 'P6',
    name: 'partitions that are added are placed on cordoned brokers',
    item: 'REMOVAL',
    edit: {
      file: 'src/core/metadata/placement/place-new-partitions.ts',
      text: 'const all = [...image.brokers.values()].filter(mayTakeReplicas)',
      replacement:
        'const all = [...image.brokers.values()].filter((one) => wanted.existing !== null || mayTakeReplicas(one))',
    },
    killer: { kind: 'simulation', expected: /REMOVAL\b/ },
  },
  {
    id: 'P8',
    name: 'a new partition avoids a host that is down, and so has two replicas on another',
    item: 'HOSTS',
    edit: {
      file: 'src/core/metadata/placement/place-new-partitions.ts',
      text: 'const mustBeActive = activeMissing > 0 && activeMissing >= replicationFactor - chosen.length',
      replacement: 'const mustBeActive = brokers.some((id) => isActive(id) && !chosen.includes(id))',
    },
    killer: { kind: 'simulation', expected: /HOSTS\b/ },
  },
]
