import { describe, expect, it } from 'vitest'
import { EMPTY_IMAGE } from '../../../../src/core/metadata/cluster-image.ts'
import { compareCopy } from '../../../../src/core/metadata/recovery/compare-copies.ts'
import type { LogEnd } from '../../../../src/model/recovery.ts'

const image = {
  ...EMPTY_IMAGE,
  metadataOffset: 10,
  topicIds: new Map([['__transaction_state', 'tx']]),
  deletedTopics: new Map([['gone', 5]]),
}

/** `a:7@2` is the log of topic a, which ends at 7 in leader epoch 2. */
function logsOf(text: string): LogEnd[] {
  return text.split(' ').map((log) => {
    const [topicId, endOffset, lastEpoch = 0] = log.split(/[:@]/)
    return { topicId: topicId!, partition: 0, endOffset: Number(endOffset), lastEpoch: Number(lastEpoch) }
  })
}

describe('compareCopy', () => {
  it.each([
    ['a:5', 'a:5', 10, 'no-better', 0, 0],
    ['a:5', 'a:7', 10, 'better', 2, 0],
    ['a:5', 'a:5 b:3', 10, 'better', 3, 0],
    ['a:5', 'a:5', 11, 'better', 0, 0],
    ['a:5', 'a:4', 11, 'no-better', 0, 1],
    ['a:5 b:1', 'a:7', 10, 'mixed', 2, 1],
    ['a:5@2', 'a:7@1', 10, 'no-better', 0, 0],
    ['a:5', 'a:5 tx:9 gone:9', 10, 'no-better', 0, 0],
  ])(
    '%s here, %s there with metadata up to %i -> %s',
    (here, there, metadataOffset, verdict, offsetsOnlyThere, offsetsOnlyHere) => {
      const copy = { metadataOffset, isStandby: false, pointAtMs: null, logs: logsOf(there) }
      expect(
        compareCopy({ image, logs: logsOf(here) }, 2, { nodeId: 2, recoveryCount: 0, copy }),
      ).toMatchObject({
        verdict,
        offsetsOnlyThere,
        offsetsOnlyHere,
      })
    },
  )
})
