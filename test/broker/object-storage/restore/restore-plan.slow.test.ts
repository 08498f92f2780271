// A restore that needs several metadata batches.
import { describe, expect, it } from 'vitest'
import { decideCoordinatorTopic } from '../../../../src/core/metadata/decisions/decide-topics.ts'
import type { MetadataRecord } from '../../../../src/core/metadata/metadata-records.ts'
import { OFFSETS_TOPIC } from '../../../../src/model/group-names.ts'
import { apply, decided, TOPIC, withTopic } from '../../../core/metadata/cluster-fixture.ts'
import { changesFor, commit, OFFSETS, placing, THREE } from './restore-plan-fixtures.ts'

describe('the steps of a restore', () => {
  it('more than a metadata batch holds, and each step sent twice -> everything once; ACLs first, coordinators last', () => {
    const acl = {
      host: '*',
      operation: 'read',
      resource: 'topic',
      pattern: 'literal',
      name: 't',
      permission: 'allow',
    } as const
    const acls = Array.from(
      { length: 2_500 },
      (_, i): MetadataRecord => ({
        type: 'acl-added',
        acl: { ...acl, principal: `User:${i}${'語'.repeat(200)}` },
      }),
    )
    let original = apply(decided(THREE, decideCoordinatorTopic(placing(THREE), OFFSETS_TOPIC, OFFSETS)), acls)
    original = withTopic(original, Array(4_100).fill({ replicas: [1, 2, 3] }))
    let image = THREE
    for (const change of changesFor(original)) {
      expect(image.topicIds.has('__consumer_offsets')).toBe(false)
      image = commit(image, change)
      expect(commit(image, change)).toBe(image)
      if (image.topics.size > 0) expect(image.acls.size).toBe(acls.length)
    }
    expect(new Map(image.topicIds)).toEqual(new Map(original.topicIds))
    const { partitions } = image.topics.get(TOPIC)!
    expect(partitions.map(({ remoteLog }) => remoteLog?.source?.directory.split('/').at(-2))).toEqual(
      Array.from({ length: 4_100 }, (_, i) => `${i}`),
    )
  })
})
