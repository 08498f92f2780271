import fc from 'fast-check'
import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import type { ClusterImage } from '../../../src/core/metadata/cluster-image.ts'
import {
  decideAlterBrokerConfigs,
  decideAlterTopicConfigs,
} from '../../../src/core/metadata/decisions/decide-configs.ts'
import { decideCreateTopic } from '../../../src/core/metadata/decisions/decide-topics.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { METADATA_VERSION } from '../../../src/model/metadata-format-changes.ts'
import { apply, clusterOf, contextOf, decided, id128 } from '../../core/metadata/cluster-fixture.ts'
import { actualTopic, planOf } from './states.ts'

type Configs = Readonly<Record<string, string>>

const NO_STORE = apply(clusterOf([1, 2]), [{ type: 'upgrade-finalized', metadataVersion: METADATA_VERSION }])
const STORE = apply(NO_STORE, [{ type: 'object-store-changed', storeId: id128('store') }])

const someOf = (...pairs: string[]): fc.Arbitrary<Configs> =>
  fc
    .shuffledSubarray(pairs, { maxLength: 3 })
    .map((chosen) => Object.fromEntries(chosen.map((pair) => pair.split('='))))
const configs = someOf(
  'cleanup.policy=compact',
  'cleanup.policy=delete',
  'key.index=true',
  'retention.wait.for.queues=true',
  'remote.storage.enable=true',
  'remote.log.delete.on.disable=true',
  'min.compaction.lag.ms=5',
  'retention.ms=-1',
  'local.retention.ms=-1',
)
const defaults = someOf(
  'log.cleanup.policy=compact',
  'log.retention.ms=1000',
  'log.cleaner.min.compaction.lag.ms=1',
)

function create(image: ClusterImage, overrides: Configs): ClusterImage {
  const configs = Object.entries(overrides).map(([name, value]) => ({ name, value }))
  const request = { name: 't', partitions: 2, replicationFactor: null, configs }
  return decided(image, decideCreateTopic({ ...contextOf(image), random: seededRandom(1) }, request))
}

function alter(
  image: ClusterImage,
  decide: typeof decideAlterTopicConfigs | typeof decideAlterBrokerConfigs,
  from: Configs,
  to: Configs,
): ClusterImage {
  const changes = Object.keys({ ...from, ...to }).map((name) => ({ name, value: to[name] ?? null }))
  const request = { name: '', topic: 't', changes, validateOnly: false }
  return changes.length === 0 ? image : decided(image, decide(contextOf(image), request))
}

function refusalOf(change: () => unknown): string | undefined {
  try {
    return void change()
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    return error.message
  }
}

it('any change of configs and defaults -> apply and the controller refuse the same', () => {
  const refusals = new Set<string | undefined>()
  fc.assert(
    fc.property(
      fc.option(configs),
      configs,
      defaults,
      fc.boolean(),
      (before, after, brokerSettings, hasObjectStore) => {
        const empty = hasObjectStore ? STORE : NO_STORE
        fc.pre(before === null || refusalOf(() => create(empty, before)) === undefined)
        const refusal = refusalOf(() => {
          const image = alter(
            before ? create(empty, before) : empty,
            decideAlterBrokerConfigs,
            {},
            brokerSettings,
          )
          return before ? alter(image, decideAlterTopicConfigs, before, after) : create(image, after)
        })
        const file = JSON.stringify({ brokerSettings, topics: [{ name: 't', configs: after }] })
        const actual = { hasObjectStore, topics: before ? [actualTopic('t', before)] : [] }
        const problems = planOf(file, actual, { prune: ['configs'] })
          .problems.map(({ message }) => message)
          // The controller cannot know that a later step would have protected the records.
          .filter((message) => !message.startsWith('The new defaults could delete'))
        if (refusal === undefined) expect(problems).toEqual([])
        else expect(problems.join('\n')).toContain(refusal)
        refusals.add(refusal)
      },
    ),
    { seed: 1, numRuns: 400 },
  )
  expect(refusals.size).toBeGreaterThanOrEqual(9)
})
