import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { tuneGatewayHeap, tuneHeap } from '../../../src/io/platform/node/node-heap.ts'

const MIB = 2 ** 20

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** The percentages that V8 gets while its heap has these sizes in turn, and after the end. */
function percentages(memoryMiB: number, heapsMiB: readonly number[], flags: string[] = []): number[] {
  const set: number[] = []
  const headroom = tuneHeap(memoryMiB * MIB, {
    flags,
    heapBytes: () => heapsMiB[set.length]! * MIB,
    residentBytes: () => 0,
    setFlag: (flag) => void set.push(Number(flag.replace('--heap-growing-percent=', ''))),
  })
  vi.advanceTimersByTime(heapsMiB.length * 1_000)
  headroom.cancel()
  expect(vi.getTimerCount()).toBe(0)
  return set
}

test('heap headroom: the heap grows -> never more than 128 MiB; V8 decides for a large heap and after the end', () => {
  expect(percentages(16_384, [16, 60, 500, 32])).toEqual([800, 200, 0, 400, 0])
})

test('heap headroom: a small container -> a sixteenth of its memory', () => {
  expect(percentages(512, [16, 40])).toEqual([200, 0, 0])
})

test('heap headroom: the process began with the flag -> it stays', () => {
  expect(percentages(16_384, [16], ['--heap_growing_percent=0'])).toEqual([])
})

test.each([
  [256, [], [false, true, false, true, false]],
  [256, ['--no-optimize-for-size'], []],
  [512, [], []],
])(
  'a limit of %d MiB and the flags %j -> V8 saves memory only near a small limit',
  (memoryMiB, flags, expected) => {
    const shares = [0.75, 0.76, 0.5, 0.9]
    const saving: boolean[] = []
    const headroom = tuneHeap(memoryMiB * MIB, {
      flags,
      heapBytes: () => 40 * MIB,
      residentBytes: () => shares.shift()! * memoryMiB * MIB,
      setFlag: (flag) => flag.endsWith('size') && saving.push(flag === '--optimize-for-size'),
    })
    vi.advanceTimersByTime(4_000)
    headroom.cancel()
    expect(saving).toEqual(expected)
  },
)

test.each([
  [256, [], ['--no-maglev-inlining', '--no-optimize-for-size', '--optimize-for-size']],
  [256, ['--heap-growing-percent=0'], []],
  [512, [], []],
])('a gateway with %d MiB and the flags %j -> V8 gets %j', (memoryMiB, flags, expected) => {
  const shares = [0.6, 0.61]
  const set: string[] = []
  const tuning = tuneGatewayHeap(memoryMiB * MIB, {
    flags,
    heapBytes: () => 40 * MIB,
    residentBytes: () => shares.shift()! * memoryMiB * MIB,
    setFlag: (flag) => flag.includes('percent') || set.push(flag),
  })
  vi.advanceTimersByTime(2_000)
  expect(set).toEqual(expected)
  tuning.cancel()
})
