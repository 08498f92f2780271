import { describe, expect, it } from 'vitest'
import { diffText } from '../../../src/cli/apply/changes.ts'
import { actualTopic, planOf } from './states.ts'

const settings = (values: Readonly<Record<string, string>>) => new Map(Object.entries(values))
const topics = [actualTopic('a'), actualTopic('b'), actualTopic('own', { 'retention.ms': '2592000000' })]
const FOREVER = settings({ 'log.retention.ms': '-1' })

describe('apply with topic defaults', () => {
  it('a shorter default -> asks about the topics that follow it', () => {
    expect(planOf('brokerSettings: { log.retention.hours: 1d }', { topics }).changes).toEqual([
      {
        action: 'alter-broker-settings',
        configs: [{ name: 'log.retention.hours', from: null, to: '24' }],
        warnings: ['In 2 topics, such as a: Records older than 1 d will be deleted.'],
        deletesRecordsOf: ['a', 'b'],
      },
    ])
  })

  it.each([
    [new Map(), ['a', 'b']],
    [settings({ 'log.retention.hours': '-1' }), undefined],
  ])('a default is pruned, with the static defaults %o -> asks about %j', (fallbackTopicDefaults, losing) => {
    const actual = { topics, brokerSettings: FOREVER, fallbackTopicDefaults }
    const [change] = planOf('brokerSettings: { num.partitions: 2 }', actual, {
      prune: ['broker-settings'],
    }).changes
    expect(change?.action === 'alter-broker-settings' && change.deletesRecordsOf).toEqual(losing)
  })

  it('a shorter default, and the override that exempts a topic -> refused, since the default would come first', () => {
    const file =
      'brokerSettings: { log.retention.ms: 1d }\ntopics: [{ name: a, configs: { retention.ms: 7d } }]'
    expect(planOf(file, { topics }).problems).toEqual([
      { line: null, message: expect.stringMatching(/records of topic a .*--only topics/) },
    ])
  })

  it('an override is pruned or added -> compared with the default of the cluster', () => {
    const file = 'topics: [{ name: own }, { name: a, configs: { retention.ms: 30d } }]'
    const plan = planOf(file, { topics, brokerSettings: FOREVER }, { prune: ['configs'] })
    expect(plan.changes.map(({ warnings }) => warnings)).toEqual([
      [],
      ['Records older than 30 d will be deleted.'],
    ])
    expect(diffText(plan)).toContain('retention.ms: 30d -> -1 (default)')
  })

  it('a topic with the old default retention -> keeps it, and a change is compared with it', () => {
    const actual = {
      topics: [{ ...actualTopic('a'), oldDefaultRetention: '604800000' }],
      fallbackTopicDefaults: settings({ 'log.retention.hours': '-1' }),
    }
    expect(planOf('topics: [{ name: a }]', actual, { prune: ['configs'] }).changes).toEqual([])
    const plan = planOf('topics: [{ name: a, configs: { retention.ms: 30d } }]', actual)
    expect(plan.changes.map(({ warnings }) => warnings)).toEqual([[]])
    expect(diffText(plan)).toContain('retention.ms: 7d (default) -> 30d')
  })

  it('a new topic without a replication factor -> gets default.replication.factor', () => {
    const { changes } = planOf('brokerSettings: { default.replication.factor: 1 }\ntopics: [{ name: new }]')
    expect(changes[1]).toMatchObject({ action: 'create-topic', replicationFactor: 1 })
  })
})
