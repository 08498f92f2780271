import { describe, expect, it } from 'vitest'
import { requireFinalized } from '../../../src/broker/feature/broker-feature.ts'
import { METADATA_VERSION } from '../../../src/model/metadata-format-changes.ts'
import { clusterOf } from '../../core/metadata/cluster-fixture.ts'

const NEXT = METADATA_VERSION + 1

/** Resolves to the number of requests to the controller. */
async function check(localVersion: number, freshVersion: number): Promise<number> {
  let requestCount = 0
  const images = {
    image: () => ({ ...clusterOf([1]), metadataVersion: localVersion }),
    freshImage: () => {
      requestCount++
      return Promise.resolve({ ...clusterOf([1]), metadataVersion: freshVersion })
    },
  }
  await requireFinalized(images, NEXT, 'The feature')
  return requestCount
}

describe('a feature that needs the next metadata version', () => {
  it('the broker knows that the upgrade is finalized -> allowed without a request', async () => {
    expect(await check(NEXT, NEXT)).toBe(0)
  })

  it('only the controller knows it -> allowed', async () => {
    expect(await check(METADATA_VERSION, NEXT)).toBe(1)
  })

  it('the upgrade is not finalized -> refused with the feature and the command', async () => {
    await expect(check(METADATA_VERSION, METADATA_VERSION)).rejects.toMatchObject({
      code: 'UNSUPPORTED_VERSION',
      message: expect.stringMatching(/^The feature .*vltava cluster finalize/),
    })
  })
})
