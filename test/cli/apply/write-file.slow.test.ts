import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { ActualState } from '../../../src/cli/apply/actual-state.ts'
import { plainConfigs, SECTIONS } from '../../../src/cli/apply/apply-file.ts'
import { PRUNE_KINDS } from '../../../src/cli/apply/changes.ts'
import { writeApplyFile } from '../../../src/cli/apply/export.ts'
import { readApplyFile } from '../../../src/cli/apply/read-file.ts'
import { aclsOf, actualTopic, clusterContents, desiredOf, EMPTY_CLUSTER, planOf } from './states.ts'

const textOf = (content: Partial<ActualState>, format: 'yaml' | 'json' = 'yaml'): string =>
  writeApplyFile({ ...EMPTY_CLUSTER, ...content }, SECTIONS, format).text

const SAMPLE: Partial<ActualState> = {
  topics: [
    actualTopic('orders', { 'segment.bytes': '67108864', 'retention.ms': '86400000' }),
    actualTopic('no'),
  ],
  acls: aclsOf(
    '{ allow: shop, role: producer, topic: orders.* }, { deny: "*", host: 10.0.0.7, operation: [write, read], topic: "*" }',
  ),
  quotas: [
    {
      entity: { user: '<default>', clientId: null, ip: null },
      values: { producer_byte_rate: 10 * 1024 ** 2 },
    },
  ],
  brokerSettings: new Map([['leader.replication.throttled.rate', '4096']]),
}

describe('writing an apply file', () => {
  it('a cluster -> sorted, with units and shorthands, and without the throttle', () => {
    expect(textOf(SAMPLE)).toMatchInlineSnapshot(`
      "# Written by vltava export. Keep the last line: vltava apply uses it to detect a file that was cut off.
      brokerSettings: {}
      topics:
        - name: "no"
          partitions: 2
          replicationFactor: 2
        - name: orders
          partitions: 2
          replicationFactor: 2
          configs:
            retention.ms: 1d
            segment.bytes: 64MiB
      groups: []
      acls:
        - deny: "*"
          host: 10.0.0.7
          operation: [read, write]
          topic: "*"
        - allow: shop
          role: producer
          topic: orders.*
      quotas:
        - user: <default>
          producer_byte_rate: 10MiB
      # End of vltava export.
      "
    `)
  })

  it('any cluster -> the file holds all of it, changes nothing there, fits an empty cluster, and does not depend on order', () => {
    fc.assert(
      fc.property(clusterContents, fc.constantFrom('yaml', 'json'), (content, format) => {
        const text = textOf(content, format)
        expect(planOf(text, content, { prune: PRUNE_KINDS })).toMatchObject({
          changes: [],
          extras: [],
          problems: [],
        })
        expect(planOf(text).problems).toEqual([])
        const { topics, acls, quotas, brokerSettings } = desiredOf(text)
        expect([topics!.length, acls!.length, quotas!.length]).toEqual([
          content.topics.length,
          content.acls.length,
          content.quotas.length,
        ])
        expect(plainConfigs(brokerSettings!)).toEqual(content.brokerSettings)
        const reversed = {
          topics: content.topics.toReversed(),
          acls: content.acls.toReversed(),
          quotas: content.quotas.toReversed(),
        }
        expect(textOf({ ...content, ...reversed }, format)).toBe(text)
      }),
      { seed: 31, numRuns: 100 },
    )
  })

  it('an export that is cut off anywhere -> refused', () => {
    const bytes = Buffer.from(textOf(SAMPLE).trimEnd())
    for (let length = 0; length < bytes.length; length++)
      expect(readApplyFile(bytes.subarray(0, length))).toHaveProperty('problems')
  })

  it('min.insync.replicas above the replication factor -> the value in effect, which applies as no change', () => {
    const content = { topics: [actualTopic('a', { 'min.insync.replicas': '3' })] }
    const { text, warnings } = writeApplyFile({ ...EMPTY_CLUSTER, ...content }, SECTIONS, 'yaml')
    expect(warnings).toEqual([expect.stringContaining('The file has 2')])
    expect(planOf(text, content)).toMatchObject({ changes: [], problems: [] })
    expect(planOf(text).problems).toEqual([])
  })
})
