import { expect, it } from 'vitest'
import { VERSION } from '../../../../src/base/version.ts'
import { EMPTY_IMAGE } from '../../../../src/core/metadata/cluster-image.ts'
import {
  autoFinalizeRecords,
  decideFinalize,
} from '../../../../src/core/metadata/decisions/decide-cluster.ts'
import type { MetadataRecord } from '../../../../src/core/metadata/metadata-records.ts'
import {
  buildFormatVersionIndex,
  inFinalizedFormats,
} from '../../../../src/core/metadata/readable-records.ts'
import { METADATA_FORMAT_CHANGES, METADATA_VERSION } from '../../../../src/model/metadata-format-changes.ts'
import { CAUSE, contextOf, decided } from '../cluster-fixture.ts'

const UPGRADED = { ...EMPTY_IMAGE, clusterId: 'c', metadataVersion: 9 }
const withOlderNode = { nodesBelowVersion: () => [3] }

it('finalize -> raises the version once, and is refused while a node is older', () => {
  const image = decided(UPGRADED, decideFinalize(contextOf(UPGRADED)))
  expect(image.metadataVersion).toBe(METADATA_VERSION)
  expect(decideFinalize(contextOf(image)).records).toEqual([])
  expect(autoFinalizeRecords(contextOf(image), 'always')).toEqual([])
  expect(() => decideFinalize({ ...contextOf(UPGRADED), ...withOlderNode })).toThrow(`release ${VERSION}: 3.`)
})

it.each([
  ['new-cluster', true, false],
  ['always', true, true],
  ['never', false, false],
  [VERSION, true, true],
  ['0.6.0', true, false],
])(
  'auto.finalize=%s -> a new cluster: %s, an upgraded one: %s, one with an older node: never',
  (setting, ...expected) => {
    const contexts = [EMPTY_IMAGE, UPGRADED].map(contextOf)
    expect(contexts.map((context) => autoFinalizeRecords(context, setting).length > 0)).toEqual(expected)
    expect(
      contexts.flatMap((context) => autoFinalizeRecords({ ...context, ...withOlderNode }, setting)),
    ).toEqual([])
  },
)

it('a new field -> waits for the finalization unless it has the value that it has without the field', () => {
  const formats = buildFormatVersionIndex([
    ...METADATA_FORMAT_CHANGES,
    { record: 'broker-cordon-changed', field: 'cordoned', without: false },
  ])
  const write = (cordoned: boolean) =>
    inFinalizedFormats(
      { metadataVersion: METADATA_VERSION },
      [{ type: 'broker-cordon-changed', brokerId: 1, cordoned, cause: CAUSE }],
      formats,
    )
  expect(write(false)).toHaveLength(1)
  expect(() => write(true)).toThrow('run "vltava cluster finalize"')
})

it('the formats of a later release -> wait for its own finalization', () => {
  const formats = buildFormatVersionIndex([
    ...METADATA_FORMAT_CHANGES,
    { record: 'timers-enabled' },
    { cause: 'unclean-election', before: CAUSE.kind },
  ])
  const cordon = { type: 'broker-cordon-changed', brokerId: 1, cordoned: true } as const
  const records: MetadataRecord[] = [
    { ...cordon, cause: { ...CAUSE, kind: 'unclean-election' } },
    { type: 'timers-enabled' },
  ]
  const image = { metadataVersion: METADATA_VERSION }
  expect(inFinalizedFormats(image, records.slice(0, 1), formats)).toEqual([{ ...cordon, cause: CAUSE }])
  expect(() => inFinalizedFormats(image, records, formats)).toThrow('run "vltava cluster finalize"')
  expect(inFinalizedFormats({ metadataVersion: METADATA_VERSION + 2 }, records, formats)).toEqual(records)
})
