import { describe, expect, it } from 'vitest'
import { parseReassignments, parseThrottleOption, reassignmentRow } from '../../src/cli/partition.ts'
import { noteOtherThrottles, obstaclePrinter, parseThrottle } from '../../src/cli/terminal/move-options.ts'

describe('the moves that partition reassign asks for', () => {
  it('one partition -> its replicas in the order given', () => {
    expect(parseReassignments({ name: 'orders/2', replicas: '3, 1,2' }, null)).toEqual([
      { topic: 'orders', partition: 2, replicas: [3, 1, 2] },
    ])
  })

  it('--cancel -> no replicas, for one partition or those of a plan', () => {
    const cancelled = [{ topic: 'orders', partition: 0, replicas: null }]
    expect(parseReassignments({ name: 'orders/0', cancel: true }, null)).toEqual(cancelled)
    const plan = JSON.stringify({ partitions: [{ topic: 'orders', partition: 0, replicas: [1] }] })
    expect(parseReassignments({ cancel: true }, plan)).toEqual(cancelled)
  })

  it('a plan -> all of its entries', () => {
    const partitions = [
      { topic: 'orders', partition: 0, replicas: [1, 2] },
      { topic: 'users', partition: 3, replicas: [2] },
    ]
    expect(parseReassignments({}, JSON.stringify({ version: 1, partitions }))).toEqual(partitions)
  })

  it.each([
    ['nothing', {}, null, /give <topic>\/<partition>/],
    ['replicas and cancel', { name: 'a/0', replicas: '1', cancel: true }, null, /give <topic>/],
    ['neither replicas nor cancel', { name: 'a/0' }, null, /give <topic>/],
    [
      'a topic without a partition',
      { name: 'a', replicas: '1' },
      null,
      /name the partition as topic\/number/,
    ],
    ['a plan and a topic', { name: 'a/0' }, '{}', /--file stands for/],
    ['text for a broker', { name: 'a/0', replicas: '1,x' }, null, /--replicas/],
    ['a plan that is no JSON', {}, '{', /not JSON/],
    ['a plan without entries', {}, '{"partitions":[]}', /at least one entry/],
    ['a plan that is null', {}, 'null', /at least one entry/],
    ['an entry without replicas', {}, '{"partitions":[{"topic":"a","partition":0}]}', /entry 0 needs/],
  ])('%s -> a usage error', (_, options, plan, message) => {
    expect(() => parseReassignments(options, plan)).toThrow(message)
  })

  it('the list names the replicas that a move waits for', () => {
    const ongoing = {
      topic: 'a',
      partition: 1,
      leader: 2,
      isr: [2, 4],
      original: [1, 2],
      target: [4, 5],
      observers: [],
    }
    expect(reassignmentRow(ongoing)).toEqual(['a', '1', '2', '1,2', '4,5', '2,4', '5'])
    expect(reassignmentRow({ ...ongoing, leader: null, isr: [] })).toEqual([
      'a',
      '1',
      '-',
      '1,2',
      '4,5',
      '-',
      '4,5',
    ])
    expect(reassignmentRow({ ...ongoing, observers: [5] }).at(-1)).toBe('-')
  })
})

describe('the throttle of moves', () => {
  it('a number of bytes -> goes with moves that begin; 1,024 and more', () => {
    expect(parseThrottleOption({ throttle: '50000' })).toBe(50_000)
    expect(parseThrottleOption({})).toBe(null)
    expect(parseThrottle('1024')).toBe(1_024)
    expect(() => parseThrottle('1023')).toThrow(/--throttle/)
    expect(() => parseThrottle('fast')).toThrow(/--throttle/)
  })

  it.each([
    [{ throttle: '5000', cancel: true }, /--throttle goes with moves that begin/],
    [{ throttle: '5000', list: true }, /--throttle goes with moves that begin/],
    [{ throttle: '5000', verify: true }, /--throttle goes with moves that begin/],
    [{ verify: true, cancel: true }, /--verify shows the reassignments in progress/],
    [{ verify: true, list: true }, /--verify shows the reassignments in progress/],
  ])('%j -> a usage error', (options, message) => {
    expect(() => parseThrottleOption(options)).toThrow(message)
  })
})

it('moves in progress -> those with another throttle than the command are named, with the way to change it', () => {
  let text = ''
  const terminal = { stderr: { write: (line: string) => (text += line) } } as never
  const move = { topic: 't', leader: 1, original: [1], target: [3, 2], isr: [1], observers: [] }
  const moves = [2_048, 4_096].map((rate, partition) => ({
    ...move,
    partition,
    throttleBytesPerSecond: rate,
  }))
  noteOtherThrottles(moves, 4_096, terminal)
  expect(text).toBe(
    't/0 is being moved already, and keeps its throttle of 2.0 KiB a second. To change that: ' +
      'vltava partition reassign t/0 --replicas 3,2 --throttle <bytes>\n',
  )
})

it('obstacles of moves -> each is printed once, if it lasts for two rounds, and again after it has ended', () => {
  const lines: string[] = []
  const print = obstaclePrinter((text) => lines.push(text))
  for (const round of [['a', 'b'], ['a'], ['a', 'c'], ['c'], ['a'], ['a']]) print(round)
  expect(lines).toEqual(['a', 'c', 'a'])
})
