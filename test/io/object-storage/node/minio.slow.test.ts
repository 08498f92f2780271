import { inspect } from 'node:util'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { openNodeStore } from '../../../../src/io/object-storage/node/open-store.ts'
import { createNodeClock } from '../../../../src/io/platform/node/node-clock.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { objectStoreContract } from '../../../contracts/object-store-contract.ts'
import { MINIO_KEYS, type Minio, SKIP_MINIO, startMinio } from '../../../support/minio.ts'

describe.skipIf(SKIP_MINIO)('S3 (needs minio)', () => {
  const options = { clock: createNodeClock(), random: seededRandom(1), variables: {} }
  const keys = {
    AWS_ACCESS_KEY_ID: MINIO_KEYS.accessKeyId,
    AWS_SECRET_ACCESS_KEY: MINIO_KEYS.secretAccessKey,
  }
  let minio: Minio
  beforeAll(async () => {
    minio = await startMinio()
  })
  afterAll(() => minio?.stop())

  objectStoreContract('MinIO', (name) => openNodeStore(`${minio.url}/${name}`, minio.access, options))

  const pastClock = new ManualClock()
  pastClock.jumpWall(Date.now() - pastClock.wallMs() - 3_600_000)

  test.each([
    {
      wrong: 'key id',
      variables: { AWS_ACCESS_KEY_ID: 'test-access-typo' },
      says: 'does not know the access key id',
    },
    {
      wrong: 'secret',
      variables: { AWS_SECRET_ACCESS_KEY: 'test-secret-typo' },
      says: 'secret access key is wrong',
    },
    { wrong: 'bucket', url: 's3://no-such-bucket', says: 'The bucket does not exist' },
    { wrong: 'region', access: { region: 'other-1' }, says: 'Set remote.storage.s3.region to test-region-1' },
    { wrong: 'clock', clock: pastClock, says: "Correct the broker's clock" },
  ])('OBJ-22: every call: a wrong $wrong -> an error that names it, and quotes no key', async (row) => {
    const store = openNodeStore(
      row.url ?? minio.url,
      { ...minio.access, credentialsFile: null, ...row.access },
      { ...options, clock: row.clock ?? options.clock, variables: { ...keys, ...row.variables } },
    )
    onTestFinished(() => store.close())
    const calls = [
      store.put('a', Uint8Array.of(1)),
      store.get('a'),
      store.head('a'),
      store.delete('a'),
      store.list(''),
    ]
    for (const result of await Promise.allSettled(calls)) {
      expect(result).toMatchObject({
        reason: { code: 'REMOTE_STORAGE_UNAVAILABLE', message: expect.stringContaining(row.says) },
      })
      expect(inspect(result, { depth: null })).not.toMatch(/test-access|test-secret/)
    }
  })

  test('OBJ-20: put: the bytes change after their checksum -> the store refuses them', async () => {
    const store = openNodeStore(minio.url, minio.access, options)
    onTestFinished(() => store.close())
    const put = store.put('changed', {
      sizeBytes: 1,
      async *pieces(purpose) {
        yield Uint8Array.of(purpose === 'send' ? 1 : 0)
      },
    })
    await expect(put).rejects.toThrow('BadDigest')
    expect(await store.head('changed')).toBeNull()
  })
})
