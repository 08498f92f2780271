import { describe, expect, it } from 'vitest'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import {
  type ConfigChange,
  decideAlterBrokerConfigs,
} from '../../../../src/core/metadata/decisions/decide-configs.ts'
import {
  imageOfRecords,
  recordsOfImage,
  snapshotRecordSchema,
} from '../../../../src/core/metadata/image-snapshot.ts'
import { VltavaError } from '../../../../src/model/errors.ts'
import { clusterOf, contextOf, decided } from '../cluster-fixture.ts'

function altering(image: ClusterImage, name: string, changes: readonly ConfigChange[], validateOnly = false) {
  return decideAlterBrokerConfigs(contextOf(image), { name, changes, validateOnly })
}

function altered(image: ClusterImage, name: string, settings: Readonly<Record<string, string | null>>) {
  const changes = Object.entries(settings).map(([key, value]) => ({ name: key, value }))
  return decided(image, altering(image, name, changes))
}

const set = (image: ClusterImage) =>
  [...image.brokerConfigs].map(([id, configs]) => [id, Object.fromEntries(configs)])

const image = clusterOf([1, 2, 3])

describe('alter configs of brokers', () => {
  it('set and delete, for one broker and for all -> what is named changes, the rest stays', () => {
    let after = altered(image, '2', { 'replica.lag.time.max.ms': '1000', 'log.cleaner.backoff.ms': '007' })
    after = altered(after, '', { 'replica.lag.time.max.ms': '2000' })
    expect(set(after)).toEqual([
      [2, { 'replica.lag.time.max.ms': '1000', 'log.cleaner.backoff.ms': '7' }],
      [null, { 'replica.lag.time.max.ms': '2000' }],
    ])
    after = altered(after, '2', { 'log.cleaner.backoff.ms': null })
    expect(set(after)[0]).toEqual([2, { 'replica.lag.time.max.ms': '1000' }])
    after = altered(after, '2', { 'replica.lag.time.max.ms': null })
    expect(set(after)).toEqual([[null, { 'replica.lag.time.max.ms': '2000' }]])
    expect(set(image)).toEqual([])
  })

  it('the cause names whose setting it is, with its old and new value', () => {
    const before = altered(image, '', { 'log.cleaner.backoff.ms': '5' })
    const { records } = altering(before, '', [{ name: 'log.cleaner.backoff.ms', value: '6' }])
    const detail = 'an operator changed for all brokers: log.cleaner.backoff.ms from 5 to 6'
    expect(records).toMatchObject([
      { type: 'broker-configs-changed', brokerId: null, cause: { kind: 'configs-changed', detail } },
    ])
  })

  it('the value that is set already, or only a check -> no record', () => {
    const before = altered(image, '1', { 'log.cleaner.backoff.ms': '5' })
    expect(altering(before, '1', [{ name: 'log.cleaner.backoff.ms', value: '5' }]).records).toEqual([])
    expect(altering(before, '1', [{ name: 'log.cleaner.backoff.ms', value: '6' }], true).records).toEqual([])
  })

  it.each([
    ['1', 'no.such', '1', 'INVALID_CONFIG', /Unknown setting of a node "no.such".*replica.lag.time.max.ms/],
    ['1', 'log.dir', '/x', 'INVALID_CONFIG', /log.dir needs a restart: set it in the configuration file/],
    [
      '',
      'replica.lag.time.max.ms',
      '99',
      'INVALID_CONFIG',
      /replica.lag.time.max.ms must be a whole number of ms from 100 to 86400000, got "99"/,
    ],
    ['', 'replica.lag.time.max.ms', '1e3', 'INVALID_CONFIG', /got "1e3"/],
    ['', 'replica.lag.time.max.ms', '', 'INVALID_CONFIG', /got ""/],
    [
      '9',
      'log.cleaner.backoff.ms',
      '5',
      'INVALID_REQUEST',
      /Broker 9 is not known. Known brokers: \[1, 2, 3\]/,
    ],
    ['one', 'log.cleaner.backoff.ms', '5', 'INVALID_REQUEST', /named by its id.*got "one"/],
  ])('broker %j, %s = %j -> refused with what is allowed', (name, setting, value, code, message) => {
    const alter = (): unknown => altering(image, name, [{ name: setting, value }])
    expect(alter).toThrow(VltavaError)
    expect(alter).toThrow(expect.objectContaining({ code, message: expect.stringMatching(message) }))
  })

  it('nothing, or a setting twice -> refused', () => {
    expect(() => altering(image, '1', [])).toThrow(/Name at least one setting/)
    const one = { name: 'log.cleaner.backoff.ms', value: '5' }
    expect(() => altering(image, '1', [one, { ...one, value: null }])).toThrow(/changed twice/)
  })

  it('a snapshot -> holds what is set', () => {
    let after = altered(image, '2', { 'log.cleaner.backoff.ms': '5' })
    after = altered(after, '', { 'replica.lag.time.max.ms': '2000' })
    const wire = [...recordsOfImage(after)].map((record) => snapshotRecordSchema.encode(record))
    const back = imageOfRecords(wire.map((record) => snapshotRecordSchema.decode(record, 'snapshot')))
    expect(back).toEqual(after)
  })
})
