import { describe, expect, it } from 'vitest'
import { applyBatch } from '../../../src/core/metadata/image-apply.ts'
import type { Cause, MetadataRecord } from '../../../src/core/metadata/metadata-records.ts'
import {
  buildFormatVersionIndex,
  checkMetadataVersion,
  metadataVersionNeeded,
  nodesBelowMetadataVersion,
  recordsForVersion,
} from '../../../src/core/metadata/readable-records.ts'
import { METADATA_FORMAT_CHANGES, METADATA_VERSION } from '../../../src/model/metadata-format-changes.ts'
import { CAUSE, clusterOf, epochOf, registered } from './cluster-fixture.ts'

/** As if these were new, in this order. */
const FORMS = buildFormatVersionIndex([
  { cause: 'tail-dropped', before: 'unclean-restart' },
  { record: 'broker-cordon-changed' },
  { cause: 'longest-log', before: 'tail-dropped' },
  { record: 'broker-fencing-changed', field: 'shuttingDown', without: false },
])

function cordon(kind: Cause['kind'] = 'operator'): MetadataRecord {
  return { type: 'broker-cordon-changed', brokerId: 1, cordoned: true, cause: { ...CAUSE, kind } }
}

function fencing(kind: Cause['kind'], shuttingDown = false): MetadataRecord {
  const state = { brokerId: 1, brokerEpoch: 1, fenced: true, shuttingDown, metadataVersion: null }
  return { type: 'broker-fencing-changed', ...state, cause: { ...CAUSE, kind } }
}

describe('records for a reader of a previous version', () => {
  it.each([
    [0, 'unclean-restart'],
    [1, 'tail-dropped'],
    [2, 'tail-dropped'],
    [3, 'longest-log'],
  ] as const)('a cause that is new, the reader has version %d -> %s is written', (version, kind) => {
    const records = recordsForVersion(version, [fencing('longest-log'), fencing('operator')], FORMS)
    expect(records).toEqual([fencing(kind), fencing('operator')])
  })

  it('a record type that is new -> left out', () => {
    const records = [cordon('operator'), fencing('longest-log', true)]
    const shown = (version: number) => recordsForVersion(version, records, FORMS)
    expect(shown(0)).toEqual([fencing('unclean-restart', true)])
    expect(shown(2)).toEqual([cordon('operator'), fencing('tail-dropped', true)])
    expect(shown(3)).toEqual(records)
  })

  it('tells the version that a record needs', () => {
    const versions = [fencing('operator'), fencing('tail-dropped'), cordon(), fencing('longest-log', true)]
    expect(versions.map((record) => metadataVersionNeeded(record, FORMS))).toEqual([0, 1, 2, 4])
  })
})

describe('the nodes that cannot read a version', () => {
  const image = clusterOf([1, 2, 3])
  const old = { ...image.brokers.get(3)!, metadataVersion: 0 }
  const mixed = { ...image, brokers: new Map(image.brokers).set(3, old) }

  it('a registered broker -> as it told, also while it is down', () => {
    expect(nodesBelowMetadataVersion(image, METADATA_VERSION, [])).toEqual([])
    expect(nodesBelowMetadataVersion(mixed, 1, [])).toEqual([3])
  })

  it('a member of the quorum -> as its connection told; as registered where there was none; else it is unknown', () => {
    expect(nodesBelowMetadataVersion(image, 1, [{ nodeId: 2, metadataVersion: 0 }])).toEqual([2])
    expect(nodesBelowMetadataVersion(mixed, 1, [{ nodeId: 3, metadataVersion: 1 }])).toEqual([])
    expect(nodesBelowMetadataVersion(mixed, 1, [{ nodeId: 2, metadataVersion: null }])).toEqual([3])
    expect(nodesBelowMetadataVersion(image, 1, [{ nodeId: 9, metadataVersion: null }])).toEqual([9])
  })

  it('the log holds that version already -> none, and an older node is refused', () => {
    const after = { ...mixed, metadataVersion: 1 }
    expect(nodesBelowMetadataVersion(after, 1, [])).toEqual([])
    expect(() => checkMetadataVersion(after, { nodeId: 3, metadataVersion: 0 })).toThrow(
      expect.objectContaining({ code: 'UNSUPPORTED_VERSION', message: expect.stringContaining('Node 3') }),
    )
    expect(() => checkMetadataVersion(after, { nodeId: 3, metadataVersion: 1 })).not.toThrow()
  })
})

describe('the forms of this release', () => {
  it('each cause has an older one that version 0 or an earlier line knows', () => {
    const later = new Set<string>()
    for (const form of [...METADATA_FORMAT_CHANGES].reverse()) {
      if (!('cause' in form)) continue
      later.add(form.cause)
      expect(later).not.toContain(form.before)
    }
  })

  it('the image remembers the newest one that was written', () => {
    const image = registered(clusterOf([1]), 2)
    const record: MetadataRecord = {
      type: 'broker-fencing-changed',
      brokerId: 2,
      brokerEpoch: epochOf(image, 2),
      fenced: false,
      shuttingDown: false,
      cause: { ...CAUSE, kind: 'leader-handed-over' },
      metadataVersion: null,
    }
    expect(image.metadataVersion).toBe(0)
    const after = applyBatch(image, [record], image.metadataOffset + 1)
    expect(after.metadataVersion).toBe(metadataVersionNeeded(record))
    expect(after.metadataVersion).toBeGreaterThan(0)
  })
})
