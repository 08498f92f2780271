import { describe, expect, it } from 'vitest'
import { type Deferred, deferred } from '../../../src/base/async/promises.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import { DecompressionScheduler } from '../../../src/broker/requests/batch-compression.ts'
import { DECOMPRESSION_QUEUE_MAX, DECOMPRESSION_QUEUE_MAX_BYTES } from '../../../src/model/limits.ts'
import { sampleBatch } from '../../formats/compression/samples.ts'
import { batchOf, errorOf, record } from '../../formats/record/batches.ts'
import { nextTurn } from '../../support/promises.ts'

const PLAIN = batchOf([record('plain')])
const COMPRESSED = sampleBatch('lz4')

/** Each append takes 6 ms, so two fit into a turn. The first letter of a name is the partition. */
function slowAppends() {
  let nowMs = 0
  const planned: (() => void)[] = []
  const done: string[] = []
  const turns = new DecompressionScheduler({
    monotonicMs: () => nowMs,
    afterPendingIo(callback) {
      planned.push(callback)
      return { cancel() {} }
    },
  })
  const send = (name: string, batches = COMPRESSED): void => {
    if (turns.isExempt(name[0]!, batches)) done.push(name)
    else {
      turns.run(name[0]!, {
        batches,
        mayUseThread: () => false,
        run() {
          nowMs += 6
          done.push(name)
          return undefined
        },
      })
    }
  }
  const finish = (): string => {
    while (planned.length > 0) {
      done.push('|')
      planned.shift()!()
    }
    return done.join(' ')
  }
  return { send, finish }
}

describe('appends of compressed batches', () => {
  it('SEC-14: more than a turn has time for -> partitions take turns in their order, and plain ones of others pass', () => {
    const { send, finish } = slowAppends()
    for (const name of ['a1', 'a2', 'a3', 'a4']) send(name)
    send('a5', PLAIN)
    send('b1', concatBytes([PLAIN, COMPRESSED]))
    send('c1', PLAIN)
    expect(finish()).toBe('a1 a2 c1 | a3 b1 | a4 a5 |')
  })

  it.each([
    [DECOMPRESSION_QUEUE_MAX, 0],
    [64, DECOMPRESSION_QUEUE_MAX_BYTES / 64],
  ])('%d wait, with %d more bytes each -> SERVER_BUSY until they are done', (count, moreBytes) => {
    const { send, finish } = slowAppends()
    const batches = concatBytes([COMPRESSED, new Uint8Array(moreBytes)])
    for (let round = 0; round < 2; round++) {
      for (let i = 0; i < 2 + count; i++) send('a', batches)
      expect(errorOf(() => send('a'))).toMatchObject({ code: 'SERVER_BUSY', definite: true, retriable: true })
      expect(finish().match(/a/g)).toHaveLength((round + 1) * (2 + count))
    }
  })

  it.each([
    [DECOMPRESSION_QUEUE_MAX, COMPRESSED.length],
    [64, DECOMPRESSION_QUEUE_MAX_BYTES / 64],
  ])(
    'one partition has queued %d of %d bytes -> others still get a turn, within a reserve',
    (count, sizeBytes) => {
      const { send, finish } = slowAppends()
      const batches = concatBytes([COMPRESSED, new Uint8Array(sizeBytes - COMPRESSED.length)])
      for (let i = 0; i < 2 + count; i++) send('a', batches)
      send('b', batches)
      expect(errorOf(() => send('b'))).toMatchObject({ code: 'SERVER_BUSY' })
      for (let i = 1; i < count / 4; i++) send(String.fromCharCode(256 + i), batches)
      expect(errorOf(() => send('c'))).toMatchObject({ code: 'SERVER_BUSY' })
      expect(finish()).toMatch(/^a a \| a b \|/)
    },
  )
})

describe('appends that go on in a thread', () => {
  it('more than there are threads -> partitions take turns, and those that need no thread pass', async () => {
    const scheduler = new DecompressionScheduler({
      monotonicMs: () => 0,
      afterPendingIo: () => ({ cancel() {} }),
    })
    const started: string[] = []
    const threads = new Map<string, Deferred<void>>()
    // The first letter is the partition, and a star marks an append that needs a thread.
    for (const name of ['a1*', 'a2*', 'b1*', 'b2', 'c1*', 'c2', 'd1']) {
      if (name.endsWith('*')) threads.set(name, deferred())
      scheduler.run(name[0]!, {
        batches: PLAIN,
        mayUseThread: () => threads.has(name),
        run() {
          started.push(name)
          return threads.get(name)?.promise
        },
      })
    }
    expect(scheduler.isExempt('a', PLAIN)).toBe(false)
    for (const name of ['a1*', 'b1*', 'c1*', 'a2*']) {
      started.push('|')
      threads.get(name)!.resolve()
      await nextTurn()
    }
    expect(started.join(' ')).toBe('a1* b1* d1 | c1* | a2* b2 | c2 |')
    expect(scheduler.isExempt('a', PLAIN)).toBe(true)
  })
})
