import { createHash } from 'node:crypto'
import { expect, onTestFinished, test } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import {
  Md5Checksums,
  Md5Thread,
  THREAD_IDLE_MS,
  tryStartThread,
} from '../../../../src/io/object-storage/node/md5-checksums.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'

const EMPTY_MD5 = createHash('md5').digest('base64')

function setUp(allowsThreads = true) {
  const clock = new ManualClock()
  const threads: Md5Thread[] = []
  const checksums = new Md5Checksums(clock, () => {
    if (allowsThreads) threads.push(new Md5Thread())
    return threads.at(-1) ?? null
  })
  onTestFinished(() => checksums.close())
  return { clock, threads, checksums }
}

test.each([true, false])(
  'checksums: six at once, from reused buffers, thread %s -> the MD5 of each',
  async (allowsThreads) => {
    const { checksums, threads } = setUp(allowsThreads)
    const check = async (seed: number): Promise<void> => {
      const random = seededRandom(seed)
      const checksum = checksums.start()
      const expected = createHash('md5')
      for (const length of [0, 1, 2 ** 18, 2 ** 18 + 1, random.below(1_500_000)]) {
        const bytes = new Uint8Array(seed + length).subarray(seed)
        random.fill(bytes)
        expected.update(bytes)
        await checksum.update(bytes)
        bytes.fill(0)
      }
      expect(await checksum.finish()).toBe(expected.digest('base64'))
    }
    await Promise.all([0, 1, 2, 3, 4, 5].map(check))
    expect(threads).toHaveLength(Number(allowsThreads))
  },
)

test('the thread: idle -> ends, but not during a checksum, and starts again', async () => {
  const { checksums, threads, clock } = setUp()
  await checksums.start().finish()
  const slow = checksums.start()
  await checksums.start().finish()
  clock.advance(THREAD_IDLE_MS)
  expect(await slow.finish()).toBe(EMPTY_MD5)
  clock.advance(THREAD_IDLE_MS)
  expect(await checksums.start().finish()).toBe(EMPTY_MD5)
  expect(threads.map(({ hasStopped }) => hasStopped)).toEqual([true, false])
})

test.each(['fails', 'is closed'])(
  'the thread: %s with all slots in use -> null, and the next checksum works',
  async (event) => {
    const { checksums, threads } = setUp()
    const started = Array.from({ length: 6 }, () => checksums.start())
    const updates = started.map((checksum) => checksum.update(new Uint8Array(2 ** 20)))
    if (event === 'fails') threads[0]!.stop()
    else checksums.close()
    await Promise.all(updates)
    for (const checksum of started) expect(await checksum.finish()).toBeNull()
    expect(await checksums.start().finish()).toBe(EMPTY_MD5)
    expect(threads).toHaveLength(1)
  },
)

test('checksums: a memory limit of 256 MiB -> no thread is started', () => {
  expect(tryStartThread(256 * 1024 * 1024)).toBeNull()
})
