import { describe, expect, it } from 'vitest'
import { requireStoreForTiering } from '../../../../src/broker/requests/forward-to-controller.ts'
import { VltavaError } from '../../../../src/model/errors.ts'
import { clusterOf } from '../../../core/metadata/cluster-fixture.ts'

describe('turning tiering on in a cluster with a store', () => {
  it.each([
    ['the broker has not checked it yet', 'REMOTE_STORAGE_UNAVAILABLE', false, 'BROKER_FENCED'],
    ['its check failed', 'REMOTE_STORAGE_UNAVAILABLE', true, 'INVALID_CONFIG'],
    ['it has no URL', 'INVALID_CONFIG', false, 'INVALID_CONFIG'],
  ] as const)('%s -> refused with the reason', async (_, probeCode, hasFailed, code) => {
    const checked = requireStoreForTiering(() => ({ ...clusterOf([1]), objectStoreId: 'store' }), {
      requireReady: () => Promise.reject(new VltavaError(probeCode, 'The reason.')),
      hasFailed,
    })
    await expect(checked).rejects.toMatchObject({ code, message: expect.stringContaining('The reason.') })
  })
})
